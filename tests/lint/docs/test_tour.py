# SPDX-License-Identifier: MIT
"""Follows the tutorials: the plain SQL tour, typed into a shell, and the two
C programs."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
import unittest

import harness
import pages


class Tour(harness.CliTest):
    def setUp(self):
        super().setUp()
        path = ":".join([os.path.dirname(harness.POSTBAG), os.environ["PATH"]])
        self.shell = subprocess.Popen(
            ["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            cwd=self.folder, env={**os.environ, "PATH": path},
            start_new_session=True)
        self.addCleanup(self.end)

    def end(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.communicate()

    def type(self, text):
        print(text, "echo done.", sep="\n", file=self.shell.stdin, flush=True)
        said = ""
        for line in self.shell.stdout:
            if line == "done.\n":
                return said
            said += line
        raise AssertionError(f"the shell has ended at {text}")

    def test_tour_shows_what_it_says(self):
        """Instead of sleeping, repeats each line until its comment appears."""
        start, script, steps = (
            pages.only_block("docs/getting-started.md", *where) for where in (
                ("## Send with plain SQL", "sh"),
                ("## Send with plain SQL", "python"),
                ("## Diagnose a refused message", "sh")))
        self.type(start.replace("18830", str(harness.free_port()))
                  .replace("/usr/sbin/mosquitto", harness.MOSQUITTO))
        subprocess.run([sys.executable, "-c", script], cwd=self.folder,
                       check=True)
        for line in re.sub(r"; sleep \d", "", steps).splitlines():
            command, _, shown = line.partition("  # ")
            harness.wait_for(lambda: shown in self.type(command), line)
            if "-HUP" in command:  # a person is slower than the broker
                harness.wait_for(
                    lambda: "Reloading" in self.type("cat broker.log"), line)
        self.type("wait")


class Programs(harness.CliTest):
    def start(self, name, port):
        """Returns the process and a function that reads its log."""
        program = os.path.join(os.path.dirname(harness.POSTBAG), name)
        if not os.path.exists(program):
            self.skipTest(f"{name} is not built")
        with open(self.path("log"), "wb") as log:
            process = subprocess.Popen(
                [program, f"tcp://127.0.0.1:{port}", self.db],
                stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=log)
        self.addCleanup(process.stdin.close)
        self.addCleanup(harness.end, process)
        return process, pathlib.Path(self.path("log")).read_text

    def test_quickstart_logs_why_it_cannot_connect(self):
        _, log = self.start("postbag_quickstart", harness.free_port())
        harness.wait_for(lambda: "next try" in log(), "a connection error")

    def test_repeated_command_has_one_effect_and_two_replies(self):
        broker = harness.Broker(self.folder, "allow_anonymous true")
        self.addCleanup(broker.stop)
        process, log = self.start("postbag_example_valve", broker.port)
        block = pages.only_block("docs/commands.md", "## A complete program",
                                 "sh")
        publish = block[block.index("mosquitto_pub"):].strip()

        def send():
            time.sleep(0.2)
            subprocess.run(f"{publish} -h 127.0.0.1 -p {broker.port}",
                           shell=True, check=True)

        def replies():
            listed = self.run_cli("ls", self.db, "--topic", "gw/gw1/res/valve",
                                  "--state", "published", "-o", "jsonl")
            return len(listed.out.splitlines())

        # The broker discards a command that precedes the subscription.
        harness.wait_for(lambda: send() or replies() >= 2, "two replies")
        process.communicate(b"\n", timeout=harness.DEADLINE_S)
        self.assertEqual(process.returncode, 0, log())
        self.assertEqual(self.sql("SELECT count(*) FROM valve_log"), [(1,)])


if __name__ == "__main__":
    unittest.main()
