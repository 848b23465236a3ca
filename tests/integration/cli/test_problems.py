# SPDX-License-Identifier: MIT
"""How a problem in the live state shows in check, status and metrics.

The relay is stopped and its live state rewritten, to set counts and ages."""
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

    def test_a_recent_loss_is_reported_everywhere(self):
        self.rewrite_state(self.running, qos0_lost=f"3 {self.now}")
        self.assertEqual(self.check(), (2, ["qos0_lost"]))
        self.assertEqual(self.status()["qos0_lost"], 3)
        self.assertRegex(self.ok("status", *self.args),
                         "PROBLEM +QoS 0 commands lost .*: 3, the last")
        metrics = self.ok("metrics", *self.args)
        self.assertRegex(metrics, r"postbag_qos0_lost_total\{.*\} 3\n")
        self.assertIn('problem="qos0_lost",severity="critical"} 1', metrics)

    def test_an_old_loss_is_only_counted(self):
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

    def test_severity_ok_is_no_finding(self):
        self.rewrite_state(self.running, no_subscribers=f"5 {self.now}")
        self.assertEqual(self.check(), (0, []))
        self.assertEqual(self.status()["no_subscribers"], 5)


if __name__ == "__main__":
    unittest.main()
