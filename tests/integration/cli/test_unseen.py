# SPDX-License-Identifier: MIT
"""Tests how Postbag reports commands that have not run, and why: they wait for
their handler, or their id conflicts with an earlier command."""
import json
import unittest

from consumer_case import ConsumerCase, section
from harness import NOT_FOUND, OK, wait_for


class Waiting(ConsumerCase):
    def add(self, consumer, age_s, state="due"):
        self.sql("INSERT INTO inbox(consumer, id, state, received_ms) VALUES"
                 f" ('{consumer}', {age_s}, '{state}',"
                 f" (strftime('%s') - {age_s}) * 1000)")

    def finding(self, *args):
        report = json.loads(
            self.run_cli("check", self.db, "-o", "json", *args).out)
        return next((f"{f['state']} {f['text']}" for f in report["findings"]
                     if f["check"] == "command_age"), "")

    def test_check_subcommand_warns_about_a_command_that_waits_too_long(self):
        self.add("old", 9000, "done")
        self.add("a", 100)
        self.assertEqual(self.finding(), "")
        self.add("forward/local", 760)
        self.add("z", 400)
        self.assertRegex(self.finding(), "^WARNING .*forward/local.* 12 m")
        self.assertRegex(self.finding("--crit-age", "10m"), "^CRITICAL")
        self.assertEqual(self.finding("--warn-age", "1h"), "")
        self.assertRegex(self.run_cli("check", self.db).out,
                         r" command_age=7\d\ds;299;3599")

    def test_status_shows_the_age_and_consumer_of_the_oldest_due_command(self):
        def oldest():
            inbox = self.json("status", self.db)["inbox"]
            return inbox["oldest_due_consumer"], inbox["oldest_due_age_ms"]

        self.assertEqual(oldest(), (None, None))
        self.add("a", 100)
        self.add("b", 760)
        self.assertEqual(oldest()[0], "b")
        self.assertGreaterEqual(oldest()[1], 760000)
        self.assertRegex(self.ok("status", self.db),
                         r"oldest due command .* 12 m.*\(consumer b\)")
        self.assertIn("no handler has taken it", self.ok("status", self.db))


class Names(ConsumerCase):
    def test_inbox_subcommands_report_an_unknown_consumer_name(self):
        self.refused(NOT_FOUND, "unknown consumer", "inbox", "next", self.db,
                     "set")
        # A consumer is known as soon as a relay has started with it in its
        # configuration. The relay need not reach a broker or receive a
        # command.
        relay = self.relay(self.nowhere(), more=section("set") + section("b"))
        wait_for(lambda: "unknown" not in self.run_cli(
            "inbox", "next", self.db, "set").err, "the relay's consumers")
        relay.stop()
        self.refused(NOT_FOUND, "no command of the consumer is due",
                     "inbox", "next", self.db, "b")
        self.refused(NOT_FOUND, "unknown consumer (known: b, set)",
                     "inbox", "next", self.db, "sett")
        self.refused(NOT_FOUND, "warning: sett: unknown consumer",
                     "inbox", "next", self.db, "sett", "--wait", "10ms")
        for args in (["ls"], ["requeue", "--all"],
                     ["discard", "--all", "--yes"]):
            result = self.run_cli("inbox", args[0], self.db, *args[1:],
                                  "--consumer", "sett")
            self.assertEqual(result.returncode, OK)
            self.assertIn("sett: unknown consumer", result.err)
            self.ok("inbox", args[0], self.db, *args[1:], "--consumer", "set")

    def test_cli_accepts_a_removed_consumer_only_if_it_has_commands(self):
        self.start(section("a"), section("b"))
        self.send("a", "1")
        self.wait_for_inbox("state", ("due",))
        self.running.stop()
        self.relay(self.nowhere(), more=section("c"))
        wait_for(lambda: "unknown consumer (known: a, c)" in self.run_cli(
            "inbox", "next", self.db, "b").err, "the new consumers")
        self.ok("inbox", "ls", self.db, "--consumer", "a")


class Conflicts(ConsumerCase):
    def test_error_for_an_id_conflict_says_where_the_id_was_read_from(self):
        places = {"a": "user property id", "b": "json:$.id", "c": "topic:3",
                  "d": "{topic:2}-{json:$.id}"}
        self.start(section("a"), *(
            section(name, more=f"identity = correlation,{places[name]},id")
            for name in "bcd"))
        rows = []
        for name, place in places.items():
            for state in b"true", b"false":
                self.send(f"{name}/3", "3", b'{"id":3,"on":%s}' % state)
            rows += (None,), (f"conflict with {'d-3' if name == 'd' else 3}"
                              f" (id from {place}; see option identity)",)
            self.wait_for_inbox("error", *rows)
            self.wait_for_log("id from user property id; see option identity")


if __name__ == "__main__":
    unittest.main()
