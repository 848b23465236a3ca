# SPDX-License-Identifier: MIT
"""Mosquitto's PUBACK reason 0x10, "no matching subscribers", is counted, shown
and logged."""
import subprocess
import unittest

from harness import Relay, RelayCase, free_port, need, wait_for


class NoSubscribers(RelayCase):
    def send_both_kinds(self, port, relay):
        subprocess.run(["mosquitto_sub", "-h", "127.0.0.1", "-p", str(port),
                        "-i", "reader", "-c", "-q", "1", "-t", "t/2", "-t",
                        "t/5", "-E"], check=True, timeout=20)
        self.put_many(7)
        self.wait_for_status(delivered=7)
        self.assertEqual(relay.log_text().count("PUBACK 0x10"), 1)
        wait_for(lambda: self.status()["no_subscribers"] == 5, "5 are counted")

    def test_messages_without_a_subscriber_are_counted_over_tcp(self):
        port = self.broker().port
        self.send_both_kinds(port, self.relay(port))
        args = (self.db, "--run-dir", self.run_dir)
        self.assertIn("no subscriber for: 5", self.ok("status", *args))
        self.assertRegex(self.ok("metrics", *args),
                         r"postbag_no_subscribers_total\{.*\} 5\n")
        self.assertIn("POSTBAG OK", self.ok("check", *args))

    def test_messages_without_a_subscriber_are_counted_over_tls(self):
        key, cert, tls_port = self.path("key"), self.path("cert"), free_port()
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=broker",
             "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out",
             cert], check=True, capture_output=True)
        broker = self.broker(
            "allow_anonymous true", f"listener {tls_port} 127.0.0.1",
            f"certfile {cert}", f"keyfile {key}")
        with open(self.config(tls_port, more=f"ca_file = {cert}\n"),
                  encoding="utf-8") as file:
            text = file.read().replace("tcp://", "ssl://")
        relay = Relay(self.write("tls.ini", text, 0o600), self.path("log"))
        self.addCleanup(relay.close)
        self.send_both_kinds(broker.port, relay)


if __name__ == "__main__":
    need("mosquitto_sub", "openssl")
    unittest.main()
