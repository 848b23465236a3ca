#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Upgrade a database of release 0.6.0 that has 100,000 invented gateways and a
million messages. Measure how long that takes, the worker's cost against the
last release, and how long the pages and the reading verbs take. Then roll
back.

Run this with a Python that has paho-mqtt 2 and psycopg. It needs 4 GB of disk.
A missed target is only printed.
Exit code 1: a program fails, an answer is wrong, or a message is not stored.
"""
import argparse
import contextlib
import http.client
import json
import shutil
import statistics
import subprocess
import sys
import time

import backend
from backend import ROOT, git_history, rig, services

PACKAGE = ROOT / "port/backend"
sys.path += [str(PACKAGE), str(ROOT / "tests/integration/backend")]
import crowd  # noqa: E402
from postbag_backend.cli.verbs import open_database  # noqa: E402

GATEWAYS, MESSAGES, ROUND = 100_000, 1_000_000, 3000
BUSY, USUAL = "gw-100001", "gw-100500"
# BUSY has sent the first tenth of the messages, and then fallen silent.
FILL = f"""{crowd.COUNT} INSERT INTO postbag_message(gateway, topic, source,
  id, unprotected, attributes, payload)
SELECT name, 'gw/' || name || '/data/level', '/gateways/' || name, 'id' || n,
  false, CAST(? AS {{json}}), ?
FROM (SELECT n, CASE WHEN n <= {MESSAGES // 10} THEN '{BUSY}'
  ELSE 'gw-' || (100002 + n - n / {GATEWAYS - 1} * {GATEWAYS - 1}) END AS name
  FROM each) AS named"""
# Each command line or path, and a part of its answer.
READS = {
    f"messages {USUAL}": "data/level", f"messages {BUSY}": "data/level",
    f"messages {BUSY} id1": "stored", f"messages {USUAL} none": "no message",
    "commands": "valve", f"commands {USUAL}": "valve",
    "commands --state waiting": "valve", "requests": "resend",
    "requests --name resend --state waiting": "resend",
    "/": "gw-1", "/?q=1234": "gw-1", "/?page=1999": "gw-1",
    f"/gateway?name={USUAL}": "data/level",
    f"/gateway?name={BUSY}": "data/level"}


class Site:
    """A database and a broker, for the programs of either release."""

    def __init__(self, stack, place, server_pids):
        self.stack, self.place, self.server_pids = stack, place, server_pids
        self.db = stack.enter_context(
            contextlib.closing(open_database(place, True)))
        self.broker = backend.Broker(services.temporary_folder(stack))
        stack.callback(self.broker.clean_up)
        self.port, self.worker, self.stored = rig.free_port(), None, MESSAGES
        # An installed package is not compiled again at each start.
        self.env = {"PYTHONPYCACHEPREFIX": str(self.broker.folder / "cache"),
                    "PYTHONDONTWRITEBYTECODE": ""}

    def start(self, package, *words):
        process = rig.Process(
            services.temporary_folder(self.stack), words[0],
            [sys.executable, "-m", "postbag_backend", *words, "--db",
             self.place], cwd=package, stdin=subprocess.DEVNULL, env=self.env)
        self.stack.callback(process.clean_up)
        return process

    def call(self, package, *words):
        process = self.start(package, *words)
        assert process.popen.wait() in (0, 3, 6), process.err()
        return process.out() + process.err()

    def run_worker(self, package):
        if self.worker:
            self.worker.end()
        self.worker = self.start(package, "run", self.broker.uri(), "--alone",
                                 f"--listen={self.port}")
        self.worker.wait_err("subscribed")

    def drain(self, messages):
        """Returns the elapsed and the CPU seconds for storing a backlog."""
        pids = self.worker.pid, *self.server_pids
        self.worker.pause()
        backend.publish(self.broker.port, messages)
        before = sum(map(backend.cpu_s, pids))
        self.worker.resume()
        return (self.wait_stored(len(messages)),
                sum(map(backend.cpu_s, pids)) - before)

    def wait_stored(self, count):
        began = time.monotonic()
        self.stored += count
        rig.wait_for(lambda: (self.stored,) == self.db.peek(
            "SELECT max(number) FROM postbag_message"), "all is stored", 600,
            interval=0.03)
        return time.monotonic() - began

    def read(self, what):
        """Returns the seconds for one of READS."""
        began = time.monotonic()
        if what.startswith("/"):
            with contextlib.closing(http.client.HTTPConnection(
                    "127.0.0.1", self.port)) as client:
                client.request("GET", what)
                answer = client.getresponse().read().decode()
        else:
            answer = self.call(PACKAGE, *what.split())
        assert READS[what] in answer, answer
        return time.monotonic() - began


def two_sites(stack, name, attributes):
    """Returns two sites with the same full database of release 0.6.0."""
    if name == "SQLite":
        folder, pids = services.temporary_folder(stack), []
        places = f"{folder}/new.db", f"{folder}/old.db"
    else:
        server = services.Postgresql(stack, "--max_wal_size=4GB")
        places, pids = (server.url(), server.url("old")), [server.process.pid]
    new, old = (Site(stack, place, pids) for place in places)
    creator = services.temporary_folder(stack)
    git_history.extract("0.6.0", creator, "port/backend")
    new.call(creator, "init")
    crowd.add(new.db, GATEWAYS)
    with contextlib.closing(new.db) as db, db.transaction():
        db.run("UPDATE postbag_command SET state = 'answered'"
               " WHERE state = 'waiting'")  # or the workers would send them
        db.run(FILL, MESSAGES, json.dumps(attributes), b"x" * 256)
    if name == "SQLite":
        shutil.copy(*places)
    else:
        server.sql("VACUUM ANALYZE; CREATE DATABASE old TEMPLATE postgres"
                   " STRATEGY FILE_COPY")
    return new, old


def upgrade(site):
    """Returns the seconds that `init` takes."""
    began = time.monotonic()
    said = site.call(PACKAGE, "init")
    assert "indexed" in said, said
    return time.monotonic() - began


def ask_the_fleet(site, away):
    """Gives each gateway a request and a command. Those of `away` gateways go
    on waiting, and the others get an invented reply."""
    site.call(PACKAGE, "resend", "*", "--timeout=0.1")
    site.call(PACKAGE, "send", "*", "valve", "--yes")
    db, last = site.db, f"gw-{100000 + away}"
    with db.transaction():
        db.run("UPDATE postbag_gateway SET offline_ms = {now} WHERE name <= ?",
               last)
        for table in "postbag_command", "postbag_request":
            db.run(f"UPDATE {table} SET state = 'answered', reply = ?"
                   " WHERE state = 'waiting' AND gateway > ?",
                   b'{"messages":0,"oldest_ms":null,"purged":false}', last)
    if site.server_pids:  # or autovacuum would do this during the measurement
        db.run("VACUUM ANALYZE")


def measure(stack, name, rounds, away):
    """Yields each figure's name, its value, and its upper limit or None."""
    released, traffic = services.temporary_folder(stack), backend.Traffic()
    git_history.extract(git_history.LAST, released, "port/backend")
    traffic.names = [f"gw-{100002 + n}" for n in traffic.random.sample(
        range(GATEWAYS - 1), backend.SOURCES)]
    new, old = sites = two_sites(stack, name, traffic.make(1)[0][1])
    yield "the upgrade of the tables, s", upgrade(new), None
    old.call(released, "init")
    old.run_worker(released)
    new.run_worker(PACKAGE)
    ratios = []
    for _ in range(rounds):
        messages, sites = traffic.make(ROUND), sites[::-1]
        costs = {site: site.drain(messages) for site in sites}
        ratios.append([a / b for a, b in zip(costs[new], costs[old])])
    for kind, column in zip(("elapsed", "CPU"), zip(*ratios)):
        yield f"worker / released, {kind}", statistics.median(column), 1.1
    old.worker.end()
    new.worker.end()
    ask_the_fleet(new, away)
    new.run_worker(PACKAGE)
    for what in READS:
        yield f"{what}, s", statistics.median(map(new.read, [what] * 3)), 2
    new.run_worker(released)
    yield ("100 messages after a rollback, s", new.drain(traffic.make(100))[0],
           None)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=backend.DATABASES)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--away", type=int, default=GATEWAYS // 10,
                        help="gateways for which a command and a request wait")
    args = parser.parse_args()
    for name in [args.only] if args.only else backend.DATABASES:
        with contextlib.ExitStack() as stack:
            for what, value, most in measure(stack, name, args.rounds,
                                             args.away):
                verdict = most and f", at most {most}: " + (
                    "met" if value <= most else "MISSED")
                print(f"{name}, {what}: {value:.2f}{verdict or ''}",
                      flush=True)


if __name__ == "__main__":
    main()
