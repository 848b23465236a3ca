# SPDX-License-Identifier: MIT
"""Tests a guide in the documentation by following its steps in one shell, as a
reader would.

- A code block that follows the words "as `NAME`:" is saved as the file NAME.
- In an `sh` block, a command without a comment must succeed.
- A comment after a command gives the expected output. That command is repeated
  until its output contains the comment's words.
"""
import contextlib
import os
import re
import signal
import subprocess

import pages
import rig

BROKER = "/usr/sbin/mosquitto"
BROKER_COPY = "./mosquitto -c"
BROKER_PORT = "18830"
PORTS = (BROKER_PORT, "19090", "19100")


class Reader:
    def __init__(self, folder, postbag, changes=None, env=None, wait_s=60,
                 launcher=()):
        """Starts the shell.  `changes` maps texts in the guide, such as paths,
        to their replacements.  `launcher` is a command that runs the shell."""
        self.wait_s = wait_s
        self.folder = folder
        self.changes = {
            f"cp {BROKER}": f'cp "$(command -v {rig.MOSQUITTO})"',
            BROKER_COPY: "./mosquitto -v -c",
            BROKER: f"{rig.MOSQUITTO} -v", "/path/to/postbag": pages.ROOT,
            **{port: str(rig.free_port()) for port in PORTS},
            **(changes or {})}
        path = os.path.dirname(postbag) + ":" + os.environ["PATH"]
        self.shell = subprocess.Popen(
            [*launcher, "sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, cwd=folder,
            env={**os.environ, "PATH": path, **(env or {})},
            start_new_session=True)

    def close(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.communicate()

    def changed(self, text):
        return re.sub("|".join(map(re.escape, self.changes)),
                      lambda found: self.changes[found[0]], text)

    def type(self, command):
        """Runs a command in the shell.  Returns its exit code and output."""
        print("{ " + command, "} </dev/null", r'printf "\ndone. $?\n"',
              sep="\n", file=self.shell.stdin, flush=True)
        said = ""
        for line in self.shell.stdout:
            if line.startswith("done. "):
                return int(line.split()[1]), said
            said += line
        raise AssertionError(f"the shell has ended at {command}: {said}")

    def run(self, command):
        code, said = self.type(self.changed(command))
        if code != 0:
            raise AssertionError(f"{command} gave {code}: {said}")

    def until(self, command, shown):
        """Repeats a command until its output contains `shown`.  Whitespace may
        differ, but only whole words and numbers match."""
        pattern = r"(?<!\w)" + r"\s+".join(map(re.escape, shown.split())) \
            + r"(?!\w)"
        said = ""

        def appears():
            nonlocal said
            _, said = self.type(self.changed(command))
            return re.search(pattern, said)
        try:
            rig.wait_for(appears, command, self.wait_s, interval=0.1)
        except AssertionError:
            raise AssertionError(f"{command}: no {shown} in {said}") from None

    def commands(self, block):
        """Runs the commands of a code block.  It skips the guide's `sleep`
        commands, and waits for the expected event instead."""
        for line in block.replace("\\\n", "").splitlines():
            line = re.sub(r"^sleep \d+; |; sleep \d+", "", line)
            command, _, shown = line.partition("  # ")
            if shown:
                self.until(command, shown)
            else:
                self.run(command)
            if command.startswith((BROKER, BROKER_COPY)):
                self.until("cat broker.log", "running")
            elif re.match(r"mosquitto_sub .* & ", command):
                self.until("cat broker.log", "Sending SUBACK")

    def start_broker(self):
        """Follows "Start a test broker", with which the guides begin."""
        self.commands(pages.only_block(
            "docs/getting-started.md", "## Start a test broker", "sh"))

    def save(self, name, text):
        path = os.path.join(self.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)

    def follow(self, text):
        for block in pages.FENCE.finditer(text):
            name = re.search(r"as\s`(\S+)`:\s+(<!--.*-->\s+)?\Z",
                             text[:block.start()])
            if name:
                self.save(self.changed(name[1]), self.changed(block[2]))
            elif block[1] == "sh":
                self.commands(block[2])
