# SPDX-License-Identifier: MIT
"""What a person watches: top, tail, and the bar of long work."""
import os
import signal
import sqlite3
import subprocess
import termios
import unittest

from harness import (DEADLINE_S, ERROR, NOT_FOUND, OK, POSTBAG, USAGE,
                     RelayCase)
from test_commands import SETTLE


class Top(RelayCase):
    def top(self):
        return self.at_terminal("top", self.db, "--run-dir", self.run_dir,
                                "--interval", "100", "--no-color")

    def test_top_shows_a_message_wait_and_leave(self):
        screen = self.top()
        self.put("gw/door", "secret")
        screen.shows(r"main +no relay +1 (?s:.*)1  pending .* gw/door")
        broker = self.broker()
        relay = self.relay(broker.port)
        screen.shows(r"main +up +0 +0 +0 +0 +1 (?s:.*)1  published .* gw/door")
        screen.shows(r"drain (?!0\.0)\d")
        screen.shows("1.00 attempts")
        self.assertIn("see --run-dir", self.ok("top", self.db, "--count", "1"))
        broker.stop()
        screen.shows(r"main +down (?s:.*)PUBACK\r\n  \w")
        self.ok("pause", self.db)
        screen.shows("main +paused")
        self.rewrite_state(relay, stalled="full", put_to_puback=90000)
        screen.shows("main +stalled(?s:.*)1 m 30 s to PUBACK")
        os.write(screen.ours, b"q")
        self.assertEqual(screen.end(), OK)
        self.assertNotIn("secret", screen.text)

    def test_top_leaves_the_terminal_as_it_was(self):
        for leave in (lambda: os.write(screen.ours, b"xq"),
                      lambda: screen.process.send_signal(signal.SIGINT)):
            screen = self.top()
            screen.shows(r"\x1b\[H\x1b\[J(?s:.*)main")
            self.assertFalse(termios.tcgetattr(screen.theirs)[3] & termios.ECHO)
            leave()
            self.assertEqual(screen.end(), OK)
            self.assertTrue(termios.tcgetattr(screen.theirs)[3] & termios.ECHO)

    def test_top_into_a_pipe_is_plain_text(self):
        self.put_many(20)
        text = self.ok("top", self.db, "--count", "2", "--interval", "10")
        self.assertEqual((text.count("t/20"), text.count("t/12")), (2, 0))

    def test_top_of_what_cannot_be_read(self):
        self.refused(NOT_FOUND, "destination", "top", self.db, "--dest", "x")
        self.spoil_table("outbox_cursor")
        self.assertIn("DAMAGED", self.ok("top", self.db, "--count", "1"))


class Tail(RelayCase):
    def seqs(self, *args):
        return [row["seq"] for row in self.json("tail", self.db, *args)]

    def test_tail_lists_the_newest(self):
        self.assertEqual(self.seqs(), [])
        self.put_many(200)
        self.assertEqual(self.seqs(), list(range(191, 201)))
        self.assertEqual(self.seqs("--limit", "128"), list(range(73, 201)))
        self.assertEqual(self.seqs("--topic", "t/2"), [200])

    def test_tail_follows_and_says_what_it_missed(self):
        self.ok("dest", "add", self.db, "cloud")
        self.put("first", "x")
        with subprocess.Popen([POSTBAG, "tail", self.db, "-f", "-o", "jsonl"],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as tail:
            self.assertIn("first", tail.stdout.readline())
            self.put("theirs", "x", "--dest", "cloud")
            self.put_many(100)
            for number in range(1, 101):
                self.assertIn(f'"t/{number}"', tail.stdout.readline())
            tail.stdout.close()  # which ends it, though nothing more comes
            self.assertIn("1 not shown", tail.stderr.read())
        self.assertEqual(tail.returncode, OK)

    def test_tail_mistakes_are_named(self):
        self.refused(USAGE, "jsonl", "tail", self.db, "-f", "-o", "json")
        self.refused(NOT_FOUND, "destination", "tail", self.db, "--dest", "x")
        self.refused(NOT_FOUND, "no.db", "tail", self.path("no.db"))

    def test_who_cannot_write_ends(self):
        self.put("t", "x")
        for args in (["tail", self.db, "-f"], ["top", self.db],
                     ["put", self.db, "t", "-m", "x"]):
            with open("/dev/full", "wb") as full:
                done = subprocess.run(
                    [POSTBAG, *args], stdout=full, stderr=subprocess.PIPE,
                    timeout=DEADLINE_S, check=False)
            self.assertEqual(done.returncode, ERROR)
            self.assertIn(b"output", done.stderr)


class Progress(RelayCase):
    def slowed(self, bar, result, *args):
        own = sqlite3.connect(self.db, isolation_level=None)
        own.execute("BEGIN IMMEDIATE")
        screen = self.at_terminal(*args, self.db, "--wait", "60000")
        screen.shows(bar)
        own.close()
        screen.shows(r"\r\x1b\[K" + result)
        self.assertEqual(screen.end(), OK)

    def test_long_work_has_a_bar_that_is_wiped(self):
        self.put_many(3)
        self.sql(SETTLE.format(3))
        self.slowed(r"archive \[\.*#\.*\] 3, \d+ s", "3 archived", "archive",
                    "--to", self.path("a.jsonl"))
        self.put_many(8997)
        self.sql(SETTLE.format(9000))
        self.slowed(r"purge \[\.+\] 0 %", "8999 deleted", "purge", "--yes")
        self.slowed(r"vacuum \[", r"\d+ bytes", "vacuum")


if __name__ == "__main__":
    unittest.main()
