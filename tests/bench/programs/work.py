# SPDX-License-Identifier: MIT
"""work.py DATABASE WORK COUNT: prints the microseconds of CPU time for each of
COUNT puts or commands.  clients.py describes the kinds of work.  work.js and
firmware/commands.c do the same in Node and C."""
import sys
import threading
import time

import postbag

CONSUMERS = ("commands", "b", "c", "d", "e")
MOCK_RELAY_CHECK = """UPDATE inbox_action
SET checked_version = (SELECT * FROM pragma_schema_version)"""
path, work, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
db = postbag.connect(path)
inbox = postbag.Inbox(db)
all_wait = threading.Event()
done = 0


def handle(*_: object) -> object:
    global done
    db.execute("UPDATE state SET readings = readings + 1")
    done += 1
    return {"done": True}


def put() -> None:
    with postbag.transaction(db):
        postbag.put(db, "gw/gw1/evt/readings", handle())


def step() -> None:
    if not inbox.step():
        all_wait.set()
        time.sleep(0.0005)


if work == "action":
    inbox.on_action("dose", lambda _: all_wait.wait(), record=handle).step()
    db.execute(MOCK_RELAY_CHECK)
else:
    for name in CONSUMERS[:5 if work == "five" else 1]:
        inbox.on(name, handle)
begun = time.process_time()
while done < count:
    put() if work == "put" else step()
print((time.process_time() - begun) * 1e6 / count)
