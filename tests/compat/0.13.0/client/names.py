# SPDX-License-Identifier: MIT
"""Puts and handlers, with each name and parameter."""
import pathlib
import sqlite3
import sys
import threading
import unittest
import uuid

from postbag import (Command, Error, Inbox, OutboxFull, Reject, Reply, connect,
                     put, transaction)

ID = "01234567-89ab-4def-8123-456789abcdef"
FIRST = Command(
    id="reply", source="/backend", topic="cmd/valve",
    payload=b'{"do": "reply"}', content_type="application/json",
    headers={"id": "reply", "source": "/backend", "partitionkey": "valve",
             "keyversion": "1"},
    key="valve", key_version=1, previous_version=None,
    response_topic="res/reply", attempt=1)
raises = unittest.TestCase().assertRaises

raises(Error, connect, sys.argv[1] + ".missing")
db = connect(path=pathlib.Path(sys.argv[1]), timeout=10.0)
assert isinstance(db, sqlite3.Connection)
raises(Error, put, db, "t", "no transaction")
with transaction(db=db) as same:
    assert same is db
    assert put(db=db, topic="all", payload="text", id=ID, key="k",
               key_version=2, type="reading", content_type="text/plain",
               headers={"unit": "C"}, priority=1, retain=True, dest="main",
               ttl_ms=600000, coalesce="c") == ID
    put(db, "bytes", b"bytes", id=uuid.uuid4())
    put(db, "json", {"a": [1, None]}, id=uuid.uuid4().bytes)
    raises(Error, put, db, "no/#", "wildcard")
    with raises(OutboxFull), transaction(db):
        for _ in range(9):
            uuid.UUID(put(db, "t", "rolled back"))
assert issubclass(OutboxFull, Error)
assert db.execute("SELECT priority, retain, dest, ttl_ms, coalesce FROM outbox"
                  " WHERE topic = 'all'").fetchall() == [
                      (1, 1, "main", 600000, "c")]

seen = []
stop = threading.Event()


def handle(command):
    seen.append(command)
    action = command.json()["do"]
    if action == "reply":
        return Reply(payload="ok", content_type="text/plain",
                     headers={"unit": "C"})
    if action == "value":
        return {"previous": command.previous_version}
    if action == "nothing":
        return None
    put(db, "t", "rolled back")
    if command.attempt == 2:
        stop.set()
    raise Reject("on purpose") if action == "reject" else OSError("on purpose")


inbox = Inbox(db=db).on(consumer="valve", handler=handle, max_attempts=2,
                        retry_base_ms=10, retry_cap_ms=10)
assert inbox.step() is True
assert seen == [FIRST], seen
inbox.run(stop=stop)
assert inbox.step() is False
assert [command.attempt for command in seen] == [1, 1, 1, 1, 1, 2]
db.close()
