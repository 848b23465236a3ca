# SPDX-License-Identifier: MIT
"""Base classes that let one test run with the Python client and with the Node
client."""
import os
import subprocess
import sys

import node_tools
import rig
from node_tools import ROOT

# The clients look for the postbag command in PATH.
os.environ["PATH"] = os.path.dirname(rig.COMMAND) + ":" + os.environ["PATH"]


class Python:
    PROGRAM = (sys.executable, "-B")
    SUFFIX = ".py"
    CLIENT = ROOT / "port/python/postbag.py"

    @classmethod
    def setUpClass(cls):
        cls.env = {"PYTHONPATH": str(cls.CLIENT.parent)}


class Node:
    PROGRAM = ("node",)
    SUFFIX = ".js"
    CLIENT = ROOT / "port/node/postbag.js"

    @classmethod
    def setUpClass(cls):
        node_tools.install()
        cls.env = {"NODE_PATH": f"{cls.CLIENT.parent}:{node_tools.MODULES}"}


class Case(rig.Case):
    def setUp(self):
        super().setUp()
        self.postbag("init", self.db_path)
        self.db = self.database()

    def postbag(self, *words):
        return subprocess.check_output([rig.COMMAND, *words], text=True,
                                       timeout=rig.WAIT_S)

    def start(self, script, *words, name="app"):
        return self.keep(rig.Process(
            self.folder, name, [*self.PROGRAM, script, *words], self.env,
            cwd=self.folder))

    def relay(self, broker, *options):
        """Starts a relay, and waits until it has subscribed to cmd/valve."""
        path = os.path.join(self.folder, "relay.ini")
        with open(path, "w", encoding="utf-8") as file:
            file.write("\n".join([
                "[postbag]", f"db = {self.db_path}", "run_dir = none",
                "reply_topics = res/#", *options,
                "[mqtt]", f"uri = {broker.uri()}", "client_id = gw1",
                "[consumer valve]", "filter = cmd/valve", ""]))
        relay = self.keep(rig.Process(
            self.folder, "relay", [rig.COMMAND, "relay", "--config", path]))
        broker.wait_err("Sending SUBACK to gw1-commands\n")
        return relay

    def count(self, what):
        return self.db.value(f"SELECT count(*) FROM {what}")

    def wait_done(self, count):
        def done():
            return self.count("inbox WHERE state = 'done'")
        rig.wait_long(lambda: done() == count, f"{count} are done", done,
                      interval=0.05)
