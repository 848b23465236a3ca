# SPDX-License-Identifier: MIT
"""Measures the CPU time of the interfaces: a put, a command and an action in
each language, `archive`, and a drain that is dated by the server's time.

The gateway has the file from `setup` and a week's history.  Its database is in
RAM, because a sync takes the same time for all.  The kinds of work are:

    put      a transaction with an UPDATE and a put
    handler  a command whose handler runs an UPDATE, and replies
    five     the same, with five consumers that all have commands waiting
    action   the same as an action, whose first run lasts until all others wait
"""
import contextlib
import functools
import glob
import json
import os
import resource
import shutil
import sqlite3
import sys
import time
import uuid
from pathlib import Path

import git_history
import recommended
import rig
import wear
from lab import BUILD, POSTBAG, Row
from sdcard.programs import Programs
from targets import ROOT, run

sys.path.append(f"{ROOT}/port/python")
import postbag

PUTS = 1000
TOPIC, PAYLOAD, READING = "gw/gw1/data/level", bytes(256), {"level": 21.5}
WEEK_S = 7 * 86400
BASELINE = "0.12.0"  # TARGETS are ratios to this release.
SETUP = wear.Settings("setup", ("--remote",))
COMMANDS, FEW, MANY, ARCHIVED = 2000, 100, 2000, 100000
LANGUAGES = {"Python": (sys.executable, "work.py"),
             "Node": ("node", "work.js")}
TARGETS = {("Python", "handler"): 0.33, ("Node", "handler"): 0.5}
WORKS = {"put": "a put and its commit", "handler": "a command",
         "five": "a command of five busy consumers"}
STORE = """
INSERT INTO inbox(consumer, id, content_hash, state, topic, payload,
 response_topic, expires_ms, received_ms, boot, mono_ms)
WITH s(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM s LIMIT :count)
SELECT iif(i % :ways, char(97 + i % :ways), 'commands'),
 hex(randomblob(18)), randomblob(32), :state, 'gw/gw1/cmd/dose', '{"ml":5}',
 'gw/gw1/res/dose', 3600000, :now_ms, :boot, :mono_ms FROM s"""
# The programs with actions mock the relay, which would create this table.
DEAD_REPLIES = """CREATE TABLE IF NOT EXISTS inbox_dead_reply(
 arrival INTEGER PRIMARY KEY, dead_ms INTEGER NOT NULL, reply_id BLOB NOT NULL,
 status TEXT NOT NULL, reason TEXT) STRICT"""
PAYLOADS = {"binary": "randomblob(256)",
            "JSON": "json_object('tank', 'inlet', 'level', random() / 7.0,"
                    " 'trace', hex(randomblob(100)))"}
IS_DRAINED = """SELECT 1 FROM outbox_cursor
WHERE acked = (SELECT max(seq) FROM outbox)"""
# The mock of adjtimex reads these, and libfaketime the clock's error.
CLOCKS = ({"MOCK_TIMEX": "0 1000", "FAKETIME": "+0"},
          {"MOCK_TIMEX": "0x40 16000000", "FAKETIME": "-3h"})


def cpu_us(db, put):
    db.execute("BEGIN IMMEDIATE")
    begun = time.process_time()
    for _ in range(PUTS):
        put()
    took = time.process_time() - begun
    db.execute("ROLLBACK")
    return took * 1e6 / PUTS


def put_rows(lab):
    def row(name, *puts):
        (plain, _), (ours, ratio) = lab.by_turns(
            *(functools.partial(cpu_us, db, put) for put in puts), rounds=31)
        return Row(name, ratio, f"{ours:.1f} / {plain:.1f} us", most=2.5)

    with lab.empty() as folder:
        run(POSTBAG, "init", f"{folder}/db")
        with contextlib.closing(postbag.connect(f"{folder}/db")) as db:
            yield row(
                "CPU of Python's put / a plain INSERT",
                lambda: db.execute("INSERT INTO outbox(topic, payload)"
                                   " VALUES (?, ?)", (TOPIC, PAYLOAD)),
                lambda: postbag.put(db, TOPIC, PAYLOAD))
            yield row(
                "the same with JSON, a key and a priority",
                lambda: db.execute(
                    "INSERT INTO outbox(topic, payload, content_type, key,"
                    " priority) VALUES (?, ?, 'application/json', ?, 1)",
                    (TOPIC, json.dumps(READING), "tank")),
                lambda: postbag.put(db, TOPIC, READING, key="tank",
                                    priority=1))


def sql(folder, statement, **values):
    with contextlib.closing(sqlite3.connect(f"{folder}/db")) as db, db:
        return db.execute(statement, values).fetchall()


def store(folder, count, state="due", ways=1):
    boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    sql(folder, STORE, count=count, state=state, ways=ways,
        boot=uuid.UUID(boot).bytes, now_ms=int(time.time() * 1000),
        mono_ms=int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000))


def children_cpu_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Gateway:
    """A database with a command a minute and a reading every `period_s`."""

    def __init__(self, lab, url, period_s=60, payload=PAYLOADS["binary"]):
        self.lab, self.model = lab, lab.enter_context(lab.empty("/dev/shm"))
        db = f"{self.model}/db"
        config = SETUP.prepare(POSTBAG, url, "gw1", db)
        recommended.age(db, config, period_s, ARCHIVED, payload)
        store(self.model, WEEK_S // 60, "done")
        sql(self.model, DEAD_REPLIES)
        recommended.write_config(f"{self.model}/gw.ini", config, db="db",
                                 run_dir=".", bulk_rate="0",
                                 start_jitter_ms="1", ack_delay_ms="100")

    @contextlib.contextmanager
    def copy(self):
        with self.lab.empty("/dev/shm") as folder:
            yield shutil.copytree(self.model, folder, dirs_exist_ok=True)

    def work_us(self, program, work, count):
        with self.copy() as folder:
            if work != "put":
                store(folder, count, ways=5 if work == "five" else 1)
            took_us = float(run(*program, work, str(count), cwd=folder))
            assert sql(folder, "SELECT readings - 1000000 FROM state") == [
                (count,)], "some work is not committed"
        return took_us


def client(language, source):
    """Returns the command that works with the client of that source tree."""
    interpreter, script = LANGUAGES[language]
    return ("env", f"PYTHONPATH={source}/port/python",
            "PYTHONDONTWRITEBYTECODE=1",
            f"NODE_PATH={source}/port/node:{os.environ['NODE_PATH']}",
            interpreter, f"{ROOT}/tests/bench/programs/{script}", "db")


def ratio_row(lab, name, baseline, ours, unit="us", most=None):
    (theirs, _), (own, ratio) = lab.by_turns(baseline, ours, rounds=5)
    return Row(name, ratio, f"{own:.4g} / {theirs:.4g} {unit}", most=most)


def command_rows(lab, gateway):
    for language in LANGUAGES:
        for work, what in WORKS.items():
            yield ratio_row(
                lab, f"{language}: CPU for {what} / {BASELINE}",
                *(functools.partial(gateway.work_us, client(language, source),
                                    work, COMMANDS)
                  for source in (git_history.checkout(BASELINE), ROOT)),
                most=TARGETS.get((language, work)))


def action_rows(lab, gateway, programs):
    firmware = programs.link(f"{ROOT}/tests/bench/firmware/commands.c")
    for language, program in {
            "C": (firmware, "gw.ini"),
            **{name: client(name, ROOT) for name in LANGUAGES}}.items():
        for count in FEW, MANY:
            yield ratio_row(
                lab, f"{language}: CPU for an action / a handler, with {count}"
                " waiting",
                *(functools.partial(gateway.work_us, program, work, count)
                  for work in ("handler", "action")), most=3)


def archive_rows(lab):
    """Both builds must write the same bytes."""
    def archive_s(build):
        with gateway.copy() as folder:
            begun_s = children_cpu_s()
            run(f"{build}/bin/postbag", "archive", "db", "--to", "out",
                cwd=folder)
            took_s = children_cpu_s() - begun_s
            outputs.add(run("sha256sum", "out", cwd=folder))
            assert run("wc", "-l", "out", cwd=folder) == f"{ARCHIVED} out\n"
        return took_s

    for kind, payload in PAYLOADS.items():
        gateway = Gateway(lab, lab.broker.uri(), 5, payload)
        outputs = set()
        yield ratio_row(
            lab, f"CPU to archive {ARCHIVED} {kind} messages / the old build",
            *(functools.partial(archive_s, build)
              for build in (lab.old_build, BUILD)), unit="s", most=0.65)
        assert len(outputs) == 1, "the archives differ"


def dating_rows(lab, programs):
    """`postbag put` queues a backlog, and a relay sends it to the back end.
    `relay --once` would add the cost of polling the status."""
    def drain_us(clock, count):
        env = {**os.environ, **clock, "LD_PRELOAD": f"{mock} {faketime}",
               "FAKETIME_DONT_FAKE_MONOTONIC": "1",
               "FAKETIME_DISABLE_SHM": "1"}
        with gateway.copy() as folder:
            # A stream of its own keeps the back end from seeing a restore.
            sql(folder, "UPDATE outbox_meta SET value = randomblob(16)"
                " WHERE key = 'stream'")
            run(POSTBAG, "put", "db", "--lines", "gw/gw1/evt/readings",
                input=f"{json.dumps(READING)}\n" * count, cwd=folder, env=env)
            begun_s = children_cpu_s()
            relay = rig.Process(folder, "relay", [
                POSTBAG, "relay", "--config", "gw.ini"], env, cwd=folder)
            try:
                rig.wait_for(lambda: sql(folder, IS_DRAINED), "the drain", 300,
                             interval=0.1)
            finally:
                relay.kill()
            took_s = children_cpu_s() - begun_s
            assert clock is CLOCKS[0] or sql(
                folder, "SELECT 1 FROM outbox_boot"), "the relay got no time"
        return took_s * 1e6 / count

    mock = programs.compile(f"{ROOT}/tests/support/mock_adjtimex.c",
                            "-shared", "-fPIC")
    faketime, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    gateway = Gateway(lab, wear.start_server(lab).uri())
    for count in FEW, lab.size(20000, 5000):
        yield ratio_row(
            lab, f"CPU to drain {count} messages, dated by the server / by a"
            " synchronized clock",
            *(functools.partial(drain_us, clock, count) for clock in CLOCKS),
            most=1.2)


def rows(lab):
    programs = Programs(BUILD, lab.enter_context(lab.empty()))
    programs.install_node_driver()
    gateway = Gateway(lab, lab.broker.uri())
    yield from put_rows(lab)
    yield from command_rows(lab, gateway)
    yield from action_rows(lab, gateway, programs)
    if lab.old_build:
        yield from archive_rows(lab)
    yield from dating_rows(lab, programs)
