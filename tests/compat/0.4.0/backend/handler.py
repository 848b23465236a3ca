# SPDX-License-Identifier: MIT
"""Handlers that use every public name of postbag_backend 0.4.0."""
import json
import sqlite3

from postbag_backend import Handler, Message


def record(db, message: Message) -> None:
    assert message == Message(
        gateway=message.gateway, topic=message.topic,
        attributes=message.attributes, payload=message.payload)
    mark = "?" if isinstance(db, sqlite3.Connection) else "%s"
    db.execute(f"INSERT INTO handled VALUES ({mark})", [json.dumps([
        message.gateway, message.topic, message.source, message.id,
        message.attributes["type"], message.payload.decode()])])


def _refuse(db, message: Message) -> None:
    raise ValueError("on purpose")


refuse: Handler = _refuse
