# SPDX-License-Identifier: MIT
"""A program that knows nothing of Postbag:  plain_writer.py DB

It commits about four times a second with SQLite's own busy handler.  For each
try, it prints the seconds that it waited for the lock, and the result.
"""
import random
import sqlite3
import sys
import time

db = sqlite3.connect(sys.argv[1], timeout=5, isolation_level=None)
db.execute("PRAGMA synchronous = FULL")
random.seed(1)
while True:
    begun = time.monotonic()
    print("try", flush=True)
    try:
        db.execute("BEGIN IMMEDIATE")
    except sqlite3.OperationalError as error:
        print(time.monotonic() - begun, error, flush=True)
    else:
        waited = time.monotonic() - begun
        db.execute("INSERT INTO plain VALUES (?)", (begun,))
        db.execute("COMMIT")
        print(waited, "ok", flush=True)
    time.sleep(random.uniform(0.1, 0.4))
