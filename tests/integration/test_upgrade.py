# SPDX-License-Identifier: MIT
"""Firmware and relays of two versions on one database, up and down.

No two versions are released yet: "new" is these sources with one migration more
(support/next_migrations.c).  Both must take up a database of release 0.1.0.
"""
import os
import shutil
import subprocess

import rig

GATEWAYS = {"old": rig.GATEWAY, "new": os.environ["POSTBAG_NEXT_GATEWAY"]}
COMMANDS = {"old": rig.COMMAND, "new": os.environ["POSTBAG_NEXT_COMMAND"]}
FROZEN = os.path.join(rig.HERE, "..", "compat", "0.1.0", "schema-1.db")
BUSY = ("work=1000000", "gap_us=5000")


class Upgrade(rig.Case):
    lives = 0

    def command(self, version, words, *more, code=0):
        done = subprocess.run(
            [COMMANDS[version], *words.split(), self.db_path, *more],
            capture_output=True, text=True, check=False, timeout=rig.WAIT_S)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def verify(self):
        self.command("new", "verify")

    def start(self, version, uri, *words):
        self.lives += 1
        return self.gateway(uri, "ack_delay_ms=10", *rig.LAST_LIFE, *words,
                            name=f"{version}{self.lives}",
                            program=GATEWAYS[version])

    def wait_filled(self, own):
        rig.wait_for(lambda: own.value(
            "SELECT count(DISTINCT value) FROM outbox_meta"
            " WHERE key IN ('schema_version', 'schema_filled')") == 1, "filled")
        self.assertEqual(own.rows("SELECT seq FROM outbox"
                                  " WHERE size IS NOT length(payload)"), [])

    def go_on(self, firmware):
        firmware.wait_out("committed", firmware.out().count("committed") + 10)

    def assert_all_arrived(self, own, sub):
        own.wait_drained()
        put = own.counts()["put"]
        rig.wait_for(lambda: len({m.seq() for m in sub.messages()}) == put,
                     "all has arrived")
        self.assertEqual(len(set(sub.ids())), put)

    def test_both_versions_work_on_one_database_at_once(self):
        broker = self.broker()
        sub = self.subscriber(broker)
        old_relay = self.start("old", broker.uri(), "keep_rows=100000")
        old_relay.wait_err("owns destination")
        firmware = self.start("old", broker.uri(), *BUSY)
        own = self.database()
        own.put_many(1, 1000)
        new_relay = self.start("new", broker.uri())
        self.wait_filled(own)
        self.go_on(firmware)
        self.assertEqual(firmware.end(), 0)
        firmware = self.start("new", broker.uri(), *BUSY)
        self.go_on(firmware)
        self.assertEqual(firmware.end(), 0)
        self.assert_all_arrived(own, sub)
        self.assertEqual(old_relay.end(), 0)
        new_relay.wait_err("owns destination")
        self.start("old", broker.uri(), "work=20").wait_out("worked")
        self.assert_all_arrived(own, sub)
        self.wait_filled(own)
        self.command("old", "verify")

    def test_device_falls_back_until_the_update_is_contracted(self):
        self.command("old", "init")
        own = self.database()
        own.put_many(1, 3000)
        for version in ("old", "new", "old"):
            firmware = self.start(version, rig.nowhere(), *BUSY)
            self.go_on(firmware)
            firmware.kill()
            self.command("old", "verify")
        firmware = self.start("new", rig.nowhere())
        self.wait_filled(own)
        own.connection.close()
        self.assertIn("stop it first", self.command(
            "new", "migrate", "--contract", "--wait", "1", code=4))
        self.assertEqual(firmware.end(), 0)
        self.command("new", "migrate", "--contract")
        self.assertIn("knows up to", self.command("old", "init", code=1))
        broker = self.broker()
        sub = self.subscriber(broker)
        self.start("new", broker.uri())
        self.assert_all_arrived(self.database(), sub)

    def test_salvage_is_for_the_version_of_the_tables(self):
        to = os.path.join(self.folder, "saved.db")
        for version, other in (("old", "new"), ("new", "old")):
            self.command(version, "init")
            self.command(version, "put", "t", "-m", "x")
            self.assertIn("with that version", self.command(
                other, "doctor", "--salvage", to, code=1))
        self.command("new", "doctor", "--salvage", to)
        self.db_path = to
        self.start("new", rig.nowhere())
        self.wait_filled(self.database())

    def order(self, broker, gateway, own, *ids):
        """Commands; the last one has had its effect when this returns."""
        gateway.wait_err("subscribed")
        for one in ids:
            self.publish(broker, "cmd", f'{{"id":"{one}"}}')
        rig.wait_for(lambda: own.rows(
            "SELECT 1 FROM inbox WHERE CAST(id AS TEXT) = ? AND state = 'done'",
            ids[-1]), "the command is done")

    def take_up(self, path, tables, version):
        name = f"{tables}-{version}-{os.path.basename(path)}"
        self.db_path = shutil.copyfile(path, os.path.join(self.folder, name))
        self.command(tables, "init")
        self.command(tables, "verify")
        own = self.database()
        owed = {own.id_of(one) for one in ("dead", "pending", "urgent")}
        self.command(version, "dead requeue", "--all")
        broker = self.broker(name=name)
        sub = self.subscriber(broker, name=name + "-sub")
        gateway = self.start(version, broker.uri(), "commands=cmd")
        own.wait_drained()
        rig.wait_for(lambda: len(sub.ids()) >= 3, "what was owed")
        self.assertEqual(set(sub.ids()), owed)
        self.order(broker, gateway, own, "before", "after")
        self.assertEqual(own.value("SELECT count(*) FROM effect"), 2)
        self.assertEqual(gateway.end(), 0)

    def test_frozen_database_is_taken_up(self):
        for versions in (("old", "old"), ("new", "old"), ("new", "new")):
            self.take_up(FROZEN, *versions)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
