# SPDX-License-Identifier: MIT
"""Tests what the demo and tests/run say and do on other machines.

    test_requirements.py POSTBAG

The scripts and the command POSTBAG are real.  The build, and what sets each
machine apart, are mocks.
"""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
POSTBAG = os.path.abspath(sys.argv.pop(1))
PATH = os.environ["PATH"] + ":/usr/local/sbin:/usr/sbin"
DEMO, TESTS = "boards/host/demo", "tests/run"
MOCK_9P = """
#include <sys/vfs.h>
int statfs64(const char *path, struct statfs64 *fs)
{
    *fs = (struct statfs64){.f_type = 0x01021997};
    return 0;
}
"""
MOCK_OLD_PAHO = """
const char **MQTTAsync_getVersionInfo(void)
{
    static const char *pairs[] = {"Version", "1.3.9", 0, 0};
    return pairs;
}
"""

sys.path.insert(0, str(ROOT / "boards/host/trial"))
import stage  # noqa: E402


class Commands(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(
            tempfile.TemporaryDirectory(suffix=" checkout")))
        for folder in ("boards/host/trial", "tests/prove", "tests/support"):
            shutil.copytree(ROOT / folder, self.root / folder)
        for script in (DEMO, TESTS):
            shutil.copy(ROOT / script, self.root / script)
        self.mock("tests/support/install.sh")
        self.mock("bin/cmake", '[ "$1" != --version ] || set version 4.4.0\n'
                  'echo "cmake $*"')
        self.mock("bin/cc", "echo 16")
        self.mock("bin/micromamba", "exit 1")
        self.mock("bin/ctest", "mosquitto -c none.conf")
        self.mock("bin/python3", f'exec "{sys.executable}" "$@"')
        self.preload("")

    def mock(self, name, body=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{body}\n", "utf-8")
        path.chmod(0o755)

    def preload(self, source):
        """Lets the built command run with these C functions."""
        subprocess.run(
            ["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-xc", "-", "-o",
             self.root / "mock.so"], input=source, text=True, check=True)
        for build in ("host", "debug"):
            self.mock(f"build/{build}/bin/postbag",
                      f'LD_PRELOAD=./mock.so exec "{POSTBAG}" "$@"')

    def failure(self, script, *words, **env):
        done = subprocess.run(
            [self.root / script, *words], text=True, check=False,
            env={"PATH": f"{self.root}/bin:{PATH}",
                 "Python3_ROOT_DIR": str(self.root), **env},
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertNotIn("Traceback", done.stdout)
        return done.stdout

    def assert_both_say(self, *texts):
        for script in (DEMO, TESTS):
            output = self.failure(script)
            for text in texts:
                self.assertIn(text, output, script)

    def test_macos(self):
        self.mock("bin/uname", "echo Darwin")
        self.assert_both_say("needs Linux", "virtual machine")

    def test_old_python(self):
        self.mock("bin/python3", "echo Python 3.8.10")
        self.assert_both_say("is Python 3.8.10", "newer Python")
        self.mock("bin/python3", "echo Python 3.10.12")
        self.assertIn("needs Python 3.11", self.failure(TESTS))

    def test_old_compiler_and_cmake(self):
        self.mock("bin/cc", "echo 12")
        self.mock("bin/cmake", "echo cmake version 3.25.1")
        output = self.failure(TESTS)
        self.assertIn("GCC 16 or later, but found 12.", output)
        self.assertIn("CMake 4.4 or later, but found 3.25.1.", output)

    def test_only_the_longer_runs_need_node(self):
        self.mock("bin/node", "echo v18.20.4")
        self.assertNotIn("Node", self.failure(TESTS))
        self.assertIn("Node 26 or later, but found 18.20.4.",
                      self.failure(TESTS, "--full"))

    def test_only_the_longer_runs_need_cmocka_2_and_the_linters(self):
        self.mock("bin/pkg-config", "echo 1.1.5")
        self.mock("bin/ruff", "exit 127")
        self.mock("bin/mypy", "echo mypy 1.0.1")
        self.assertNotIn("The tests need", self.failure(TESTS))
        output = self.failure(TESTS, "--full")
        for text in ("cmocka 2.0 or later, but found 1.1.5.",
                     "ruff 0.16 or later, but found none.",
                     "mypy 2.3 or later, but found 1.0.1.",
                     "install micromamba"):
            self.assertIn(text, output)

    def test_old_paho(self):
        self.preload(MOCK_OLD_PAHO)
        self.assert_both_say("Paho 1.3.9", "1.3.12 or later", "newer Paho")

    def test_windows_drive_under_wsl(self):
        self.preload(MOCK_9P)
        self.assert_both_say("network file system", "instead of /mnt/c")

    def test_missing_temporary_folder(self):
        self.assertIn("Set TMPDIR",
                      self.failure(TESTS, TMPDIR=str(self.root / "none")))

    def test_warnings_are_not_errors(self):
        self.assertEqual(self.failure(TESTS).rpartition("WERROR=")[2][:3],
                         "OFF")

    def test_broker_runs_outside_the_path_that_apparmor_confines(self):
        self.mock("bin/mosquitto", 'echo terminating >&2; [ "$1" = -h ] &&'
                  ' echo mosquitto version 2.1.2 || echo "ran $0"; exit 3')
        self.assert_both_say(f"ran {self.root}/build/broker/mosquitto")

    def test_broker_that_cannot_be_moved_runs_in_its_place(self):
        self.mock("bin/mosquitto", 'exec "$0.real"')
        self.mock("bin/mosquitto.real", "echo ran in place; exit 3")
        self.assert_both_say("ran in place")

    def test_failed_demo_shows_why_the_firmware_ended(self):
        self.mock("build/host/bin/postbag_demo_firmware",
                  "echo no sensor found >&2; exit 1")
        self.assertRegex(self.failure(DEMO),
                         r"(?s)FAILED.*firmware\.log:.*no sensor found")


class Subscriber(unittest.TestCase):
    def test_user_properties_of_mosquitto_2_0_and_2_1(self):
        for user in (b'{"id":"a","time":"b"}', b'[{"id":"a"},{"time":"b"}]'):
            message = stage.parse_message(
                b'{"properties":{"user-properties":%s}}' % user)
            self.assertEqual(message["properties"]["user-properties"],
                             {"id": "a", "time": "b"})


if __name__ == "__main__":
    unittest.main()
