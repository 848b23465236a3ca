# SPDX-License-Identifier: MIT
"""The remedies that `postbag-backend status` prints."""
import contextlib
import json
import os
import pty
import re
import shlex
import socket
import subprocess
import unittest
from unittest import mock

import backend  # noqa: F401
import rig
import scene
import test_command
from postbag_backend import remedies, report
from postbag_backend.cli import arguments
from postbag_backend.cli.verbs import open_database
from postbag_backend.store import schema
from samples import health


class Table(unittest.TestCase):
    def test_each_command_in_a_remedy_is_valid(self):
        commands = {command for row in remedies.TABLE.values() for command
                    in re.findall("`(postbag-backend .*?)`", row.server)}
        self.assertTrue(commands)
        for command in commands:
            words = shlex.split(command.replace("ID", "ab" * 16))
            with self.subTest(command), mock.patch("sys.argv", words):
                self.assertEqual(arguments.parse().verb, words[1])

    def test_a_gateway_cannot_report_an_alarm_or_a_special_case(self):
        for name in "no_worker", "never_seen":
            self.assertIn("Upgrade the back end", remedies.find(name).remedy)


class Status(test_command.Case):
    def setUp(self):
        super().setUp()
        self.db = self.enterContext(
            contextlib.closing(open_database("backend.db", True)))
        schema.create(self.db)

    def status(self, *words):
        return subprocess.run([*test_command.PROGRAM, "status", *words],
                              capture_output=True, text=True, check=True)

    def on_terminal(self, *words, stream="stderr"):
        """As `status`, but this stream is a very wide terminal."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        done = subprocess.run(
            [*test_command.PROGRAM, "status", *words], text=True, check=True,
            env={**os.environ, "COLUMNS": "999"},
            **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE,
               stream: theirs})
        os.close(theirs)
        output = b""
        with contextlib.suppress(OSError):  # at the end of the output
            while part := os.read(ours, 4096):
                output += part
        setattr(done, stream, output.decode())
        return done

    def report(self, gateway, *problems):
        scene.receive(self.db, health(
            gateway=gateway, problems=dict.fromkeys(problems, "WARNING")))

    def test_each_problem_has_one_line_outside_the_table(self):
        self.report("a", "dead", "paused")
        self.report("b", "paused", "sessions_lost")
        done = self.on_terminal()
        self.assertEqual(len(done.stdout.splitlines()), 3)
        lines = dict(line.split(": ", 1) for line in done.stderr.splitlines())
        self.assertEqual(len(done.stderr.splitlines()), 3)
        self.assertIn("`postbag-backend requeue a`", lines["dead"])
        self.assertIn("on the gateway: Run `postbag resume", lines["paused"])
        self.assertIn("for 24 hours after the event", lines["sessions_lost"])
        done = self.on_terminal("-ojson")
        self.assertEqual((len(json.loads(done.stdout)), done.stderr), (2, ""))

    def test_problems_of_gateways_give_cron_nothing_to_mail(self):
        self.report("a", "dead")
        done = self.status()
        self.assertIn("dead", done.stdout)
        self.assertEqual(done.stderr, "")

    def test_a_terminal_shows_no_ok_for_a_gateway_that_may_have_failed(self):
        self.report("a")
        self.report("b")
        scene.listen(self.db)
        with self.db.transaction():
            self.db.run("UPDATE postbag_worker SET started_ms = {now} - 60000")
            self.db.run("UPDATE postbag_gateway SET contact_ms = {now} - 70000"
                        " WHERE name = 'b'")
        self.assertRegex(self.on_terminal(stream="stdout").stdout,
                         r"(?s)\nb +NOT KNOWN .*\na +OK .*\nNOT KNOWN: ")
        self.assertRegex(self.status().stdout, r"\nb +OK .*\na +OK .*\n$")

    def test_a_command_names_only_a_single_gateway_with_a_plain_name(self):
        for names in ("*",), ("a;b",), ("--yes",), ("a`b`",), ("a", "b"):
            for name in names:
                self.report(name, "dead")
            line, = report.advice(report.fleet(self.db, 9))
            self.assertIn("requeue NAME`", line)
            for name in names:
                self.report(name)

    def test_a_narrow_terminal_breaks_no_command(self):
        self.report("a", "dead")
        text, = report.advice(report.fleet(self.db, 9), 40)
        self.assertLessEqual(max(map(len, text.splitlines())), 40)
        self.assertEqual(re.findall(r"`postbag-backend (.*?)`", text),
                         ["inspect a", "requeue a", "discard a ID"])

    def test_a_problem_of_a_later_release_has_a_remedy(self):
        self.report("a", "future")
        self.assertRegex(self.on_terminal().stderr,
                         "future: .* Upgrade the back end")

    def test_a_mistyped_name_does_not_lead_to_the_power_supply(self):
        with self.db.transaction():
            self.db.run("INSERT INTO postbag_command(gateway, name)"
                        " VALUES ('gw!', 'open')")
        text = self.on_terminal().stderr
        self.assertRegex(text, "away: .* Check the spelling")
        self.assertNotIn("power", text)

    def test_alarms_name_the_broker_that_is_down_and_have_remedies(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        url = f"mqtt://127.0.0.1:{closed.getsockname()[1]}"
        self.start("run", url, until="trying again")
        rig.wait_for(lambda: "stalled" in self.status().stderr, "the alarm")
        stalled, idle = self.status().stderr.splitlines()
        self.assertIn(f"cannot use the broker {url}: Connection refused. "
                      + remedies.TABLE["worker_stalled"].remedy, stalled)
        self.assertIn(remedies.TABLE["no_worker"].remedy, idle)


if __name__ == "__main__":
    rig.main()
