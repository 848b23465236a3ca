# SPDX-License-Identifier: MIT
# A sanitizer does not allow LD_PRELOAD.
# ctest if: NOT POSTBAG_SANITIZE
"""Commands whose COMMIT fails, so that nobody knows whether it holds."""
import os
import re
import shutil
import sqlite3
import unittest
import uuid

from harness import CliTest, ERROR, NOT_FOUND, UNKNOWN, USAGE

KILLPOINT = os.environ["POSTBAG_KILLPOINT"]
# a command's COMMIT is its only fdatasync
FAILING = {"LD_PRELOAD": KILLPOINT, "KILLPOINT": "fdatasync:1:fail"}
KILL = """INSERT INTO outbox_held(dest, seq, state, attempts, id, topic,
    payload, priority, retain, created_ms, dead_ms)
    SELECT 'main', seq, 'dead', 12, id, topic, payload, priority, retain,
    created_ms, 1 FROM outbox WHERE seq = 1"""
DELIVER = """UPDATE outbox_cursor SET acked = 1, sent_hi = 1,
    settled_rows = 1, delivered = 1 WHERE dest = 'main' AND lane = 0"""
COMMAND = """INSERT INTO inbox(consumer, source, id, state, topic, payload,
    received_ms) VALUES ('c', '', 'x', 'dead', 't', 'x', 1)"""


class Outcome(CliTest):
    def setUp(self):
        super().setUp()
        self.init()
        # like the application: so no command is the last one that closes
        self.app = sqlite3.connect(self.db)
        # and no command's first sync is that of a new WAL header
        self.app.execute("CREATE TABLE state(x)")
        self.addCleanup(self.app.close)

    def fails(self, *args):
        """Its COMMIT reports an error; what it said."""
        self.refused(UNKNOWN, "unknown whether ", *args, env=FAILING)
        return self.run_cli(*args, env=FAILING).err

    def crash(self):
        """The machine's: the WAL is there, its index is not."""
        path = self.path("after.db")
        shutil.copy(self.db, path)
        shutil.copy(self.db + "-wal", path + "-wal")
        return path

    def test_bench_ends_at_a_sync_that_fails_and_clears_up(self):
        before, failed = sorted(os.listdir(self.folder)), 0
        for n in range(4, 19):  # SQLite passes over a folder's, and at a close
            result = self.run_cli("bench", self.folder, "--count", "1", env={
                **FAILING, "KILLPOINT": f"fdatasync:{n}:fail"})
            self.assertEqual(result.returncode, ERROR if result.err else 0)
            self.assertEqual(sorted(os.listdir(self.folder)), before)
            failed += result.returncode
        self.assertGreater(failed, 0)

    def test_lines_of_a_failed_commit_print_no_id_and_name_the_first(self):
        # An old reader keeps the failed commit in the WAL.
        reader = sqlite3.connect(self.db)
        self.addCleanup(reader.close)
        reader.executescript("BEGIN; SELECT * FROM state")
        self.app.execute("CREATE TABLE newer(x)")
        done = self.run_cli("put", self.db, "t", "--lines", "-f",
                            self.write("lines", "\na\nb\n"), env=FAILING)
        self.assertEqual((done.returncode, done.out), (UNKNOWN, ""))
        self.assertRegex(done.err, "(?s)whether 2 lines were.*at line 2;")
        self.ok("show", self.crash(), re.search(r"finds (\S+)", done.err)[1])

    def count(self, path):
        with sqlite3.connect(path) as db:
            return db.execute("SELECT count(*) FROM outbox").fetchone()[0]

    def test_outcome_of_a_put_is_unknown_and_its_id_settles_it(self):
        put = ("put", self.db, "t", "-m", "x")
        # An old reader keeps the command from restarting the WAL after its failure.
        reader = sqlite3.connect(self.db)
        self.addCleanup(reader.close)
        reader.execute("BEGIN")
        reader.execute("SELECT * FROM state").fetchall()
        self.app.execute("CREATE TABLE newer(x)")
        said = self.run_cli(*put, env=FAILING)
        self.assertEqual((said.returncode, said.out), (UNKNOWN, ""))
        self.assertNotIn("not queued", said.err)
        ident = re.search(r"--id ([0-9a-f-]{36}):", said.err)[1]
        # not there, but a crash brings it back
        self.refused(NOT_FOUND, "", "show", self.db, ident)
        after = self.crash()
        self.assertIn(ident, self.ok("show", after, ident))
        # so it is put again under its id, and is there once in either case
        for path in (self.db, after):
            for _ in range(2):
                self.assertEqual(
                    self.ok("put", path, "t", "-m", "x", "--id", ident),
                    ident + "\n")
            self.assertEqual(self.count(path), 1)

    def test_outcome_of_a_put_that_failed_before_is_known(self):
        ident = str(uuid.uuid4())
        self.refused(ERROR, "not queued: ", "put", self.db, "+", "-m", "x",
                     "--id", ident)
        self.refused(USAGE, "is not an id", "put", self.db, "t", "-m", "x",
                     "--id", "mine")
        self.assertEqual(self.count(self.db), 0)

    def test_outcome_of_what_is_there_needs_its_sync(self):
        ident = self.put("t", "x")
        said = self.fails("put", self.db, "t", "-m", "x", "--id", ident)
        self.assertIn(ident, said)
        self.assertEqual(self.count(self.db), 1)

    def test_outcome_of_no_command_is_said_to_be_nothing(self):
        self.put("t", "x")
        self.sql(KILL, DELIVER, COMMAND)
        for args, look in (
                (("init", self.db, "--profile", "aws"), "command again"),
                (("dead", "requeue", self.db, "--all"), "dead ls"),
                (("dead", "discard", self.db, "--seq", "1", "--yes"), "show"),
                (("dest", "add", self.db, "lan"), "dest ls"),
                (("inbox", "requeue", self.db, "--all"), "inbox ls"),
                (("inbox", "discard", self.db, "--all", "--yes"),
                 "inbox ls")):
            said = self.fails(*args)
            self.assertIn(look, said)
            self.assertNotRegex(said, "nothing|no profile|not ")
        self.ok("dest", "add", self.db, "lan")
        self.assertIn("dest ls",
                      self.fails("dest", "remove", self.db, "lan", "--yes"))


if __name__ == "__main__":
    unittest.main()
