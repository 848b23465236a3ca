# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests that a refused [forward] section is told what it conflicts with, and
that the advised remedies work with the file from `setup --remote`."""
import re
import unittest
from pathlib import Path

from forwarding import ForwardCase
from harness import USAGE, Relay, need, wait_for

import pages

SERVER = Path(pages.ROOT, "port/dist/server")


class FleetGateway(ForwardCase):
    """The remote broker has the server's ACL and its rule for client ids."""

    def setUp(self):
        super().setUp()
        self.local = self.start_broker("local")
        self.upstream = self.start_broker(
            "upstream", f"acl_file {self.write('acl', self.server('acl'))}",
            re.search("use_username_as_clientid .*",
                      self.server("mosquitto.conf"))[0])
        self.ini = Path(self.folder, "gw.ini")
        self.run_cli("setup", self.upstream.uri("mqtt"), "--offline",
                     "--remote", "--name", "gw7", "--username", "gw7",
                     "--db", self.db, "-c", str(self.ini))
        self.text = self.ini.read_text("utf-8").replace(
            "start_jitter_ms = 5s", f"run_dir = {self.run_dir}")

    def server(self, name):
        return (SERVER / name).read_text("utf-8")

    def add_rule(self, rule):
        self.ini.write_text(
            f"{self.text}[forward site]\nuri = {self.local.uri()}\n"
            f"topic = sensors/# out\ntopic = {rule}\n", "utf-8")

    def assert_refused(self, rule, words):
        self.add_rule(rule)
        self.refused(USAGE, words, "relay", "--config", str(self.ini))

    def assert_forwards(self, rule, topic):
        self.add_rule(rule)
        site = self.client(self.local)
        relay = Relay(str(self.ini), self.path("gw.log"))
        self.addCleanup(relay.close)
        self.wait_log(relay, " at the remote broker")
        self.upstream.wait_err("gw7 1 gw/gw7/postbag/do/+")
        self.send(topic)
        site.until(topic)

    def send(self, topic):
        self.publish(f"gw/gw7/{topic}", topic, "-u", "backend", "-V", "5",
                     "-D", "publish", "user-property", "id", "1",
                     broker=self.upstream)

    def test_narrowed_rule_works_beside_the_commands(self):
        self.assert_refused("# in 0", (
            "[forward site]: the rule # in from # overlaps the filter"
            " gw/gw7/cmd/# of [consumer commands], and both must share a"
            " single connection; narrow the rule, or remove that consumer"))
        self.assert_refused('postbag/# both 1 "" gw/gw7/', (
            "postbag/# both with gw/gw7/postbag/# overlaps the filter"
            " gw/gw7/postbag/do/+ of [consumer postbag]"))
        self.assert_forwards('mesh/# in 0 "" gw/gw7/', "mesh/a")
        self.send("cmd/valve")
        wait_for(lambda: self.sql(
            "SELECT 1 FROM inbox WHERE consumer = 'commands'"), "the command")
        self.assertEqual(self.upstream.err().count(" as gw7 "), 1)

    def test_rule_gets_the_commands_once_their_consumer_is_removed(self):
        rule = 'cmd/# in 1 "" gw/gw7/'
        self.assert_refused(rule, "[consumer commands]")
        self.text = re.sub(r"\[consumer commands\][^[]*", "", self.text)
        self.assert_forwards(rule, "cmd/valve")
        self.assertEqual(self.upstream.err().count(" as gw7 "), 1)


class Sections(ForwardCase):
    def assert_refused(self, words, rule, local="tcp://127.0.0.1:1", more=""):
        self.refused(USAGE, words, "relay", "--check", "-c", self.configure(
            "fine out 1 a/ b/", rule, local=local,
            upstream="tcp://127.0.0.1:2", forward=more))

    def test_both_sections_of_a_conflict_are_named(self):
        for line, words in (
                ("client_id = x", "[forward b] has the same client_id"),
                ("remote_state_topic = x",
                 "[forward b] has remote_state_topic")):
            self.assert_refused(words, "a", more=(
                f"{line}\n[forward b]\nuri = tcp://127.0.0.1:1\n"
                f"topic = b\n{line}"))

    def test_both_rules_of_a_loop_through_one_broker_are_named(self):
        self.assert_refused(
            "the filter of [forward local] (b/#) matches the topics that the"
            " rule a/fine out to b/fine forwards", 'b/# out 1 "" c/',
            "tcp://127.0.0.1:2")


if __name__ == "__main__":
    need("mosquitto_pub")
    unittest.main()
