# SPDX-License-Identifier: MIT
"""Compares the CPU time of the Python client's put with a plain INSERT of the
same message into the outbox.  The commit is not measured, because it takes the
same time for both."""
import contextlib
import functools
import json
import sys
import time

from lab import POSTBAG, Row
from targets import ROOT, run

sys.path.append(f"{ROOT}/port/python")
import postbag  # noqa: E402

PUTS = 1000
TOPIC, PAYLOAD, READING = "gw/gw1/data/level", bytes(256), {"level": 21.5}


def cpu_us(db, put):
    db.execute("BEGIN IMMEDIATE")
    begun = time.process_time()
    for _ in range(PUTS):
        put()
    took = time.process_time() - begun
    db.execute("ROLLBACK")
    return took * 1e6 / PUTS


def rows(lab):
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
