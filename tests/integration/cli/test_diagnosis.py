# SPDX-License-Identifier: MIT
"""`postbag status` explains common mistakes and says what the relay waits for.
The relays run with their default timeouts."""
import re
import signal
import subprocess
import unittest

from harness import RelayCase, wait_for

import rig


class Diagnosis(RelayCase):
    def text(self):
        return self.ok("status", self.db, "--run-dir", self.run_dir)

    def shows(self, pattern):
        found = wait_for(lambda: re.search(pattern, self.text()), pattern)
        return found.string

    def test_status_says_what_to_do_after_a_wrong_password(self):
        port = self.broker("allow_anonymous false").port
        secret = self.write("secret", "wrong", 0o600)
        self.put("gw/t", "x")
        self.relay(port, base_ms=60000,
                   more=f"username = gw\npassword_file = {secret}\n")
        text = self.shows("0x87.*see username and password_file; next try")
        self.assertRegex(text, "waiting to reconnect.*SIGUSR1")
        self.assertIn("; waiting for a connection\n", text)

    def test_login_error_says_that_the_password_has_surrounding_blanks(self):
        port = self.broker("allow_anonymous false").port
        self.put("gw/t", "x")
        for text in "sesame \n", "\tsesame", "sesame\u00a0\r\n":
            secret = self.write("secret", text, 0o600)
            result = self.once(self.config(
                port, more=f"username = gw\npassword_file = {secret}\n"))
            self.assertIn("begins or ends with a blank", result.err)
            self.assertNotIn("sesame", result.err)

    def test_broker_refusal_is_logged_and_shown_by_status_and_check(self):
        self.put("plant/door", "x")
        relay = self.relay(self.strict_broker().port)
        reason = "on plant/door: not authorized (0x87)"
        text = self.shows("REFUSED .*" + re.escape(reason))
        self.assertNotIn("no backlog", text)
        self.assertEqual(relay.log_text().count(reason), 1)
        self.assertIn(self.status()["last_refusal"], text)
        check = self.run_cli("check", self.db, "--run-dir", self.run_dir)
        self.assertEqual(check.returncode, 1)
        self.assertIn(reason, check.out)

    def test_status_says_that_the_relay_waits_for_receipts(self):
        self.put_many(600)
        self.relay(self.broker().port,
                   more="[postbag]\nreceipt_topic = gw/receipts\n")
        text = self.shows("waiting for receipts: no answer on receipt_topic")
        self.assertRegex(text, "rates .*; waiting for receipts\n")
        self.assertEqual(self.status()["waiting_for"], "receipts")

    def test_status_subcommand_shows_why_a_command_was_not_handled(self):
        port = self.broker().port
        self.relay(port, more="[consumer valve]\nfilter = cmd/#\n"
                              "exec = /bin/false\n")
        self.wait_for_status(inbound="up")
        for number, payload, why in ((1, rig.event("a"), "exit"),
                                     (2, "open", "no id.*no_identity")):
            subprocess.run(
                ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(port),
                 "-q", "1", "-t", "cmd/v", "-m", payload], check=True)
            self.shows(f"command {number} .consumer valve. was not handled: "
                       f".*{why}")

    def test_the_start_jitter_is_shown_and_logged(self):
        relay = self.relay(self.nowhere(),
                           more="[postbag]\nstart_jitter_ms = 3600000\n")
        # The jitter is random. In one of 3600 starts it is under a second, and
        # the relay tries to connect without logging a wait. So the test also
        # accepts a status that shows a failed connection attempt.
        text = self.shows("waiting for the start jitter|failed")
        if "failed" not in text:
            self.assertNotIn("SIGUSR1", text)
            wait_for(lambda: "(start_jitter_ms)" in relay.log_text()
                     or "failed" in self.text(), "the wait is logged")

    def test_a_reload_does_not_wait_for_the_start_jitter(self):
        port = self.broker().port
        relay = self.relay(port)
        self.wait_for_status(link="up")
        self.config(port, more="[postbag]\nstart_jitter_ms = 24h\n")
        relay.process.send_signal(signal.SIGHUP)
        wait_for(lambda: relay.log_text().count("link: connected") == 2,
                 "the relay connects again")

    def test_old_message_causes_no_age_warning_once_it_is_acknowledged(self):
        self.sql("INSERT INTO outbox(topic, payload, created_ms) VALUES"
                 " ('gw/t', '', (strftime('%s') - 600) * 1000)")
        self.relay(self.broker().port, more="[postbag]\nack_delay_ms = 1m\n")
        wait_for(lambda: "POSTBAG OK | pending=1 age=0s" in self.run_cli(
            "check", self.db, "--run-dir", self.run_dir).out, "check is OK", 8)

    def test_status_says_that_a_backlog_waits_for_the_start_jitter(self):
        self.put_many(3)
        relay = self.relay(self.nowhere())
        self.wait_for_status(waiting_for="a connection")
        self.rewrite_state(relay, jitter=1)
        self.assertEqual(self.status()["waiting_for"], "the start jitter")

    def test_status_says_that_the_inbound_link_waits_for_start_jitter(self):
        self.relay(self.nowhere(), more="[postbag]\nstart_jitter_ms = 24h\n"
                   "[consumer a]\nfilter = cmd/a\n")
        self.wait_for_status(inbound_error="waiting for the start jitter")

    def test_healthy_relay_shows_no_fault(self):
        self.put_many(3)
        self.relay(self.broker().port,
                   more="[postbag]\nack_delay_ms = 60000\n")
        self.shows("3 of them delivered")
        self.sql("UPDATE outbox_dest SET lease_until = 1")
        self.assertEqual(self.status()["lease"], "expired")
        text = self.text()
        self.assertIn("no backlog", text)
        self.assertNotRegex(text, "lease expired|being sent|waiting|REFUSED")


if __name__ == "__main__":
    unittest.main()
