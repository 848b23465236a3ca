# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests what a relay without a configuration file keeps, also after an upgrade
and after a fallback."""
import os

import released
import rig

ROWS = 1000
LEFT = ROWS % 256


class Retention(released.Case):
    def setUp(self):
        super().setUp()
        self.old = released.command()
        self.mosquitto = self.broker()
        self.create(rig.COMMAND)

    def create(self, build):
        self.new_path()
        self.ok_with(build, "init")
        self.db = self.database()
        self.db.put_many(1, ROWS)

    def serve(self, build, until=lambda: True, **options):
        self.options = options
        relay = self.start(build)
        self.db.wait_drained()
        relay.wait_err("connected")
        rig.wait_for(until, "the purge")
        self.assertEqual(relay.end(), 0, relay.err())
        self.verify_with(rig.COMMAND, self.old)

    def messages(self):
        return self.db.value("SELECT count(*) FROM outbox")

    def run_without_file(self):
        self.db.put("one more")
        self.ok("relay", "--uri", self.mosquitto.uri(), "--once")

    def assert_all_stay(self):
        self.run_without_file()
        self.assertEqual(self.db.value(
            "SELECT count(published_at) FROM outbox_status"), ROWS + 1)

    def dead_commands_left(self):
        for name in range(10):
            self.db.run(
                "INSERT INTO inbox(consumer, id, content_hash, state, topic,"
                " payload, error, received_ms) VALUES"
                " ('c', ?, zeroblob(32), 'dead', 't', '', 'bad', 1)",
                str(name))
        self.run_without_file()
        return self.db.value("SELECT sum(state = 'dead') FROM inbox")

    def test_relay_without_a_file_acts_like_the_service(self):
        self.serve(rig.COMMAND, keep_s="7d", inbox_dead_max_rows=3,
                   receipt_inherit=1)
        self.assert_all_stay()
        self.assertEqual(self.dead_commands_left(), 3)

    def test_messages_stay_before_the_upgraded_service_has_started(self):
        """Release 0.8.0 did not store its retention options."""
        self.create(released.command("0.8.0"))
        self.serve(released.command("0.8.0"), keep_s="7d")
        self.assert_all_stay()

    def test_messages_stay_through_a_downgrade(self):
        self.serve(rig.COMMAND, keep_rows=5000)
        self.serve(self.old, keep_rows=5000)
        self.assert_all_stay()

    def test_keep_s_can_be_deleted_under_the_old_release(self):
        self.serve(rig.COMMAND, keep_s="7d")
        self.serve(self.old, lambda: self.messages() == LEFT)
        self.db.put_many(1, ROWS)
        self.serve(rig.COMMAND, lambda: self.messages() < 512)

    def test_low_limit_can_be_deleted_under_the_old_release(self):
        self.serve(rig.COMMAND, inbox_dead_max_rows=3)
        self.serve(self.old)
        self.assertEqual(self.dead_commands_left(), 10)

    def test_destination_can_be_removed_under_the_old_release(self):
        self.serve(rig.COMMAND)
        self.serve(rig.COMMAND, dest="b", dest_from="now",
                   inbox_dead_max_rows=3)
        self.ok_with(self.old, "dest remove", "b", "--yes")
        self.ok("dest add", "b")
        self.assertEqual(self.dead_commands_left(), 10)

    def test_salvage_keeps_the_options(self):
        self.serve(rig.COMMAND, keep_s="7d")
        saved = os.path.join(self.folder, "saved.db")
        self.ok("doctor", "--salvage", saved)
        self.db_path = saved
        self.db = self.database()
        # A salvage leaves out all delivered messages but the newest.
        self.db.put_many(1, ROWS - 1)
        self.assert_all_stay()


if __name__ == "__main__":
    rig.main()
