# SPDX-License-Identifier: MIT
"""Follows the tutorials: the plain SQL tour, typed into a shell, and the two
C programs."""
import os
import pathlib
import subprocess
import time
import unittest

import harness
import pages
from reader import Reader


class Tour(harness.CliTest):
    def test_tour_shows_what_it_says(self):
        send, steps = (
            pages.only_block("docs/getting-started.md", heading, "sh")
            for heading in ("## Send with plain SQL",
                            "## Diagnose a refused message"))
        reader = Reader(self.folder, harness.POSTBAG)
        self.addCleanup(reader.close)
        reader.start_broker()
        reader.run(send)
        reader.until("postbag ls gateway.db", "published")
        reader.commands(steps)
        reader.run("wait")


class Programs(harness.CliTest):
    def start(self, name, *arguments):
        """Returns the process and a function that reads its log."""
        program = os.path.join(os.path.dirname(harness.POSTBAG), name)
        if not os.path.exists(program):
            self.skipTest(f"{name} is not built")
        with open(self.path("log"), "wb") as log:
            process = subprocess.Popen(
                [program, *arguments],
                stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=log)
        self.addCleanup(process.stdin.close)
        self.addCleanup(harness.end, process)
        return process, pathlib.Path(self.path("log")).read_text

    def test_quickstart_logs_why_it_cannot_connect(self):
        _, log = self.start("postbag_quickstart",
                            f"tcp://127.0.0.1:{harness.free_port()}", self.db)
        harness.wait_for(lambda: "next try" in log(), "a connection error")

    def test_repeated_command_has_one_effect_and_two_replies(self):
        broker = harness.Broker(self.folder, "allow_anonymous true")
        self.addCleanup(broker.stop)
        config = self.write("gateway.ini", "".join((
            f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n",
            "source = /gateways/gw1\nreply_topics = gw/gw1/res/#\n",
            f"[mqtt]\nuri = tcp://127.0.0.1:{broker.port}\nclient_id = gw1\n",
            "[consumer commands]\nfilter = gw/gw1/cmd/#\n")))
        process, log = self.start("postbag_example_gateway", config)
        publish = (
            "mosquitto_pub -V 5 -q 1 -t gw/gw1/cmd/dose -m '{\"litres\":5}'"
            " -D publish message-expiry-interval 60"
            " -D publish user-property id 42"
            " -D publish response-topic gw/gw1/res/dose")

        def send():
            time.sleep(0.2)
            subprocess.run(f"{publish} -h 127.0.0.1 -p {broker.port}",
                           shell=True, check=True)

        def replies():
            listed = self.run_cli("ls", self.db, "--topic", "gw/gw1/res/dose",
                                  "--state", "published", "-o", "jsonl")
            return len(listed.out.splitlines())

        # The broker discards a command that precedes the subscription.
        harness.wait_for(lambda: send() or replies() >= 2, "two replies")
        process.terminate()
        process.wait(timeout=harness.DEADLINE_S)
        self.assertEqual(process.returncode, 0, log())
        self.assertEqual(self.sql("SELECT count(*) FROM dose"), [(1,)])

    def test_alarm_is_stored_once_the_outbox_has_room(self):
        broker = harness.Broker(self.folder, "allow_anonymous true")
        self.addCleanup(broker.stop)
        config = self.write("gateway.ini", "".join((
            f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n",
            "max_rows = 8\nsource = /gateways/gw1\n",
            f"[mqtt]\nuri = tcp://127.0.0.1:{broker.port}\nclient_id = gw1\n",
            "[consumer commands]\nfilter = gw/gw1/cmd/#\n")))
        self.ok("init", "-c", config)
        self.ok("pause", self.db)
        for _ in range(8):
            self.ok("put", self.db, "filler", "-m", "x", "--priority", "1")
        _, log = self.start("postbag_example_gateway", config)
        harness.wait_for(lambda: log().count("outbox is full") >= 2,
                         "a refused reading and a refused alarm")
        self.ok("resume", self.db)
        harness.wait_for(lambda: self.sql("SELECT 1 FROM alarm"), "the alarm")
        self.assertEqual(
            self.sql("SELECT level FROM reading WHERE level = 100"), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
