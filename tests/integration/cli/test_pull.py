# SPDX-License-Identifier: MIT
"""Tests the subcommands `inbox next`, `inbox done` and `inbox fail`, while a
relay receives and stores the commands."""
import base64
import json
import shlex
import sqlite3
import subprocess
import sys
import unittest
from pathlib import Path

from consumer_case import ConsumerCase, section, versioned
from harness import (DEADLINE_S, ERROR, LOCKED, NOT_FOUND, OK, POSTBAG, USAGE,
                     end)
import pages

ALLOW = ("--reply-topics", "res/#")
BINARY = bytes(range(256))
PULL_IN_PYTHON = """
import sys, time, postbag
inbox = postbag.Inbox(postbag.connect(sys.argv[1]))
inbox.on("a", lambda command: "python")
while not inbox.step():
    time.sleep(.02)
"""


class Pull(ConsumerCase):
    def setUp(self):
        super().setUp()
        # The file name has characters that are special in a URI. The
        # subcommands must treat them as ordinary characters.
        self.db = self.path("a?b %41#.db")
        self.init()
        self.start("reply_dead = 1\n", section("a"))

    def background(self, *args):
        process = subprocess.Popen([POSTBAG, "inbox", *args],
                                   stdout=subprocess.PIPE,
                                   stderr=subprocess.DEVNULL)
        self.addCleanup(process.stdout.close)
        self.addCleanup(end, process)
        return process

    def next(self, *args):
        return self.ok("inbox", "next", self.db, "a", "--wait", "15s", *args)

    def test_inbox_fail_subcommand_keeps_its_error_text_out_of_the_reply(self):
        self.send("a/dose", "c1")
        self.assertEqual(json.loads(self.next("-o", "json"))["name"], "dose")
        self.ok("inbox", "fail", self.db, "1", "--reject", "-m", "private",
                "--reason", "too much")
        reply, = self.wait_for_replies(1)
        self.assertIn("status:rejected reason:too much", reply.properties)
        self.assertNotIn("private", reply.properties)

    def test_duplicate_of_a_pulled_command_gets_the_same_reply(self):
        self.refused(NOT_FOUND, "no command", "inbox", "next", self.db, "a")
        waiting = self.background("next", self.db, "a", "--wait", "1m",
                                  "--out", self.path("payload"))
        self.send("a", "c1", BINARY, "-D", "publish", "correlation-data", "x")
        self.assertEqual(waiting.communicate(timeout=DEADLINE_S)[0], b"1\n")
        self.assertEqual(self.read("payload"), BINARY)
        self.assertFalse(Path(self.path("payload")).stat().st_mode & 0o037)
        self.ok("inbox", "done", self.db, "1", "-f", "-", *ALLOW,
                "--content-type", "a/b", "--sector-padding", stdin=BINARY)
        self.send("a", "c1", BINARY, "-D", "publish", "correlation-data", "x")
        self.assertEqual([(r.payload, r.content_type, r.correlation)
                          for r in self.wait_for_replies(2)],
                         2 * [(BINARY, "a/b", "x")])
        self.refused(NOT_FOUND, "no command", "inbox", "next", self.db, "a",
                     "--wait", "10ms")

    def test_inbox_next_prints_any_payload_in_json_without_loss(self):
        for i, (payload, text) in enumerate((
                (BINARY, None), (b"", ""), (b'"\0\n\xc3\xa9', '"\0\né')), 1):
            self.send("a/x", f"c{i}", payload)
            command = json.loads(self.next("-o", "json"))
            self.assertEqual(
                [command[key] for key in ("arrival", "id", "topic", "attempt",
                                          "payload")],
                [i, f"c{i}", "cmd/a/x", 1, text])
            self.assertEqual(base64.b64decode(command["payload_base64"]),
                             payload)
            self.ok("inbox", "done", self.db, str(i))
        self.assertEqual(self.sql("SELECT count(*) FROM outbox"), [(0,)])

    def test_only_one_of_several_concurrent_inbox_done_calls_succeeds(self):
        self.send("a", "c1")
        self.assertEqual([self.next(), self.next()], ["1\n", "1\n"])
        pullers = [self.background("done", self.db, "1", "-m", "x", *ALLOW)
                   for _ in range(4)]
        self.assertEqual(sorted(p.wait(DEADLINE_S) for p in pullers),
                         [OK] + 3 * [NOT_FOUND])
        self.assertEqual(self.sql("SELECT max(seq) FROM outbox"), [(1,)])

    def test_inbox_fail_subcommand_causes_a_retry_unless_reject_is_given(self):
        self.send("a", "c1")
        self.next()
        self.ok("inbox", "fail", self.db, "1", "-m", "busy")
        self.wait_for_inbox("state, error", ("due", "busy"))
        self.assertEqual(json.loads(self.next("-o", "json"))["attempt"], 2)
        self.ok("inbox", "fail", self.db, "1", "--reject", "-m", "never")
        self.wait_for_inbox("state, error", ("dead", "never"))
        for verb in ("fail", "done"):
            self.refused(NOT_FOUND, "not due", "inbox", verb, self.db, "1")

    def test_inbox_done_subcommand_leaves_the_command_due_on_bad_input(self):
        self.send("a", "c1", reply_to="res/1")
        self.next()
        done = ("inbox", "done", self.db)
        self.refused(USAGE, "not an arrival number", *done, "one")
        self.refused(NOT_FOUND, "7", *done, "7")
        self.refused(ERROR, "max_payload", *done, "1", "-f", "-", *ALLOW,
                     stdin=bytes(65537))
        self.wait_for_inbox("state, attempts", ("due", 0))
        self.refused(OK, "does not allow res/1", *done, "1", "-m", "x",
                     "--reply-topics", "other/#")
        self.wait_for_inbox("state, result", ("done", "x"))
        self.send("a", "c1")
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"x")

    def test_relay_judges_the_reply_of_inbox_done_by_default(self):
        self.send("a", "c1", reply_to="elsewhere")
        self.send("a", "c2", reply_to="res/1")
        self.wait_for_inbox("state", ("due",), ("due",))
        for arrival in "12":
            self.ok("inbox", "done", self.db, arrival, "-m", arrival)
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"2")
        self.wait_for_log("no reply on elsewhere: option reply_topics")
        self.wait_for_inbox("state", ("done",), ("done",))

    def test_inbox_subcommands_exit_with_1_on_file_errors(self):
        """Scripts take exit code 3 (NOT_FOUND) to mean that the command is
        already finished. So a missing file must give another exit code."""
        self.send("a", "c1", bytes(60000))
        self.next()
        for path, why in ((self.path("no/such"), "No such file"),
                          ("/dev/full", "No space")):
            result = self.run_cli("inbox", "next", self.db, "a", "--out", path)
            self.assertEqual((result.returncode, result.out), (ERROR, ""))
            self.assertIn(why, result.err)
        done = ("inbox", "done", self.db, "1", *ALLOW)
        self.refused(ERROR, "No such file", *done, "-f", self.path("no"))
        self.refused(ERROR, "Is a directory", *done, "-f", self.folder)
        self.refused(USAGE, "the reply once", *done, "-f", "-", "-m", "x")
        self.refused(USAGE, "not an arrival", "inbox", "fail", self.db, "0")
        self.wait_for_inbox("state, attempts", ("due", 0))

    def test_inbox_subcommands_exit_with_4_if_the_database_stays_locked(self):
        self.send("a", "c1")
        self.next()
        other = sqlite3.connect(self.db, isolation_level=None, timeout=20)
        self.addCleanup(other.close)
        other.execute("BEGIN IMMEDIATE")
        self.assertEqual(self.next(), "1\n")
        for verb in ("done", "fail"):
            self.refused(LOCKED, "locked", "inbox", verb, self.db, "1",
                         "--wait", "10ms")
        waiting = self.background("done", self.db, "1", "--wait", "1m")
        self.wait_for_inbox("state, attempts", ("due", 0))
        other.execute("ROLLBACK")
        self.assertEqual(waiting.wait(DEADLINE_S), OK)

    def test_a_reply_that_nobody_asked_for_is_not_sent(self):
        self.send("a", "c1", reply_to=None)
        self.next()
        self.ok("inbox", "done", self.db, "1", "-m", "x", *ALLOW)
        self.wait_for_inbox("state", ("done",))
        self.assertEqual(self.sql("SELECT count(*) FROM outbox"), [(0,)])

    def test_inbox_next_prints_the_key_and_its_versions_in_json(self):
        seen = []
        for version in ("4", "7"):
            self.send("a", "c" + version, b"", *versioned(version))
            command = json.loads(self.next("-o", "json"))
            seen.append([command[key] for key in (
                "key", "key_version", "previous_version")])
            self.ok("inbox", "done", self.db, str(command["arrival"]))
        self.assertEqual(seen, [["k", 4, None], ["k", 7, 4]])

    def test_inbox_next_and_done_work_with_the_single_process_flag(self):
        self.send("a", "c1")
        self.next()
        self.assertEqual(self.running.stop(), OK)
        self.assertEqual(self.next("--single-process"), "1\n")
        self.ok("inbox", "done", self.db, "1", "-m", "x", *ALLOW,
                "--single-process")
        self.wait_for_inbox("state", ("done",))

    def run_documented_script(self, program):
        script = pages.only_block("docs/guides/programs.md",
                                  "## Pulling from a script", "sh")
        subprocess.run(
            ["sh", "-c", script.replace("gateway.db pump", "gateway.db a")
             .replace("gateway.db", '"$1"').replace("gw/gw1/", "")
             .replace("postbag ", '"$0" ')
             .replace("set-pump <", f"{program} <"),
             POSTBAG, self.db],
            cwd=self.folder, check=True, timeout=DEADLINE_S)

    def send_for_its_last_attempt(self):
        self.send("a", "c1")
        self.next()
        self.sql("UPDATE inbox SET attempts = 11")

    def test_documented_script_answers_a_failure(self):
        self.send_for_its_last_attempt()
        self.run_documented_script("false")
        self.assertEqual(self.wait_for_replies(1)[0].property("status"),
                         "failed")

    def test_example_in_the_help_answers_a_failure(self):
        self.send_for_its_last_attempt()
        flags = self.ok("inbox", "fail", "--help").split("gw.db 3")[1]
        self.ok("inbox", "fail", self.db, "1",
                *shlex.split(flags.splitlines()[0]))
        self.assertEqual(self.wait_for_replies(1)[0].property("status"),
                         "failed")

    def test_documented_script_finishes_a_command_whose_reply_is_too_big(self):
        self.send("a", "c1")
        self.run_documented_script("head -c 70000 /dev/zero")
        self.assertIn(b"too large", self.wait_for_replies(1)[0].payload)
        self.wait_for_inbox("state, attempts", ("done", 1))


class ReplyPriority(ConsumerCase):
    def test_urgent_replies_from_scripts_are_sent_outside_bulk_hours(self):
        self.start(section("a", None, "reply_priority = 2"), section("b"),
                   "[postbag]\nbulk_hours = never\n")
        for n, name in enumerate("ba", 1):
            self.send(name, f"c{n}", b"x")
            self.ok("inbox", "next", self.db, name, "--wait", "15s")
            self.ok("inbox", "done", self.db, str(n), "-f", "-", *ALLOW,
                    stdin=name.encode())
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"a")
        self.send("a", "c3", b"x")
        subprocess.run([sys.executable, "-B", "-c", PULL_IN_PYTHON, self.db],
                       cwd=Path(__file__).parents[3] / "port/python",
                       check=True, timeout=DEADLINE_S)
        self.assertEqual(self.wait_for_replies(2)[1].payload, b"python")
        self.assertEqual(self.sql("SELECT priority FROM outbox"),
                         [(0,), (2,), (2,)])


class BesideExec(ConsumerCase):
    def test_inbox_next_warns_if_the_consumer_has_an_exec_handler(self):
        self.start(section("a", "true"), section("b"))
        self.refused(NOT_FOUND, "consumer a has exec",
                     "inbox", "next", self.db, "a")
        self.assertEqual(self.sql("SELECT value FROM outbox_meta WHERE key ="
                                  " 'consumers/main'"),
                         [('{"b":"pull","a":"exec"}',)])


if __name__ == "__main__":
    unittest.main()
