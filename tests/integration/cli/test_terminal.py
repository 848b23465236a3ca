# SPDX-License-Identifier: MIT
# ctest: slow_asan
"""Tests the output that commands print only on a terminal, such as fitted
tables and progress bars. Output for scripts must stay unchanged."""
import fcntl
import os
import re
import select
import sqlite3
import struct
import subprocess
import termios
import time
import unicodedata
import unittest

from harness import (COMMANDS, DEADLINE_S, OK, POSTBAG, USAGE, RelayCase, end,
                     wait_for)
from test_commands import KILL, SETTLE

DEVICE = "gw/0123456789abcdef0123456789abcdef/"
TOPICS = [DEVICE + "evt/door", "工場/" * 30 + "温度", "e\u0301" * 90 + "/😀"]


def columns_of(line):
    return sum(0 if unicodedata.combining(c) else
               2 if unicodedata.east_asian_width(c) in "WF" else 1
               for c in line)


class Screen:
    """Runs the command with its output on a terminal. Width 0 means that the
    terminal reports no size."""

    def __init__(self, args, width, env=None, **streams):
        self.ours, theirs = os.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ,
                    struct.pack("HHHH", 24, width, 0, 0))
        self.raw = b""
        self.process = subprocess.Popen(
            [POSTBAG, *args],
            env={**os.environ, "COLUMNS": "", "NO_COLOR": "", **(env or {})},
            **{"stdin": subprocess.DEVNULL, "stdout": theirs, "stderr": theirs,
               **streams})
        os.close(theirs)

    def read(self):
        """Reads more output. Returns False at its end."""
        if not select.select([self.ours], [], [], DEADLINE_S)[0]:
            raise AssertionError(f"nothing follows {self.raw[-900:]}")
        try:
            self.raw += os.read(self.ours, 65536)
        except OSError:
            return False
        return True

    def shows(self, pattern):
        deadline = time.monotonic() + DEADLINE_S
        while not re.search(pattern, self.raw.decode(errors="ignore")):
            if time.monotonic() > deadline or not self.read():
                raise AssertionError(f"no {pattern} in {self.raw[-900:]}")

    def text(self):
        """Waits for the command to end. Returns its output without colour
        codes and without the lines that it has erased."""
        while self.read():
            pass
        self.process.wait(DEADLINE_S)
        text = self.raw.decode().replace("\r\n", "\n")
        return re.sub(r"\x1b\[\d*[mHJ]|[^\n]*\r\x1b\[K", "", text)

    def close(self):
        end(self.process)
        os.close(self.ours)


class TerminalCase(RelayCase):
    def screen(self, *args, width=80, **more):
        screen = Screen(args, width, **more)
        self.addCleanup(screen.close)
        return screen

    def seen(self, *args, **more):
        return self.screen(*args, **more).text()

    def assert_fits(self, text, width):
        self.assertLessEqual(max(map(columns_of, re.split("[\r\n]", text))),
                             width, text)


class Lists(TerminalCase):
    def fill(self):
        for topic in TOPICS:
            self.put(topic, "x", "--key", "k" * 40)
        self.sql(KILL.format(1), SETTLE.format(1),
                 "INSERT INTO inbox(consumer, source, id, content_hash, state,"
                 " topic, payload, received_ms, error) VALUES ('doors', '',"
                 f" '{'7' * 60}', zeroblob(32), 'dead', '{DEVICE}cmd/open',"
                 " 'x', 1700000000000, 'the door is ' || x'1b' || ' stuck')",
                 "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason,"
                 " exact, at_ms) VALUES ('main', 123456789, 123456799, 11, 9,"
                 " 'ttl', 1, 1700000000000)")
        self.ok("dest", "add", self.db, "z" * 36)

    def test_each_list_fits_the_width_and_keeps_its_main_columns(self):
        self.fill()
        lists = {
            "ls": r"1  dead .*evt/door(?s:.*)2  pending .*/温度(?s:.*)/😀",
            "tail": r"3  pending .*/😀",
            "dead ls": r"1  dead .*evt/door  not auth",
            "lost ls": r"123456789  123456799 .* ttl",
            "dest ls": r"main +2 (?s:.*)\nzzz+(\.\.\.)? +0 ",
            "inbox ls": r"1 .* dead .*cmd/open",
            "top --count 1": r"main +no relay +2\b(?s:.*)2  pending .*/温度"}
        for width in (132, 80, 60, 40):
            for command, wanted in lists.items():
                with self.subTest(command=command, width=width):
                    text = self.seen(*command.split(), self.db, width=width)
                    self.assert_fits(text.replace(self.db, ""), width)
                    self.assertRegex(text, wanted)
                    self.assertNotIn("\x1b", text)

    def test_ids_and_numbers_are_never_truncated_on_a_narrow_terminal(self):
        self.fill()
        uuid = self.json("ls", self.db)[0]["id"]
        for width in range(10, 250, 17):
            text = self.seen("dead", "ls", self.db, width=width)
            self.assert_fits(text, width)
            self.assertEqual(uuid[:8] in text, uuid in text)
            self.assertRegex(text, r"(?m)^ *1\b")
            self.assertEqual("evt/door" in text and DEVICE not in text,
                             bool(re.search(r"\.\.\.\S*evt/door", text)))
            self.assertLessEqual(set(re.findall("777+", self.seen(
                "inbox", "ls", self.db, width=width))), {"7" * 60})
        self.assertIn(uuid, text)

    def test_table_cells_are_aligned_with_their_headings(self):
        self.fill()
        self.sql("DELETE FROM outbox_held", KILL.format(3))
        head, *lines = self.seen("ls", self.db).splitlines()
        self.assertEqual([columns_of(line.split("not auth")[0])
                          for line in lines], [head.index("ERROR")] * 3)

    def test_unknown_width_falls_back_to_the_columns_variable_or_80(self):
        self.put(TOPICS[2], "x")
        for width, variable, wanted in ((50, "70", 50), (0, "70", 70),
                                        (0, "", 80), (0, "-5", 80)):
            text = self.seen("ls", self.db, width=width,
                             env={"COLUMNS": variable})
            self.assertEqual(max(map(columns_of, text.splitlines())), wanted)

    def test_output_for_scripts_is_never_shortened(self):
        self.put(TOPICS[0], "x")
        self.assertRegex(self.ok("ls", self.db, env={"COLUMNS": "40"}),
                         f"^     SEQ  ID {{36}}STATE .*\n.* {TOPICS[0]}  -")
        for form in ("json", "jsonl", "csv"):
            self.assertEqual(self.seen("ls", self.db, "-o", form, width=40),
                             self.ok("ls", self.db, "-o", form))

    def test_ls_and_tail_print_every_row_of_a_long_or_growing_outbox(self):
        self.assertRegex(self.seen("ls", self.db), r"^SEQ .* TOPIC.*\n$")
        self.put_many(200)
        self.assertEqual(re.findall(r"t/(\d+)", self.seen(
            "ls", self.db, "--limit", "999")), list(map(str, range(1, 201))))
        self.assertRegex(self.seen("ls", self.db), "t/50.*\n.*more rows")
        tail = self.screen("tail", self.db, "-f", "--no-color", width=40)
        tail.shows("t/200")
        self.put(TOPICS[0], "x")
        tail.shows("evt/door")
        self.assert_fits(tail.raw.decode(), 40)


class Status(TerminalCase):
    def start(self, more):
        self.running = self.relay(
            self.broker().port, more="[postbag]\nack_delay_ms = 60s\n" + more)
        self.ini = ("-c", self.path("gw.ini"))
        self.wait_for_status(link="up")

    def put_in_lanes(self, priorities):
        """Inserts one message for each digit in `priorities`, all in one
        transaction.

        The tests need messages that are delivered but not yet saved as
        delivered. However, the relay saves its progress when a lane gets its
        first message. With separate commits, that save could record the
        delivery of the earlier messages.
        """
        self.sql(*("INSERT INTO outbox(topic, payload, priority)"
                   f" VALUES ('t', '1', {lane})" for lane in priorities))

    def wait_until_delivered(self, count):
        wait_for(lambda: f"{count} of them delivered" in self.ok(
            "status", *self.ini), "status shows the deliveries")

    def states(self, *command):
        return re.findall(r"(?m)^ *\d+  ([a-z]+) ",
                          self.seen(*command, *self.ini))

    def test_status_on_a_terminal_begins_with_the_health_verdict(self):
        self.put("t", "x")
        self.sql(KILL.format(1), SETTLE.format(1))
        args = (self.db, "--run-dir", self.run_dir)
        screen = self.screen("status", *args)
        verdict = screen.text().split("\n\n")[0]
        self.assertEqual(screen.process.returncode, OK)
        self.assertRegex(verdict, "^CRITICAL\n(?s:.*)no relay is running"
                         "(?s:.*)dead messages: 1")
        self.assertRegex(self.ok("status", *args), "^database ")
        self.assertRegex(self.seen("status", *args, "-o", "json"), "^{")

    def test_status_wraps_long_lines_at_the_terminal_width(self):
        self.relay(self.nowhere(), base_ms=30000)
        wait_for(lambda: self.status()["link_error"],
                 "status has a link error")
        for width in (80, 60, 40):
            text = self.seen("status", "-c", self.path("gw.ini"), width=width)
            self.assert_fits(text.split("\n\n", 1)[1].replace(self.db, ""),
                             width)
            self.assertIn("refused, or not reachable", " ".join(text.split()))

    def test_delivered_but_unsaved_messages_are_not_shown_as_a_backlog(self):
        self.start("receipt_topic = r\nreceipt_s = 10m\n")
        self.put_in_lanes("0010")
        self.wait_until_delivered(4)
        text = self.seen("status", *self.ini)
        self.assertRegex(text, "^OK\n\n(?s:.*)pending +0; 4 more deliv"
                         "(?s:.*)4 put, 4 delivered(?s:.*)no backlog")
        self.assertNotIn("oldest", text)
        self.assertEqual(self.status()["empty_in_ms"], 0)
        for command in (["ls"], ["tail"], ["top", "--count", "1"]):
            self.assertEqual(self.states(*command), ["delivered"] * 4)
        self.assertRegex(self.seen("top", "--count", "1", *self.ini),
                         "main +up +0 +0 +0 +0 +4  -")
        self.assertRegex(self.seen("show", "3", *self.ini), "state +deliv")
        self.assertEqual(self.ok("ls", *self.ini).count(" sending "), 4)

        # Freeze the relay and then add a message, so that the relay's state
        # file does not know of that message. This also happens in real use,
        # where the state file can be a second old.
        self.rewrite_state(self.running, rate_delivered_milli=10 ** 9)
        self.sql("INSERT INTO outbox(topic, payload, created_ms)"
                 " VALUES ('t', '', (strftime('%s') + 60) * 1000)")
        self.assertIn("nothing waits to be", self.ok("status", *self.ini))
        self.assertIsNone(self.status()["empty_in_ms"])
        self.assertEqual(self.states("ls"), ["delivered"] * 4 + ["sending"])
        self.assertRegex(self.seen("top", "--count", "1", *self.ini),
                         "main +up +1 +1 +0 +0 +4 ")

    def test_message_that_may_be_in_flight_is_not_shown_as_delivered(self):
        self.start("")
        self.put_in_lanes("0001")
        self.wait_until_delivered(4)
        # Make the relay's state file say that one of the four messages is in
        # flight. It could be the last of either lane, message 3 or 4, so
        # neither may be shown as delivered.
        self.rewrite_state(self.running, unsaved=3, in_flight=1)
        self.assertEqual(self.states("ls"),
                         ["delivered"] * 2 + ["sending"] * 2)

    def test_bulk_message_waiting_for_a_fuller_batch_is_shown_as_pending(self):
        self.start("batch_max = 3\nbatch_wait_ms = 14m\n")
        self.put_in_lanes("0001")
        self.wait_until_delivered(4)
        self.put_in_lanes("01")
        self.wait_until_delivered(5)
        self.assertEqual(self.states("ls"),
                         ["delivered"] * 4 + ["pending", "delivered"])
        self.assertRegex(self.seen("show", "5", *self.ini), "attempts +0")
        self.assertRegex(self.seen("status", *self.ini),
                         "^OK\n(?s:.*)waiting for a fuller batch")
        self.assertIn(f"({self.json('show', '5', *self.ini)['created']})",
                      self.seen("status", *self.ini))
        self.assertIsNone(self.status()["empty_in_ms"])


class Progress(TerminalCase):
    def test_relay_keeps_its_progress_bar_apart_from_its_log_lines(self):
        self.put_many(30)
        port = self.broker().port
        config = self.config(port, more="[postbag]\nbulk_rate = 15\n"
                             "ack_delay_ms = 10\n")
        screen = self.screen("relay", "--once", "-c", config, width=40)
        screen.shows(r"relay \[#+\.+\] \d+ %, \d+ of 30, \d s")
        self.assertRegex(screen.text(),
                         r"\nstopped\n30 delivered in \d+\.\d s\n$")
        self.assertEqual(screen.process.returncode, OK)
        self.assertNotIn("relay [", screen.text())
        for bar in re.findall(r"\r([^\r\n]+)\x1b\[K", screen.raw.decode()):
            self.assert_fits(bar, 39)
        self.assertNotIn("delivered in", self.once(config).err)

    def test_progress_bar_shows_what_the_relay_awaits_before_it_exits(self):
        port = self.broker().port
        for more, why in (("60s", r"saving \(ack_delay_ms\)"),
                          ("10\nreceipt_topic = r", "waiting for receipts")):
            self.put_many(3)
            screen = self.screen("relay", "--once", "-c", self.config(
                port, more=f"[postbag]\nack_delay_ms = {more}\n"))
            screen.shows(why + r" \[#+\] 100 %, 3 of 3")
            screen.process.terminate()
            self.assertIn("\n3 delivered in", screen.text())

    def test_put_with_lines_flag_shows_how_many_messages_it_has_queued(self):
        screen = self.screen("put", self.db, "t", "--lines",
                             stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        with screen.process.stdin as lines:
            lines.write(b"a\n\nb\n")
            lines.flush()
            screen.shows(r"put \[[.#]+\] 2, ")
        self.assertRegex(screen.text(), r"^2 queued in \d+\.\d s\n$")

    def test_replay_and_bench_show_a_progress_bar(self):
        self.put_many(3)
        self.sql(SETTLE.format(3))
        own = sqlite3.connect(self.db, isolation_level=None)
        own.execute("BEGIN IMMEDIATE")
        replay = self.screen("replay", self.db, "--from", "1", "--wait", "1m")
        bench = self.screen("bench", self.folder, "--count", "1000000")
        replay.shows(r"replay \[")
        own.close()
        self.assertEqual(replay.text(), "3 queued once more\n")
        bench.shows(r"bench \[\.+\] 0 %, \d+ of 2000600")
        bench.process.terminate()
        self.assertEqual(bench.text(), "postbag bench: interrupted\n")


class Help(RelayCase):
    def test_help_lists_all_commands_in_groups(self):
        text = self.ok("--help")
        self.assertEqual(re.findall(r"(?m)^(\S.{6})  [a-z]", text), [
            "Set up ", "Send   ", "Watch  ", "Inspect", "Repair ", "Tidy up",
            "Other  "])
        self.assertEqual(sorted(re.findall(r"(?m)^.{7}  ([a-z]+)", text)),
                         sorted({name.split()[0] for name in COMMANDS}))

    def test_misspelt_command_gets_a_one_line_suggestion(self):
        for typed, hint in {
                "statsu gw.db": '"statsu"; did you mean "status"?',
                "STATUS": 'mean "status"?', "list": 'mean "ls"?',
                "vac": 'mean "vacuum"?', "inbx": 'mean "inbox"?',
                "ded ls": 'mean "dead ls"?', "dead list": 'mean "dead ls"?',
                "inbox nxt": '"inbox nxt"; did you mean "inbox next"?',
                "requeue": 'mean "dead requeue" or "inbox requeue"?',
                "dead sing": "see postbag dead --help",
                "x" * 99: "see postbag --help"}.items():
            result = self.run_cli(*typed.split())
            self.assertEqual(result.returncode, USAGE)
            self.assertRegex(result.err, f"^postbag: .*{re.escape(hint)}\n$")


if __name__ == "__main__":
    unittest.main()
