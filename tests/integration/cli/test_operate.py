# SPDX-License-Identifier: MIT
"""pause and resume, put --lines, migrate."""
import shutil
import sqlite3
import subprocess
import unittest
from pathlib import Path

from harness import (ERROR, LOCKED, NOT_FOUND, POSTBAG, USAGE, RelayCase,
                     wait_for)

FIRST_RELEASE = Path(__file__).parents[2] / "compat/0.1.0/schema-1.db"
INDEXES = "SELECT name FROM sqlite_schema WHERE type = 'index'"


class Pause(RelayCase):
    def test_paused_destination_waits_with_its_link_up(self):
        relay = self.relay(self.broker().port)
        self.assertEqual(self.ok("pause", self.db), "paused\n")
        self.put("t", "x")
        wait_for(lambda: "paused" in relay.log_text(), "the relay has seen it")
        self.wait_for_status(link="up", paused=1, pending=1, sending=0)
        self.assertIn("PAUSED", self.ok("status", self.db))
        self.assertEqual(self.ok("resume", self.db), "resumed\n")
        self.wait_for_status(paused=0, delivered=1)

    def test_once_does_not_wait_for_a_resume(self):
        self.ok("pause", self.db)
        self.put("t", "x")
        result = self.once(self.config(self.nowhere()))
        self.assertEqual(result.returncode, ERROR)
        self.assertIn("see postbag resume", result.err)

    def test_pause_outlives_a_salvage(self):
        self.ok("pause", self.db)
        self.ok("doctor", self.db, "--salvage", self.path("new.db"))
        self.assertIn("PAUSED", self.ok("status", self.path("new.db")))

    def test_pause_of_what_is_not_there(self):
        self.refused(NOT_FOUND, "destination", "pause", self.db, "--dest", "x")
        self.refused(NOT_FOUND, "no.db", "resume", self.path("no.db"))


class Lines(RelayCase):
    def payloads(self):
        return [row[0] for row in self.sql("SELECT payload FROM outbox")]

    def test_each_line_is_a_message(self):
        ids = self.ok("put", self.db, "t", "--lines", stdin=b"a\n\nb\r\n\xff")
        self.ok("put", self.db, "t", "--lines", "-f", self.write("f", "c\n"))
        self.assertEqual(len(set(ids.split())), 3)
        self.assertEqual(self.payloads(), ["a", "b", b"\xff", "c"])

    def test_line_is_committed_before_the_next_has_come(self):
        with subprocess.Popen([POSTBAG, "put", self.db, "t", "--lines"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              bufsize=0) as process:
            process.stdin.write(b"a\n")
            self.assertEqual(len(process.stdout.readline()), 37)
            self.assertEqual(self.payloads(), ["a"])
            process.stdout.close()  # the rest is put, whoever reads the ids
            process.stdin.write(b"b\nc\n")
        self.assertEqual(self.payloads(), ["a", "b", "c"])

    def test_line_that_is_refused_is_named_and_ends_it(self):
        self.refused(ERROR, "stopped at line 2", "put", self.db, "t", "--lines",
                     stdin=b"a\n" + b"x" * 70000 + b"\nb\n")
        self.refused(ERROR, "stopped at line 1", "put", self.db, "t", "--lines",
                     "-f", self.folder)
        self.assertEqual(self.payloads(), ["a"])

    def test_line_does_not_wait_for_a_blank_or_incomplete_line(self):
        with subprocess.Popen([POSTBAG, "put", self.db, "t", "--lines"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              bufsize=0) as process:
            for data, stored in ((b"a\n\n", ["a"]), (b"b\r\nc", ["a", "b"])):
                process.stdin.write(data)
                self.assertEqual(len(process.stdout.readline()), 37)
                self.assertEqual(self.payloads(), stored)
                self.sql("BEGIN IMMEDIATE")  # The write lock is free.
            process.communicate()
        self.assertEqual(self.payloads(), ["a", "b", "c"])

    def test_lines_before_a_full_outbox_stay_queued_with_their_ids(self):
        self.once(self.config(self.broker().port,
                              more="[postbag]\nmax_rows = 150\n"))
        lines = [str(number) for number in range(1000)]
        done = self.run_cli("put", self.db, "t", "--lines", "--priority", "3",
                            stdin="\n".join(lines).encode())
        self.assertEqual(self.payloads(), lines[:150])
        self.assertRegex(done.err, "(?s)is full.*stopped at line 151;")
        self.assertEqual(done.out.replace("-", "").split(), [
            row[0] for row in self.sql("SELECT lower(hex(id)) FROM outbox")])

    def test_error_that_undoes_a_transaction_names_its_first_line(self):
        self.sql("CREATE TRIGGER spoil BEFORE INSERT ON outbox WHEN"
                 " NEW.payload = '120' BEGIN SELECT RAISE(ROLLBACK, ''); END")
        done = self.run_cli("put", self.db, "t", "--lines", "-f", self.write(
            "lines", "".join(f"{number}\n" for number in range(1, 200))))
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual(len(done.out.split()), len(self.payloads()))
        self.assertIn(f"stopped at line {len(self.payloads()) + 1};", done.err)

    def test_lines_share_no_id_and_no_version(self):
        for args in (["-m", "x"], ["--key-version", "1"],
                     ["--id", self.put("t", "x")]):
            self.refused(USAGE, "used with --lines", "put", self.db, "t",
                         "--lines", *args)


class Migrate(RelayCase):
    def test_migrate_brings_tables_up_once(self):
        self.db = self.path("app.db")
        self.refused(NOT_FOUND, "app.db", "migrate", self.db)
        self.assertFalse(Path(self.db).exists())
        self.sql("CREATE TABLE theirs AS SELECT 7")
        self.assertEqual(self.ok("migrate", self.db), "schema 1: migrated\n")
        self.assertIn("nothing to do", self.ok("migrate", self.db))
        self.assertEqual(self.sql("SELECT * FROM theirs"), [(7,)])

    def test_migrate_builds_the_indexes_and_changes_no_option(self):
        self.db = shutil.copyfile(FIRST_RELEASE, self.path("old.db"))
        indexes = set(self.sql(INDEXES))
        options = self.sql("SELECT * FROM outbox_meta")
        self.assertEqual(self.ok("migrate", self.db, "--sector-padding"),
                         "schema 1: built 3 indexes\n")
        self.assertEqual(
            set(self.sql(INDEXES)) - indexes,
            {("outbox_alike",), ("outbox_held_alike",), ("inbox_retry",)})
        self.assertEqual(
            self.sql("SELECT * FROM outbox_meta WHERE key <> 'padding'"),
            options)
        self.assertIn("nothing to do", self.ok("migrate", self.db))
        self.ok("verify", self.db)

    def test_migrate_adds_the_newer_tables_unless_the_database_is_locked(self):
        self.sql("DROP TABLE inbox_once")
        other = sqlite3.connect(self.db, isolation_level=None)
        self.addCleanup(other.close)
        other.execute("BEGIN IMMEDIATE")
        locked = self.run_cli("migrate", self.db, "--wait", "1")
        self.assertEqual(locked.returncode, 0)
        self.assertIn("a relay must add the newer tables", locked.err)
        other.execute("ROLLBACK")
        self.assertEqual(self.ok("migrate", self.db), "schema 1: migrated\n")
        self.assertEqual(self.sql("SELECT * FROM inbox_once"), [])

    def test_migrate_fails_if_it_cannot_build_an_index(self):
        self.sql("DROP INDEX inbox_retry")
        other = sqlite3.connect(self.db, isolation_level=None)
        self.addCleanup(other.close)
        other.execute("BEGIN IMMEDIATE")
        self.refused(LOCKED, "no index built", "migrate", self.db,
                     "--wait", "1")
        other.execute("ROLLBACK")
        self.assertEqual(self.ok("migrate", self.db),
                         "schema 1: built 1 index\n")

    def test_migrate_leaves_the_update_of_a_later_version_alone(self):
        self.sql("REPLACE INTO outbox_meta VALUES ('schema_version', 9),"
                 " ('schema_oldest', 1), ('schema_filled', 1)",
                 "ALTER TABLE outbox ADD later INTEGER")
        self.sql("DROP INDEX inbox_retry")
        self.assertRegex(
            self.ok("migrate", self.db),
            "schema 9: nothing to do\nthe backfill .*\n.* schema 1 can")
        self.assertNotIn(("inbox_retry",), self.sql(INDEXES))
        self.ok("verify", self.db)
        self.refused(ERROR, "salvage it with that version", "doctor", self.db,
                     "--salvage", self.path("new.db"))

    def test_migrate_never_goes_down(self):
        self.sql("UPDATE outbox_meta SET value = 9"
                 " WHERE key = 'schema_version'")
        for _ in range(2):
            self.refused(ERROR, "schema version 9", "migrate", self.db)


if __name__ == "__main__":
    unittest.main()
