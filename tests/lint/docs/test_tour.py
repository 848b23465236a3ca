# SPDX-License-Identifier: MIT
"""README's "Watch it work", typed into a shell line by line: each is repeated
until it shows what its comment says, in the place of the pauses."""
import contextlib
import os
import re
import signal
import subprocess
import sys
import unittest

import harness
import pages


class Tour(harness.CliTest):
    def setUp(self):
        super().setUp()
        path = ":".join([os.path.dirname(harness.POSTBAG), os.environ["PATH"],
                         os.path.dirname(harness.MOSQUITTO)])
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
        readme = pages.read("README.md")
        _, start, steps = pages.blocks(
            pages.section(readme, "## Watch it work"), "sh")
        self.type(start.replace("18830", str(harness.free_port())))
        script, = pages.blocks(readme, "python")
        subprocess.run([sys.executable, "-c", script], cwd=self.folder,
                       check=True)
        for line in re.sub(r"; sleep \d", "", steps).splitlines():
            command, _, shown = line.partition("  # ")
            harness.wait_for(lambda: shown in self.type(command), line)
            if "-HUP" in command:  # a person is slower than the broker
                harness.wait_for(
                    lambda: "Reloading" in self.type("cat broker.log"), line)
        self.type("wait")


if __name__ == "__main__":
    unittest.main()
