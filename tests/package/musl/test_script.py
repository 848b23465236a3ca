# SPDX-License-Identifier: MIT
"""Checks what port/dist/static rebuilds, in a copy of a finished amd64 build.

    test_script.py FOLDER
"""
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[3] / "port/dist/static"


class Script(unittest.TestCase):
    def setUp(self):
        self.out = Path(tempfile.mkdtemp(prefix="static build "))
        self.addCleanup(shutil.rmtree, self.out)
        (self.out / "sources").symlink_to(BUILT / "sources")
        for name in "built", "sysroot":
            shutil.copytree(BUILT / "amd64" / name, self.out / "amd64" / name)
        self.command = [SCRIPT, "--no-install", "--out", self.out, "amd64"]

    def first_step(self):
        with subprocess.Popen(self.command, stdout=subprocess.PIPE, text=True,
                              start_new_session=True) as process:
            line = process.stdout.readline()
            os.killpg(process.pid, signal.SIGKILL)
        return line

    def run_with_mock_zlib(self, body):
        configure = self.out / "mock zlib/configure"
        if not configure.exists():
            configure.parent.mkdir()
            configure.write_text(f"#!/bin/sh\n{body}\n", "utf-8")
            configure.chmod(0o755)
        done = subprocess.run(
            [*self.command, "--source", f"zlib={configure.parent}"], text=True,
            capture_output=True, check=False, start_new_session=True)
        self.assertEqual(done.stdout, "static: building zlib\n", done.stderr)
        self.assertEqual(os.listdir(configure.parent), ["configure"])
        return done

    def test_second_run_reuses_the_dependencies(self):
        self.assertEqual(self.first_step(), "static: building postbag\n")

    def test_interrupted_build_of_a_dependency_is_repeated(self):
        for _ in range(2):
            done = self.run_with_mock_zlib("touch made; kill -KILL 0")
            self.assertEqual(done.returncode, -signal.SIGKILL)
        self.assertEqual(self.first_step(), "static: building zlib\n")

    def test_failed_build_of_a_dependency_prints_its_output(self):
        done = self.run_with_mock_zlib("echo no luck; exit 1")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "no luck\nstatic: cannot build zlib")

    def test_bad_arguments_are_refused(self):
        for words in ([], ["mips"], ["amd64", "arm64"], ["amd64", "--out"],
                      ["amd64", "--source", "lz4=/"]):
            done = subprocess.run([SCRIPT, *words], capture_output=True,
                                  text=True, check=False)
            self.assertEqual(done.returncode, 2, words)
            self.assertRegex(done.stderr, "^usage")


if __name__ == "__main__":
    BUILT = Path(sys.argv.pop(1)).resolve()
    unittest.main()
