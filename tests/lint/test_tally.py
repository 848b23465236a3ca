# SPDX-License-Identifier: MIT
"""Tests how tests/run counts skips and CPU time, with the real ctest and test
runners."""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SUPPORT = Path(__file__).resolve().parents[1] / "support"
PYTHON = """import unittest
class Case(unittest.TestCase):
    def test_other(self): pass
    {}
unittest.main(verbosity={})
"""
SKIPS = (
    "def test_a(self): self.skipTest(WHY)",
    "def test_a(self): 'Text.'; print(end='x', flush=1); self.skipTest(WHY)",
    "def test_a(self):\n        with self.subTest(1): self.skipTest(WHY)",
    "def test_a(self): print('skipped:', WHY, flush=True)",
    "@unittest.skip(WHY)\n    def test_a(self): pass",
    "@classmethod\n    def setUpClass(cls): raise unittest.SkipTest(WHY)",
    "print('skipped:', WHY); raise SystemExit(77)")
CMOCKA = r"""#include "cases.h"
PLAIN_CASE(test_a) { print_message("%s\n", WHY); skip(); }
int main(void) { return run_cases(); }
"""


class Tally(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(self, *command, **options):
        return subprocess.run(command, cwd=self.folder, text=True,
                              stdout=subprocess.PIPE, **options)

    def ctest(self, *command, name="one", label="full"):
        words = " ".join(f"[=[{word}]=]" for word in command)
        (self.folder / "CTestTestfile.cmake").write_text(
            f"include([[{SUPPORT}/timed.cmake]])\n"
            f"add_test({name} {words})\n"
            f"set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77\n"
            f"  LABELS [[cli;{label}]])\n")
        times = self.folder / "stage.cpu"
        times.mkdir(exist_ok=True)
        self.call("ctest", "--output-junit", "stage.xml",
                  env={**os.environ, "POSTBAG_CPU_TIMES": str(times)})

    def assert_tally(self, ci, code, last_line):
        done = self.call(sys.executable, SUPPORT / "tally.py", "stage.xml",
                         env={**os.environ, "CI": ci})
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]),
                         (code, last_line), done.stdout)
        return done.stdout

    def assert_judged_by_reason(self, source, run):
        skipped = "0 passed, 0 failed, 1 skipped in whole or in part"
        run(source.replace("WHY", '"not permitted: mount"'))
        self.assert_tally("true", 0, skipped)
        run(source.replace("WHY", '"promtool isn\'t there"'))
        self.assertIn("promtool isn't", self.assert_tally("", 0, skipped))
        self.assert_tally("true", 1, "0 passed, 1 failed")

    def python(self, source):
        self.ctest(sys.executable, "-c", source)

    def test_program_without_skips_passes_or_fails(self):
        self.python(PYTHON.format("", 2))
        self.assert_tally("true", 0, "1 passed, 0 failed")
        self.python(PYTHON.format("def test_a(self): self.fail()", 2))
        self.assert_tally("", 1, "0 passed, 1 failed")

    def test_timed_program_gets_its_arguments_unchanged(self):
        words = ["", "a;b", '"${c}" \\']
        self.ctest(sys.executable, "-c",
                   f"import sys; assert sys.argv[1:] == {words}, 0", *words)
        self.assert_tally("true", 0, "1 passed, 0 failed")

    def test_missing_or_killed_program_fails(self):
        for command in (["./missing"], ["sh", "-c", "kill -KILL $$"]):
            self.ctest(*command)
            self.assert_tally("", 1, "0 passed, 1 failed")

    def test_cpu_times_include_child_processes(self):
        self.ctest("sh", "-c", '"$@"; true', "sh", sys.executable, "-c",
                   "import time\nwhile time.process_time() < 0.3: pass")
        (self.folder / "run").write_text("0m1,000s 0m0,500s\n2m3,0s 0m0,5s\n")
        said = self.call(sys.executable, SUPPORT / "tally.py", "--run", "run",
                         "stage.xml").stdout
        self.assertGreaterEqual(float(said.split("one=")[1].split()[0]), 0.3)
        self.assertIn("whole run: 125 s of CPU time", said)

    def test_python_skips(self):
        for skip in SKIPS:
            with self.subTest(skip):
                self.assert_judged_by_reason(PYTHON.format(skip, 2),
                                             self.python)

    def test_skip_that_hides_its_reason_fails_ci(self):
        self.python(PYTHON.format(SKIPS[0].replace("WHY", "'no IPv6'"), 1))
        self.assertIn("verbosity=2",
                      self.assert_tally("true", 1, "0 passed, 1 failed"))

    def test_ci_may_leave_a_case_only_to_a_gate_that_runs_its_test(self):
        for why in ("runs with POSTBAG_FULL=1",
                    "release 0.1.0 is not in the git history"):
            source = PYTHON.format(SKIPS[0].replace("WHY", repr(why)), 2)
            self.ctest(sys.executable, "-c", source, name="cli_new",
                       label="gate")
            self.assert_tally(
                "true", 0, "0 passed, 0 failed, 1 skipped in whole or in part")
            self.ctest(sys.executable, "-c", source, name="cli_new")
            self.assertIn("the gate omits this test",
                          self.assert_tally("true", 1, "0 passed, 1 failed"))

    @unittest.skipUnless(shutil.which("node"), "not installed: node")
    def test_node_skips(self):
        self.assert_judged_by_reason(
            'require("node:test").test("a", { skip: WHY }, () => {})',
            lambda source: self.ctest("node", "-e", source))

    def test_cmocka_skips(self):
        def run(source):
            self.call("cc", "-I", SUPPORT, "-xc", "-", "-lcmocka",
                      input=source, check=True)
            self.ctest("./a.out")
        self.assert_judged_by_reason(CMOCKA, run)


if __name__ == "__main__":
    unittest.main(verbosity=2)
