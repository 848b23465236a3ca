# SPDX-License-Identifier: MIT
"""A page of the outbox is overwritten, and the relay recovers without an
operator."""
import os
import subprocess

import rig

COMMAND = os.environ.get("POSTBAG_COMMAND", "")
COUNT = 2000


class DamageRecovery(rig.Case):
    def postbag(self, *words):
        return subprocess.run([COMMAND, *words], capture_output=True,
                              text=True, check=False)

    def finds_damage(self):
        done = self.postbag("check", self.db_path, "-o", "json", "--run-dir",
                            os.path.join(self.folder, "run"))
        return done.returncode == 2 and "database_damage" in done.stdout

    def fill(self):
        self.postbag("init", self.db_path)
        own = self.database()
        own.put_many(1, COUNT, 60)
        own.connection.close()

    def damage(self, seq=1000, offset=0, data=b"\xa5" * 4096):
        """Writes `data` at `offset` into the outbox page that holds message
        `seq`. Returns the first and the last seq on that page."""
        own = self.database()
        own.run("PRAGMA wal_checkpoint(TRUNCATE)")
        (page, first, last), = own.rows(
            "SELECT pageno, upto - ncell + 1, upto FROM (SELECT *, sum(ncell)"
            " OVER (ORDER BY path) AS upto FROM dbstat WHERE name = 'outbox'"
            " AND pagetype = 'leaf') WHERE ? BETWEEN upto - ncell + 1"
            " AND upto", seq)
        own.connection.close()
        with open(self.db_path, "r+b") as file:
            file.seek((page - 1) * 4096 + offset)
            file.write(data)
        return first, last

    def end_and_vacuum(self, relay):
        self.assertEqual(relay.end(), 0)
        self.assertEqual(self.postbag("vacuum", self.db_path).returncode, 0)

    def wait_lost(self):
        own = self.database()
        rig.wait_for(lambda: own.rows("SELECT 1 FROM outbox_lost"),
                     "the loss is recorded")
        lost = own.rows("SELECT n, reason, exact FROM outbox_lost")
        own.connection.close()
        return lost

    def test_rows_lost_without_an_sqlite_error_are_reported_as_damage(self):
        self.fill()
        # Bytes 3 and 4 of a page are its cell count. Setting it to 5 hides the
        # page's other rows, and SQLite reports no error.
        first, last = self.damage(offset=3, data=b"\0\5")
        relay = self.gateway(self.broker().uri(), "ack_delay_ms=50")
        self.assertEqual(self.wait_lost(),
                         [(last - first + 1 - 5, "damaged", 0)])
        rig.wait_for(self.finds_damage, "check is critical")
        self.end_and_vacuum(relay)

    def test_messages_lost_with_the_last_outbox_page_are_counted(self):
        self.fill()
        relay = self.gateway(rig.nowhere(), name="first")
        rig.wait_for(lambda: os.path.exists(self.db_path + "-witness"),
                     "the witness file")
        self.assertEqual(relay.end(), 0)
        first, last = self.damage(seq=COUNT)
        relay = self.gateway(rig.nowhere())
        self.assertEqual(self.wait_lost(), [(last - first + 1, "damaged", 0)])
        self.end_and_vacuum(relay)

    def test_all_messages_outside_a_damaged_page_are_delivered(self):
        self.fill()
        first, last = self.damage()
        mosquitto = self.broker(lines=["max_queued_messages 0"])
        sub = self.subscriber(mosquitto)
        relay = self.gateway(mosquitto.uri(), "ack_delay_ms=50")
        own = self.database()
        own.put("later")
        sub.wait_payload("later")
        own.wait_settled()
        self.assertEqual(
            {payload.strip() for payload in sub.payloads()},
            {str(n) for n in range(1, COUNT + 1)
             if not first <= n <= last} | {"later"})
        self.assertEqual(
            own.rows("SELECT lo, hi, n, reason FROM outbox_lost"),
            [(first, last, last - first + 1, "damaged")])
        rig.wait_for(lambda: own.value("SELECT count(*) FROM outbox") < 600,
                     "the purge gets past the damage")
        self.assertEqual(relay.end(), 0)

        again = self.gateway(mosquitto.uri(), name="again")
        rig.wait_for(self.finds_damage, "check is critical after a restart")
        self.assertEqual(again.end(), 0)
        own.connection.close()
        self.assertEqual(self.postbag("vacuum", self.db_path).returncode, 0)
        self.assertEqual(self.database().rows(
            "SELECT * FROM outbox_meta WHERE key = 'damage_found'"), [])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf")
    rig.main()
