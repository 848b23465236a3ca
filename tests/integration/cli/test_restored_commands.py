# SPDX-License-Identifier: MIT
"""Tests that a restored gateway denies no command that was due in the backup,
since it may have run after that."""
import os
import shutil
import signal
import subprocess
import unittest

from consumer_case import ENGINE, ConsumerCase, section
from harness import DEADLINE_S, wait_for

BEGUN = "reason:its work had begun"
SETTINGS = "reply_dead = 1\n" + section("a")
FROM_BACK_END = ("-D", "publish", "user-property", "source", "postbag-backend")


class Restored(ConsumerCase):
    def setUp(self):
        super().setUp()
        self.backup = self.path("backup.db")
        self.start(SETTINGS)
        self.arrive("1")
        subprocess.run(["sqlite3", "-cmd", ".timeout 5000", self.db,
                        f"VACUUM INTO '{self.backup}'"], check=True)

    def arrive(self, identity):
        self.send("a", identity, b"", *FROM_BACK_END)
        wait_for(lambda: self.sql(
            f"SELECT 1 FROM inbox WHERE id = '{identity}'"), "the command")

    def run_command(self, *reply):
        self.ok("inbox", "done", self.db, "1", *reply)
        if reply:
            self.wait_for_replies(1)

    def stop(self, how=signal.SIGTERM):
        self.running.signal(how)
        self.running.process.wait(DEADLINE_S)

    def restart(self, settings=SETTINGS):
        self.running = self.relay(self.mosquitto.port, "gw",
                                  more=ENGINE + settings)
        self.wait_for_log("relay owns")

    def restore(self):
        subprocess.run(["sqlite3", "-cmd", ".timeout 5000", self.db,
                        f".restore {self.backup}"], check=True)

    def replace_file(self):
        for ending in "-wal", "-shm":
            os.remove(self.db + ending)
        shutil.copyfile(self.backup, self.db)

    def await_relay(self):
        """A message passes only after the relay has seen the last commit."""
        count = len(self.replies.messages())
        self.ok("put", self.db, "res/probe", "-m", "x")
        self.wait_for_replies(count + 1)

    def next_reply(self, cause):
        count = len(self.replies.messages())
        cause()
        return self.wait_for_replies(count + 1)[count].properties

    def reject(self, arrival):
        return self.next_reply(lambda: self.ok(
            "inbox", "fail", self.db, arrival, "--reject", "--reason", "no"))

    def assert_only_the_old_command_is_in_doubt(self):
        self.await_relay()
        self.assertIn(BEGUN + "; no", self.reject("1"))
        self.arrive("2")
        self.assertIn("status:rejected reason:no", self.reject("2"))
        self.ok("verify", self.db)

    def age(self, path):
        """Lets the command's deadline pass."""
        subprocess.run(["sqlite3", "-cmd", ".timeout 5000", path,
                        "UPDATE inbox SET expires_ms = 1"], check=True)

    def test_programs_command_expires_after_a_restore(self):
        self.run_command("-m", "ran")
        self.stop()
        self.age(self.backup)
        self.restore()
        reply = self.next_reply(
            lambda: self.restart("reply_dead = 1\n" + section("a", "true")))
        self.assertIn("status:expired " + BEGUN, reply)

    def test_programs_command_expires_after_a_restore_under_the_relay(self):
        self.stop()
        self.restart("reply_dead = 1\n" + section("a", "true"))
        self.wait_for_replies(1)
        self.age(self.backup)
        self.assertIn("status:expired " + BEGUN, self.next_reply(self.restore))

    def test_command_that_a_puller_expires_before_the_relay_starts(self):
        self.run_command("-m", "ran")
        self.stop()
        self.age(self.backup)
        self.restore()
        self.run_cli("inbox", "next", self.db, "a")
        self.wait_for_inbox("state", ("dead",))
        self.restart()
        self.assertIn(BEGUN, self.next_reply(lambda: self.arrive("1")))

    def test_restore_under_the_running_relay(self):
        self.run_command("-m", "ran")
        self.restore()
        self.wait_for_log("new stream")
        self.assert_only_the_old_command_is_in_doubt()

    def test_restore_under_the_running_relay_that_loses_no_message(self):
        self.run_command()
        # The relay's log line shows that it has seen the commit.
        self.ok("pause", self.db)
        self.wait_for_log("paused")
        self.restore()
        self.assert_only_the_old_command_is_in_doubt()

    def test_restore_after_a_stop_that_loses_no_message(self):
        self.run_command()
        self.stop()
        self.restore()
        self.restart()
        self.assert_only_the_old_command_is_in_doubt()

    def test_file_that_is_replaced_after_a_crash(self):
        self.run_command("-m", "ran")
        self.stop(signal.SIGKILL)
        self.replace_file()
        self.ok("init", self.db)
        self.restart()
        self.assertIn("new stream", self.running.log_text())
        self.assert_only_the_old_command_is_in_doubt()

    def test_file_that_is_replaced_without_init_and_witness(self):
        self.stop()
        self.replace_file()
        os.remove(self.db + "-witness")
        self.restart()
        self.assert_only_the_old_command_is_in_doubt()

    def test_doubt_outlasts_a_salvage(self):
        self.stop()
        self.replace_file()
        self.ok("init", self.db)
        self.ok("doctor", self.db, "--salvage", self.path("new.db"))
        self.backup = self.path("new.db")
        self.replace_file()
        self.restart()
        self.assert_only_the_old_command_is_in_doubt()

    def test_crashes_migrations_and_requeues_raise_no_doubt(self):
        self.assertNotIn(BEGUN, self.reject("1"))
        self.stop()
        self.ok("inbox", "requeue", self.db, "--all")
        self.restart()
        self.sql("CREATE TABLE added(x)")
        self.stop(signal.SIGKILL)
        self.ok("vacuum", self.db)
        self.ok("init", self.db)
        self.age(self.db)
        self.restart("reply_dead = 1\n" + section("a", "true"))
        wait_for(lambda: "expired" in self.replies.messages()[-1].properties,
                 "the reply")
        self.assertNotIn(BEGUN, self.replies.messages()[-1].properties)


if __name__ == "__main__":
    unittest.main()
