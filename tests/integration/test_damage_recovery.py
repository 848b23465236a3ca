# SPDX-License-Identifier: MIT
"""A page in the middle of the log is overwritten, and nobody attends."""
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

    def fill_and_damage(self):
        """The first and last seq of the overwritten page."""
        self.postbag("init", self.db_path)
        own = self.database()
        own.put_many(1, COUNT, 60)
        own.run("PRAGMA wal_checkpoint(TRUNCATE)")
        (page, first, last), = own.rows(
            "SELECT pageno, upto - ncell + 1, upto FROM (SELECT *, sum(ncell)"
            " OVER (ORDER BY path) AS upto FROM dbstat WHERE name = 'outbox'"
            " AND pagetype = 'leaf') WHERE 1000 BETWEEN upto - ncell + 1"
            " AND upto")
        own.connection.close()
        with open(self.db_path, "r+b") as file:
            file.seek((page - 1) * 4096)
            file.write(b"\xa5" * 4096)
        return first, last

    def test_every_readable_row_and_all_later_ones_arrive(self):
        first, last = self.fill_and_damage()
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
