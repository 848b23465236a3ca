# SPDX-License-Identifier: MIT
"""Runs the example back end consumer_sqlite.py, but delays the handling of
each message by 2 ms."""
import pathlib
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2]
                    / "boards/host/examples/backend"))
import consumer_sqlite


def slow_effect(db, event, effect=consumer_sqlite.effect):
    time.sleep(0.002)
    effect(db, event)


consumer_sqlite.effect = slow_effect
consumer_sqlite.main(*sys.argv[1:])
