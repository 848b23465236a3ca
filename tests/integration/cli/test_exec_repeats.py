# SPDX-License-Identifier: MIT
"""Tests what keeps a program from running again: interruptions in a row, a
restore, and a requeue."""
import contextlib
import os
import re
import sqlite3
import unittest

from consumer_case import ENGINE as LIMITED, ConsumerCase, section
from harness import DEADLINE_S, NOT_FOUND, wait_for

ENGINE = re.sub(r"max_attempts = \d+\n", "", LIMITED)
# The lines of the file `plan` say how each run ends.  A service manager's stop
# signals both the relay and the program.
PLANNED = """echo ran >>runs
case $(sed -n "$(wc -l <runs)p" plan) in
stop) kill -TERM $PPID $$ ;;
crash) kill -KILL $PPID $$ ;;
fail) exit 1 ;;
esac"""


class Repeats(ConsumerCase):
    def begin(self, plan, keys=""):
        self.write("plan", "".join(f"{word}\n" for word in plan))
        self.more = "reply_dead = 1\n" + section(
            "a", self.script("a", PLANNED), keys)
        self.start(self.more)
        self.running.stop()
        self.restart()

    def restart(self):
        self.running = self.relay(self.mosquitto.port, more=ENGINE + self.more)

    def runs(self):
        return self.read("runs").count(b"ran")

    def follow(self, plan, keys=""):
        """Restarts the relay after each interruption, and returns the reply's
        properties."""
        self.begin(plan, keys)
        self.send("a", "1")
        for word in plan:
            if word != "fail":
                self.running.process.wait(DEADLINE_S)
                self.restart()
        return self.wait_for_replies(1)[0].properties

    def test_three_interrupted_runs_in_a_row_end_the_command(self):
        self.assertIn("status:failed reason:its work had begun; three runs",
                      self.follow(["crash", "stop", "crash"]))
        self.assertEqual(self.runs(), 3)
        self.ok("inbox", "requeue", self.db, "--all")
        self.wait_for_inbox("state", ("done",))

    def test_three_stops_end_the_command(self):
        self.assertIn("three runs", self.follow(["stop"] * 3))

    def test_run_that_ends_by_itself_breaks_the_series(self):
        self.assertNotIn("status:", self.follow(
            ["stop", "crash", "fail", "crash", "stop"]))
        self.assertEqual(self.runs(), 6)

    def test_max_attempts_lifts_the_limit(self):
        self.assertNotIn("status:",
                         self.follow(["crash"] * 3, "max_attempts = 12"))

    def test_requeue_leaves_one_attempt_out_and_says_so(self):
        self.follow(["fail"], "max_attempts = 1")
        self.assertRegex(self.ok("inbox", "requeue", self.db, "--all"),
                         r"^0 requeued\n1 left out: ")
        for flag in "--id", "--arrival":
            self.refused(NOT_FOUND, "send a new command",
                         "inbox", "requeue", self.db, flag, "1")
        self.wait_for_inbox("state", ("dead",))

    def test_restore_does_not_repeat_the_only_attempt(self):
        self.begin([], "max_attempts = 1")
        self.running.stop()
        pulled = ENGINE + "[consumer a]\nfilter = cmd/a\n"
        self.running = self.relay(self.mosquitto.port, more=pulled)
        self.send("a", "1")
        self.wait_for_inbox("state", ("due",))
        with contextlib.closing(sqlite3.connect(self.db)) as db:
            db.execute("VACUUM INTO ?", (self.path("backup.db"),))
        self.running.stop()
        self.restart()
        wait_for(self.runs, "the program runs")
        self.wait_for_replies(1)
        self.running.stop()
        for suffix in "-wal", "-shm":
            with contextlib.suppress(FileNotFoundError):
                os.remove(self.db + suffix)
        os.replace(self.path("backup.db"), self.db)
        self.ok("init", self.db)
        self.restart()
        wait_for(lambda: self.sql("SELECT state FROM inbox") != [("due",)],
                 "the command ends")
        self.assertEqual(self.runs(), 1)
        self.assertIn("its work had begun; the database was restored",
                      self.wait_for_replies(2)[-1].properties)


if __name__ == "__main__":
    unittest.main()
