# SPDX-License-Identifier: MIT
"""Test cases for the MQTT session in which a gateway receives commands."""
import glob
import json
import subprocess

import rig


class Case(rig.Case):
    """Runs a gateway, and reads what the postbag command reports about it."""

    version = 5

    def start(self, broker, *words):
        self.firmware = self.gateway(
            broker.uri(), f"mqtt_version={self.version}", "start_jitter_ms=1",
            "identity=json:$.id", *words)
        self.own = self.database()

    def start_subscribed(self, broker, *words):
        try:
            before = self.firmware.err().count("inbound link: subscribed")
        except AttributeError:
            before = 0
        self.start(broker, *words)
        self.firmware.wait_err("inbound link: subscribed", before + 1)

    def stop(self):
        self.assertEqual(self.firmware.end(), 0)

    def command(self, broker, name, *options, topic="cmd/1"):
        self.publish(broker, topic, rig.event(name), *options)

    def wait_effects(self, *names):
        rig.wait_for(lambda: self.own.rows(
            "SELECT command FROM effect ORDER BY rowid") == [
                (name,) for name in names], f"the effects are {names}", 10)

    def cli(self, verb, *words):
        return subprocess.run(
            [rig.COMMAND, verb, self.db_path, "--run-dir",
             self.folder + "/run", *words], capture_output=True, text=True,
            check=False).stdout

    def status(self):
        return json.loads(self.cli("status", "-o", "json"))["destinations"][0]

    def wait_live(self, key, value):
        """Waits until the state file of the running relay has `value` for
        `key`. For a key that names a problem, the file holds how often the
        problem occurred."""
        rig.wait_for(
            lambda: self.live_state().get(key, "").split(" ")[0] == str(value),
            f"the live state has {key}={value}", 10)

    def findings(self, *words):
        report = json.loads(self.cli("check", "-o", "json", *words))
        return {each["check"]: each["state"] for each in report["findings"]}

    def guarded_broker(self, *filters):
        """Starts a mosquitto that allows subscriptions only to these filters.
        It uses the dynamic security plugin, because an ACL file cannot make
        mosquitto refuse a SUBSCRIBE."""
        config = self.folder + "/dynsec.json"
        with open(config, "w", encoding="utf-8") as file:
            json.dump({
                "defaultACLAccess": {"publishClientSend": True,
                                     "publishClientReceive": True,
                                     "subscribe": False, "unsubscribe": True},
                "clients": [], "anonymousGroup": "all",
                "groups": [{"groupname": "all",
                            "roles": [{"rolename": "device"}]}],
                "roles": [{"rolename": "device", "acls": [
                    {"acltype": "subscribePattern", "topic": each,
                     "allow": True} for each in filters]}]}, file)
        plugins = glob.glob("/usr/lib*/*/mosquitto_dynamic_security.so")
        if not plugins:
            self.skipTest("mosquitto has no dynamic security plugin")
        return self.broker(lines=[f"plugin {plugins[0]}",
                                  f"plugin_opt_config_file {config}"])

    def assert_connected_once(self):
        self.assertEqual(
            self.firmware.err().count("inbound link: connected"), 1)


class Subscriptions(Case):
    """Tests of the command subscriptions on mosquitto. Subclasses run them
    with MQTT 5 and with MQTT 3.1.1."""

    def test_filter_removed_from_the_configuration_is_unsubscribed(self):
        broker = self.broker(lines=["max_queued_messages 5"])
        self.start_subscribed(broker, "commands=cmd/#", "failing=meter/#")
        self.stop()
        self.start_subscribed(broker, "commands=cmd/#")
        self.stop()
        self.publish(broker, "meter/x", "1", "--repeat", "10")
        self.command(broker, "a")
        self.start_subscribed(broker, "commands=cmd/#")
        self.wait_effects("a")
        self.assertEqual(broker.err().count("Received UNSUBSCRIBE"), 1)
        self.assertNotIn("reports no session", self.firmware.err())

    def test_other_filters_keep_working_when_the_broker_refuses_one(self):
        broker = self.guarded_broker("cmd/#")
        self.start(broker, "commands=cmd/#", "failing=admin/update")
        # Four SUBACKs: one for each filter, and two for retries of the refused
        # filter.
        broker.wait_err("Sending SUBACK to gateway-in", 4)
        self.command(broker, "a")
        self.wait_effects("a")
        self.assert_connected_once()
        self.assertEqual(self.firmware.err().count("filter admin/update: "), 1)
        self.wait_live("filters_refused", 1)
        self.assertEqual(self.findings(), {"filters_refused": "CRITICAL"})

    def test_lost_session_is_reported_at_startup_and_at_a_reconnect(self):
        broker = self.broker()
        self.start_subscribed(broker, "commands=cmd/#")
        self.stop()
        self.assertNotIn("reports no session", self.firmware.err())
        broker.restart()
        self.start_subscribed(broker, "commands=cmd/#")
        self.assertIn("reports no session", self.firmware.err())
        self.wait_live("sessions_lost", 1)
        broker.restart()
        self.wait_live("sessions_lost", 2)
        rig.wait_for(
            lambda: {"inbound", "connection"}.isdisjoint(self.findings()),
            "both links are up")
        self.assertEqual(self.findings(), {"sessions_lost": "WARNING"})

    def test_qos0_commands_wait_for_a_busy_database(self):
        broker = self.broker()
        self.start_subscribed(broker, "commands=cmd/#")
        self.own.run("BEGIN IMMEDIATE")
        for name in "abc":
            self.command(broker, name, "-q", "0")
        self.firmware.wait_text(broker.err, "Sending PUBLISH to gateway-in", 3)
        rig.wait_for(lambda: "commands_blocked" in self.findings() or
                     "next try" in self.firmware.err(), "commands are blocked")
        self.own.run("COMMIT")
        self.command(broker, "d")
        self.wait_effects(*"abcd")
        self.assert_connected_once()
        self.wait_live("commands_blocked", 0)
        self.assertEqual(self.findings(), {})
