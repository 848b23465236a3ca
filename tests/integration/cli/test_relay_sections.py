# SPDX-License-Identifier: MIT
"""[consumer] and [forward] sections together with the relay's other features,
and mistakes in them that would otherwise go unnoticed."""
import os
import signal
import socket
import unittest
from unittest import mock

from consumer_case import ENGINE, ConsumerCase, section
from forwarding import ForwardCase
from harness import DEADLINE_S, OK, USAGE, wait_for

GRACE_S = 5  # how long a stop or reload waits for PUBACKs
WATCHDOG_S = 0.4


class LongReload(ConsumerCase):
    """Tests of a reload that must wait for a consumer's program. A socket of
    the test takes the place of systemd."""

    def start_program(self):
        self.manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(self.manager.close)
        self.manager.bind(self.path("notify"))
        self.manager.settimeout(DEADLINE_S)
        program = self.script(
            "a", "echo >started; until [ -e go ]; do sleep 0.2; done")
        with mock.patch.dict(os.environ, NOTIFY_SOCKET=self.path("notify"),
                             WATCHDOG_USEC=str(int(WATCHDOG_S * 1e6))):
            self.start(section("a", program, "exec_timeout_ms = 1h"))
        self.send("a", "1", reply_to=None)
        wait_for(lambda: self.read("started"), "the program starts")

    def reload(self):
        self.config(self.mosquitto.port, more=ENGINE + section("b"))
        self.manager.setblocking(False)
        # Discard the notifications that the mock systemd has received so far.
        with self.assertRaises(BlockingIOError):
            while True:
                self.manager.recv(64)
        self.manager.settimeout(DEADLINE_S)
        self.running.process.send_signal(signal.SIGHUP)
        while self.manager.recv(64) != b"RELOADING=1":
            continue

    def test_relay_keeps_notifying_the_watchdog_during_a_long_reload(self):
        self.start_program()
        self.wait_for_log("outbound link: connected")
        broker = self.mosquitto.popen
        broker.send_signal(signal.SIGSTOP)
        self.addCleanup(broker.send_signal, signal.SIGCONT)
        self.put("t", "in flight")
        self.wait_for_status(in_flight=1)
        self.reload()
        for _ in range(int((GRACE_S + 1) / (WATCHDOG_S / 2))):
            self.assertEqual(self.manager.recv(64), b"WATCHDOG=1")
        self.write("go", "")
        self.wait_for_inbox("state", ("done",))
        broker.send_signal(signal.SIGCONT)
        self.wait_for_log("consumer a was removed")
        self.assertNotIn("messages in flight", self.running.log_text())


class Failures(ConsumerCase):
    def test_inbox_row_stores_why_the_consumers_program_failed(self):
        cases = {
            "sh -c 'exit 3'": "sh exited with 3",
            "sh -c 'exit 65'": "sh exited with 65",
            "sh -c 'kill -TERM $$'": "sh died of signal 15",
            "/no/file": "cannot run /no/file: No such file or directory",
            "sleep 600\nexec_timeout_ms = 10":
                "sleep was killed after exec_timeout_ms",
        }
        self.start(*(section(i, program) for i, program in enumerate(cases)))
        for i in range(len(cases)):
            self.send(str(i), "1")
        self.wait_for_inbox("state, error",
                            *(("dead", text) for text in cases.values()))


class Receipts(ForwardCase):
    def test_relay_does_not_forward_its_own_receipt_traffic(self):
        """The relay must not forward its own receipt requests or their
        answers. A forwarded one would itself need a receipt. That would cause
        another request, and so on for ever."""
        self.start_brokers()
        self.forward(postbag="receipt_topic = gw/receipts")
        for level in ("ask", "answer", "asked"):
            self.publish("gw/receipts/" + level, "{}")
        self.wait_counters(forward_loops=2, forwarded=1)


class Mistakes(ConsumerCase):
    def warnings(self, text):
        self.init()
        result = self.run_cli(
            "relay", "--check", "--config", self.config(1, more=text))
        self.assertEqual(result.returncode, OK, result.err)
        return result.err

    def test_comma_separated_list_in_the_filter_option_causes_a_warning(self):
        for header in ("[consumer a]", "[forward a]\nuri = tcp://127.0.0.1:2"):
            for topics in ("a/b, a/c", "a/b,a/c"):
                self.assertIn("warning: filter is one topic filter",
                              self.warnings(f"{header}\nfilter = {topics}"))

    def test_two_forward_sections_for_the_same_messages_cause_a_warning(self):
        first = "[forward a]\nuri = tcp://127.0.0.1:2\nfilter = a/#\n"
        for port, more, warns in (
                (2, "filter = a/alarm\npriority = 1", True),
                (2, "filter = +/b", True), (2, "filter = b/#", False),
                (3, "filter = a/#", False),
                (2, "filter = #\nexclude = a/#", False),
                (2, "filter = a", True), (2, "filter = ab", False),
                (2, "filter = $SYS/#", False),
                (2, "filter = a/#\nprefix = copy/", False)):
            with self.subTest(more):
                text = self.warnings(
                    f"{first}[forward b]\n{more}\n"
                    f"uri = tcp://127.0.0.1:{port}")
                self.assertEqual(text.count("forwarded twice"), warns, text)

    def test_forward_sections_that_do_not_overlap_cause_no_warning(self):
        for first, port, second in (
                ("filter = #\nexclude = a/#", 2, "filter = a/#"),
                ("filter = $SYS/#", 2, "filter = $SYS/#"),
                ("topic = a in 1", 3, 'topic = a out 1 "" other/'),
                ("topic = a in 1", 2,
                 'topic = # out 1 "" other/\nexclude = a'),
                ("topic = a/# in 1", 1, 'topic = b/# out 1 "" other/'),
                ("filter = a\nclient_id = x", 2, "filter = b")):
            with self.subTest(first=first, second=second):
                self.assertEqual(self.warnings(
                    f"[forward a]\nuri = tcp://127.0.0.1:2\n{first}\n"
                    f"[forward b]\nuri = tcp://127.0.0.1:{port}\n{second}"),
                    "")

    def test_forwarding_the_relays_own_state_topic_causes_a_warning(self):
        for rule, key, words in (
                ("up both 1", "remote_state_topic = up", "up both with up"),
                ("up in 1", "[postbag]\nhealth_topic = up", "up in from up")):
            with self.subTest(key):
                self.assertIn(
                    f"the rule {words} takes the relay's own state",
                    self.warnings("[forward a]\nuri = tcp://127.0.0.1:2\n"
                                  f"topic = {rule}\n{key}"))

    def test_forward_section_may_have_other_options_between_its_topics(self):
        text = self.warnings("[forward a]\ntopic = one out 0\n"
                             "uri = tcp://127.0.0.1:2\ntopic = two out 0")
        for topic in ("one", "two"):
            self.assertIn(f"the rule {topic} out to {topic} has QoS 0", text)

    def test_inbox_next_subcommand_refuses_a_dash_as_its_output_file(self):
        self.init()
        self.refused(USAGE, "--out needs a file",
                     "inbox", "next", self.db, "a", "--out", "-")


if __name__ == "__main__":
    unittest.main()
