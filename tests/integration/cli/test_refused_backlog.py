# SPDX-License-Identifier: MIT
"""Tests that a backlog survives while mosquitto's ACL wrongly forbids its
topic."""
import unittest

from harness import Relay, RelayCase


class WrongAcl(RelayCase):
    def test_backlog_is_sent_once_the_acl_is_fixed(self):
        self.init()
        self.put_many(600)
        self.put("allowed", "x")
        acl = self.write("acl", "topic write allowed\n")
        broker = self.broker("allow_anonymous true", f"acl_file {acl}")
        config = self.write("acl.ini", "\n".join((
            "[postbag]", f"db = {self.db}", f"run_dir = {self.run_dir}",
            "retry_base_ms = 10", "retry_cap_ms = 20", "max_attempts = 2",
            "[mqtt]", f"uri = tcp://127.0.0.1:{broker.port}",
            "client_id = gw", "")))
        relay = Relay(config, self.path("acl.log"))
        self.addCleanup(relay.close)
        self.wait_for_status(pending=0, delivered=1)
        self.assertIn("refused", self.run_cli("check", self.db).out)
        self.ok("verify", self.db)
        broker.stop()
        self.broker("allow_anonymous true", port=broker.port)
        self.wait_for_status(held=0)
        status = self.status()
        self.assertLessEqual(status["dead"], 100)
        self.assertEqual(status["delivered"] + status["dead"], 601)

    def test_relay_with_once_flag_sends_messages_held_by_an_earlier_run(self):
        self.init()
        self.put_many(600)
        self.put("allowed", "x")
        acl = self.write("acl", "topic write allowed\n")
        broker = self.broker("allow_anonymous true", f"acl_file {acl}")
        self.assertEqual(self.once(self.config(broker.port)).returncode, 5)
        self.assertEqual(self.status()["delivered"], 1)
        broker.stop()
        self.once(self.config(self.broker().port))
        # The first 100 refused messages may still be waiting, because each has
        # its own retry delay. All other messages must have been delivered.
        self.assertGreater(self.status()["delivered"], 500)


if __name__ == "__main__":
    unittest.main()
