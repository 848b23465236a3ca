# SPDX-License-Identifier: MIT
"""After a large transaction has enlarged the WAL, a running relay shrinks it
again."""
import os
import sqlite3
import unittest

from harness import RelayCase, wait_for

MIB = 1024 * 1024


class WalSize(RelayCase):
    def wal_bytes(self):
        return os.path.getsize(self.db + "-wal")

    def test_wal_shrinks_to_its_prepared_size_after_a_vacuum(self):
        self.init("--prepare", str(5 * MIB))
        prepared = self.wal_bytes()
        # Use MQTT 3.1.1. With MQTT 5, the relay would log a warning that
        # nobody subscribes, and the test allows no warning.
        relay = self.relay(self.broker().port, more="mqtt_version = 4\n")
        self.wait_for_status(link="up")
        app = sqlite3.connect(self.db, timeout=10, isolation_level=None)
        self.addCleanup(app.close)
        app.execute(f"CREATE TABLE big AS SELECT randomblob({12 * MIB})")
        app.execute("VACUUM")
        wait_for(lambda: self.wal_bytes() < 5 * MIB, "the WAL shrinks")
        self.assertGreaterEqual(self.wal_bytes(), prepared)
        self.put_many(5)
        self.wait_for_status(pending=0)
        self.assertEqual(app.execute("PRAGMA integrity_check").fetchall(),
                         [("ok",)])
        self.ok("verify", self.db)
        self.assertNotRegex(relay.log_text(), "<[34]>")


if __name__ == "__main__":
    unittest.main()
