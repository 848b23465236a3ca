# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_deadlines_postgresql
"""Tests that the fleet page and `commands` show how long an unknown command
can still run."""
import contextlib
import json
import subprocess
import sys
import tempfile

import backend
import git_history
import rig
import test_page
from postbag_backend.cli.verbs import open_database
from postbag_backend.report import date
from postbag_backend.store import schema
from postbag_backend.web import markup
from postbag_backend.worker import prune

EARLY, LATE = 4_000_000_000_000, 5_000_000_000_000
NOT_KNOWN = "not known"


class Case(test_page.Case):
    def add(self, name, *deadlines, sends=1):
        """The command has each of these deadlines in turn."""
        self.sql("INSERT INTO postbag_command(id, gateway, name, expires_ms,"
                 " sends, last_sent_ms) VALUES (?, 'a', 'unlock', ?, ?, ?)",
                 name, deadlines[0], sends, 1000 if sends else None)
        for each in deadlines[1:]:
            self.sql("UPDATE postbag_command SET expires_ms = ? WHERE id = ?",
                     each, name)
        self.sql("UPDATE postbag_command SET state = 'unknown', detail = 'x'")

    def call(self, *words, place=None, package=backend.PACKAGE):
        return subprocess.check_output(
            [sys.executable, "-Bm", "postbag_backend", *words, "--db",
             place or self.place], cwd=package, text=True)

    def assert_listed(self, expected, place=None):
        self.assertEqual(
            {each["id"]: each["deadline_ms"] for each in json.loads(
                self.call("commands", "-ojson", place=place))},
            {name: None if ms == NOT_KNOWN else ms
             for name, ms in expected.items()})
        table = self.call("commands", place=place)
        for name, ms in expected.items():
            text = date(ms) if isinstance(ms, int) else ms or "none"
            self.assertRegex(table, f"(?m) x; deadline: {text} +{name}$")

    def assert_shown(self, expected):
        self.assert_listed(expected)
        for name, ms in expected.items():
            text = markup.date(ms) if isinstance(ms, int) else ms or "none"
            self.assertIn(f"Deadline {text}", self.text(f"/command?id={name}"))


class Deadlines:
    def test_deadline_is_the_latest_that_the_gateway_can_have_got(self):
        cases = {"kept": ([EARLY], EARLY), "past": ([2000], 2000),
                 "none": ([None], None), "stopped": ([LATE, 0], LATE),
                 "lowered": ([LATE, EARLY], LATE),
                 "set": ([None, EARLY], None), "raised": ([EARLY, LATE], LATE),
                 "twice": ([EARLY, LATE, EARLY, 0], LATE),
                 "removed": ([LATE, EARLY, None], None)}
        for name, (deadlines, _) in cases.items():
            self.add(name, *deadlines)
        self.add("restored", LATE, EARLY, sends=0)
        self.add("older", 0)  # as if it was stopped before the upgrade
        self.assert_shown({name: ms for name, (_, ms) in cases.items()}
                          | {"restored": LATE, "older": NOT_KNOWN})

    def test_pages_say_that_a_deleted_command_may_still_run(self):
        self.add("one", None)
        for path in "/", "/gateway?name=a":
            self.assertRegex(self.text(path), "may still run.*wait.*machine"
                             ".*Deleting a command does not stop it")

    def test_saved_deadline_goes_with_its_command(self):
        self.add("one", LATE, 0)
        self.add("two", LATE, 0)
        self.sql("DELETE FROM postbag_command WHERE id = 'two'")
        prune.tidy(self.db)
        self.add("two", EARLY)
        self.assert_listed({"one": LATE, "two": EARLY})

    def test_deadlines_are_saved_after_a_rollback(self):
        old = self.enterContext(tempfile.TemporaryDirectory())
        git_history.extract(git_history.LAST, old, "port/backend")
        self.call("init", package=old)
        self.add("one", LATE, EARLY)
        self.assertIn("one", self.call("commands", package=old))
        self.assert_listed({"one": LATE})

    def test_no_deadline_is_shown_without_the_trigger(self):
        self.sql(f"DROP TRIGGER postbag_deadline_lowered {self.OF_TABLE}")
        self.add("one", LATE, EARLY)
        self.assert_shown({"one": NOT_KNOWN})
        self.sql("DELETE FROM postbag_command")
        schema.create(self.db)
        self.add("two", LATE, EARLY)
        self.assert_listed({"two": LATE})


class Sqlite(test_page.OnSqlite, Deadlines, Case):
    OF_TABLE = ""


class Postgresql(test_page.OnPostgresql, Deadlines, Case):
    OF_TABLE = "ON postbag_command"

    def test_role_needs_no_right_on_the_saved_deadlines(self):
        self.add("one", LATE)
        backend.postgresql().sql(
            "CREATE ROLE shop LOGIN; GRANT USAGE ON SCHEMA public TO shop;"
            " GRANT SELECT, UPDATE ON postbag_version, postbag_command"
            " TO shop; SET ROLE shop;"
            " UPDATE postbag_command SET expires_ms = 2000")
        self.assert_listed({"one": NOT_KNOWN}, f"{self.place}&user=shop")
        self.assert_listed({"one": LATE})

    def test_init_does_not_wait_for_an_open_transaction_of_a_service(self):
        self.sql(f"DROP TRIGGER postbag_deadline_lowered {self.OF_TABLE}")
        with contextlib.closing(open_database(self.place, False)) as service:
            with service.transaction():
                service.run("INSERT INTO postbag_command(gateway, name)"
                            " VALUES ('a', 'unlock')")
                done = subprocess.run(
                    [sys.executable, "-Bm", "postbag_backend", "init", "--db",
                     self.place], cwd=backend.PACKAGE, capture_output=True,
                    text=True, timeout=rig.WAIT_S, check=True)
        self.assertIn("shows no deadlines", done.stderr)
        self.sql("DELETE FROM postbag_command")
        self.call("init")
        self.add("one", LATE, EARLY)
        self.assert_listed({"one": LATE})

    def test_deadline_can_be_lowered_if_an_upgrade_used_another_schema(self):
        """A schema with the role's name comes first in the search path."""
        self.addCleanup(backend.postgresql().sql, "SET client_min_messages ="
                        " warning; DROP SCHEMA app CASCADE")
        backend.postgresql().sql(
            f"DROP TRIGGER postbag_deadline_lowered {self.OF_TABLE};"
            " DROP TABLE postbag_deadline; CREATE SCHEMA app")
        schema.create(self.db)
        self.add("one", LATE, EARLY)
        self.assert_listed({"one": NOT_KNOWN})


if __name__ == "__main__":
    rig.main()
