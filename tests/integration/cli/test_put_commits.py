# SPDX-License-Identifier: MIT
"""How many lines `put --lines` commits together."""
import contextlib
import os
import pathlib
import re
import sqlite3
import subprocess
import sys
import unittest

from harness import DEADLINE_S, POSTBAG, RelayCase, need


class Commits(RelayCase):
    def commits_to_import(self, count, wrapper=()):
        with contextlib.closing(sqlite3.connect(self.db)) as reader:
            reader.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            subprocess.run(
                [*wrapper, POSTBAG, "put", self.db, "t", "--lines", "-f",
                 self.write("lines", "x\n" * count)],
                stdout=subprocess.DEVNULL, timeout=DEADLINE_S, check=True)
            wal = pathlib.Path(f"{self.db}-wal").read_bytes()
        self.assertEqual(len(self.sql("SELECT seq FROM outbox")), count)
        # In the WAL, only a commit's frame header has the database's size.
        return sum(any(wal[at + 4:at + 8])
                   for at in range(32, len(wal), 24 + 4096))

    def slow_disk(self):
        """Returns a wrapper that delays each sync by 0.1 s."""
        # LeakSanitizer does not work under strace.
        return ["strace", "-E", "ASAN_OPTIONS=detect_leaks=0",
                "-o", self.path("trace"),
                "-e", "inject=fsync,fdatasync:delay_enter=100000"]

    def pauses(self):
        """Counts the traced calls of poll that only sleep."""
        return len(re.findall(
            r"poll\(NULL, 0, (?!0\)|\{tv_sec=0, tv_nsec=0\})",
            pathlib.Path(self.path("trace")).read_text("utf-8")))

    def test_lines_that_arrive_together_share_bounded_transactions(self):
        self.assertEqual(self.commits_to_import(250), 3)

    def assert_import_slows_down(self, limit):
        """The limit admits 70 lines, so the 18th passes a quarter of it.  A
        slow commit may then take 4 lines, and a fast one only 1."""
        self.once(self.config(self.broker().port,
                              more=f"[postbag]\n{limit}\n"))
        self.assertIn(self.commits_to_import(18 + 48),
                      range(1 + 48 // 4, 1 + 48 + 1))

    def test_import_slows_down_before_it_reaches_max_rows(self):
        self.assert_import_slows_down("max_rows = 80")

    def test_import_slows_down_before_it_reaches_max_bytes(self):
        self.assert_import_slows_down("max_bytes = 160")

    def test_filling_import_on_a_slow_disk_commits_four_lines_at_a_time(self):
        self.once(self.config(self.broker().port,
                              more="[postbag]\nmax_rows = 80\n"))
        self.assertEqual(self.commits_to_import(18 + 12, self.slow_disk()),
                         1 + 12 // 4)
        self.assertEqual(self.pauses(), 12 // 4)

    def test_line_that_arrives_alone_causes_no_pause(self):
        with subprocess.Popen(
                [*self.slow_disk(), POSTBAG, "put", self.db, "t", "--lines"],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                bufsize=0) as process:
            for _ in range(3):
                process.stdin.write(b"x\n")
                self.assertEqual(len(process.stdout.readline()), 37)
        self.assertEqual(self.pauses(), 0)


if __name__ == "__main__":
    need("mosquitto", "strace")
    if subprocess.run(["strace", "-o", os.devnull, "true"],
                      check=False).returncode != 0:
        print("skipped: not permitted: strace")
        sys.exit(77)
    unittest.main()
