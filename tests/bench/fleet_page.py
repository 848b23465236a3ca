#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare the times for `status` and the first fleet page with those of
the last release. Of 50,000 invented gateways, 2,000 are away, and one drops
readings. Both releases read the same database in turns. The figures are
medians.

A missed target is only printed.
Exit code 1: the first page lacks the gateway that drops readings.
"""
import argparse
import contextlib
import statistics
import subprocess
import sys

import backend
from backend import ROOT, git_history, services

PACKAGE = ROOT / "port/backend"
sys.path += [str(PACKAGE), str(ROOT / "tests/integration/backend")]
import crowd  # noqa: E402
from postbag_backend.cli.verbs import open_database  # noqa: E402
from postbag_backend.store import schema  # noqa: E402

GATEWAYS, AWAY, LOSING = 50_000, 2000, "gw-140000"
# For each line of input, this prints the seconds, and whether LOSING is shown.
READER = f"""
import sys, time
from postbag_backend import report
from postbag_backend.cli.verbs import open_database
from postbag_backend.web import fleet_page
db = open_database(sys.argv[1], False)
for what in sys.stdin:
    began = time.monotonic()
    text = (fleet_page.render(db, dict()).text if what.strip() == "page"
            else str(report.fleet(db, 50)))
    db.close()
    print(time.monotonic() - began, "{LOSING}" in text, flush=True)
"""
# Each of these adds to the fleet that the earlier ones have left.
FLEETS = {
    "plain": [],
    "with settings": ["INSERT INTO postbag_setting_state(gateway, report)"
                      " SELECT name, '' FROM postbag_gateway"],
    "all settings differ": ["UPDATE postbag_setting_state SET differs_ms = 1,"
                            " cause = 'waiting', reason = 'not answered'"],
    "also --max-silence": [
        "INSERT INTO postbag_consumer(name) VALUES ('default')",
        "INSERT INTO postbag_silence VALUES ('default', 7200000)",
        "UPDATE postbag_gateway SET message_ms = {now}"],
    "also a broadcast, and 500 new boards": [
        "INSERT INTO postbag_doubt(gateway, replaced_ms) SELECT name, CASE"
        " WHEN number <= 500 THEN {now} + 60000 ELSE 0 END"
        " FROM postbag_gateway",
        "INSERT INTO postbag_command(gateway, name)"
        " SELECT name, 'reboot' FROM postbag_gateway"],
    "all boards were new a day ago": [
        "UPDATE postbag_doubt SET replaced_ms = {now} - 86400000"],
    "no gateway answers the broadcast": [
        "UPDATE postbag_gateway SET contact_ms = {now}",
        "UPDATE postbag_command SET sends = 4, first_sent_ms = {now} - 120000"
        " WHERE state = 'waiting'"]}


def fill(place, warning):
    with contextlib.closing(open_database(place, True)) as db:
        schema.create(db)
        crowd.add(db, GATEWAYS)
        with db.transaction():
            db.run("DELETE FROM postbag_dead")
            db.run("DELETE FROM postbag_command WHERE state = 'waiting'")
            db.run("UPDATE postbag_gateway SET contact_ms = {now},"
                   " offline_ms = CASE WHEN number <= ? THEN 1 END,"
                   " problems = CASE WHEN name = ? THEN 'limit_drops'"
                   " WHEN number > ? THEN 'inbox' ELSE '' END",
                   AWAY, LOSING, GATEWAYS - warning)


def compare(readers, what, rounds):
    times = new, old = [], []
    for _ in range(rounds):
        for reader, found in zip(readers, times):
            print(what, file=reader.stdin, flush=True)
            seconds, shown = reader.stdout.readline().split()
            assert shown == "True"
            found.append(float(seconds))
    ratio = statistics.median(a / b for a, b in zip(new, old))
    return (f"{statistics.median(new):.3f} s, against"
            f" {statistics.median(old):.3f} s; ratio {ratio:.2f}, at most 1:"
            f" {'met' if ratio <= 1 else 'MISSED'}")


def measure(stack, name, args):
    released = services.temporary_folder(stack)
    git_history.extract(git_history.LAST, released, "port/backend")
    server = None if name == "SQLite" else services.Postgresql(stack)
    place = server.url() if server else f"{released}/fleet.db"
    fill(place, args.warning)
    db = stack.enter_context(contextlib.closing(open_database(place, False)))
    readers = [stack.enter_context(subprocess.Popen(
        [sys.executable, "-Bc", READER, place], cwd=package, text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        for package in (PACKAGE, released)]
    for fleet, statements in FLEETS.items():
        with db.transaction():
            for statement in statements:
                db.run(statement)
        if server:
            server.sql("VACUUM ANALYZE")
        for what in "status", "page":
            print(f"{name}, {fleet}, {what}:",
                  compare(readers, what, args.rounds), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--warning", type=int, default=500,
                        help="gateways that have another warning")
    args = parser.parse_args()
    for name in backend.DATABASES:
        with contextlib.ExitStack() as stack:
            measure(stack, name, args)


if __name__ == "__main__":
    main()
