# SPDX-License-Identifier: MIT
"""committer.py DB: an application that commits five times a second, with
SQLite's ordinary busy handler.  It prints when each transaction begins and
ends."""
import sqlite3
import sys
import time

PAUSE_S = .2

# The checker judges the waits, so none may end in an error.
db = sqlite3.connect(sys.argv[1], timeout=300, isolation_level=None)
db.execute("PRAGMA synchronous = FULL")
while True:
    print(time.time(), end=" ", flush=True)
    db.executescript("""BEGIN IMMEDIATE;
        CREATE TABLE IF NOT EXISTS application(id INTEGER PRIMARY KEY, value);
        REPLACE INTO application VALUES (1, random());
        COMMIT""")
    print(time.time(), flush=True)
    time.sleep(PAUSE_S)
