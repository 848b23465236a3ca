# SPDX-License-Identifier: MIT
"""Tests the starter's handler for the server with repeated and odd
messages."""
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
handle, run = TANK["handle"], TANK["run"]


def init(database):
    with contextlib.closing(open_database(database, True)) as db:
        schema.create(db)


def released_tables():
    """Returns the last script that lacked the view."""
    with tempfile.TemporaryDirectory() as folder:
        git_history.extract("0.10.0", folder, "boards/starter/server")
        return Path(folder, "tables.sql").read_text("utf-8")


def result(gateway="gw1", **changes):
    return Message(gateway, f"gw/{gateway}/evt/dose", {}, json.dumps(
        {"command": "a", "litres": 5, "result": "done", **changes}).encode())


class Sqlite(unittest.TestCase):
    def setUp(self):
        path = self.enterContext(tempfile.TemporaryDirectory()) + "/backend.db"
        init(path)
        self.db = sqlite3.connect(path)
        self.addCleanup(self.db.close)
        self.script = self.db.executescript
        self.script(TABLES)

    def command(self, id_, state, gateway="gw1", name="dose"):
        run(self.db, "INSERT INTO postbag_command(gateway, name, id, payload,"
            " state) VALUES (?, ?, ?, ?, ?)", gateway, name, id_, b"", state)
        self.db.commit()

    def outcomes(self):
        return self.db.execute("SELECT gateway, command, litres, result"
                               " FROM dose_outcome ORDER BY 1, 2").fetchall()

    def test_only_an_expired_or_rejected_dose_is_not_started(self):
        for state in "waiting", "answered", "rejected", "expired", "unknown":
            self.command(state, state)
        self.command("other", "expired", name="valve")
        self.assertEqual(self.outcomes(), [
            ("gw1", "expired", None, "not started"),
            ("gw1", "rejected", None, "not started")])

    def test_result_wins_over_the_state_and_outlasts_the_command(self):
        self.command("a", "rejected")  # an operator then requeued it
        deliver(handle, self.db, result())
        self.assertEqual(self.outcomes(), [("gw1", "a", 5, "done")])
        self.db.execute("DELETE FROM postbag_command")
        self.assertEqual(self.outcomes(), [("gw1", "a", 5, "done")])

    def test_result_of_another_gateway_does_not_count(self):
        self.command("a", "expired")
        deliver(handle, self.db, result("gw2"))
        self.assertEqual(self.outcomes(), [("gw1", "a", None, "not started"),
                                           ("gw2", "a", 5, "done")])

    def test_script_adds_the_view_to_older_tables_and_may_be_repeated(self):
        self.script("DROP VIEW dose_outcome; DROP TABLE dose_result;"
                    + released_tables())
        self.db.commit()
        deliver(handle, self.db, result())
        self.script(TABLES)
        self.script(TABLES)
        self.assertEqual(self.outcomes(), [("gw1", "a", 5, "done")])

    def results(self):
        return self.db.execute("SELECT gateway, command, litres, result"
                               " FROM dose_result ORDER BY 1, 2").fetchall()

    def test_repeat_is_stored_once_and_a_contradiction_is_an_error(self):
        deliver(handle, self.db, result(), result())
        for other in result(result="not started"), result(litres=6):
            with self.assertRaisesRegex(ValueError, "another result"):
                deliver(handle, self.db, other)
        self.assertEqual(self.results(), [("gw1", "a", 5, "done")])

    def test_gateway_writes_only_its_own_results(self):
        odd = "'); DROP TABLE dose_result; -- ? %s"
        forged = result("gw2", command=odd, result="interrupted")
        forged.payload = forged.payload.replace(b"{", b'{"gateway":"gw1",')
        deliver(handle, self.db, forged, result(command=odd))
        self.assertEqual(self.results(), [("gw1", odd, 5, "done"),
                                          ("gw2", odd, 5, "interrupted")])

    def test_invalid_result_is_an_error(self):
        for message in (
                *(result(litres=x) for x in (0, -1, 5.5, "5", True, None)),
                *(result(result=x) for x in ("begun", ["done"], None)),
                *(result(command=x) for x in (1, None, {})),
                *(Message("gw1", "gw/gw1/evt/dose", {}, x)
                  for x in (b"", b"\xff", b"[]", b"{}", b"null"))):
            with self.assertRaises(ValueError, msg=message):
                deliver(handle, self.db, message)
        self.assertEqual(self.results(), [])

    def test_other_messages_are_kept_with_their_time(self):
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
