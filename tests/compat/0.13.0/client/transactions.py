# SPDX-License-Identifier: MIT
"""A transaction that fails undoes only its own puts."""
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
