# SPDX-License-Identifier: MIT
"""Tests the state of the WAL file after a relay has closed the last connection
to the database. `postbag init --prepare` has preallocated the file."""
import os
import shutil
import unittest

from forwarding import ForwardCase


class LastClose(ForwardCase):
    def test_stopping_the_relay_empties_the_wal_but_keeps_its_size(self):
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
