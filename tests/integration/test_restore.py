# SPDX-License-Identifier: MIT
"""Tests that the relay notices when a backup is restored into its database."""
import os
import sqlite3
import subprocess

import rig

COMMAND = os.environ.get("POSTBAG_COMMAND", "")


class Restore(rig.Case):
    def setUp(self):
        super().setUp()
        self.mosquitto = self.broker()
        self.sub = self.subscriber(self.mosquitto)
        self.relay = self.gateway(self.mosquitto.uri(), "ack_delay_ms=50")
        self.own = self.database()
        self.backup = sqlite3.connect(os.path.join(self.folder, "backup.db"))
        self.addCleanup(self.backup.close)

    def deliver(self, first, count):
        self.own.put_many(first, count)
        self.expect(first, count)

    def expect(self, first, count):
        wanted = {str(n) for n in range(first, first + count)}
        rig.wait_for(lambda: wanted <= set(self.sub.payloads()),
                     f"{count} messages from {first}")
        self.own.wait_settled()

    def assert_no_number_names_two_messages(self):
        numbers = {}
        for message in self.sub.messages():
            first = numbers.setdefault(message.property("sequence"),
                                       message.id)
            self.assertEqual(first, message.id)

    def assert_noticed(self, text="restored or changed under the relay"):
        self.assert_no_number_names_two_messages()
        self.assertIn(text, self.relay.err())
        self.assertIn("a new stream", self.relay.err())

        def warns():
            done = subprocess.run(
                [COMMAND, "check", self.db_path, "-o", "json", "--run-dir",
                 os.path.join(self.folder, "run")],
                capture_output=True, text=True, check=False)
            return done.returncode == 1 and "database_changes" in done.stdout
        rig.wait_for(warns, "check warns")

    def test_running_relay_reports_a_restore_and_sends_later_messages(self):
        self.deliver(0, 5)
        self.own.connection.backup(self.backup)
        self.deliver(100, 20)
        self.backup.backup(self.own.connection)
        self.deliver(200, 30)
        self.assert_noticed()

    def test_restore_is_noticed_even_if_new_rows_reuse_all_old_seqs(self):
        self.deliver(0, 5)
        self.own.connection.backup(self.backup)
        self.deliver(100, 20)
        # Hold the write lock while pausing the relay. Otherwise the relay
        # could be paused inside a write transaction, and block the restore.
        self.own.run("BEGIN IMMEDIATE")
        self.relay.pause()
        self.own.run("ROLLBACK")
        self.backup.backup(self.own.connection)
        self.own.put_many(200, 30)
        self.relay.resume()
        self.expect(200, 30)
        self.assert_noticed()

    def restore_while_stopped(self):
        self.deliver(100, 20)
        self.assertEqual(self.relay.end(), 0)
        self.backup.backup(self.own.connection)
        self.relay = self.gateway(self.mosquitto.uri(), name="again")
        self.deliver(200, 3)
        self.assert_noticed("unsent ones among them are lost")

    def test_starting_relay_reports_a_restore_made_while_it_was_stopped(self):
        self.deliver(0, 5)
        self.own.connection.backup(self.backup)
        self.restore_while_stopped()

    def test_relay_reports_a_restore_from_a_newly_initialized_database(self):
        subprocess.run([COMMAND, "init", os.path.join(self.folder,
                                                      "backup.db")],
                       check=True, capture_output=True)
        self.restore_while_stopped()

    def test_restoring_another_devices_database_starts_a_new_stream(self):
        path = os.path.join(self.folder, "other.db")
        subprocess.run([COMMAND, "init", path], check=True,
                       capture_output=True)
        other = rig.Database(path)
        self.addCleanup(other.connection.close)
        other.put_many(300, 40)
        theirs = other.value("SELECT lower(hex(value)) FROM outbox_meta"
                             " WHERE key = 'stream'")
        self.deliver(0, 20)
        other.connection.backup(self.own.connection)
        self.expect(300, 40)
        self.deliver(400, 3)
        self.assert_no_number_names_two_messages()
        self.assertFalse([m for m in self.sub.messages()
                          if theirs in m.property("sequence")])
        self.assertIn("restored or changed under the relay", self.relay.err())


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf")
    rig.main()
