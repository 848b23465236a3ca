#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare the time for the first fleet page with that of release 0.10.0. Of
50,000 invented gateways, 2,000 are away, and one drops readings. Both releases
read the same database in turns. The figures are medians.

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
from postbag_backend.cli.verbs import open_database
from postbag_backend.web import fleet_page
db = open_database(sys.argv[1], False)
for _ in sys.stdin:
    began = time.monotonic()
    page = fleet_page.render(db, dict()).text
    db.close()
    print(time.monotonic() - began, "{LOSING}" in page, flush=True)
"""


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


def measure(stack, name, args):
    """Returns the seconds of this release and of 0.10.0, and their ratio."""
    released = services.temporary_folder(stack)
    git_history.extract("0.10.0", released, "port/backend")
    server = None if name == "SQLite" else services.Postgresql(stack)
    place = server.url() if server else f"{released}/fleet.db"
    fill(place, args.warning)
    if server:
        server.sql("VACUUM ANALYZE")
    times = {stack.enter_context(subprocess.Popen(
        [sys.executable, "-Bc", READER, place], cwd=package, text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)): []
        for package in (PACKAGE, released)}
    for _ in range(args.rounds):
        for reader, is_shown in zip(times, ("True", "False")):
            print(file=reader.stdin, flush=True)
            seconds, shown = reader.stdout.readline().split()
            assert shown == is_shown
            times[reader].append(float(seconds))
    new, old = times.values()
    return map(statistics.median,
               (new, old, [a / b for a, b in zip(new, old)]))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--warning", type=int, default=500,
                        help="gateways that have another warning")
    args = parser.parse_args()
    for name in backend.DATABASES:
        with contextlib.ExitStack() as stack:
            new, old, ratio = measure(stack, name, args)
        print(f"{name}: {new:.3f} s, against {old:.3f} s; ratio"
              f" {ratio:.2f}, at most 1:", "met" if ratio <= 1 else "MISSED")


if __name__ == "__main__":
    main()
