# SPDX-License-Identifier: MIT
"""A clock for a back end that runs in the test's process."""
import sqlite3
import sys
import time
from unittest import mock

from postbag_backend.db.sqlite import Sqlite

START_MS = 1_800_000_000_000


class Clock:
    """Replaces the back end's module `time`, and SQLite's clock, until the end
    of a test case. A transaction on SQLite takes a millisecond, and other work
    takes no time. PostgreSQL keeps its own clock."""

    def __init__(self, case):
        self.ms = 0
        self._began = time.monotonic()
        real_connect, real_transaction = sqlite3.connect, Sqlite.transaction

        def connect(*values, **options):
            db = real_connect(*values, **options)
            db.create_function("julianday", 1, self._julian_day)
            return db

        def transaction(*values, **options):
            self.ms += 1
            return real_transaction(*values, **options)

        case.enterContext(mock.patch("sqlite3.connect", connect))
        case.enterContext(
            mock.patch.object(Sqlite, "transaction", transaction))
        for name, module in list(sys.modules.items()):
            if (name.startswith("postbag_backend.")
                    and getattr(module, "time", None) is time):
                case.enterContext(mock.patch.object(module, "time", self))

    def __getattr__(self, name):
        return getattr(time, name)

    def monotonic(self):
        return self._began + self.ms / 1000

    def time(self):
        return (START_MS + self.ms) / 1000

    def sleep(self, seconds):
        self.ms += round(seconds * 1000)

    def _julian_day(self, when):
        assert when == "now"
        # The middle of a millisecond survives the rounding of a float.
        return (START_MS + self.ms + 0.5) / 86_400_000 + 2440587.5
