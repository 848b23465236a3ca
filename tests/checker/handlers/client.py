# SPDX-License-Identifier: MIT
"""client.py DB LOG: handles commands with the Python client.

Each call of the handler appends a line to LOG and inserts a row into the table
`effect`.  A payload is "ID KIND".  KIND selects what else the handler does,
such as "reject" or "fail".  A list such as "crash,ok" has an entry for each
attempt, and the last one repeats.  After a crash, a new process takes over."""
import os
import sys
import time
from pathlib import Path

import postbag

RETRIES = {"retry_base_ms": 50, "retry_cap_ms": 400}
CRASH_STATUS = 70
log = Path(sys.argv[2])


def handle(command):
    id_, kinds = command.payload.decode().split()
    kind = kinds.split(",")[:command.attempt][-1]
    with open(log, "a", encoding="utf-8") as file:
        file.write(f"{id_} {command.attempt} alone\n")
    db.execute("INSERT INTO effect VALUES (?)", (id_,))
    if kind == "slow":
        time.sleep(.05)
    if kind == "put":
        postbag.put(db, f"gw/effect/{id_}", id_)
    if kind == "reject":
        raise postbag.Reject("as asked")
    if kind == "fail":
        raise RuntimeError("as asked")
    if kind == "crash":
        os._exit(CRASH_STATUS)
    return f"re {id_}"


while os.fork():
    if os.waitstatus_to_exitcode(os.wait()[1]) != CRASH_STATUS:
        sys.exit("the client has ended")
db = postbag.connect(sys.argv[1])
inbox = postbag.Inbox(db)
inbox.on("client", handle, max_attempts=3, **RETRIES)
inbox.on("commands", handle, **RETRIES)
inbox.run()
