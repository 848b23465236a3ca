# SPDX-License-Identifier: MIT
"""client.py DB LOG: handles commands with the Python client.

Each call of the handler appends a line to LOG and inserts a row into the table
`effect`.  A payload is "ID KIND".  KIND selects what else the handler does,
such as "reject" or "fail"."""
import sys
import time
from pathlib import Path

import postbag

RETRIES = {"retry_base_ms": 50, "retry_cap_ms": 400}
db, log = postbag.connect(sys.argv[1]), Path(sys.argv[2])


def handle(command):
    id_, kind = command.payload.decode().split()
    is_first = f"\n{id_} " not in "\n" + log.read_text("utf-8")
    with open(log, "a", encoding="utf-8") as file:
        file.write(f"{id_} {command.attempt} alone\n")
    db.execute("INSERT INTO effect VALUES (?)", (id_,))
    if kind == "slow":
        time.sleep(.05)
    if kind == "put":
        postbag.put(db, f"gw/effect/{id_}", id_)
    if kind == "reject":
        raise postbag.Reject("as asked")
    if kind == "fail" or kind == "flaky" and is_first:
        raise RuntimeError("as asked")
    return f"re {id_}"


inbox = postbag.Inbox(db)
inbox.on("client", handle, max_attempts=3, **RETRIES)
inbox.on("commands", handle, **RETRIES)
inbox.run()
