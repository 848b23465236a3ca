#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare the time for forty commands without a key with that of release
0.12.0. They have different names, and are queued at once for one gateway. A
real worker sends them through mosquitto to a relay, which runs a program for
each. Both releases use this build's relay. The figures are medians.

A missed target is only printed.
Exit code 1: a command is not answered, or the commands run out of order.
"""
import argparse
import contextlib
import statistics
import subprocess
import sys
from pathlib import Path

import backend
from backend import ROOT, git_history, rig, services
from fleet_page import PACKAGE, open_database

NAMES = [f"name{number}" for number in range(40)]
TARGET = 0.25
RELAY = """\
[postbag]
db = gw.db
run_dir = .
source = /gateways/a
health_topic = gw/a/health
reply_topics = gw/a/res/#
[mqtt]
uri = {uri}
client_id = a
[consumer all]
filter = gw/a/cmd/+
exec = tee -a ran
"""
SPAN = """SELECT max(settled_ms) - min(first_sent_ms) FROM postbag_command
WHERE state = 'answered' HAVING count(*) = ?"""


def burst(stack: contextlib.ExitStack, database: str, package: Path,
          command: Path) -> float:
    """Returns the seconds from the first send until the last reply."""
    def start(name: str, words: list[object], folder: object) -> None:
        process = rig.Process(work, name, words, cwd=folder)
        stack.callback(process.end)
        process.wait_err("subscribed")

    def read(query: str, *values: object) -> list[tuple[int]]:
        with db.transaction(write=False):
            return db.run(query, *values)

    work = services.temporary_folder(stack)
    broker = rig.DefaultBroker(work)
    stack.callback(broker.end)
    place = (f"{work}/fleet.db" if database == "SQLite"
             else services.Postgresql(stack).url())
    rig.init_backend(place, sys.executable, package)
    start("worker", [sys.executable, "-Bm", "postbag_backend", "run",
                     broker.uri(), "--db", place], package)
    Path(work, "gw.ini").write_text(RELAY.format(uri=broker.uri()))
    subprocess.run([command, "init", "gw.db"], cwd=work, check=True,
                   capture_output=True)
    start("relay", [command, "relay", "--config", "gw.ini"], work)
    db = stack.enter_context(contextlib.closing(open_database(place, False)))
    rig.wait_for(lambda: read("SELECT 1 FROM postbag_status WHERE online"),
                 "the gateway is online", interval=0.1)
    with db.transaction():
        db.insert("postbag_command", "gateway, name, payload",
                  [("a", name, f"{name} ".encode()) for name in NAMES])
    (span_ms,), = rig.wait_for(lambda: read(SPAN, len(NAMES)),
                               "all replies", seconds=120, interval=0.2)
    assert Path(work, "ran").read_text().split() == NAMES
    return span_ms / 1000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--command", type=Path,
                        default=ROOT / "build/debug/bin/postbag")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    released = git_history.checkout("0.12.0") / "port/backend"
    for database in backend.DATABASES:
        times: dict[Path, list[float]] = {PACKAGE: [], released: []}
        for package in [*times] * args.rounds:
            with contextlib.ExitStack() as stack:
                times[package].append(
                    burst(stack, database, package, args.command.resolve()))
        new, old = map(statistics.median, times.values())
        print(f"{database}: {new:.2f} s, against {old:.2f} s; ratio"
              f" {new / old:.2f}, at most {TARGET}:"
              f" {'met' if new / old <= TARGET else 'MISSED'}", flush=True)


if __name__ == "__main__":
    main()
