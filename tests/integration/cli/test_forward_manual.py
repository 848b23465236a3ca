# SPDX-License-Identifier: MIT
# ctest: gate
"""Runs the examples of docs/forwarding.md, with their addresses and paths
replaced by those of the test."""
import re
import subprocess
import unittest

from forwarding import TwoWayCase
from harness import POSTBAG, Relay, need, rig

import faultproxy
import pages
from reader import Reader

PAGE = "docs/forwarding.md"
BACKLOG = 500


class Manual(TwoWayCase):
    def start_example(self, ini):
        ini = ini.replace("tcp://127.0.0.1:1883", self.local.uri())
        ini = pages.edited(ini, db=f"{self.db}\nrun_dir = {self.run_dir}")
        relay = Relay(self.write("gw.ini", ini, 0o600), self.path("gw.log"))
        self.addCleanup(relay.close)
        self.relays.append(relay)
        return relay

    def start_cloud(self):
        """Starts the brokers, the upstream one with TLS and a password.
        Returns the guide's configuration, adapted to them."""
        cert, key = self.path("ca.pem"), self.path("key.pem")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost",
             "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out",
             cert], check=True, capture_output=True)
        users = self.write("users", "")
        subprocess.run(["mosquitto_passwd", "-b", users, "gw7", "secret"],
                       check=True)
        port = rig.free_port()
        self.begin(upstream=[f"password_file {users}",
                             f"listener {port} 127.0.0.1", f"certfile {cert}",
                             f"keyfile {key}"])
        self.far = faultproxy.Proxy(port, framed=False)
        self.addCleanup(self.far.close)
        ini = pages.only_block(PAGE, "### Translate the bridge", "ini")
        return pages.edited(
            re.sub("ssl://.*", self.far.uri("ssl"), ini), ca_file=cert,
            password_file=self.write("password", "secret\n", 0o600))

    def test_following_the_bridge_guide_gets_a_message_forwarded(self):
        """Unlike in the guide, the test starts the relay without systemd."""
        ini = self.start_cloud().replace("tcp://127.0.0.1:1883",
                                         self.local.uri())
        self.db = self.path("forward.db")
        config = self.write("gw.ini", pages.edited(
            ini, db=f"{self.db}\nrun_dir = {self.run_dir}"), 0o600)
        reader = Reader(self.folder, POSTBAG, {
            "check /var/lib/postbag": f"check --run-dir run {self.folder}",
            "/var/lib/postbag": self.folder,
            "/etc/postbag/forward.ini": config,
            "-p 1883": f"-h 127.0.0.1 -p {self.local.port}"})
        self.addCleanup(reader.close)
        reader.commands(
            pages.only_block(PAGE, "### Translate the bridge", "sh"))
        self.wait_log(self.start_example(ini), "subscribed to", 2)
        reader.commands(pages.only_block(PAGE, "### Check it", "sh"))
        self.cloud.until("hello")
        self.assertEqual(self.cloud.take_news(),
                         [("gw/gw7/sensors/test", "hello", 0)])

    def test_two_way_example_forwards_each_topic_in_its_direction(self):
        relay = self.start_example(self.start_cloud())
        self.wait_log(relay, "subscribed to", 2)
        self.site.until("1")
        for level in ("sensors", "commands", "settings"):
            self.site.send(f"{level}/a", "up")
            self.cloud.send(f"gw/gw7/{level}/a", "down")
        for _ in range(2):
            self.cross(self.site, "settings/m", self.cloud)
            self.cross(self.cloud, "gw/gw7/settings/m", self.site)
        self.assertEqual(self.cloud.take_news(), [
            ("gw/gw7/sensors/a", "up", 0), ("gw/gw7/settings/a", "up", 0)])
        self.assertEqual(self.site.take_news()[-3:], [
            ("gateway/uplink", "1", 1), ("commands/a", "down", 0),
            ("settings/a", "down", 0)])
        large = "x" * (1 << 20)
        self.site.send("sensors/large", large)
        self.cloud.until(large)
        self.cloud.send("gw/gw7/commands/large", large)
        self.site.until(large)
        self.assert_check(0)

    def test_the_dashboard_sees_current_values_while_a_backlog_drains(self):
        ini = self.start_cloud() + "\n" + pages.only_block(
            PAGE, "### Current values during a backlog", "ini")
        self.ok("pause", self.db)
        self.far.faults = faultproxy.Faults(rate=10000)
        relay = self.start_example(ini)
        self.wait_log(relay, "subscribed to", 3)
        self.assertNotIn("warning", relay.log_text())
        history = [str(i) for i in range(BACKLOG)]
        self.site.burst("sensors/t", history)
        rig.wait_long(lambda: self.stored() == 2 * BACKLOG, "the backlog",
                      self.stored, interval=.05)
        self.ok("resume", self.db)
        self.cloud.until("10")
        self.site.send("sensors/t", "fresh")
        self.cloud.until("fresh")
        self.assertEqual(
            [one.payload.decode() for one in self.cloud.messages
             if one.topic == "gw/gw7/now/sensors/t"], [history[-1], "fresh"])
        self.assertLess(len(self.cloud.messages), BACKLOG)
        self.far.heal()
        while len(self.cloud.messages) < BACKLOG + 3:
            self.cloud.read()
        self.assertEqual([one[1] for one in self.cloud.take_news()
                          if one[0] == "gw/gw7/sensors/t"],
                         [*history, "fresh"])


if __name__ == "__main__":
    need("mosquitto_passwd", "mosquitto_pub", "mosquitto_sub", "openssl")
    unittest.main()
