#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measure the CPU time and memory of the example mirror.py on 100,000 and a
million invented rows of four columns. A figure is one run, which includes the
start of Python. The backlog has no limit, since no relay sends.

Exit code 1: with ten times the rows, a sweep takes over 12 times the CPU time,
a look over twice, or either over 1.2 times the memory.
"""
import argparse
import contextlib
import os
import re
import sqlite3
import subprocess
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/support"))
import rig  # noqa: E402

EXAMPLES = ROOT / "boards/host/examples"
UNLIMITED = ("import mirror, sys; mirror.BACKLOG_BYTES = 1e12;"
             " sys.exit(mirror.main())")
SIZES = 100_000, 1_000_000
MOST_GROWTH = {"look": 2, "sweep": 12, "sweep with a deletion": 12}
MOST_MEMORY_GROWTH = 1.2


def run(*flags):
    """Returns the CPU seconds and the peak memory in MiB."""
    script = subprocess.Popen([sys.executable, "-Bc", UNLIMITED, "gw.ini",
                               "program.db", "reading", *flags])
    _, script.returncode, usage = os.wait4(script.pid, 0)
    if script.returncode != 0:
        sys.exit("mirror.py has failed")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def measure(rows):
    subprocess.run(["postbag", "setup", rig.nowhere(), "--offline", "--remote",
                    "--name=gw1", "--db=gw.db", "--config=gw.ini"],
                   check=True, capture_output=True)
    ini = Path("gw.ini")
    ini.write_text(re.sub(r"(?m)^max_bytes = .*", "max_bytes = unlimited",
                          ini.read_text())
                   + "[consumer mirror]\nfilter = gw/gw1/cmd/mirror\n")
    relay = rig.Process(".", "relay", ["postbag", "relay", "--config=gw.ini"])
    relay.wait_err("next try")  # It has turned receipts on.
    relay.end()
    with contextlib.closing(
            sqlite3.connect("program.db", isolation_level=None)) as program:
        program.execute("CREATE TABLE reading(id INTEGER PRIMARY KEY, at,"
                        " sensor, celsius)")
        program.execute(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"
            " LIMIT ?) INSERT INTO reading SELECT i, 1700000000 + i,"
            " 'room ' || (i % 7), i % 400 / 10.0 FROM n", [rows])
        found = {"backfill": run(), "look": run(), "sweep": run("--sweep=0")}
        program.execute("DELETE FROM reading WHERE id = 1")
        found["sweep with a deletion"] = run("--sweep=0")
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--command", type=Path,
                        default=ROOT / "build/debug/bin/postbag")
    folder = parser.parse_args().command.resolve().parent
    os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    os.environ["PYTHONPATH"] = f"{ROOT / 'port/python'}:{EXAMPLES}"
    results = []
    for rows in SIZES:
        with tempfile.TemporaryDirectory() as place, contextlib.chdir(place):
            results.append(measure(rows))
    small, large = results
    for name in small:
        print(f"{name}:", ", ".join(
            f"{found[name][0]:.2f} s and {found[name][1]:.1f} MiB for {rows:,}"
            for rows, found in zip(SIZES, results)))
    return int(any(large[name][0] > most * small[name][0]
                   or large[name][1] > MOST_MEMORY_GROWTH * small[name][1]
                   for name, most in MOST_GROWTH.items()))


if __name__ == "__main__":
    sys.exit(main())
