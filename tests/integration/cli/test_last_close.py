# SPDX-License-Identifier: MIT
"""The state of a prepared WAL after a relay closes the last connection."""
import os
import shutil
import unittest

from forwarding import ForwardCase


class LastClose(ForwardCase):
    def test_forwarding_relay_keeps_the_blocks_but_no_frame(self):
        self.init("--prepare", "5000000")
        prepared = os.path.getsize(self.db + "-wal")
        shutil.copy(self.db, self.path("backup"))
        self.start_brokers()
        relay = self.forward()
        self.put_many(5)
        relay.stop()
        self.assertEqual(os.path.getsize(self.db + "-wal"), prepared)
        shutil.copy(self.path("backup"), self.db)
        self.assertEqual(self.sql("SELECT count(*) FROM outbox"), [(0,)])


if __name__ == "__main__":
    unittest.main()
