# SPDX-License-Identifier: MIT
# ctest: prove
"""Runs the manual's commands for a backup and a restore, beside a writer and a
relay that drains a backlog."""
import contextlib
import glob
import os
import sqlite3
import subprocess
import threading
import unittest

import harness
import pages

BACKUP, RESTORE, REPLACE = pages.blocks(
    pages.section(pages.read("docs/storage.md"), "## Backups"), "sh run")
BACKLOG = 3000
# The size of the application's own data. The writer must commit many times
# while this data is copied. Otherwise a backup method that starts again after
# each commit would pass the test too.
ARCHIVE_ROWS, ROW_BYTES = 6000, 4000


class Writer(threading.Thread):
    """Commits a reading together with its message, about every 2 ms."""

    def __init__(self, path):
        super().__init__()
        self.path = path
        self.must_end = threading.Event()
        self.commits = 0
        self.error = None

    def run(self):
        try:
            with contextlib.closing(sqlite3.connect(
                    self.path, timeout=10)) as db:
                db.execute("PRAGMA synchronous=NORMAL")
                while not self.must_end.wait(0.002):
                    with db:
                        seq = db.execute("INSERT INTO outbox(topic, payload)"
                                         " VALUES ('reading', 'x')").lastrowid
                        db.execute("INSERT INTO reading VALUES (?)", (seq,))
                    self.commits += 1
        except sqlite3.Error as error:
            self.error = error

    def end(self):
        self.must_end.set()
        self.join()


class Backup(harness.RelayCase):
    def setUp(self):
        super().setUp()
        self.db = self.path("gateway.db")
        self.copy = self.path("backup.db")
        self.init("--page-size", "1024")  # as `postbag setup` does

    def block(self, code):
        """Runs a block of the manual, and returns its exit code."""
        path = os.path.dirname(harness.POSTBAG) + ":" + os.environ["PATH"]
        return subprocess.run(
            ["timeout", str(harness.DEADLINE_S), "sh", "-c", code],
            cwd=self.folder, env={**os.environ, "PATH": path}, umask=0o022,
            stdout=subprocess.DEVNULL, check=False).returncode

    def in_copy(self, query):
        with contextlib.closing(sqlite3.connect(self.copy)) as db:
            return db.execute(query).fetchone()

    def delivered(self):
        return self.sql("SELECT sum(delivered) FROM outbox_cursor")[0][0]

    def test_backup_beside_a_writer_and_a_drain_is_consistent(self):
        self.sql("CREATE TABLE reading(seq INTEGER PRIMARY KEY)",
                 "CREATE TABLE archive AS WITH RECURSIVE n(i) AS (SELECT 1"
                 f" UNION ALL SELECT i + 1 FROM n WHERE i < {ARCHIVE_ROWS})"
                 f" SELECT zeroblob({ROW_BYTES}) AS data FROM n")
        self.put_many(BACKLOG)
        # With this bulk_rate, the drain outlasts the backup's time limit.
        self.write("gw.ini", harness.CONFIG.format(
            db=self.db, run_dir=self.run_dir, port=self.broker().port,
            client="gw", base_ms=50).replace(
                "[mqtt]", "bulk_rate = 100\nack_delay_ms = 20\n[mqtt]"))
        relay = harness.Relay(self.path("gw.ini"), self.path("gw.log"))
        self.addCleanup(relay.close)
        writer = Writer(self.db)
        writer.start()
        self.addCleanup(writer.end)
        harness.wait_for(lambda: writer.commits and self.delivered(),
                         "the writer and the drain have begun")

        commits, delivered = writer.commits, self.delivered()
        self.assertEqual(self.block(BACKUP), 0)
        self.assertGreater(writer.commits, commits)
        writer.end()
        self.assertIsNone(writer.error)
        self.assertGreater(self.status()["pending"], 0)

        self.assertEqual(os.stat(self.copy).st_mode & 0o777, 0o600)
        self.assertEqual(self.in_copy("PRAGMA integrity_check"), ("ok",))
        self.assertEqual(self.in_copy("PRAGMA journal_mode"), ("delete",))
        self.assertEqual(self.in_copy("PRAGMA page_size"), (1024,))
        self.assertEqual(self.in_copy("SELECT count(*) FROM archive"),
                         (ARCHIVE_ROWS,))
        readings, seq = self.in_copy("SELECT count(*), max(seq) FROM reading")
        self.assertGreaterEqual(readings, commits)
        self.assertEqual(self.in_copy("SELECT max(seq) FROM outbox"), (seq,))
        self.ok("verify", self.copy)
        saved, = self.json("status", self.copy)["destinations"]
        self.assertGreaterEqual(saved["delivered"], delivered)
        self.assertEqual(saved["delivered"] + saved["pending"],
                         BACKLOG + readings)
        last = f"SELECT id FROM outbox WHERE seq = {seq}"
        self.assertEqual([self.in_copy(last)], self.sql(last))

    def test_backup_succeeds_after_an_interrupted_backup(self):
        self.assertEqual(self.block(BACKUP), 0)
        self.write("backup.new", "an interrupted copy")
        self.put_many(2)
        self.assertEqual(self.block(BACKUP), 0)
        self.assertEqual(self.in_copy("SELECT count(*) FROM outbox"), (2,))

    def test_failed_backup_keeps_the_previous_backup(self):
        self.put_many(2)
        self.assertEqual(self.block(BACKUP), 0)
        self.assertNotEqual(self.block(BACKUP.replace("gateway", "typo")), 0)
        self.assertEqual(self.in_copy("SELECT count(*) FROM outbox"), (2,))

    def test_backup_with_another_page_size_must_replace_the_file(self):
        self.put_many(2)
        self.assertEqual(self.block(
            BACKUP + "sqlite3 backup.db 'PRAGMA page_size=4096; VACUUM'"), 0)
        self.put_many(1)
        self.assertNotEqual(self.block(RESTORE), 0)
        self.assertEqual(self.status()["pending"], 3)
        self.assertEqual(self.block(REPLACE), 0)
        self.assertEqual(self.status()["pending"], 2)

    def test_running_relay_resends_the_messages_of_a_restored_backup(self):
        self.put_many(3)
        self.assertEqual(self.block(BACKUP), 0)
        self.put_many(2)
        self.relay(self.broker().port)
        self.wait_for_status(delivered=5)
        self.assertEqual(self.block(RESTORE), 0)
        self.wait_for_status(delivered=3, pending=0)
        self.assertEqual(self.sql("PRAGMA journal_mode"), [("wal",)])
        self.ok("verify", self.db)

    def test_restore_of_a_missing_backup_changes_nothing(self):
        # Use SQLite's default page size. With any other, `.restore` would fail
        # anyway, and the test would not check the manual's `verify` step.
        for name in glob.glob(self.db + "*"):
            os.unlink(name)
        self.init("--page-size", "4096")
        self.put_many(3)
        self.assertNotEqual(self.block(RESTORE), 0)
        self.assertEqual(self.status()["pending"], 3)

    def test_backup_replaces_a_lost_database(self):
        self.put_many(3)
        self.assertEqual(self.block(BACKUP), 0)
        os.unlink(self.db)
        self.assertEqual(self.block(REPLACE), 0)
        self.assertEqual(self.sql("PRAGMA journal_mode"), [("wal",)])
        done = self.once(self.config(self.broker().port))
        self.assertEqual(done.returncode, harness.OK, done.err)
        self.assertEqual(self.delivered(), 3)


if __name__ == "__main__":
    harness.need("sqlite3")
    unittest.main()
