# SPDX-License-Identifier: MIT
"""Puts on the program's own connection."""
import os
import sqlite3
import subprocess
import sys
import unittest

from postbag import connect, put, transaction

raises = unittest.TestCase().assertRaises

# In the driver's default mode, put begins a transaction as an INSERT does.
db = sqlite3.connect(sys.argv[1])
db.execute("CREATE TABLE own(n INTEGER PRIMARY KEY)")
put(db, "t", "rolled back")
db.rollback()
with db:
    db.execute("INSERT INTO own VALUES (4711)")
    put(db, "own", "connection")
    assert db.execute("SELECT last_insert_rowid()").fetchall() == [(4711,)]
assert db.execute("SELECT length(boot) >= 9, mono_ms > 0 FROM outbox"
                  " WHERE topic = 'own'").fetchall() == [(1, 1)]
db.close()

db = connect(sys.argv[1])


async def later():
    pass


@transaction(db)
def decorated():
    put(db, "decorated", "function")


decorated()
raises(TypeError, transaction(db), later)
db.close()

db = sqlite3.connect(":memory:")
db.executescript(subprocess.check_output(
    [os.environ["POSTBAG_COMMAND"], "init", "--sql"], text=True))
with transaction(db):
    put(db, "memory", "never sent")
assert db.execute("SELECT topic FROM outbox").fetchall() == [("memory",)]
db.close()
