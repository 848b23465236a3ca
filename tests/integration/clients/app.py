# SPDX-License-Identifier: MIT
"""app.py DATABASE OPTIONS: handles the commands in the inbox, for the tests.

A command's payload selects what the handler does.  OPTIONS is a JSON object.
app.js is the same program for Node.
"""
import atexit
import contextlib
import dataclasses
import functools
import json
import os
import signal
import sys
import time

import postbag

options = json.loads(sys.argv[2])
db = postbag.connect(sys.argv[1], timeout=options.get("timeoutMs", 5000) / 1e3)
if "wallMs" in options:
    time.time = lambda: options["wallMs"] / 1000


def effect(command):
    db.execute("INSERT INTO effect VALUES (?)", (command.id,))


def fail(error):
    raise error


def rollback(command):
    with contextlib.suppress(Exception):
        db.execute("INSERT OR ROLLBACK INTO once VALUES (1), (1)")
    effect(command)


def nested(command):
    with contextlib.suppress(KeyError), postbag.transaction(db):
        effect(command)
        raise KeyError
    with postbag.transaction(db):
        postbag.put(db, "evt", "nested")


def describe(command):
    return {**dataclasses.asdict(command), "payload": command.payload.decode()}


async def later():
    return "late"


ACTIONS = {
    "ok": lambda c: {"id": c.id},
    "silent": lambda c: None,
    "empty": lambda c: b"",
    "headers": lambda c: postbag.Reply("no", "text/plain", {"status": 404}),
    "bad header": lambda c: postbag.Reply("no", headers={"id": "mine"}),
    "bad reply": lambda c: {"value": float("nan")},
    "bad text": lambda c: "\udc80",
    "deep reply": lambda c: functools.reduce(
        lambda inner, _: [inner], range(200000), []),
    "no payload": lambda c: postbag.Reply(None),
    "large": lambda c: "x" * 70000,
    "nul": lambda c: "a\0b",
    "long header": lambda c: postbag.Reply("", headers={"a": "x" * 70000}),
    "long type": lambda c: postbag.Reply("", "x" * 70000),
    "odd type": lambda c: postbag.Reply("", "\uffff"),
    "describe": describe,
    "throw": lambda c: fail(RuntimeError("it is\njammed")),
    "flaky": lambda c: c.attempt > 2 or fail(RuntimeError("not yet")),
    "reject": lambda c: fail(postbag.Reject("no such valve")),
    "reject as told": lambda c: fail(postbag.Reject(c.headers["why"])),
    "reject silently": lambda c: fail(postbag.Reject()),
    "name": lambda c: c.name,
    "crash": lambda c: os.kill(os.getpid(), signal.SIGKILL),
    "exit": lambda c: atexit.register(db.close) and sys.exit(3),
    "commit": lambda c: db.commit(),
    "script": lambda c: db.executescript("SELECT 1"),
    "rollback": rollback,
    "nested": nested,
    "async": lambda c: later(),
    "put": lambda c: postbag.put(db, "evt", c.id),
    "own lock": lambda c: postbag.connect(sys.argv[1], timeout=0).execute(
        "BEGIN IMMEDIATE"),
    "grow": lambda c: db.execute("INSERT INTO effect VALUES (zeroblob(1e6))"),
}


def handle(command):
    os.write(1, f"{command.id} {command.attempt}\n".encode())
    effect(command)
    if command.name == "arguments":
        return [command.arguments()]
    action = ACTIONS.get(command.payload.decode(errors="replace"))
    return action(command) if action else command.json()


if "pragma" in options:
    db.execute("PRAGMA " + options["pragma"])
limit = ({"max_attempts": options["maxAttempts"]}
         if "maxAttempts" in options else {})
inbox = postbag.Inbox(db).on(
    options.get("consumer", "valve"), handle, **limit,
    retry_base_ms=options.get("retryMs", 10),
    retry_cap_ms=options.get("retryMs", 10))
for name in options.get("others", ()):
    inbox.on(name, handle)
if options.get("sayReady"):
    print("ready", flush=True)
if options.get("once"):
    while inbox.step():
        pass
else:
    inbox.run()
