# SPDX-License-Identifier: MIT
"""actions.py DATABASE OPTIONS: a program with actions, for the tests.

A command's id is "PART,RECORD,ANY", which selects what `run` and `recover` do,
and what `record` does.  OPTIONS is a JSON object.  actions.js is the same
program for Node.
"""
import contextlib
import json
import os
import signal
import sys
import threading
import time

import postbag

options = json.loads(sys.argv[2])
db = postbag.connect(sys.argv[1])
stop = threading.Event()


def say(text):
    os.write(1, f"{text}\n".encode())


def fail(error):
    raise error


def hold(command):
    """A mock of slow hardware, which ends when the file `go` exists."""
    while not os.path.exists("go"):
        time.sleep(0.01)


def put(command):
    with contextlib.closing(postbag.connect(sys.argv[1])) as own:
        with postbag.transaction(own):
            postbag.put(own, "evt", command.id)


PARTS = {
    "ok": lambda c: None,
    "value": lambda c: {"attempt": c.attempt},
    "hold": hold,
    "put": put,
    "parse": lambda c: c.arguments(),
    "reject": lambda c: fail(postbag.Reject("the tank is low")),
    "throw": lambda c: fail(RuntimeError("a secret")),
    "odd throw": lambda c: sys.exit(3),
    "generator": lambda c: (each for each in [1]),
    "large": lambda c: "x" * 70000,
    "bad reply": lambda c: float("nan"),
    "crash": lambda c: os.kill(os.getpid(), signal.SIGKILL),
}
RECORDS = {
    **PARTS,
    "put": lambda c: postbag.put(db, "evt", c.id) and None,
    "commit": lambda c: db.commit(),
    "grow": lambda c: db.execute(
        "INSERT INTO effect SELECT zeroblob(n) FROM size").close(),
}


def part(name):
    def call(command):
        say(f"{name} {command.id}")
        return PARTS[command.id.split(",")[0]](command)
    return call


def record(command, result):
    db.execute("INSERT INTO effect VALUES (?)", (command.id,))
    return RECORDS[command.id.split(",")[1]](command) or result


if "pragma" in options:
    db.execute("PRAGMA " + options["pragma"])
if options.get("no_threads"):
    threading.stack_size(sys.maxsize // 4 * 3)  # no system has that much
inbox = postbag.Inbox(db)
for name in options.get("names", ["dose"]):
    inbox.on_action(
        name, part("run"), record=record if options.get("record") else None,
        recover=part("recover") if options.get("recover") else None)
if options.get("handler"):
    inbox.on("commands", lambda command: "handled")
signal.signal(signal.SIGTERM, lambda *_: (stop.set(), say("stopping")))
signal.signal(signal.SIGINT, signal.default_int_handler)  # it may be ignored
if options.get("once"):
    while inbox.step():
        pass
    stop.set()
    say("stopping")
inbox.run(stop)
