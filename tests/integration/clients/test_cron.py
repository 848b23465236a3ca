# SPDX-License-Identifier: MIT
"""Tests the examples under cron's PATH, with the command where the manual
installs it.  A private mount namespace puts it there."""
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import languages
import rig
from node_tools import ROOT

sys.path.insert(1, str(ROOT / "tests/checker"))
import mounts

EXAMPLES = ROOT / "boards/host/examples"
CRON = [*mounts.seeing(os.path.dirname(rig.COMMAND), "/usr/local/bin"),
        "env", "PATH=/usr/bin:/bin"]


class Case(languages.Case):
    def setUp(self):
        super().setUp()
        self.config = Path(self.folder, "gw.ini")
        self.config.write_text(
            f"[postbag]\ndb = {self.db_path}\nrun_dir = none\n"
            f"[mqtt]\nuri = {rig.nowhere()}\nclient_id = gw1\n")

    def assert_reading_is_stored(self, *command, env=None):
        subprocess.run([*CRON, *command, self.config, "hall", "21.5"],
                       env={**os.environ, **(env or {})}, check=True,
                       timeout=rig.WAIT_S)
        self.assertEqual(self.db.rows("SELECT topic FROM outbox"),
                         [("gw/gw1/evt/hall",)])


class Client:
    def test_example_finds_the_command(self):
        program = os.path.realpath(shutil.which(self.PROGRAM[0]))
        if program.startswith("/usr/local/bin/"):  # the mount hides it
            program = shutil.copy(program, self.folder)
        self.assert_reading_is_stored(
            program, *self.PROGRAM[1:], EXAMPLES / f"readings{self.SUFFIX}",
            env=self.env)


class Python(Client, languages.Python, Case):
    pass


class Node(Client, languages.Node, Case):
    pass


class Shell(Case):
    def test_example_finds_the_command(self):
        self.assert_reading_is_stored(EXAMPLES / "readings.sh")

    def test_scheduled_relays_do_not_pile_up_during_an_outage(self):
        self.db.put("waits for the broker")
        line, = re.findall(r".*flock .* --once", subprocess.check_output(
            [rig.COMMAND, "relay", "--help"], text=True))
        job = [*CRON, "sh", "-c", line.replace("FILE", str(self.config))]
        first = self.keep(rig.Process(self.folder, "first", job,
                                      start_new_session=True))
        self.addCleanup(os.killpg, first.pid, signal.SIGKILL)
        first.wait_err("relaying")
        second = self.keep(rig.Process(self.folder, "second", job))
        self.assertEqual((second.popen.wait(rig.WAIT_S), second.err()),
                         (1, ""))
        self.assertTrue(first.is_running())


if __name__ == "__main__":
    rig.need("flock", "sqlite3", "unshare")
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
        print("skipped: not permitted: unshare --mount")
        sys.exit(77)
    rig.main()
