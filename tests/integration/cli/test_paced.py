# SPDX-License-Identifier: MIT
"""Tests `status`, `check` and `relay --once` against a mock back end that asks
for a pause in each answer."""
import json
import unittest

from harness import OK, RelayCase
import faultproxy
import rig
from mqttwire import PUBLISH, Reader, packet, text
from test_unconfirmed import RECEIPTS


class MockBackend(faultproxy.Proxy):
    pause_ms, is_silent, questions = 600_000, False, 0
    last_seq = 1000  # Questions about later messages get no answer.
    first_unanswered = None

    def from_client(self, link, first, body):
        if first >> 4 != PUBLISH or self.is_silent:
            return
        topic, _, _, payload = Reader(body).publish(first, 5)
        if topic == "gw/receipts/ask":
            asked = json.loads(payload)
            # An empty question asks for the time.
            self.questions += bool(asked["ask"])
            if asked["ask"] and asked["ask"][0][0] > self.last_seq:
                self.first_unanswered = asked["ask"][0][0]
                return
            answer = {**asked, "have": asked["ask"], "pause_ms": self.pause_ms}
            link.down.put(packet(PUBLISH, 0, text("gw/receipts/answer")
                                 + b"\0" + json.dumps(answer).encode()))


class Paced(RelayCase):
    def setUp(self):
        super().setUp()
        self.backend = MockBackend(self.broker().port)
        self.addCleanup(self.backend.close)

    def start_backlog(self):
        """The first answer finds the window of eight full."""
        self.put_many(30)
        self.backend.is_silent = True
        self.relay(self.backend.port, more=RECEIPTS + "receipt_window = 8\n")
        self.wait_for_status(unconfirmed=8)
        self.backend.is_silent = False

    def test_status_names_the_pause_and_check_counts_it_as_age(self):
        self.start_backlog()
        self.wait_for_status(pending=22, unconfirmed=0,
                             waiting_for="the back end's pause")
        check = "check", self.db, "--run-dir", self.run_dir
        self.ok(*check)
        rig.wait_for(lambda: self.run_cli(*check, "--warn-age=1s").returncode
                     == 1, "a warning")

    def test_status_names_the_pause_while_its_slow_start_waits(self):
        self.backend.pause_ms, self.backend.last_seq = 200, 8
        self.start_backlog()
        # The last answered question may have reached beyond the eighth.
        confirmed = rig.wait_for(lambda: self.backend.first_unanswered,
                                 "a question without an answer") - 1
        self.wait_for_status(pending=30 - confirmed - 4, unconfirmed=4,
                             waiting_for="the back end's pause")

    def test_once_ignores_pauses(self):
        self.put_many(30)
        result = self.once(self.config(
            self.backend.port, more=RECEIPTS + "receipt_window = 8\n"))
        self.assertEqual(result.returncode, OK, result.err)
        self.wait_for_status(delivered=30, unconfirmed=0)

    def test_once_does_not_ask_after_each_message_of_a_slow_drain(self):
        for _ in range(5):
            self.put("t", "x" * 100)
        result = self.once(self.config(
            self.backend.port, more=RECEIPTS + "bulk_bytes_rate = 230\n"))
        self.assertEqual(result.returncode, OK, result.err)
        self.assertLessEqual(self.backend.questions, 2)


if __name__ == "__main__":
    unittest.main()
