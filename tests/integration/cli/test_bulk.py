# SPDX-License-Identifier: MIT
"""Connection windows with a real broker, and what an operator sees of them."""
import json
import subprocess
import time
import unittest

from harness import OK, RelayCase, wait_for


def hours(first, last):
    """From so many hours after now to so many."""
    return "[postbag]\nack_delay_ms = 10\nbulk_hours = " + "-".join(
        time.strftime("%H:%M", time.gmtime(time.time() + 3600 * n))
        for n in (first, last)) + "\n"


class Bulk(RelayCase):
    def put_old(self, priority, topic="gw/t"):
        self.sql("INSERT INTO outbox(topic, payload, priority, created_ms)"
                 f" VALUES ('{topic}', '', {priority},"
                 " (strftime('%s') - 7200) * 1000)")

    def said(self, command, *more):
        return self.run_cli(command, self.db, "--run-dir", self.run_dir,
                            *more).out

    def test_closed_window_is_told_and_is_no_alarm(self):
        self.put_old(0)
        self.put_old(1)
        port = self.strict_broker().port
        self.relay(port, more=hours(2, 3) + "health_topic = gw/health\n")
        self.wait_for_status(link="up", bulk_waits=1, delivered=1, pending=1)
        self.assertIn("waits for its window", self.said("status"))
        self.assertIn("OK (bulk waits for its window) |", self.said("check"))
        self.assertRegex(self.said("metrics"), r"due_age_seconds{.*} 0\n")
        self.assertTrue(json.loads(subprocess.check_output(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(port), "-t",
             "gw/health", "-C", "1", "-W", "20"]))["bulk_waits"])
        self.put_old(1, "forbidden")
        self.wait_for_status(held=1)
        self.assertIn("has waited for 2 h", self.said("check"))

    def test_urgent_message_that_waits_is_an_alarm(self):
        self.put_old(3)
        self.relay(self.nowhere(), more=hours(2, 3))
        self.wait_for_status(bulk_waits=1)
        self.assertIn("has waited for 2 h", self.said("check"))

    def test_bulk_is_due_from_the_opening_on_also_after_the_window(self):
        self.put_old(0)
        relay = self.relay(self.nowhere(), more=hours(-1, 1))
        self.wait_for_status(bulk_waits=0)
        self.assertNotIn("the oldest", self.said("check"))
        self.rewrite_state(relay, bulk_waits=1)
        wait_for(lambda: "the oldest" in self.said("check", "--warn-age", "1s"),
                 "what the window has left is due")

    def test_once_sends_what_may_go_and_ends(self):
        self.put_old(0)
        self.put_old(2)
        port = self.broker().port
        for window, pending in ((hours(2, 3), 1), (hours(-1, 1), 0)):
            result = self.once(self.config(port, more=window))
            self.assertEqual(result.returncode, OK, result.err)
            self.assertEqual(self.status()["pending"], pending)

    def test_once_does_not_wait_for_requeued_bulk(self):
        for priority in (0, 1):
            self.put_old(priority, "forbidden")
        self.once(self.config(self.strict_broker().port,
                              more="[postbag]\nmax_attempts = 1\n"))
        self.assertEqual(self.status()["dead"], 2)
        self.ok("dead", "requeue", self.db, "--all")
        result = self.once(self.config(self.broker().port, more=hours(2, 3)))
        self.assertIn("1 message is held", result.err)
        self.assertEqual(self.status()["delivered"], 1)

    def test_the_wait_for_a_batch_is_no_alarm_and_once_ends_it(self):
        more = ("[postbag]\nack_delay_ms = 10\nbatch_max = 9\n"
                "batch_wait_ms = 3h\n")
        port = self.strict_broker().port
        self.relay(port, more=more)
        self.wait_for_status(link="up")
        self.put_old(0)
        self.put_old(1)
        self.wait_for_status(delivered=1, pending=1,
                             waiting_for="a fuller batch")
        self.assertNotIn("the oldest", self.said("check"))
        self.assertRegex(self.said("metrics"), r"due_age_seconds{.*} 0\n")
        self.assertEqual(self.once(self.config(port)).returncode, OK)
        self.put_old(1, "forbidden")
        self.wait_for_status(delivered=2, held=1)
        self.assertIn("has waited for 2 h", self.said("check"))

    def test_a_paused_destination_does_not_wait_for_a_batch(self):
        self.relay(self.broker().port,
                   more="[postbag]\nbatch_max = 9\nbatch_wait_ms = 3h\n")
        self.wait_for_status(link="up")
        self.put_old(0)
        self.wait_for_status(waiting_for="a fuller batch")
        self.ok("pause", self.db)
        self.assertNotEqual(self.status()["waiting_for"], "a fuller batch")

    def test_hours_that_are_none_are_refused(self):
        result = self.once(self.config(1, more="[postbag]\nbulk_hours = 2-3\n"))
        self.assertNotEqual(result.returncode, OK)
        self.assertIn("bulk_hours must be", result.err)


if __name__ == "__main__":
    unittest.main()
