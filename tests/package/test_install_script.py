# SPDX-License-Identifier: MIT
"""Tests that install.sh tells the user which packages are missing and how to
install them.

The script runs with mocks of dpkg, apt and sudo, so nothing is installed.
"""
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[1] / "support/install.sh"


class Install(unittest.TestCase):
    def setUp(self):
        self.path = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.path)
        for name in ("awk", "cat", "dirname", "grep", "realpath", "sort"):
            (self.path / name).symlink_to(shutil.which(name))
        self.mock("id", "echo 1000")

    def mock(self, name, body=""):
        (self.path / name).write_text(f"#!/bin/sh\n{body}\n", "utf-8")
        (self.path / name).chmod(0o755)

    def mock_debian(self):
        self.mock("dpkg-query",
                  "case $3 in cmake | sqlite3) ;; *) echo installed ;; esac")
        self.mock("apt-get")

    def output(self, code, *words):
        done = subprocess.run(
            [SCRIPT, *words], env={"PATH": str(self.path)}, text=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def assert_advice(self):
        output = self.output(1, "demo")
        self.assertIn("missing: cmake sqlite3\n", output)
        self.assertIn("Run this as root", output)
        self.assertIn("install.sh demo\n", output)

    def test_user_without_sudo_is_told_what_to_run_as_root(self):
        self.mock_debian()
        self.assert_advice()

    def test_user_is_told_what_to_run_as_root_if_sudo_fails(self):
        self.mock_debian()
        self.mock("sudo", "exit 1")
        self.assert_advice()

    def test_other_packages_are_installed_if_apt_lacks_one(self):
        self.mock_debian()
        self.mock("sudo", 'cat; echo "$*"')
        self.mock("apt-cache", r"printf 'cmake:\n  Candidate: 3\n'")
        output = self.output(0, "demo")
        self.assertIn("apt has no sqlite3", output)
        self.assertIn("--no-install-recommends cmake\n", output)

    def test_dead_source_only_warns(self):
        self.mock_debian()
        self.mock("sudo", 'cat; echo "$*"; case $* in *update) exit 100; esac')
        self.mock("apt-cache", r"printf 'cmake:\n  Candidate: 3\n'")
        output = self.output(0, "demo")
        self.assertIn("could not update every source", output)
        self.assertIn("--no-install-recommends cmake\n", output)

    def test_script_lists_only_the_missing_tools_on_a_system_without_apt(self):
        for name in ("cmake", "pkg-config", "openssl", "sqlite3", "mosquitto",
                     "mosquitto_sub", "psql"):
            self.mock(name)
        self.mock("python3")
        self.mock("cc", "! grep -q MQTTAsync")
        expected = (
            "missing: the header MQTTAsync.h"
            " (Debian's package libpaho-mqtt-dev)\n"
            "missing: the program ninja (Debian's package ninja-build)\n")
        self.assertEqual(self.output(0, "demo", "fleet"), expected)
        self.assertEqual(self.output(1, "--no-install", "demo"), expected)
        self.mock("cc")
        self.mock("ninja")
        self.assertEqual(self.output(0, "--no-install", "demo"), "")


if __name__ == "__main__":
    unittest.main()
