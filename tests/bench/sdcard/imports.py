# SPDX-License-Identifier: MIT
"""Measures `put --lines` on the poor card, and on a fast disk."""
import collections
import concurrent.futures
import contextlib
import functools
import re
import sqlite3
import subprocess
import sys
import time

import card
import loops
from gateway import paced
from lab import Row
from programs import HERE
from targets import run

TOPIC = "gw/gw1/data/line"
COMMANDS_PER_S = 5
COMMITS_PER_S = 2  # the default duration then gives 1,000 commits
FAST_LINES = 5000
LONG_STALL_S = 1.5


def write_lines(pipe, per_second):
    """Writes lines until the reader ends."""
    with contextlib.suppress(BrokenPipeError):
        for number in paced(per_second, 3600):
            pipe.write(b"%d\n" % number)


def on_poor_card(per_second, gateway):
    """A plain writer commits beside the import, and beside a Python consumer
    that gets five commands a second."""
    gateway.configure(max_bytes="1G")
    loops.start_consumer(gateway, "python")
    gateway.card.use(card.POOR)
    writer = gateway.start("plain", sys.executable, HERE / "plain_writer.py",
                           gateway.db)
    put = gateway.start("put", gateway.programs.postbag, "put", gateway.db,
                        TOPIC, "--lines", "--wait", "60s",
                        stdin=subprocess.PIPE, bufsize=0)
    begun, tries = time.monotonic(), []
    state = gateway.card.state
    # Maps the number of each try to the times at which it met a long stall.
    stalls = collections.defaultdict(list)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(write_lines, put.popen.stdin, per_second)
        try:
            for _ in paced(COMMANDS_PER_S, 3600):
                if not (put.is_running() and writer.is_running()):
                    raise AssertionError(put.err() + writer.err())
                tries = re.findall(r"(?m)^(\d\S*) (.*)\n", writer.out())
                if state.free_us / 1e6 - time.monotonic() > LONG_STALL_S:
                    stalls[len(tries)].append(time.monotonic())
                if len(tries) >= COMMITS_PER_S * gateway.seconds:
                    break
                gateway.send_command()
        finally:
            put.end()
    waits = [float(wait) for wait, _ in tries]
    answers = gateway.answer_times()
    # Two long stalls in a row can use up the timeout without any import.
    doubled = [any(at > stalls[number][0] + 2 for at in stalls[number])
               for number, wait in enumerate(waits) if wait >= 5]
    yield Row("waits of 5 s", doubled.count(False),
              f"of {len(waits)} commits, and {doubled.count(True)} more that"
              " met two long stalls", most=0)
    yield Row("worst wait, s", max(waits))
    yield Row("lines a second",
              put.out().count("\n") / (time.monotonic() - begun))
    yield Row("commands answered, %",
              100 - 100 * answers.count(None) / len(answers))


def on_fast_disk(gateway):
    """Compares the import with plain SQL that commits each line."""
    path = f"{gateway.folder}/lines"
    lines = [f"{number:060}" for number in range(FAST_LINES)]
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join(lines))
    begun = time.monotonic()
    run(gateway.programs.postbag, "put", gateway.db, TOPIC, "--lines", "-f",
        path)
    imported = time.monotonic()
    with contextlib.closing(sqlite3.connect(
            gateway.db, isolation_level=None)) as db:
        db.execute("PRAGMA synchronous = FULL")
        db.executemany("INSERT INTO outbox(topic, payload) VALUES (?, ?)",
                       ((TOPIC, line) for line in lines))
    yield Row("time, against a commit for each line",
              (imported - begun) / (time.monotonic() - imported),
              f"{FAST_LINES / (imported - begun):.0f} lines a second", most=1)


SCENARIOS = {
    "import-flood": (functools.partial(on_poor_card, 2000), 500),
    "import-steady": (functools.partial(on_poor_card, 50), 500),
    "import-fast": (on_fast_disk, 1),
}
