#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Twelve locks, and a long action that can be stopped: stoppable.py CONFIG

Send "unlock/1" to "unlock/12" and "water" with a deadline, and with their name
as key. To stop the "water" with the id ID, send "stop" with {"id": "ID"}, and
with the key "stop/ID".
"""
import contextlib
import functools
import os
import signal
import socket
import sqlite3
import sys
import threading
import time

import postbag

WATER_S = 600


# The driver. This is a mock. Give yours timeouts, and raise if it fails.
def claim_hardware() -> socket.socket:
    """Only one process can bind this name, whatever its configuration."""
    claim = socket.socket(socket.AF_UNIX)
    claim.bind(f"\0valve/{os.environ.get('MOCK_HARDWARE', '')}")
    return claim


def switch(part: str, state: str) -> None:
    os.write(1, f"{part} {state}\n".encode())


def unlock(number: int, command: postbag.Command) -> None:
    switch(f"lock {number}", "open")
    time.sleep(3)
    switch(f"lock {number}", "shut")


# The application.
def stop(command: postbag.Command) -> str:
    """A stop can overtake its start, so it stores the id for water()."""
    match command.name, command.arguments():
        case "stop", {"id": str(start)}:
            db.execute("INSERT OR IGNORE INTO stopped VALUES (?)", (start,))
            db.execute("DELETE FROM stopped WHERE rowid <="
                       " (SELECT max(rowid) FROM stopped) - 10000")
            return "stored"
    raise postbag.Reject('expected the command stop with {"id": "..."}')


def must_stop(own: sqlite3.Connection, command: postbag.Command) -> bool:
    return exiting.is_set() or bool(own.execute(
        "SELECT 1 FROM stopped WHERE id = ?", (command.id,)).fetchall())


def water(command: postbag.Command) -> dict[str, int]:
    """Runs on a thread of its own, so it needs its own connection."""
    with contextlib.ExitStack() as stack:
        try:
            own = stack.enter_context(
                contextlib.closing(postbag.connect(path)))
            if must_stop(own, command):
                raise postbag.Reject("it was stopped before it began")
        except (postbag.Error, sqlite3.Error, OSError) as error:
            # Nothing has moved, and any other error would give `unknown`.
            raise postbag.Reject("cannot read the stops") from error
        begun = time.monotonic()
        try:
            switch("valve", "open")
            while (time.monotonic() - begun < WATER_S
                   and not must_stop(own, command)):
                time.sleep(0.1)
        finally:
            switch("valve", "shut")
    return {"seconds": round(time.monotonic() - begun)}


# An exit waits for water() and handles no stop, so it also ends the watering.
exiting = threading.Event()
for number in signal.SIGINT, signal.SIGTERM:
    signal.signal(number, lambda *_: exiting.set())
with claim_hardware():
    path = postbag.read_config(sys.argv[1]).db
    db = postbag.connect(path)
    db.execute("CREATE TABLE IF NOT EXISTS stopped(id TEXT PRIMARY KEY)")
    inbox = postbag.Inbox(db).on("commands", stop).on_action("water", water)
    for lock in range(1, 13):
        inbox.on_action(f"unlock/{lock}", functools.partial(unlock, lock))
    switch("valve and locks", "shut")  # a crash may have left them open
    inbox.run(exiting)
