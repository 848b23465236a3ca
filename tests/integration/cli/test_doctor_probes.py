# SPDX-License-Identifier: MIT
"""What postbag doctor finds out of storage, clock and broker."""
import json
import os
import socket
import subprocess
import tempfile
import unittest

from harness import NOT_FOUND, REFUSED, USAGE, Relay, RelayCase

import mqtt5

CERTIFICATES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..",
                            "support", "certificates.sh")
LIMITS = ("allow_anonymous true", "max_inflight_messages 7",
          "max_packet_size 5000")
TOLD = "broker of main: MQTT 5, Receive Maximum 7, Maximum Packet Size 5000"


class Probes(RelayCase):
    def test_doctor_measures_the_storage_and_leaves_nothing(self):
        before = sorted(os.listdir(self.folder))
        report = self.json("doctor", self.db)
        self.assertGreaterEqual(report["fsync_us"], 0)
        self.assertGreater(report["room_bytes"], 0)
        self.assertTrue(report["clock_set"])
        self.assertIn("no relay is running", report["brokers"][0]["error"])
        self.assertEqual(sorted(os.listdir(self.folder)), before)

    def test_doctor_names_what_a_database_should_not_stand_on(self):
        with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
            self.db = folder + "/gw.db"
            self.sql("PRAGMA auto_vacuum = 1", "CREATE TABLE theirs(x)")
            self.init()
            self.sql("PRAGMA journal_mode = DELETE", "UPDATE outbox_meta SET"
                     " value = 1 << 50 WHERE key = 'min_free_bytes'")
            self.assertRegex(self.run_cli("doctor", self.db).out,
                             "NOT wal.*auto_vacuum is on.*\n.*FULL\n.*in RAM")

    def test_doctor_asks_the_broker_but_throws_no_relay_out(self):
        port = self.broker(*LIMITS).port
        config = self.config(port)
        self.assertIn(TOLD, self.ok("doctor", self.db, "-c", config))
        relay = self.relay(port)
        self.wait_for_status(link="up")
        self.assertIn(TOLD, self.ok("doctor", self.db, "-c", config))
        self.assertIn("see --run-dir", self.ok(
            "doctor", self.db, "-c", config, "--run-dir", self.folder))
        self.put("t", "x")
        self.wait_for_status(delivered=1)
        self.assertEqual(relay.log_text().count("connected"), 1)

    def tls_config(self, certificate):
        subprocess.run([CERTIFICATES], cwd=self.folder, check=True,
                       capture_output=True)
        port = self.broker(
            "allow_anonymous true", f"certfile {self.folder}/{certificate}",
            f"keyfile {self.folder}/server.key").port
        return self.write("tls.ini", (
            f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n"
            f"start_jitter_ms = 1\n[mqtt]\nuri = ssl://localhost:{port}\n"
            f"ca_file = {self.folder}/ca.pem\nclient_id = gw\n"
            "mqtt_version = 4\n"))

    def test_doctor_warns_of_a_host_that_is_only_the_common_name(self):
        config = self.tls_config("server-cn.pem")
        advice = "subjectAltName DNS:"
        text = self.run_cli("doctor", self.db, "-c", config).out
        if "MQTT 3.1.1" not in text:  # OpenSSL 4.1 refuses the certificate.
            self.assertIn(advice + "localhost", text)
            return
        self.assertIn(advice, text)
        relay = Relay(config, self.path("relay.log"))
        self.addCleanup(relay.close)
        self.wait_for_status(link="up")
        self.assertIn(advice, relay.log_text())
        broker, = self.json("doctor", self.db, "-c", config)["brokers"]
        self.assertIn(advice, broker["certificate_warning"])

    def test_doctor_tells_when_certificates_end(self):
        config = self.tls_config("server.pem")
        text = self.ok("doctor", self.db, "-c", config)
        self.assertRegex(text,
                         "MQTT 3.1.1\ncertificate +the broker's, expires 2")
        self.assertNotIn("subjectAltName", text)
        broker, = self.json("doctor", self.db, "-c", config)["brokers"]
        self.assertEqual((broker["error"], broker["mqtt_version"]), (None, 4))

    def test_doctor_says_why_there_is_no_connection(self):
        mute = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(mute.close)
        for word, port, more in (
                ("authorized", self.broker("allow_anonymous false").port, ""),
                ("connection", self.nowhere(), ""),
                ("retain", self.broker(*LIMITS, "retain_available false").port,
                 "[postbag]\nhealth_topic = h\n"),
                ("ssl://", 1, "ca_file = ca.pem\n"),
                ("connection", mute.getsockname()[1],
                 "[postbag]\nconnect_timeout_ms = 100\ndest = main\n")):
            self.refused(REFUSED, word, "doctor", self.db, "-c",
                         self.config(port, more=more))

    def test_doctor_prints_whole_json_without_a_connection(self):
        result = self.run_cli("doctor", self.db, "-o", "json", "-c",
                              self.config(self.nowhere()))
        self.assertEqual(result.returncode, REFUSED, result.err)
        self.assertIsInstance(json.loads(result.out), dict)

    def test_doctor_keeps_the_commands_of_a_single_connection(self):
        broker = self.broker("allow_anonymous true", "log_type all")
        config = self.config(broker.port, more="[postbag]\n"
                             "single_connection = 1\n[consumer c]\nfilter = c")
        relay = Relay(config, self.path("gw.log"))
        self.addCleanup(relay.close)
        broker.wait_err("Sending SUBACK to gw")
        self.assertEqual(relay.stop(), 0)
        sender = mqtt5.Client(broker.port, "sender", None)
        self.addCleanup(sender.close)
        sender.publish("c", "open", id_="1")
        broker.wait_err("Sending PUBACK to sender")
        self.assertIn("MQTT 5", self.ok("doctor", self.db, "-c", config))
        self.addCleanup(Relay(config, self.path("gw.log")).close)
        self.ok("inbox", "next", self.db, "c", "--wait", "15s")

    def test_doctor_takes_no_configuration_of_another_database(self):
        other = self.write("other.db", "")
        self.refused(USAGE, "not for", "doctor", other, "-c", self.config(1))
        self.refused(NOT_FOUND, "no.ini", "doctor", self.db, "-c", "no.ini")


if __name__ == "__main__":
    unittest.main()
