# SPDX-License-Identifier: MIT
# ctest: prove
"""One relay for all databases that fit a pattern; and its log."""
import os
import signal
import sqlite3
import unittest

from harness import (DEADLINE_S, ERROR, NOT_FOUND, OK, USAGE, Relay, RelayCase,
                     wait_for)


class Several(RelayCase):
    def make(self, name):
        self.db = self.path(f"app-{name}.db")
        self.init()
        self.put("gw/" + name, "x")

    def pattern(self, text="app-*.db"):
        self.db = self.path(text)

    def delivered(self, name):
        self.db = self.path(f"app-{name}.db")
        self.wait_for_status(delivered=1, link="up", link_attempts=0)

    def test_each_that_fits_is_served_and_a_reload_finds_new_ones(self):
        self.make("a")
        self.make("b")
        theirs = self.write("app-theirs.db", "")
        seen = self.path("broker.log")
        port = self.broker("allow_anonymous true", f"log_dest file {seen}").port
        self.pattern()
        relay = self.relay(port, "gw-%n")
        self.delivered("a")
        self.delivered("b")
        self.make("c")
        relay.process.send_signal(signal.SIGHUP)
        self.delivered("c")
        self.assertEqual(relay.stop(), OK)
        self.assertIn("<5>b: relaying", relay.log_text())
        self.assertIn("app-theirs.db: skipped", relay.log_text())
        self.assertEqual(os.path.getsize(theirs), 0)
        with open(seen, encoding="utf-8") as file:
            self.assertIn(" as gw-c ", file.read())

    def test_one_that_cannot_be_served_keeps_no_other(self):
        self.make("a")
        self.make("b")
        self.ok("dest", "add", self.db, "cloud", "--from", "oldest")
        self.pattern()
        result = self.once(self.config(self.broker().port, "gw-%n",
                                       "[postbag]\ndest = cloud\n"))
        self.assertEqual(result.returncode, NOT_FOUND, result.err)
        self.db = self.path("app-b.db")
        self.assertEqual(self.status()["delivered"], 1)

    def test_locked_one_is_waited_for_and_a_damaged_one_fails_once(self):
        self.make("b")
        self.make("a")
        self.write("app-c.db", "no database" * 100)
        own = sqlite3.connect(self.db, isolation_level=None)
        own.execute("BEGIN IMMEDIATE")
        self.pattern()
        config = self.config(self.broker().port, "gw-%n",
                             "[postbag]\nmax_rows = 99\n")
        relay = Relay(config, self.path("log"), "--once")
        self.addCleanup(relay.close)
        wait_for(lambda: "b: relaying" in relay.log_text(), "b is served", 60)
        self.delivered("b")
        own.close()
        self.assertEqual(relay.process.wait(DEADLINE_S), ERROR)
        self.db = self.path("app-a.db")
        self.assertEqual(self.status()["delivered"], 1)

    def test_patterns_that_cannot_work_are_refused(self):
        self.make("")
        self.make("n" * 65)
        for code, word, pattern, client, more in (
                (USAGE, "need %n", "app-*.db", "gw", ""),
                (USAGE, "need %n", "app-*.db", "%n", "health_topic = h"),
                (USAGE, "one *", "app-*", "%n", ""),
                (USAGE, "one *", "*-*.db", "%n", ""),
                (USAGE, "one *", "ap?-*.db", "%n", ""),
                (NOT_FOUND, "1 to 64 bytes", "app-*.db", "%n", ""),
                (NOT_FOUND, "database matches", "no-*.db", "%n", "")):
            self.pattern(pattern)
            self.refused(code, word, "relay", "-c",
                         self.config(1, client, f"[postbag]\n{more}\n"))


class Log(RelayCase):
    def test_flood_of_lines_is_cut_and_counted(self):
        relay = Relay(self.config(self.nowhere()), self.path("log"),
                      env={"NOTIFY_SOCKET": self.path("deaf")})
        self.addCleanup(relay.close)
        wait_for(lambda: "relaying" in relay.log_text(), "it runs")

        def is_cut():
            relay.process.send_signal(signal.SIGHUP)  # two warnings
            return "too many lines" in relay.log_text()
        wait_for(is_cut, "it is too much")
        self.assertEqual(relay.stop(), OK)
        self.assertRegex("\n".join(relay.log_text().split("\n")[200:]),
                         r"^<4>too many.*\n<4>\d+ lines were suppressed.*\n")

    def test_lines_of_attempts_are_all_there(self):
        self.put_many(300)
        result = self.once(self.config(self.broker().port,
                                       more="[postbag]\nlog_attempts = 1\n"))
        self.assertEqual(result.err.count("<7>event=attempt "), 300)


if __name__ == "__main__":
    unittest.main()
