# SPDX-License-Identifier: MIT
"""How `postbag check`, `status` and `metrics` show a problem that the relay
has noted in its state file.

The tests freeze the relay and edit that file, to set the count and the age of
a problem."""
import json
import time
import unittest

from harness import RelayCase


class Problems(RelayCase):
    def setUp(self):
        super().setUp()
        self.running = self.relay(self.broker().port)
        self.wait_for_status(link="up")
        self.now = int(time.clock_gettime(time.CLOCK_BOOTTIME))
        self.args = (self.db, "--run-dir", self.run_dir)

    def check(self):
        result = self.run_cli("check", *self.args, "-o", "json")
        findings = json.loads(result.out)["findings"]
        return result.returncode, [each["check"] for each in findings]

    def test_recent_loss_is_shown_by_check_status_and_metrics(self):
        self.rewrite_state(self.running, qos0_lost=f"3 {self.now}")
        self.assertEqual(self.check(), (2, ["qos0_lost"]))
        self.assertEqual(self.status()["qos0_lost"], 3)
        self.assertRegex(self.ok("status", *self.args),
                         "PROBLEM +QoS 0 commands lost .*: 3, the last")
        metrics = self.ok("metrics", *self.args)
        self.assertRegex(metrics, r"postbag_qos0_lost_total\{.*\} 3\n")
        self.assertIn('problem="qos0_lost",severity="critical"} 1', metrics)

    def test_loss_older_than_a_day_is_counted_but_not_reported_by_check(self):
        then = (self.now - 86400) % 2**32
        self.rewrite_state(self.running, qos0_lost=f"3 {then + 60}",
                           forward_loops=f"1 {(self.now - 900) % 2**32}")
        self.assertEqual(self.check(), (2, ["qos0_lost"]))
        self.rewrite_state(self.running, qos0_lost=f"3 {then}")
        self.assertEqual(self.check(), (0, []))
        self.assertEqual(self.status()["qos0_lost"], 3)

    def test_an_ongoing_problem_is_reported_regardless_of_its_age(self):
        self.rewrite_state(self.running, filters_qos0="1 0")
        self.assertEqual(self.check(), (1, ["filters_qos0"]))

    def test_harmless_problem_is_shown_by_status_but_not_by_check(self):
        self.rewrite_state(self.running, no_subscribers=f"5 {self.now}")
        self.assertEqual(self.check(), (0, []))
        self.assertEqual(self.status()["no_subscribers"], 5)


if __name__ == "__main__":
    unittest.main()
