# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql prove NAME=backend_tank_postgresql
"""Tests the starter's handler for the server, and the released one."""
import contextlib
import json
import runpy
import sqlite3
import tempfile
import unittest
from pathlib import Path

import backend
import git_history
import rig
from postbag_backend import Message
from postbag_backend.cli.verbs import open_database
from postbag_backend.store import schema
from postbag_backend.testing import deliver

SERVER = backend.ROOT / "boards/starter/server"
TABLES = (SERVER / "tables.sql").read_text("utf-8")
TANK = runpy.run_path(str(SERVER / "tank.py"))
handle = TANK["handle"]


def init(database):
    with contextlib.closing(open_database(database, True)) as db:
        schema.create(db)


def released():
    """Returns the script and the handler of the last release."""
    with tempfile.TemporaryDirectory() as folder:
        git_history.extract(git_history.LAST, folder, "boards/starter/server")
        return (Path(folder, "tables.sql").read_text("utf-8"),
                runpy.run_path(f"{folder}/tank.py")["handle"])


def result(command):
    return Message("gw1", "gw/gw1/evt/dose",
                   {"causationid": command, "commandresult": "done"},
                   json.dumps({"command": command, "litres": 5,
                               "result": "done"}).encode())


class Sqlite(unittest.TestCase):
    def setUp(self):
        path = self.enterContext(tempfile.TemporaryDirectory()) + "/backend.db"
        init(path)
        self.db = sqlite3.connect(path)
        self.addCleanup(self.db.close)
        self.script = self.db.executescript
        self.script(TABLES)

    def test_released_script_and_handler_still_work(self):
        tables, old_handle = released()
        self.script(tables)
        self.script(TABLES)
        deliver(old_handle, self.db, result("a"))
        self.assertEqual(
            self.db.execute("SELECT topic FROM tank_message").fetchall(),
            [("gw/gw1/evt/dose",)])

    def test_messages_are_kept_with_their_time(self):
        time = {"time": "2026-03-01T04:00:00Z"}
        deliver(handle, self.db, Message("gw1", "gw/gw1/x", time, b"\xff"),
                Message("gw1", "gw/gw1/y/evt/dose", {}, b""))
        self.assertEqual(self.db.execute(
            "SELECT topic, time = '2026-03-01T04:00:00+00:00', payload"
            " FROM tank_message ORDER BY topic").fetchall(),
            [("gw/gw1/x", True, b"\xff"), ("gw/gw1/y/evt/dose", None, b"")])


class Postgresql(Sqlite):
    def setUp(self):
        server = backend.empty_postgresql()
        import psycopg
        self.db = self.enterContext(psycopg.connect(server.url()))
        init(server.url())
        self.script = self.db.execute
        self.script(TABLES)


if __name__ == "__main__":
    rig.main()
