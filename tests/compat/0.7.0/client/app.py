# SPDX-License-Identifier: MIT
"""Uses what the client of 0.7.0 added, on replies.db: threads that share a
connection wait for each other's transactions."""
import contextlib
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor

from postbag import put, transaction

db = sqlite3.connect(sys.argv[1], check_same_thread=False)


def write(payload):
    with contextlib.suppress(KeyError), transaction(db):
        put(db, "t", payload)
        if payload == "undone":
            raise KeyError


with ThreadPoolExecutor(3) as threads:
    list(threads.map(write, ["one", "undone", "two"]))
db.close()
