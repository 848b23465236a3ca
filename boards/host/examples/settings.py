#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Hold the server's settings: settings.py CONFIG"""
import json
import logging
import sqlite3
import sys
import threading
from collections.abc import Callable
from typing import Any

import postbag

# Each setting has a check, and the reason that the server gets if it fails.
RULES: dict[str, tuple[Callable[[Any], bool], str]] = {
    "interval_s": (lambda v: type(v) is int and 1 <= v <= 86400,
                   "must be an integer from 1 to 86400"),
    "label": (lambda v: type(v) is str and len(v) <= 64,
              "must be a text of up to 64 characters")}

device, path = postbag.read_config(sys.argv[1])
db = postbag.connect(path)
db.execute("CREATE TABLE IF NOT EXISTS setting(name TEXT PRIMARY KEY,"
           " value TEXT NOT NULL CHECK (json_valid(value)))")


def refusal(name: str, value: object) -> str | None:
    is_valid, reason = RULES.get(name, (lambda _: False, "unknown setting"))
    return None if is_valid(value) else reason


def held() -> dict[str, Any]:
    """Read a setting with its default: held().get("interval_s", 60)"""
    rows = db.execute("SELECT name, value FROM setting").fetchall()
    return {name: json.loads(text) for name, text in rows
            if not refusal(name, json.loads(text))}


def handle(command: postbag.Command) -> object:
    """The values and the reply commit together."""
    if command.name != "settings":
        raise postbag.Reject("unknown command")
    match command.arguments():
        case {"values": dict(values)}:
            refused = {}
        case _:
            raise postbag.Reject("not a settings document")
    for name, value in values.items():
        if value is None:  # back to the default
            db.execute("DELETE FROM setting WHERE name = ?", (name,))
        elif reason := refusal(name, value):
            refused[name] = reason
        else:
            db.execute("REPLACE INTO setting VALUES (?, ?)",
                       (name, json.dumps(value)))
    return {"values": held(), "refused": refused}


# Other firmware may have stored values that this one refuses. Other names
# stay, since they may be local.
with postbag.transaction(db):
    db.executemany("DELETE FROM setting WHERE name = ?",
                   [(name,) for name in RULES.keys() - held().keys()])
inbox = postbag.Inbox(db).on("commands", handle)
while True:  # report at the start, and then once a day
    pause_s = 86400
    try:
        with postbag.transaction(db):
            # A second broker gets no report, unless it has replaced `main`.
            dest, = db.execute("SELECT max(name) FROM outbox_dest"
                               " WHERE name = 'main'").fetchone()
            postbag.put(db, f"gw/{device}/postbag/settings",
                        {"values": held()}, dest=dest, coalesce="settings",
                        priority=1)
    except (postbag.OutboxFull, sqlite3.OperationalError) as error:
        logging.warning("cannot report the settings yet: %s", error)
        pause_s = 60
    is_due = threading.Event()
    timer = threading.Timer(pause_s, is_due.set)
    timer.daemon = True
    timer.start()
    inbox.run(is_due)
