# SPDX-License-Identifier: MIT
"""The option clean_session, with mosquitto."""
import contextlib
import sqlite3
import subprocess
import unittest

from harness import OK, USAGE, RelayCase, wait_for

import rig

CONSUMER = "[consumer app]\nfilter = cmd/#\n"


class Refusals(RelayCase):
    def test_what_needs_a_lasting_session_is_refused(self):
        port = self.nowhere()
        for word, more in (
                ("will_delay_s", "will_topic = w\nwill_delay_s = 5\n"),
                ("[forward local]", "[forward local]\nfilter = a/#\n"
                 "uri = mqtt://127.0.0.1:1\n"),
                ("[consumer postbag]",
                 "[consumer postbag]\nfilter = gw/gw/postbag/do/+\n")):
            with self.subTest(word):
                self.ok("relay", "--check", "-c", self.config(port, more=more))
                config = self.config(
                    port, more=more + "[postbag]\nclean_session = yes\n")
                for flags in (["--check"], []):
                    result = self.run_cli("relay", *flags, "-c", config)
                    self.assertEqual(result.returncode, USAGE)
                    self.assertIn("clean_session", result.err)
                    self.assertIn(word, result.err)


class TwoConnections(RelayCase):
    version, single_connection = 5, "no"

    def setUp(self):
        super().setUp()
        self.mosquitto = rig.Broker(self.folder)
        self.addCleanup(self.mosquitto.clean_up)
        self.port = self.mosquitto.port

    def settings(self, clean="yes", mqtt="", options=""):
        return (f"mqtt_version = {self.version}\n{mqtt}{CONSUMER}[postbag]\n"
                f"clean_session = {clean}\nno_identity = unprotected\n"
                f"single_connection = {self.single_connection}\n{options}")

    def start(self, **settings):
        before = self.mosquitto.err().count("Sending SUBACK to gw")
        relay = self.relay(self.port, more=self.settings(**settings))
        self.mosquitto.wait_err("Sending SUBACK to gw", before + 1)
        return relay

    def send(self, payload, *options, topic="cmd/a"):
        subprocess.run(self.mosquitto.client(
            "mosquitto_pub", "-t", topic, "-m", payload, *options),
            check=True, timeout=rig.WAIT_S)

    def stored(self):
        return [bytes(payload).decode() for payload, in self.sql(
            "SELECT payload FROM inbox ORDER BY arrival")]

    def stored_before(self, marker):
        """Sends a command, and returns those that were stored before it."""
        self.send(marker)
        wait_for(lambda: marker in self.stored(), "the marker")
        return self.stored()[:-1]

    def findings(self):
        result = self.run_cli("check", self.db, "--run-dir", self.run_dir,
                              "-o", "json")
        return "" if result.returncode == OK else result.out

    def test_command_of_an_outage_is_dropped_without_a_finding(self):
        relay = self.start(clean="no")
        self.assertEqual(relay.stop(), OK)
        self.send("queued before the option")
        relay = self.start()
        self.assertEqual(self.stored_before("1"), [])
        self.assertEqual(relay.stop(), OK)
        self.send("old")
        relay = self.start()
        self.assertEqual(self.stored_before("2"), ["1"])
        self.mosquitto.restart()
        wait_for(lambda: relay.log_text().count(
            "inbound link: subscribed") == 2, "the new subscription")
        self.assertEqual(self.stored_before("3"), ["1", "2"])
        wait_for(lambda: not self.findings(), "check is content")
        self.assertNotIn("no session", relay.log_text())

    def test_only_a_retained_command_without_an_id_comes_again(self):
        self.send(rig.event("a"), "-r", topic="cmd/with")
        self.send("state", "-r", topic="cmd/without")
        relay = self.start()
        self.assertCountEqual(self.stored_before("1"),
                              [rig.event("a"), "state"])
        self.assertEqual(relay.stop(), OK)
        self.start()
        self.assertEqual(self.stored_before("2")[2:], ["1", "state"])

    def test_command_waits_in_memory_for_a_locked_database(self):
        relay = self.start(options="inbox_accept_ms = 100\n")
        self.stored_before("1")
        with contextlib.closing(sqlite3.connect(
                self.db, timeout=rig.WAIT_S)) as db:
            db.execute("BEGIN IMMEDIATE")
            self.send("blocked")
            wait_for(lambda: "commands_blocked" in self.findings(), "the wait")
        self.assertEqual(self.stored_before("2"), ["1", "blocked"])
        self.assertEqual(relay.log_text().count("link: subscribed"), 1)

    def test_will_is_published_after_a_kill(self):
        watcher = rig.Subscriber(self.folder, self.mosquitto, topic="state")
        self.addCleanup(watcher.clean_up)
        relay = self.start(mqtt="will_topic = state\nwill_payload = gone\n")
        self.wait_for_status(link="up")
        relay.kill()
        watcher.wait_payload("gone")

    def test_doctor_leaves_no_session(self):
        config = self.config(self.port, more=self.settings())
        self.assertIn("the broker grants cmd/#",
                      self.ok("doctor", "--end-to-end", "-c", config))
        self.assertRegex(self.mosquitto.err(), r" as gw\S* \(p\d, c1")
        self.assertNotRegex(self.mosquitto.err(), r" as gw\S* \(p\d, c0")


class OneConnection(TwoConnections):
    single_connection = "yes"


class TwoConnectionsOn311(TwoConnections):
    version = 4


class OneConnectionOn311(OneConnection):
    version = 4


if __name__ == "__main__":
    unittest.main()
