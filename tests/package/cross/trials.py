# SPDX-License-Identifier: MIT
"""What a target's programs must do, against a broker of this machine.

No database is open on two CPUs at once: the -shm file is in the byte order of
its CPU, and only the first to open a database makes it anew.
"""
import configparser
import contextlib
import json
import re
import shutil
import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor

import rig
from targets import ROOT, run

MESSAGES = 1000
PATIENCE_S = 300
# Of glibc, with 32 bits of seconds where a long has 32.
SHORT_TIME = {"time", "clock_gettime", "gettimeofday", "gmtime_r", "timegm",
              "localtime_r", "mktime", "nanosleep", "ppoll", "stat", "stat64",
              "fstat", "fstat64", "fstatat", "fstatat64",
              "pthread_cond_timedwait"}


def same(got, wanted):
    assert got == wanted, f"{got!r:.300} instead of {wanted!r:.300}"


class Bench(contextlib.ExitStack):
    """A broker and a subscriber for one target."""

    def __init__(self, target, folder):
        super().__init__()
        self.target, self.folder = target, folder
        self.broker = self.keep(rig.Broker(folder))
        self.subscriber = self.keep(rig.Subscriber(folder, self.broker))

    def keep(self, process):
        self.callback(process.clean_up)
        return process

    def postbag(self, *words, **options):
        return run(*self.target.program("postbag"), *words, timeout=PATIENCE_S,
                   **options)

    def config(self, db):
        """The board's values, but for its wait before the first connect."""
        config = configparser.ConfigParser()
        if self.target.board:
            config.read(f"{ROOT}/boards/{self.target.board}/board.conf")
        config.read_dict({
            "postbag": {"db": db, "run_dir": "none", "start_jitter_ms": 1},
            "mqtt": {"uri": self.broker.uri(), "client_id": "relay"}})
        with open(f"{db}.ini", "w", encoding="utf-8") as file:
            config.write(file)
        return file.name

    def arrived(self, topic, count):
        def messages():
            return [m for m in self.subscriber.messages() if m.topic == topic]
        rig.wait_for(lambda: len(messages()) >= count, f"{count} of {topic}",
                     PATIENCE_S)
        return messages()


def firmware_publishes(bench):
    """In order, each with an id of its own, in 2040.  Its figures."""
    begun = time.monotonic()
    figures = json.loads(run(
        *bench.target.program("cross_firmware"), bench.broker.uri(),
        f"{bench.folder}/firmware.db", str(MESSAGES), timeout=PATIENCE_S))
    figures["seconds"] = time.monotonic() - begun
    got = bench.arrived("firmware", MESSAGES)
    same([int(m.payload) for m in got], list(range(MESSAGES)))
    same(len({m.id for m in got}), MESSAGES)
    same({m.property("time")[:10] for m in got}, {"2040-01-01"})
    return figures


def relay_sees_another_process(bench):
    db = f"{bench.folder}/relay.db"
    bench.postbag("init", db)
    relay = bench.keep(rig.Process(bench.folder, "relay", [
        *bench.target.program("postbag"), "relay", "--config",
        bench.config(db)]))
    for count in (1, 2):
        put = bench.postbag("put", db, "relay", "-m", "reading").strip()
        same(bench.arrived("relay", count)[-1].id, put)
    same(relay.end(), 0)
    bench.postbag("verify", db)


class Traveller:
    """A database that goes from CPU to CPU, with its WAL.  Each sends what the
    one before has put, and what this machine's SQLite adds on the way."""

    def __init__(self, folder):
        self.db = f"{folder}/travels.db"
        self.waiting = []

    def visit(self, bench):
        bench.postbag("init", self.db)
        bench.postbag("relay", "--once", "--config", bench.config(self.db))
        same([(m.id.replace("-", ""), m.payload)
              for m in bench.arrived("travels", len(self.waiting))],
             self.waiting)
        bench.postbag("verify", self.db)
        put = bench.postbag("put", self.db, "travels", "-m", bench.target.name)
        self.waiting = [(put.strip().replace("-", ""), bench.target.name)]
        self._add_here()

    def _add_here(self):
        """The files are taken as a crash would leave them."""
        before, self.db = self.db, self.db + "+"
        with contextlib.closing(sqlite3.connect(before)) as db:
            same(db.execute("PRAGMA integrity_check").fetchall(), [("ok",)])
            self.waiting += db.execute(
                "INSERT INTO outbox(topic, payload) VALUES ('travels', 'here')"
                " RETURNING lower(hex(id)), payload").fetchall()
            db.commit()
            for end in ("", "-wal", "-shm"):
                shutil.copy(before + end, self.db + end)


def ids_differ(target):
    """Of two processes that start together, and of a child of each."""
    each = 250000 if target.name == "static" else 500
    with ThreadPoolExecutor() as pool:
        drawn = b"".join(pool.map(lambda _: run(
            *target.program("cross_ids"), str(each), text=False), range(2)))
    same(len({drawn[i:i + 16] for i in range(0, len(drawn), 16)}), 4 * each)


def is_linked_as_asked(target):
    command = target.program("postbag")[-1]
    elf = run("readelf", "--wide", "--file-header", "--dynamic", "--dyn-syms",
              command)
    same("(NEEDED)" not in elf, target.name == "static")
    same("libsqlite3" not in elf, target.name in ("static", "amalgamation"))
    if "ELF32" in elf:
        called = set(re.findall(r" UND (\w+)", elf))
        same(called & {"__clock_gettime64", *SHORT_TIME}, {"__clock_gettime64"})


def sizes(target):
    """Of the three libraries, whole: code and constants; what is in RAM."""
    text, data, bss = map(int, run(target.tool("size"), "--totals",
                                   *target.libraries()).split()[-6:-3])
    return {"text": text, "data": data + bss}
