# SPDX-License-Identifier: MIT
"""Tests commands from mosquitto that cannot be stored, or that match no
configured filter."""
import subprocess

import rig
import session_cases


class Losses(session_cases.Case):
    def setUp(self):
        super().setUp()
        self.link = self.broker()

    def start_locked(self):
        self.start_subscribed(self.link, "commands=cmd/#", "failing=bad",
                              "inbox_accept_ms=100")
        self.own.run("BEGIN IMMEDIATE")

    def test_qos0_commands_beyond_the_memory_limit_are_counted_as_lost(self):
        self.start_locked()
        for number in range(20):
            self.publish(self.link, "cmd/1",
                         rig.event(number).ljust(60000), "-q", "0")
        self.wait_live("qos0_lost", 3)
        self.own.run("COMMIT")
        self.wait_effects(*map(str, range(17)))
        self.wait_live("commands_blocked", 0)
        self.assertEqual(self.findings(), {"qos0_lost": "CRITICAL"})
        self.assertEqual(self.firmware.err().count("on cmd/1 is lost"), 1)

    def test_delayed_qos0_command_is_stored_intact_unless_it_has_expired(self):
        self.start_locked()
        self.command(self.link, "late", "-q", "0", "-D", "publish",
                     "message-expiry-interval", "1")
        # The handler for the topic "bad" fails. So the command does not become
        # done, and its row keeps the properties that are checked below.
        self.command(self.link, "a", "-q", "0", "-D", "publish",
                     "content-type", "x/y", "-D", "publish", "user-property",
                     "n", "v", "-D", "publish", "correlation-data", "c",
                     topic="bad")
        self.wait_live("qos0_lost", 1)
        self.own.run("COMMIT")
        rig.wait_for(lambda: self.own.rows("SELECT 1 FROM inbox"), "a row")
        self.wait_live("commands_blocked", 0)
        self.assertEqual(
            self.own.rows("SELECT content_type, json_extract(headers, '$.n'),"
                          " correlation_data FROM inbox"),
            [("x/y", "v", b"c")])

    def test_qos0_commands_still_unstored_at_shutdown_are_logged_as_lost(self):
        self.start_locked()
        self.command(self.link, "a", "-q", "0")
        self.wait_live("commands_blocked", 1)
        self.stop()
        self.assertIn("1 QoS 0 commands are lost", self.firmware.err())

    def test_health_check_reports_qos1_commands_that_cannot_be_stored(self):
        self.start_locked()
        self.command(self.link, "a")
        self.wait_live("commands_blocked", 1)
        self.assertIn("commands_blocked", self.findings())
        self.own.run("COMMIT")
        self.wait_effects("a")
        self.wait_live("commands_blocked", 0)

    def start_with_old_filter(self):
        subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.link.port),
             "-i", "gateway-in", "-c", "-q", "1", "-t", "old/#", "-E"],
            check=True, timeout=rig.WAIT_S)
        self.start_subscribed(self.link, "commands=cmd/#")

    def test_late_answer_on_an_old_receipt_topic_is_no_lost_command(self):
        self.start_with_old_filter()
        self.publish(self.link, "old/receipts/answer", '{"have":[]}')
        self.wait_live("unsolicited", 1)
        self.assertNotIn("commands_unmatched", self.findings())

    def test_message_that_matches_no_configured_filter_is_counted(self):
        self.start_with_old_filter()
        self.publish(self.link, "old/x", "1", "--repeat", "3")
        self.wait_live("unsolicited", 3)
        self.assertEqual(self.firmware.err().count("message on old/x"), 1)
        self.assertIn("commands_unmatched", self.findings())
        self.assertIn("after a filter was narrowed", self.firmware.err())
        self.assert_connected_once()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub")
    rig.main()
