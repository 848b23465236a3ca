#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare the time in which a worker chooses the next commands with that of
the last release, for 50,000 invented gateways and for one long queue. Both
releases use the same database in turns, and roll back. Figures are medians.
"""
import argparse
import contextlib
import statistics
import subprocess
import sys

import backend
from backend import git_history, services
from fleet_page import GATEWAYS, PACKAGE, crowd, open_database, schema

# For each line of input, this prints the seconds and the number of sends.
SENDER = """
import contextlib, sys, time
from postbag_backend.cli.verbs import open_database
from postbag_backend.protocol.topics import Topics
from postbag_backend.worker.loop import dispatch
db = open_database(sys.argv[1], False)
transaction, db.transaction = db.transaction, contextlib.nullcontext
for _ in sys.stdin:
    with contextlib.suppress(EOFError), transaction():
        began = time.monotonic()
        due = dispatch.take_due(db, Topics(), 86400, True, lambda _: None)
        seconds = time.monotonic() - began
        raise EOFError
    print(seconds, len(due), flush=True)
"""
INSERT = "INSERT INTO postbag_command(gateway, name) SELECT"
EACH = f"{INSERT} name, '%s' FROM postbag_gateway"
LONG = (crowd.COUNT.replace("?", "10000")
        + f"{INSERT} 'gw-100001', %s FROM each")
SENT = ("UPDATE postbag_command SET sends = 4, first_sent_ms = {now} - %d,"
        " last_sent_ms = {now}, resend_ms = {now} + 3600000"
        " WHERE state = 'waiting'")
IN_TURNS = (f"{INSERT} name, column1 FROM postbag_gateway,"
            " (VALUES ('add'), ('revoke')) AS names ORDER BY number, column1")
QUEUES = {
    "one command": [EACH % "add" + " LIMIT 1"],
    "one for each gateway": [EACH % "add"],
    "two names for each": [EACH % "add", EACH % "revoke"],
    "two names in turns": [IN_TURNS],
    "two names in turns, 1,000 await a reply": [
        IN_TURNS, SENT % 0 + " AND name = 'add' AND gateway <= 'gw-101000'"],
    "each awaits a reply": [EACH % "add", SENT % 120_000],
    "each awaits a reply, same name behind": [
        EACH % "add", SENT % 120_000, EACH % "add"],
    "each awaits a reply, other name behind": [
        EACH % "add", SENT % 0, EACH % "revoke"],
    "each is silent, other name behind": [
        EACH % "add", SENT % 120_000, EACH % "revoke"],
    "10,000 of one name for one gateway": [LONG % "'add'"],
    "10,000 names for one gateway": [LONG % "'n' || n"]}


def compare(senders, rounds):
    results = [], []
    for _ in range(rounds):
        for sender, found in zip(senders, results):
            print(file=sender.stdin, flush=True)
            found.append([*map(float, sender.stdout.readline().split())])
    return ", against ".join(
        f"{1000 * statistics.median(seconds for seconds, _ in found):.1f} ms"
        f" for {found[0][1]:.0f} sends" for found in results)


def measure(stack, name, rounds):
    released = services.temporary_folder(stack)
    git_history.extract(git_history.LAST, released, "port/backend")
    server = None if name == "SQLite" else services.Postgresql(stack)
    place = server.url() if server else f"{released}/fleet.db"
    db = stack.enter_context(contextlib.closing(open_database(place, True)))
    schema.create(db)
    crowd.add(db, GATEWAYS)
    senders = [stack.enter_context(subprocess.Popen(
        [sys.executable, "-Bc", SENDER, place], cwd=package, text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        for package in (PACKAGE, released)]
    for queue, statements in QUEUES.items():
        with db.transaction():
            db.run("DELETE FROM postbag_command WHERE state = 'waiting'")
            for statement in statements:
                db.run(statement)
        if server:
            server.sql("VACUUM ANALYZE")
        print(f"{name}, {queue}:", compare(senders, rounds), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    for name in backend.DATABASES:
        with contextlib.ExitStack() as stack:
            measure(stack, name, args.rounds)


if __name__ == "__main__":
    main()
