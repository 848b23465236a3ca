# SPDX-License-Identifier: MIT
"""copies.py DATABASE STEP...: uses the Python client beside a second copy of
SQLite, and prints the outcome of each step that calls the client.  copies.js
is the same program in Node."""
import ctypes
import os
import shutil
import sqlite3
import subprocess
import sys
import threading
import time
import types
from pathlib import Path

import postbag

PATH = sys.argv[1]
state = types.SimpleNamespace(db=None, kept=[])


def load():
    """The loader takes a copy of the library's file for another library."""
    name = "second.so"
    if not os.path.exists(name):
        shutil.copy(next(
            word for word in Path("/proc/self/maps").read_text().split()
            if "/libsqlite3.so" in word), name)
    state.library = ctypes.CDLL(os.path.abspath(name))


def other(sql):
    assert state.library.sqlite3_exec(
        state.other, sql.encode(), None, None, None) == 0


def open_other(path=PATH):
    state.other = ctypes.c_void_p()
    state.library.sqlite3_open(path.encode(), ctypes.byref(state.other))
    other("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS sale(n)")


def connect():
    state.kept.append(state.db)
    state.db = postbag.connect(PATH)


def own():
    state.kept.append(state.db)
    state.db = sqlite3.connect(PATH, isolation_level=None)


def block(db=None, body=lambda: None):
    with postbag.transaction(db or state.db) as inside:
        body()
        postbag.put(inside, "t", "x")


def plain():
    state.db.execute("BEGIN")
    try:
        postbag.put(state.db, "t", "x")
    finally:  # a careless program commits after the error too
        state.db.execute("COMMIT")


def no_put():
    with postbag.transaction(state.db):
        state.db.execute("INSERT INTO outbox(topic, payload) VALUES ('t', '')")


def step():
    if not hasattr(state, "inbox"):
        state.inbox = postbag.Inbox(state.db).on("a", print)
    state.inbox.step()


def thread():
    worker = threading.Thread(target=lambda: block(postbag.connect(PATH)))
    worker.start()
    worker.join()


def child():
    if os.fork() == 0:
        block(postbag.connect(PATH))
        os._exit(0)
    assert os.wait()[1] == 0


def stranger():
    assert subprocess.run([sys.executable, __file__, PATH, "connect", "block"],
                          capture_output=True).stdout == b"ok\nok\n"


def until_refused():
    while True:
        step()
        time.sleep(0.005)


def replace():
    for end in "", "-wal", "-shm":
        os.remove(PATH + end)
    shutil.copy("empty.db", PATH)


def only_posix_locks():
    for info in Path("/proc/self/fdinfo").iterdir():
        assert not info.exists() or "OFDLCK" not in info.read_text()


def many():
    for _ in range(int(os.environ["PUTS"])):
        block()


CALLS = {
    "connect": connect, "block": block, "plain": plain, "no-put": no_put,
    "step": step, "thread": thread, "child": child, "many": many,
    "open-in-block": lambda: block(body=open_other),
    "until-refused": until_refused, "stranger": stranger,
}
OTHERS = {
    "own": own, "close": lambda: state.db.close(), "replace": replace,
    "delete-shm": lambda: os.remove(PATH + "-shm"),
    "delete-wal": lambda: os.remove(PATH + "-wal"),
    "load": load, "exit": sys.exit,
    "open": open_other, "open-elsewhere": lambda: open_other("elsewhere.db"),
    "sell": lambda: other("INSERT INTO sale VALUES (1)"),
    "close-other": lambda: state.library.sqlite3_close(state.other),
    "files": lambda: state.kept.extend(
        os.open(PATH + end, mode) for end in ("", "-wal", "-shm")
        for mode in (os.O_RDONLY, os.O_RDWR)),
    "hold": lambda: setattr(
        state, "held", [open(os.devnull) for _ in range(9)]),  # noqa: SIM115
    "only-posix-locks": only_posix_locks,
    "release": lambda: state.held.clear(),
}

for word in sys.argv[2:]:
    if word in OTHERS:
        OTHERS[word]()
        continue
    try:
        CALLS[word]()
        print("ok", flush=True)
    except postbag.Error as error:
        print(error, flush=True)
os._exit(0)  # like a power cut, this checkpoints nothing
