# SPDX-License-Identifier: MIT
"""Tests that a real relay warns of dead commands, certificates and refused
topics exactly when someone should act."""
import json
import signal
import subprocess
import time
import unittest

from harness import Relay, RelayCase, wait_for

import rig

HEALTH = "[postbag]\nhealth_topic = gw/health\n"
CA = """[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = names
[names]
commonName = supplied
"""


class Warnings(RelayCase):
    def findings(self, *flags):
        report = self.run_cli("check", self.db, "--run-dir", self.run_dir,
                              "-o", "json", *flags)
        return {one["check"]: one["state"]
                for one in json.loads(report.out)["findings"]}

    def health(self):
        return json.loads(subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.port), "-t",
             "gw/health", "-C", "1", "-W", "1"],
            capture_output=True, check=False).stdout.decode() or "{}")

    def start_rejecting(self, more=""):
        self.port = self.broker().port
        script = self.write("reject", "#!/bin/sh\nexit 65\n", 0o700)
        self.relay(self.port, more=f"{HEALTH}{more}reply_dead = 1\n"
                   "reply_topics = gw/res\n"
                   f"[consumer a]\nfilter = gw/cmd\nexec = {script}\n")
        self.wait_for_status(link="up", inbound="up")

    def ask(self, ids, response_topic="gw/res"):
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.port), "-q",
             "1", "-V", "5", "-t", "gw/cmd", "-l", "-D", "publish",
             "response-topic", response_topic], check=True, text=True,
            input="".join(rig.event(id) + "\n" for id in ids))
        wait_for(lambda: ids[-1] in self.dead(), "the rejection")

    def dead(self):
        return [id for id, in self.sql(
            "SELECT CAST(id AS TEXT) FROM inbox WHERE state = 'dead'")]

    def test_answered_rejection_counts_only_towards_a_given_threshold(self):
        self.start_rejecting()
        self.sql("INSERT INTO inbox(consumer, id, topic, state, received_ms)"
                 " VALUES ('postbag', 'x', 'gw/postbag/do/resend', 'dead', 1)")
        self.assertEqual(self.findings("--warn-dead", "1"), {})
        self.ask("ab")
        self.assertEqual(self.findings(), {})
        self.assertIn(" 3 dead (", self.ok("status", self.db))
        self.assertEqual(self.findings("--warn-dead", "3"), {})
        self.assertEqual(self.findings("--warn-dead", "2"),
                         {"inbox": "WARNING"})
        self.assertEqual(self.findings("--crit-dead", "2"),
                         {"inbox": "CRITICAL"})
        self.ask("c", "forbidden")
        wait_for(lambda: "replies_dropped" in self.findings(), "the count")
        self.assertEqual(self.findings(),
                         {"inbox": "WARNING", "replies_dropped": "WARNING"})

    def test_answered_rejections_do_not_pile_up(self):
        self.start_rejecting("inbox_dead_max_rows = 3\n")
        self.ask("abcdefghij")
        wait_for(lambda: len(self.dead()) == 3, "the oldest are discarded")
        self.ask("k")
        self.assertEqual(len(self.sql("SELECT 1 FROM inbox_dead_reply")), 4)
        self.assertEqual(self.findings(), {})

    def test_refused_topic_is_escaped_and_cut_between_characters(self):
        self.port = self.strict_broker().port
        start = '"\\' * 62 + "%"
        self.put(start + "é" * 200, "x")
        self.relay(self.port, more=HEALTH)
        wait_for(lambda: "refused_topic" in self.health(), "the topic")
        self.assertEqual(self.health()["refused_topic"], start + "é")

    def certify(self, name, *days):
        """Makes a certificate that is valid between two days from now."""
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(
            time.time() + day * 86400)) for day in days)
        self.write("ca.cnf", CA)
        self.write("index", "")
        for words in (
                "req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
                f" -subj /CN=localhost -keyout {name}.key -out csr",
                f"ca -config ca.cnf -batch -selfsign -keyfile {name}.key -in"
                f" csr -startdate {start} -enddate {end} -out {name}.pem"):
            subprocess.run(["openssl", *words.split()], cwd=self.folder,
                           check=True, capture_output=True)
        return self.path(name + ".pem"), self.path(name + ".key")

    def test_certificate_is_a_problem_until_it_is_renewed(self):
        ca, ca_key = self.certify("broker", -1, 365)
        cert, key = self.certify("gw", -7, 2)
        port = self.broker("allow_anonymous true", f"certfile {ca}",
                           f"keyfile {ca_key}").port
        config = self.config(port, more=f"ca_file = {ca}\ncert_file = {cert}\n"
                             f"key_file = {key}\n")
        with open(config, encoding="utf-8") as file:
            self.write("gw.ini", file.read().replace(
                "tcp://127.0.0.1", "ssl://localhost"), 0o600)
        relay = Relay(config, self.path("gw.log"))
        self.addCleanup(relay.close)
        self.wait_for_status(link="up")
        self.assertEqual(self.findings(), {"certificate": "WARNING"})
        self.assertIn("our certificate expires in ", relay.log_text())
        # This broker asks for no certificate, so an expired one connects.
        for days, wanted in (((-9, -1), {"certificate": "CRITICAL"}),
                             ((-5, 2), {})):
            self.certify("gw", *days)
            relay.process.send_signal(signal.SIGHUP)
            wait_for(lambda: self.findings() == wanted, f"check says {wanted}")


if __name__ == "__main__":
    unittest.main()
