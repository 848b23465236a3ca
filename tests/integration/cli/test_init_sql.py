# SPDX-License-Identifier: MIT
"""Tests the SQL script that `postbag init --sql` prints. The tests run the
script as an application's migrations and unit tests would."""
import re
import sqlite3
import unittest

from harness import OK, USAGE, RelayCase

STREAM = "SELECT value FROM outbox_meta WHERE key = 'stream'"
PUT = "INSERT INTO outbox(topic, payload) VALUES ('t', ?)"
# The script leaves these tables to the relay.
LATER = re.compile(
    r"CREATE TABLE (inbox_(reply|dead_reply|fetch|run|action|once"
    r"|interruption)|outbox_(name|retention|detach|prefix_rule|discard"
    r"|discarded|overtaken|boot|doubt))\(")


def dump(db):
    return sorted(line for line in db.iterdump() if "'stream'" not in line)


class InitSql(RelayCase):
    def connect(self, path=":memory:"):
        db = sqlite3.connect(path, isolation_level=None)
        self.addCleanup(db.close)
        return db

    def test_script_creates_the_same_schema_as_init_and_a_new_stream_id(self):
        for flags in ([], ["--max-payload", "100"]):
            self.init(*flags)
            script = self.ok("init", "--sql", *flags)
            self.assertEqual(script, self.ok("init", "--sql", *flags))
            whole, by_line = self.connect(), self.connect()
            whole.executescript(script)
            by_line.execute("BEGIN")
            for line in script.splitlines():
                self.assertRegex(line, "^(SELECT|CREATE|INSERT) .*;$")
                self.assertEqual(by_line.execute(line).fetchall(), [])
            self.assertNotEqual(whole.execute(STREAM).fetchall(),
                                by_line.execute(STREAM).fetchall())
            for db in (whole, by_line):
                self.assertEqual(dump(db), [
                    line for line in dump(self.connect(self.db))
                    if not LATER.match(line)])
                db.executemany(PUT, [("x",)] * 600)
            by_line.execute("ROLLBACK")
            self.assertEqual(dump(by_line), dump(self.connect()))

    def test_relay_delivers_even_if_the_script_ran_without_wal_mode(self):
        self.db = self.path("app.db")
        self.connect(self.db).executescript(self.ok("init", "--sql"))
        self.put_many(3000)
        self.ok("verify", self.db)
        self.assertEqual(self.sql("PRAGMA journal_mode"), [("delete",)])
        result = self.once(self.config(self.broker().port))
        self.assertEqual(result.returncode, OK, result.err)
        self.assertEqual(self.status()["delivered"], 3000)
        self.ok("verify", self.db)

    def test_the_script_leaves_an_existing_outbox_unchanged(self):
        self.ok("dest", "add", self.db, "cloud")
        self.ok("dest", "remove", self.db, "main", "--yes")
        self.init("--max-payload", "99", "--profile", "aws", "--dest", "cloud")
        self.put_many(300)
        db = self.connect(self.db)
        before = list(db.iterdump())
        db.executescript(self.ok("init", "--sql", "--max-payload", "5"))
        self.assertEqual(list(db.iterdump()), before)

    def test_script_refuses_a_conflicting_table_or_an_incomplete_outbox(self):
        for path, change, name in (
                (":memory:", "CREATE TABLE Inbox(x)", "Inbox"),
                (self.db, "DROP TABLE outbox", "outbox_cursor")):
            db = self.connect(path)
            db.execute(change)
            before = dump(db)
            with self.assertRaisesRegex(sqlite3.Error,
                                        f"postbag init.*{name}"):
                db.executescript(self.ok("init", "--sql"))
            self.assertEqual(dump(db), before)

    def test_the_sql_flag_cannot_be_combined_with_database_flags(self):
        self.refused(USAGE, "no DB", "init", "--sql", self.db)
        for flag in ("--profile=aws", "--dest=a", "--page-size=512",
                     "--prepare=8M", "--single-process", "--sector-padding",
                     "--wait=1", "--config=a.ini"):
            self.refused(USAGE, flag.split("=")[0], "init", "--sql", flag)


if __name__ == "__main__":
    unittest.main()
