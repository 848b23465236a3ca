# SPDX-License-Identifier: MIT
"""test_copies.py Python|Node: a client refuses a database that a second copy
of SQLite in its process has open, and no other.  copies.py has the steps."""
import os
import re
import shutil
import time
from pathlib import Path

import languages
import rig
from node_tools import HERE

WRITES = ("block", "plain", "no-put", "thread", "child", "open-in-block",
          "stranger")
CALLS = (*WRITES, "connect", "step", "until-refused")


class Copies:
    def setUp(self):
        super().setUp()
        self.runs = 0
        self.db.run("CREATE TABLE sale(n)")

    def outcomes(self, steps, *prefix):
        """The test has no connection meanwhile, which would keep the WAL."""
        self.db.connection.close()
        self.runs += 1
        app = self.keep(rig.Process(
            self.folder, f"app{self.runs}",
            [*prefix, *self.PROGRAM, HERE / f"copies{self.SUFFIX}",
             self.db_path, *steps], self.env, cwd=self.folder))
        app.popen.wait(rig.WAIT_S)
        self.assertNotRegex(app.err(), "Error")
        self.db = self.database()
        return [re.sub(".*second copy of SQLite.*one driver per process.*",
                       "refused", line) for line in app.out().splitlines()]

    def check(self, text):
        """A step that ends with `!` must be refused, and store nothing.  All
        that the other steps have committed must be in the file."""
        words = text.split()
        messages, sales = self.count("outbox"), self.count("sale")
        self.assertEqual(
            self.outcomes([word.rstrip("!") for word in words]),
            ["refused" if word.endswith("!") else "ok" for word in words
             if word.rstrip("!") in CALLS], text)
        self.assertEqual(
            (self.count("outbox") - messages, self.count("sale") - sales,
             self.db.value("PRAGMA integrity_check")),
            (sum(word in WRITES for word in words), words.count("sell"), "ok"),
            text)

    def test_connect_is_refused_and_the_other_copy_loses_nothing(self):
        for before in "load", "connect close load":
            self.check(f"{before} open sell connect! sell connect! sell")

    def test_own_connection_is_refused_after_the_other_copy(self):
        for call in "block", "plain", "no-put", "step":
            self.check(f"load open sell own {call}! sell")

    def test_next_call_is_refused_once_the_other_copy_has_opened(self):
        for first in "connect block step", "own plain step":
            for call in "block", "plain", "no-put", "step":
                self.check(f"{first} load open sell {call}! sell")

    def test_copy_that_opens_inside_a_transaction_prevents_its_commit(self):
        self.check("connect block load open-in-block! sell")

    def test_copy_on_descriptors_that_were_just_freed_is_noticed_later(self):
        self.check("load hold connect step release open until-refused!")

    def test_copy_that_came_and_went_has_deleted_the_wal(self):
        for first in "connect block", "own plain":
            for call in "block", "plain", "no-put", "step":
                self.check(f"load {first} open sell close-other {call}!")

    def test_copy_that_came_back_has_a_wal_of_its_own(self):
        self.check("load connect block open sell close-other open sell block!")

    def test_close_after_the_shm_file_was_deleted_keeps_all_commits(self):
        for end in "close", "exit", "block! close connect block":
            self.check(f"connect block delete-shm stranger {end}")

    def test_close_saves_the_commits_of_a_deleted_wal(self):
        self.check("connect block delete-shm delete-wal close")

    def test_refused_connect_works_once_the_other_copy_has_closed(self):
        self.check("load open sell connect! sell close-other connect block")

    def test_refusal_lasts_until_the_connection_is_opened_again(self):
        self.check("load connect open block! close-other block! plain!"
                   " close connect block")

    def test_other_copy_may_use_the_file_before_or_after(self):
        self.check("load open sell close-other connect block close"
                   " open sell close-other own plain")

    def test_other_copy_may_use_other_files(self):
        self.check("load open-elsewhere connect block plain step"
                   " connect block thread own plain")
        self.check("connect block load open-elsewhere block step")

    def test_one_copy_may_have_many_connections_threads_and_children(self):
        self.check("own plain connect block connect block own block thread"
                   " child block step")

    def test_program_may_have_the_files_open_without_sqlite(self):
        self.check("connect block files block plain step connect block")

    def test_new_database_may_replace_one_that_is_still_open(self):
        self.postbag("init", os.path.join(self.folder, "empty.db"))
        self.assertEqual(
            self.outcomes("connect block replace connect block".split()),
            ["ok"] * 4)
        self.assertEqual(self.count("outbox"), 1)

    def test_puts_with_one_driver_do_not_scan(self):
        rig.need("strace")
        log = Path(self.folder, "trace")
        self.env = {**self.env, "PUTS": "99"}
        begun = time.monotonic()
        self.assertEqual(self.outcomes(
            ["connect", "many"], shutil.which("strace"), "-o", log, "-e",
            "trace=%file,write"), ["ok"] * 2)
        puts = log.read_text().split('"ok')[1]
        seconds = time.monotonic() - begun  # each may have one scan
        self.assertLessEqual(puts.count("/proc/self/maps"), seconds, puts)
        self.assertNotIn("/proc/self/fd", puts)


class Python(Copies, languages.Python, languages.Case):
    def test_second_connect_leaves_no_lock_that_sqlite_takes_for_a_copy(self):
        self.check("connect connect only-posix-locks block")


class Node(Copies, languages.Node, languages.Case):
    pass


if __name__ == "__main__":
    rig.main()
