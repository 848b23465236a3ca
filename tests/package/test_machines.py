# SPDX-License-Identifier: MIT
"""Looks for quick tests that depend on the machine's speed, and runs the
README's two commands as a stranger would. Nothing else may run meanwhile."""
import os
import pwd
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests/support"), str(ROOT / "tests/prove")]
import ctest  # noqa: E402
import inputs  # noqa: E402
import rig  # noqa: E402

FAST_RUNS = 3
BUSY_PROCESSES = 8
ALL_PASSED = r"\n[1-9]\d* passed, 0 failed\n\Z"


class Case(unittest.TestCase):
    def call(self, *command, **options):
        """Shows the output as it comes, and returns it."""
        output = ""
        with subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                text=True, errors="replace", **options) as process:
            for line in process.stdout:
                print(line, end="", flush=True)
                output += line
        self.assertEqual(process.returncode, 0, command)
        return output


class QuickTier(Case):
    """tests/run itself would overwrite the log of the gate."""

    def setUp(self):
        self.env = {name: value for name, value in os.environ.items()
                    if name not in ctest.CONTROLS}
        self.shell("build debug quick_tests")

    def shell(self, script):
        return self.call("bash", "-c", f". tests/support/presets.sh; {script}",
                         cwd=ROOT, env=self.env)

    def assert_passes(self):
        self.assertRegex(self.shell(
            "rm -f build/debug/quick.xml; run_tests debug quick;"
            " tests/support/tally.py build/debug/quick.xml"), ALL_PASSED)


class Fast(QuickTier):
    def test_quick_tests_pass_with_their_files_in_ram(self):
        self.env["TMPDIR"] = self.enterContext(
            tempfile.TemporaryDirectory(dir="/dev/shm"))
        for _ in range(FAST_RUNS):
            self.assert_passes()


class Busy(QuickTier):
    def test_quick_tests_pass_beside_busy_processes(self):
        # They stay in the tests' session, because Linux may first divide the
        # CPU time between sessions.
        for _ in range(BUSY_PROCESSES):
            process = self.enterContext(subprocess.Popen(
                ["sh", "-c", "while :; do :; done"],
                preexec_fn=rig.die_with_parent))
            self.addCleanup(process.kill)
        self.assert_passes()


class Stranger(Case):
    def test_ordinary_user_runs_both_commands_from_an_archive(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        folder = home / "My Downloads/postbag"
        folder.mkdir(parents=True)
        archive = subprocess.check_output(
            ["tar", "-c", "--null", "--files-from=-"], cwd=ROOT,
            input="\0".join(inputs.Tree(ROOT).files).encode())
        options = {"cwd": folder,
                   "env": {"HOME": str(home), "PATH": "/usr/bin:/bin"}}
        if os.geteuid() == 0:
            user = pwd.getpwnam("nobody")
            options.update(user=user.pw_uid, group=user.pw_gid,
                           extra_groups=[])
            for path in home, folder.parent, folder:
                shutil.chown(path, user.pw_uid, user.pw_gid)
        subprocess.run(["tar", "-x"], input=archive, check=True, **options)
        with self.subTest("the demo"):
            self.call("./boards/host/demo", **options)
        # The demo has used Debian's compiler, but the tests need a newer one.
        options["env"]["PATH"] = ":".join(
            [*(os.path.dirname(shutil.which(one)) for one in ("cc", "cmake")),
             options["env"]["PATH"]])
        self.assertRegex(self.call("./tests/run", **options), ALL_PASSED)


if __name__ == "__main__":
    unittest.main(verbosity=2)
