# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_views_postgresql
"""The public views show the problems that `status` and the page show, also in
a database that release 0.11.0 has created, or that the last release uses."""
import contextlib
import json
import logging
import subprocess
import sys
import tempfile
import unittest

import backend
import git_history
import rig
import scene
from postbag_backend import report
from postbag_backend.cli.verbs import open_database
from postbag_backend.store import consumers, schema
from samples import health, message
from test_page import OnSqlite

VIEWS = "postbag_status", "postbag_fleet"
EXPECTED = {
    "healthy": (0, ""), "lost": (2, "lost_confirmed"),
    "doubtful": (1, "may_lack"), "differing": (1, "settings_differ"),
    "silent": (1, "no_messages"), "postponing": (1, "postponed"),
    "billed": (1, "dead_letters"), "unheard": (1, "away"),
    "all": (2, "pressure may_lack settings_differ no_messages")}


class Rules:
    def setUp(self):
        self.place = self.new_database()
        self.db = self.enterContext(
            contextlib.closing(open_database(self.place, True)))

    def sql(self, text, *values):
        with self.db.transaction():
            return self.db.run(text, *values)

    def released(self, *words, version=git_history.LAST):
        """Runs a command of a release, and returns its output."""
        with tempfile.TemporaryDirectory() as folder:
            git_history.extract(version, folder, "port/backend")
            done = subprocess.run(
                [sys.executable, "-Bm", "postbag_backend", *words, "--db",
                 self.place], cwd=folder, capture_output=True, text=True,
                timeout=rig.WAIT_S, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def add_problems(self):
        for name in EXPECTED.keys() - {"unheard"}:
            scene.store(self.db, message(1, gateway=name), health(
                gateway=name,
                problems={"pressure": "CRITICAL"} if name == "all" else {}))
        scene.command(self.db, "unheard", "reboot")
        consumers.note_max_silence(self.db, "default", 3600)
        self.sql("INSERT INTO postbag_gap(gateway, first_missing, lost)"
                 " VALUES ('lost', 1, true), ('healthy', 1, false)")
        for name in "doubtful", "lost", "all":
            self.sql("INSERT INTO postbag_loss(gateway, outbox, since_ms,"
                     " verdict, unsent) VALUES (?, 'a', 1, 'guessed', 0),"
                     " (?, 'b', 1, 'possible', 0)", name, name)
        self.sql("INSERT INTO postbag_setting_state(gateway, report,"
                 " differs_ms, cause) VALUES ('differing', '', 1, 'rejected'),"
                 " ('all', '', 1, 'rejected'), ('healthy', '', NULL, NULL)")
        self.sql("UPDATE postbag_gateway SET message_ms = message_ms - 7200000"
                 " WHERE name IN ('silent', 'all')")
        letter = ("consumer, gateway, topic, attributes, payload, error,"
                  " malformed")
        self.sql(f"INSERT INTO postbag_consumer_dead({letter})"
                 " VALUES ('billing', 'billed', 't', '[]', '', 'e', false)")
        self.sql(f"INSERT INTO postbag_postponed({letter}, attempts, due_ms)"
                 " VALUES ('a', 'postponing', 't', '[]', '', 'e', false,"
                 " 1, 1)")

    def assert_view(self, view):
        self.assertCountEqual(
            self.sql(f"SELECT gateway, severity, problems FROM {view}"),
            [(name, *judged) for name, judged in EXPECTED.items()], view)

    def assert_list(self, records):
        self.assertCountEqual(
            [(each["gateway"], each["severity"], " ".join(each["problems"]))
             for each in records],
            [(name, *judged) for name, judged in EXPECTED.items()])

    def columns(self, view):
        query = ("SELECT name FROM pragma_table_info(?)"
                 if isinstance(self, OnSqlite) else
                 "SELECT attname, atttypid FROM pg_attribute"
                 " WHERE attrelid = to_regclass(?) ORDER BY attnum")
        return self.sql(query, view)

    def test_postbag_fleet_shows_lost_messages(self):
        schema.create(self.db)
        self.add_problems()
        self.assert_view("postbag_fleet")

    def test_postbag_status_has_each_problem_of_the_page(self):
        schema.create(self.db)
        self.add_problems()
        self.assert_list(report.fleet(self.db, 99))
        self.assert_view("postbag_status")

    def test_upgraded_views_count_no_harmless_event_as_a_warning(self):
        self.released("init")
        schema.create(self.db)
        scene.receive(self.db, health(problems={"sessions_lost": "WARNING"}))
        for view in VIEWS:
            self.assertEqual(
                self.sql(f"SELECT severity, problems FROM {view}"),
                [(0, "sessions_lost")])

    def test_views_have_the_worst_gateways_first(self):
        schema.create(self.db)
        self.add_problems()
        for view in VIEWS:
            self.assertEqual(self.sql(f"SELECT severity FROM {view}"),
                             [(2,)] * 2 + [(1,)] * 6 + [(0,)])

    def test_upgrade_fallback_and_upgrade_keep_the_columns_and_users(self):
        self.released("init", version="0.11.0")
        self.add_problems()
        columns = [*map(self.columns, VIEWS)]
        for view in VIEWS:
            self.sql(f"CREATE VIEW my_{view} AS SELECT * FROM {view}")
        self.assert_list(report.fleet(self.db, 99))
        for step in (lambda: schema.create(self.db),
                     lambda: self.released("init"),
                     lambda: schema.create(self.db)):
            step()
            self.assertEqual([*map(self.columns, VIEWS)], columns)
            for view in VIEWS:
                self.assert_view(f"my_{view}")
            self.assert_list(json.loads(self.released("status", "-ojson")))

    def test_retired_objects_are_neither_needed_nor_created_again(self):
        schema.create(self.db)
        for view in *VIEWS, "postbag_judged":
            self.sql(f"DROP VIEW {view}")
        self.sql("DROP TABLE postbag_return")
        schema.create(self.db)
        self.add_problems()
        self.assert_list(report.fleet(self.db, 99))
        for view in VIEWS:
            self.assert_view(view)
        with self.db.transaction():
            self.assertFalse(self.db.has_table("postbag_judged"))
            self.assertFalse(self.db.has_table("postbag_return"))

    def test_last_release_reads_a_new_database(self):
        schema.create(self.db)
        self.add_problems()
        self.assert_list(json.loads(self.released("status", "-ojson")))


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    pass


class Postgresql(Rules, unittest.TestCase):
    def new_database(self):
        return backend.empty_postgresql().url()

    def add_role(self, name):
        self.sql(f"CREATE ROLE {name}; GRANT ALL ON SCHEMA public TO {name}")
        self.addCleanup(backend.postgresql().sql,
                        f"DROP OWNED BY {name} CASCADE; DROP ROLE {name}")

    def assert_only_stays(self, view, reason):
        with self.assertLogs("postbag_backend", "WARNING") as logged:
            schema.create(self.db)
        line, = logged.output
        self.assertRegex(line, f"{view} omits some problems.*{reason}")
        self.assertTrue(self.sql(f"TABLE {view}"))
        self.assert_view(*set(VIEWS) - {view})
        self.assert_list(report.fleet(self.db, 99))

    def test_grants_survive_and_suffice(self):
        self.released("init", version="0.11.0")
        self.add_problems()
        self.add_role("shop")
        self.sql(f"GRANT SELECT ON {', '.join(VIEWS)} TO shop")
        schema.create(self.db)
        self.sql("SET ROLE shop")
        for view in VIEWS:
            self.assert_view(view)

    def test_open_transaction_on_a_view_does_not_block_an_upgrade(self):
        self.released("init", version="0.11.0")
        self.add_problems()
        self.sql("SET statement_timeout = 20000")
        with contextlib.closing(self.db.twin()) as reader:
            with reader.transaction():
                reader.run("TABLE postbag_fleet")
                self.assert_only_stays("postbag_fleet", "lock timeout")
            schema.create(self.db)
            with reader.transaction():
                reader.run("TABLE postbag_fleet; TABLE postbag_status")
                with self.assertNoLogs("postbag_backend", "WARNING"):
                    schema.create(self.db)
        self.assert_view("postbag_fleet")

    def test_view_with_the_users_options_is_not_replaced(self):
        self.released("init", version="0.11.0")
        self.add_problems()
        self.sql("ALTER VIEW postbag_status SET (security_barrier)")
        self.assert_only_stays("postbag_status", "options")

    def test_view_stays_readable_if_its_owner_lacks_a_right(self):
        self.released("init", version="0.11.0")
        self.add_problems()
        self.add_role("first")
        self.sql("GRANT SELECT ON postbag_gateway, postbag_presence,"
                 " postbag_command, postbag_dead TO first;"
                 " ALTER VIEW postbag_fleet OWNER TO first")
        self.assert_only_stays("postbag_fleet", "permission denied")


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
