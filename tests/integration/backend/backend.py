# SPDX-License-Identifier: MIT
"""The back end's tests import this module first. It adds postbag_backend and
the example fleet to sys.path. If this Python lacks paho-mqtt or psycopg, it
restarts the test with Debian's Python."""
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

try:
    services.find("initdb")
    services.find("mosquitto")
    if not all(map(importlib.util.find_spec, ("paho", "psycopg"))):
        python = services.find_python()
        os.execv(python, [python, *sys.argv])
except services.Failure as error:
    print(f"skipped: {error}")
    sys.exit(77)


@functools.cache
def postgresql():
    """Returns the PostgreSQL server that all tests of a module share. The
    tests crash only processes, never the machine, so it runs without fsync."""
    return services.Postgresql(
        unittest.enterModuleContext(contextlib.ExitStack()), "--fsync=off")


def empty_postgresql():
    postgresql().sql("SET client_min_messages = warning;"
                     "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return postgresql()
