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
QUICK = ("test_bundles.py", "test_doubts.py", "test_held.py",
         "test_key_order.py", "test_remote.py", "test_results.py",
         "test_running.py", "test_tables.py", "test_wire.py")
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


@contextlib.contextmanager
def connected(database):
    # This module is imported before it is known that paho-mqtt is installed.
    from postbag_backend.cli.verbs import open_database
    with contextlib.closing(
            open_database(postgresql().url(database), True)) as db:
        yield db


def execute(database, *statements):
    """Costs much less than a call of psql."""
    url = postgresql().url(database)
    import psycopg
    with psycopg.connect(url, autocommit=True) as db:
        for statement in statements:
            db.execute(statement)


def copy_database(source, target):
    execute("template1", f"DROP DATABASE IF EXISTS {target} (FORCE)",
            f"CREATE DATABASE {target} TEMPLATE {source}")


@functools.cache
def template_with_tables():
    from postbag_backend.store import schema
    copy_database("template0", "with_tables")
    with connected("with_tables") as db:
        schema.create(db)
    return "with_tables"


def postgresql_with_tables(database="postgres"):
    """Replaces the database with one as `init` leaves it, and returns its URL.
    A copy is much cheaper than creating the tables. Unlike emptying them, it
    also undoes a test's changes to the schema."""
    from postbag_backend.store.restores import breaks
    copy_database(template_with_tables(), database)
    with connected(database) as db, db.transaction():
        breaks.write(db)  # A copy's seal is invalid.
    return postgresql().url(database)


def empty_postgresql():
    execute("postgres", "DROP SCHEMA public CASCADE", "CREATE SCHEMA public")
    return postgresql()
