# SPDX-License-Identifier: MIT
"""Tests the MQTT session in which commands arrive. A mock broker injects
faults that mosquitto cannot produce."""
import rig
import session_cases


class Mock(session_cases.Case):
    def test_unexpected_incoming_message_does_not_end_the_connection(self):
        broker = self.fake_broker()
        self.start(broker)
        self.firmware.wait_err("outbound link: connected")
        broker.tell("publish0 jobs/accepted x")
        broker.tell("publish0 jobs/accepted y")
        self.own.put("after")
        self.own.wait_settled()
        self.assertEqual(broker.log().count("< CONNECT"), 1)
        self.wait_live("unsolicited", 2)

    def test_session_expiry_shortened_by_the_broker_is_reported(self):
        self.start_subscribed(self.fake_broker("sessionexpiry=3600"),
                              "commands=cmd/#")
        self.assertIn("session for 3600 s, not for 604800 s",
                      self.firmware.err())
        self.wait_live("session_shortened", 1)
        self.assertEqual(self.status()["inbound_session_expiry_s"], 3600)
        self.assertRegex(self.cli("metrics"),
                         r"inbound_session_expiry_seconds\{.*\} 3600\n")

    def test_refused_subscription_is_retried_until_it_is_granted(self):
        broker = self.fake_broker("subrefuse=0x87")
        self.start(broker, "commands=cmd/#")
        self.wait_live("filters_refused", 1)
        broker.tell("set subrefuse=")
        self.wait_live("filters_refused", 0)
        self.assert_connected_once()

    def test_check_subcommand_reports_an_unanswered_subscribe(self):
        self.start(self.fake_broker("subsilent=cmd/#"), "commands=cmd/#")
        self.wait_live("link", "up")
        rig.wait_for(lambda: self.findings("--offline", "1s") == {
            "inbound": "CRITICAL"}, "check reports the inbound link", 10)
        self.assertRegex(self.cli("metrics"), r"inbound_connected\{.*\} 0\n")


if __name__ == "__main__":
    rig.main()
