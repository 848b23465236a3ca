# SPDX-License-Identifier: MIT
"""The files of release 0.1.0, and a test case that works on copies."""
import os
import shutil
import subprocess
from pathlib import Path

import rig

HERE = Path(__file__).resolve().parent
FROZEN = HERE / "0.1.0"
INCLUDE = HERE.parent.parent / "include"
RELEASED_INCLUDE = Path(os.environ["POSTBAG_RELEASED_INCLUDE"])
RELEASED_FIRMWARE = os.environ["POSTBAG_FIRMWARE_RELEASED"]


def lines(name):
    """The lines of a frozen list, without comments."""
    found = [line for line in (FROZEN / name).read_text("utf-8").splitlines()
             if line and not line.startswith("#")]
    assert found, f"{name} is empty"
    return found


class Case(rig.Case):
    maxDiff = None
    databases = 0

    def new_path(self):
        self.databases += 1
        self.db_path = os.path.join(self.folder, f"{self.databases}.db")

    def copy(self, name):
        """Continue on a copy of a frozen database."""
        self.new_path()
        shutil.copyfile(FROZEN / name, self.db_path)

    def postbag(self, *words, env=None):
        return subprocess.run(
            [rig.COMMAND, *words], stdin=subprocess.DEVNULL, text=True,
            capture_output=True, timeout=rig.WAIT_S, cwd=self.folder,
            env={**os.environ, **(env or {})}, check=False)

    def ok(self, command, *words):
        """The output of a command that must succeed on the database."""
        done = self.postbag(*command.split(), self.db_path, *words)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def config(self, uri, mqtt_version=5, **options):
        """Write a relay's configuration file and return its path."""
        path = Path(self.db_path + ".ini")
        options = {"db": self.db_path, "ack_delay_ms": 10,
                   "run_dir": os.path.join(self.folder, "run"), **options}
        path.write_text("\n".join([
            "[postbag]", *(f"{k} = {v}" for k, v in options.items()),
            "[mqtt]", f"uri = {uri}", "client_id = gw",
            f"mqtt_version = {mqtt_version}", ""]), "utf-8")
        return str(path)

    def relay_once(self, uri, **options):
        done = self.postbag("relay", "--once", "--config",
                            self.config(uri, **options))
        self.assertEqual(done.returncode, 0, done.stderr)
