# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND NOT BUILD_SHARED_LIBS AND NOT
#   POSTBAG_SANITIZE
"""This version on tables that a later version has upgraded.

No later schema exists yet, so plain SQL plays its part: each row of the log gets
its size, and each table that may grow gets a column.
"""
import os
import shutil
import subprocess

import rig

FROZEN = os.path.join(rig.HERE, "..", "compat", "0.1.0", "schema-1.db")
BUSY = ("work=1000000", "gap_us=5000")
EXPAND = """
BEGIN IMMEDIATE;
ALTER TABLE outbox ADD size INTEGER;
DROP TRIGGER outbox_frozen;
CREATE TRIGGER outbox_frozen BEFORE UPDATE OF seq, id, topic, payload ON outbox
BEGIN SELECT RAISE(ABORT, 'postbag: not changed'); END;
CREATE TRIGGER outbox_size AFTER INSERT ON outbox BEGIN
UPDATE outbox SET size = length(CAST(payload AS BLOB)) WHERE seq = NEW.seq; END;
UPDATE outbox SET size = length(CAST(payload AS BLOB));
ALTER TABLE outbox_dest ADD next INTEGER;
ALTER TABLE outbox_cursor ADD next INTEGER;
ALTER TABLE outbox_held ADD next INTEGER;
ALTER TABLE outbox_lost ADD next INTEGER;
ALTER TABLE inbox ADD next INTEGER;
REPLACE INTO outbox_meta VALUES
('schema_version', 3), ('schema_oldest', 1), ('schema_filled', 3);
COMMIT"""


class Upgrade(rig.Case):
    lives = 0

    def command(self, words, *more, code=0):
        done = subprocess.run(
            [rig.COMMAND, *words.split(), self.db_path, *more],
            capture_output=True, text=True, check=False, timeout=rig.WAIT_S)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def verify(self):
        self.command("verify")

    def start(self, uri, *words):
        self.lives += 1
        return self.gateway(uri, "ack_delay_ms=10", *rig.LAST_LIFE, *words,
                            name=f"life{self.lives}")

    def assert_filled(self, own):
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

    def test_running_programs_go_on_while_the_tables_are_expanded(self):
        broker = self.broker()
        sub = self.subscriber(broker)
        relay = self.start(broker.uri(), "keep_rows=100000")
        relay.wait_err("owns destination")
        firmware = self.start(broker.uri(), *BUSY)
        own = self.database()
        own.put_many(1, 1000)
        own.connection.executescript(EXPAND)
        self.go_on(firmware)
        self.assertEqual(firmware.end(), 0)
        self.assert_all_arrived(own, sub)
        self.assertEqual(relay.end(), 0)
        self.start(broker.uri(), "work=20").wait_out("worked")
        self.assert_all_arrived(own, sub)
        self.assert_filled(own)
        self.command("verify")

    def test_device_falls_back_until_the_update_excludes_this_version(self):
        self.command("init")
        own = self.database()
        own.put_many(1, 3000)
        for update in ("", EXPAND):
            own.connection.executescript(update)
            firmware = self.start(rig.nowhere(), *BUSY)
            self.go_on(firmware)
            firmware.kill()
            self.command("verify")
        self.assert_filled(own)
        own.run("REPLACE INTO outbox_meta VALUES ('schema_oldest', 3)")
        self.assertIn("knows up to", self.command("init", code=1))
        # The final verify needs tables that this version can use.
        own.run("REPLACE INTO outbox_meta VALUES ('schema_oldest', 1)")

    def test_salvage_is_for_the_version_of_the_tables(self):
        to = os.path.join(self.folder, "saved.db")
        self.command("init")
        self.command("put", "t", "-m", "x")
        self.database().connection.executescript(EXPAND)
        self.assertIn("with that version", self.command(
            "doctor", "--salvage", to, code=1))

    def order(self, broker, gateway, own, *ids):
        """Commands; the last one has had its effect when this returns."""
        gateway.wait_err("subscribed")
        for one in ids:
            self.publish(broker, "cmd", f'{{"id":"{one}"}}')
        rig.wait_for(lambda: own.rows(
            "SELECT 1 FROM inbox WHERE CAST(id AS TEXT) = ? AND state = 'done'",
            ids[-1]), "the command is done")

    def take_up(self, name, update):
        self.db_path = shutil.copyfile(
            FROZEN, os.path.join(self.folder, name + ".db"))
        own = self.database()
        own.connection.executescript(update)
        self.command("init")
        self.command("verify")
        owed = {own.id_of(one) for one in ("dead", "pending", "urgent")}
        self.command("dead requeue", "--all")
        broker = self.broker(name=name)
        sub = self.subscriber(broker, name=name + "-sub")
        # The frozen command had its id in its payload.
        gateway = self.start(broker.uri(), "commands=cmd",
                             "identity=cloudevents,id,correlation,json:$.id")
        own.wait_drained()
        rig.wait_for(lambda: len(sub.ids()) >= 3, "what was owed")
        self.assertEqual(set(sub.ids()), owed)
        self.order(broker, gateway, own, "before", "after")
        self.assertEqual(own.value("SELECT count(*) FROM effect"), 2)
        self.assertEqual(gateway.end(), 0)

    def test_frozen_database_is_taken_up(self):
        self.take_up("released", "")
        self.take_up("expanded", EXPAND)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
