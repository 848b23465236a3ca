# SPDX-License-Identifier: MIT
"""A publication of all tables, as for change-data capture, changes nothing."""
import contextlib
import secrets
import sys

import backend  # noqa: F401
import git_history
import psycopg
import rig
import workers
from test_command import PROGRAM

TABLES = """SELECT array_agg(tablename::text) FROM pg_tables
WHERE tablename ~ '^postbag_'"""
WARNING = "a publication must not include"
# A worker whose hour lasts two seconds.
HASTY = """
import sys
from postbag_backend.worker import loop
from postbag_backend.cli import main
loop.TIDY_S = 2
sys.exit(main())
"""


class Publication(workers.Case):
    def setUp(self):
        super().setUp()
        self.server.sql("SET client_min_messages = error;"
                        "CREATE PUBLICATION everything FOR ALL TABLES")
        self.addCleanup(self.server.sql, "DROP PUBLICATION everything")

    def create_released(self):
        git_history.extract("0.13.0", "old", "port/backend")
        self.call("init", "--db", self.url,
                  program=["env", "-C", "old", *PROGRAM])

    def assert_all_tables_can_change(self):
        self.server.sql("".join(f"DELETE FROM {table} WHERE false;"
                                for table in self.value(TABLES)))

    @contextlib.contextmanager
    def dumping(self):
        """Holds the locks of pg_dump."""
        with psycopg.connect(self.url) as db:
            db.execute(f"LOCK {', '.join(self.value(TABLES))}"
                       " IN ACCESS SHARE MODE")
            yield

    def test_new_database_confirms_its_messages(self):
        worker = self.worker()
        self.assert_all_tables_can_change()
        self.relay("a", self.mosquitto.uri(), ["x"] * 30,
                   "receipt_topic = gw/a/receipts\nreceipt_window = 10\n"
                   "receipt_s = 1")
        self.wait_confirmed(30)
        self.assertEqual(self.count("postbag_dead"), 0)
        self.assertNotIn(WARNING, worker.err())

    def test_first_start_changes_an_existing_database_and_no_later_one(self):
        self.create_released()
        self.server.sql("CREATE TABLE postbag_of_the_user(x integer)")
        self.worker()
        self.assertEqual(self.value("SELECT relreplident FROM pg_class WHERE"
                                    " relname = 'postbag_of_the_user'"), "d")
        self.server.sql("DROP TABLE postbag_of_the_user")
        self.assert_all_tables_can_change()
        with self.dumping():
            self.assertNotIn(WARNING, self.worker().err())

    def test_dump_holds_up_no_start_and_the_worker_tries_again(self):
        self.call("init", "--db", self.url)
        self.server.sql("ALTER TABLE postbag_sequence"
                        " REPLICA IDENTITY DEFAULT")
        with self.dumping():
            worker = self.worker(program=[sys.executable, "-c", HASTY])
            self.assertRegex(worker.err(), f"{WARNING}.*lock timeout")
        self.wait_count("pg_class WHERE relname = 'postbag_sequence'"
                        " AND relreplident = 'f'", 1)
        self.assert_all_tables_can_change()

    def test_worker_that_owns_no_table_starts_and_names_the_remedy(self):
        self.call("init", "--db", self.url)
        role = f"role_{secrets.token_hex(4)}"
        self.server.sql(
            "ALTER TABLE postbag_pusher REPLICA IDENTITY DEFAULT;"
            f"CREATE ROLE {role} LOGIN; GRANT USAGE ON SCHEMA public TO"
            f" {role}; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN"
            f" SCHEMA public TO {role}")
        worker = self.worker(url=f"{self.url}&user={role}")
        self.assertRegex(worker.err(), f"{WARNING}.*owner runs `init`")
        self.feed("x")
        self.wait_count("postbag_message", 1)
        self.call("init", "--db", self.url)
        self.assert_all_tables_can_change()


if __name__ == "__main__":
    rig.main()
