# SPDX-License-Identifier: MIT
"""A handler for `postbag-backend run --handler tank:handle`, which fills the
tables of tables.sql. If it raises, the message is kept as a dead letter."""
import json
import sqlite3
from typing import Any

from postbag_backend import Message

RESULTS = ("done", "not started", "interrupted")


def run(db: Any, sql: str, *values: object) -> Any:
    """Runs a statement on SQLite or PostgreSQL."""
    is_sqlite = isinstance(db, sqlite3.Connection)
    return db.execute(sql if is_sqlite else sql.replace("?", "%s"), values)


def handle(db: Any, message: Message) -> None:
    # The back end stores no message itself while it has a handler.
    time = message.time.isoformat() if message.time else None
    if message.topic == f"gw/{message.gateway}/evt/dose":
        store_result(db, message.gateway, time, message.payload)
    else:
        run(db, "INSERT INTO tank_message(gateway, topic, time, payload)"
            " VALUES (?, ?, ?, ?)",
            message.gateway, message.topic, time, message.payload)


def store_result(db: Any, gateway: str, time: str | None,
                 payload: bytes) -> None:
    match json.loads(payload):
        case {"command": str(command), "litres": litres, "result": result} if (
                type(litres) is int and litres > 0 and result in RESULTS):
            pass
        case _:
            raise ValueError("not the result of a dose")
    run(db, "INSERT INTO dose_result(gateway, command, litres, result, time)"
        " VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
        gateway, command, litres, result, time)
    stored = run(db, "SELECT litres, result FROM dose_result"
                 " WHERE gateway = ? AND command = ?", gateway, command)
    if stored.fetchone() != (litres, result):
        raise ValueError("this command already has another result")
