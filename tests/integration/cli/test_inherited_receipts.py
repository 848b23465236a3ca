# SPDX-License-Identifier: MIT
"""Which relay without the option receipt_topic continues the receipts."""
import unittest

from harness import OK, RelayCase


class Inheritance(RelayCase):
    def setUp(self) -> None:
        super().setUp()
        self.port = self.broker().port
        self.put("gw/sale", "x", "--priority", "1")
        relay = self.relay(
            self.port, more="[postbag]\nreceipt_topic = gw/r\nkeep_s = 7d\n")
        self.wait_for_status(delivered=1, unconfirmed=1)
        self.assertEqual(relay.stop(), OK)

    def test_plain_file_keeps_the_receipts_and_the_history(self) -> None:
        self.put("gw/sale", "x", "--priority", "1")
        self.relay(self.port)
        self.wait_for_status(delivered=2, unconfirmed=2, receipts=1,
                             replayed=0)
        self.assertEqual(self.sql("SELECT keep_s FROM outbox_retention"),
                         [(7 * 86400,)])

    def assert_switches_off(self, option: str) -> None:
        relay = self.relay(self.port, more=f"[postbag]\n{option}\n")
        self.wait_for_status(delivered=2, receipts=0)
        self.assertNotIn("receipts stay on", relay.log_text())

    def test_none_switches_receipts_off(self) -> None:
        self.assert_switches_off("receipt_topic = None  # as before")

    def test_raw_envelope_inherits_nothing(self) -> None:
        self.assert_switches_off("envelope = raw")

    def test_profile_of_a_cloud_inherits_nothing(self) -> None:
        self.assert_switches_off("profile = eventgrid")

    def test_profile_of_a_cloud_from_init_inherits_nothing(self) -> None:
        self.init("--profile", "eventgrid")
        self.assert_switches_off("")

    def test_cloud_inherits_nothing_from_a_relay_of_that_cloud(self) -> None:
        relay = self.relay(self.port, more="[postbag]\nreceipt_topic = gw/r\n"
                           "profile = eventgrid\n")
        relay.wait_err("subscribed")
        self.assertEqual(relay.stop(), OK)
        self.relay(self.port, more="[postbag]\nprofile = eventgrid\n")
        self.wait_for_status(receipts=0)


class BeforeTheFirstStart(RelayCase):
    def test_plain_file_continues_the_receipts_that_setup_chose(self) -> None:
        port = self.broker().port
        self.db = self.path("new.db")
        self.ok("setup", f"tcp://127.0.0.1:{port}", "--offline", "--remote",
                "--name=gw1", "--db", self.db,
                "--config", self.path("new.ini"))
        self.put("gw/gw1/sale", "x", "--priority", "1")
        self.ok("verify", self.db)
        self.relay(port)
        self.wait_for_status(delivered=1, unconfirmed=1, receipts=1)

    def test_setup_stores_no_rule_in_a_relays_database(self) -> None:
        """A program with another file may still use that database."""
        relay = self.relay(self.nowhere())
        relay.wait_err("relay owns")
        relay.stop()
        self.ok("setup", "tcp://127.0.0.1:1", "--offline", "--remote",
                "--name=gw1", "--db", self.db,
                "--config", self.path("new.ini"))
        self.put("sales/gw1/sale", "x")
        self.assertEqual(self.status()["receipts"], 0)


if __name__ == "__main__":
    unittest.main()
