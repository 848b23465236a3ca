# SPDX-License-Identifier: MIT
"""pumps.py CONFIG: two actions on mock hardware, which logs each move.

The action `dose` has only `run`, and `fill` also has `record` and `recover`.
A command's id is "MS.HOW.ANY". The move takes MS, and HOW is one of these:

    ok        It succeeds.
    reject    It is rejected before the move.
    jam       It fails in the middle of the move.
    unbooked  It succeeds, but `record` rejects it.
    early     The program is killed before the move.
    crash     The program is killed in the middle of the move.
    late      The program is killed after the move.
    surge     The power fails at the start of the move (power.c).
    hold      The move lasts until the file `release` exists.

The log `hardware` gets the lines "begin ID" and "end ID". A second copy exits
with code 3. pumps.c and pumps.js are the same program.
"""
import os
import signal
import sys
import threading
import time
from pathlib import Path

import postbag


def log(event, command):
    with open("hardware", "a", encoding="ascii") as file:
        file.write(f"{event} {command.id}\n")


def die_if(condition):
    if condition:
        os.kill(os.getpid(), signal.SIGKILL)


def run(command):
    ms, how, _ = command.id.split(".")
    if how == "reject":
        raise postbag.Reject("the tank is low")
    die_if(how == "early")
    if how == "surge":
        Path("disk/off").touch()
    log("begin", command)
    time.sleep(int(ms) / 1000)
    while how == "hold" and not os.path.exists("release"):
        time.sleep(0.02)
    die_if(how == "crash")
    if how == "jam":
        raise OSError("the pump is jammed")
    log("end", command)
    die_if(how == "late")


def record(command, _result):
    db.execute("INSERT INTO filled VALUES (?)", (command.id,))
    if ".unbooked." in command.id:
        raise postbag.Reject("it cannot be booked")
    return "filled"


def recover(command):
    lines = Path("hardware").read_text("ascii").splitlines()
    log("recover", command)
    if f"begin {command.id}" not in lines:
        raise postbag.Reject("it had not begun")
    if f"end {command.id}" not in lines:
        raise OSError("it was cut short")


stop = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stop.set())
db = postbag.connect(postbag.read_config(sys.argv[1]).db)
db.execute("CREATE TABLE IF NOT EXISTS filled(id)")
inbox = postbag.Inbox(db)
try:
    inbox.on_action("dose", run)
except postbag.Error as error:
    print(error, file=sys.stderr)
    sys.exit(3)
inbox.on_action("fill", run, record=record, recover=recover).run(stop)
