# SPDX-License-Identifier: MIT
"""The back end's tests import this module first. It adds postbag_backend and
the example fleet to sys.path. If this Python lacks paho-mqtt or psycopg, it
restarts the test with Debian's Python. Without PostgreSQL, it skips all but
the quick tests."""
import contextlib
import functools
import importlib.util
import os
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PACKAGE = ROOT / "port/backend"
sys.path += [str(PACKAGE), str(ROOT / "boards/host/examples/backend")]
import services  # noqa: E402

# Only the classes for PostgreSQL in these files need it.
QUICK = ("test_doubts.py", "test_held.py", "test_key_order.py",
         "test_remote.py", "test_results.py", "test_running.py",
         "test_tables.py", "test_wire.py")
DEBIAN_PYTHON = "/usr/bin/python3"


def missing(programs, modules):
    """Says which of these is not installed, or returns None."""
    try:
        for program in programs:
            services.find(program)
    except services.Failure as error:
        return str(error)
    return next((f"{name} is not installed" for name in modules
                 if not importlib.util.find_spec(name)), None)


if (missing([], ["paho", "psycopg"]) and sys.executable != DEBIAN_PYTHON
        and os.path.exists(DEBIAN_PYTHON)):
    os.execv(DEBIAN_PYTHON, [DEBIAN_PYTHON, *sys.argv])
NO_POSTGRESQL = missing(["initdb"], ["psycopg"])
if reason := missing(["mosquitto"], ["paho"]) or (
        Path(sys.argv[0]).name not in QUICK and NO_POSTGRESQL):
    print(f"skipped: {reason}")
    sys.exit(77)


@functools.cache
def postgresql():
    """Returns the PostgreSQL server that all tests of a module share. The
    tests crash only processes, never the machine, so it runs without fsync."""
    if NO_POSTGRESQL:
        raise unittest.SkipTest(NO_POSTGRESQL)
    return services.Postgresql(
        unittest.enterModuleContext(contextlib.ExitStack()), "--fsync=off")


def empty_postgresql():
    postgresql().sql("SET client_min_messages = warning;"
                     "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return postgresql()
