#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Tests this folder's programs, with the real ctest on a small mock project.

The mock project has a copy of this folder, but its own groups of tests
(sections.py) and its own list of claims to prove (the file `rows`).
"""
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
PRESETS = {"version": 3,
           "configurePresets": [{"name": "prove", "binaryDir": "build/prove"}],
           "buildPresets": [{"name": "prove", "configurePreset": "prove"}],
           "testPresets": [{"name": "prove", "configurePreset": "prove"}]}
# Each mock test imports this code, which appends the test's name and its
# POSTBAG_* size and seed variables to the file build/ran.
NOTE = """import os, sys
with open(os.path.dirname(__file__) + "/../../build/ran", "a") as f:
    print(os.path.basename(sys.argv[0])[5:-3], *sorted(
        f"{k[8:]}={v}" for k, v in os.environ.items() if k[8:] in (
            "FULL", "PROVE", "SEED", "FIRST_SEED")), file=f)
"""
FILES = {
    ".gitignore": "build\n",
    "CMakePresets.json": json.dumps(PRESETS),
    "CMakeLists.txt": "cmake_minimum_required(VERSION 3.16)\n"
    "project(mock NONE)\nenable_testing()\nadd_subdirectory(tests)\n",
    "README.md": "", "guide.md": "", "src/a.c": "",
    "tests/CMakeLists.txt": f"""
function(mock name)
  add_test(NAME ${{name}} COMMAND {sys.executable} -B
    ${{CMAKE_CURRENT_SOURCE_DIR}}/test_${{name}}.py)
  set_tests_properties(${{name}} PROPERTIES SKIP_RETURN_CODE 77
    ENVIRONMENT PYTHONPATH=${{PROJECT_SOURCE_DIR}}/tests/support)
endfunction()
add_subdirectory(one)
add_subdirectory(two)
""",
    "tests/support/note.py": NOTE,
    "tests/one/CMakeLists.txt": "mock(a1)\nmock(a2)\nmock(a3)\n",
    "tests/one/test_a1.py": "import note\nprint('proof: F1 trials=100"
    " seeds=1..50\\ncontrol: F1 lie hits=3 trials=20')\n",
    "tests/one/test_a2.py": "import note\nPAGE = 'guide.md'\n",
    "tests/one/test_a3.py": "import test_a2\n",
    "tests/two/CMakeLists.txt": "mock(b1)\nmock(b2)\n"
    "set_tests_properties(b2 PROPERTIES LABELS search)\n",
    "tests/two/model.txt": "",
    "tests/two/test_b1.py":
    "import note\nprint('proof: F1 trials=50 seeds=51..60')\n",
    "tests/two/test_b2.py": "import note\n",
    "tests/prove/rows": "F1 the first\n", "tests/prove/seeds": "",
}
SECTIONS = """
ROUNDS = ((Section("a", "a", "first"),), (Section("b", "b", "second"),))
SECTIONS = {section.name: section for group in ROUNDS for section in group}
BUILDS_AHEAD = ()
"""
GATE = ["a1", "a2", "a3", "b1"]


class Project(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(HERE, self.root / "tests/prove")
        for name, text in FILES.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text, "utf-8")
        for name in "presets.sh", "skips.py":
            shutil.copy(HERE.parent / "support" / name,
                        self.root / "tests/support")
        self.append("tests/prove/sections.py", SECTIONS)
        subprocess.run(["git", "init", "-q"], cwd=self.root, check=True)

    def append(self, name, text):
        with open(self.root / name, "a", encoding="utf-8") as file:
            file.write(text + "\n")

    def start(self, script, *words):
        (self.root / "build/ran").unlink(missing_ok=True)
        return subprocess.Popen(
            [sys.executable, self.root / "tests/prove" / script, *words],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={**os.environ, "POSTBAG_SEED": "5"})

    def call(self, script, *words, code=0):
        with self.start(script, *words) as process:
            output = process.stdout.read()
        self.assertEqual(process.returncode, code, output)
        return output

    def notes(self):
        path = self.root / "build/ran"
        return sorted(path.read_text().splitlines()) if path.exists() else []

    def ran(self, code=0):
        self.call("gate.py", code=code)
        return [note.split()[0] for note in self.notes()]


class Gate(Project):
    def test_gate_sets_postbag_full_and_ignores_the_callers_seed(self):
        self.assertIn("the gate has passed: 4 of 4", self.call("gate.py"))
        self.assertEqual(self.notes(), [f"{name} FULL=1" for name in GATE])
        self.assertRegex(self.call("gate.py", "table"),
                         r"F1 \| the first \| 150 .* 2.0e-02 \| lie 3/20")

    def test_round_with_a_non_default_build_waits_for_background_builds(self):
        self.append("tests/prove/sections.py", """
OTHER = PLAIN._replace(labels=set())
ROUNDS = (ROUNDS[0], (ROUNDS[1][0]._replace(build=OTHER),))
SECTIONS = {section.name: section for group in ROUNDS for section in group}
BUILDS_AHEAD = ("false", "until [ -e build/proof/a-a3.json ] || ((++n > 600));"
                " do sleep 0.1; done", "sleep 1", "nice >build/niceness")
""")
        self.append("tests/two/test_b1.py", f"""
assert open("{self.root}/build/niceness").read() == "19\\n"
""")
        self.assertEqual(self.ran(), GATE)

    def test_gate_reruns_only_the_tests_that_depend_on_a_changed_file(self):
        self.ran()
        for name, expected in (("README.md", []),
                               ("guide.md", ["a2", "a3"]),
                               ("tests/one/test_a1.py", ["a1"]),
                               ("tests/one/test_a2.py", ["a2", "a3"]),
                               ("tests/two/model.txt", ["b1"]),
                               ("tests/support/new.py", GATE),
                               ("src/a.c", GATE)):
            with self.subTest(name):
                self.append(name, "#")
                self.assertEqual(self.ran(), expected)

    def test_second_gate_run_repeats_only_the_failed_test(self):
        self.append("tests/one/test_a1.py", "assert False, 'the cause'")
        self.assertRegex(self.call("gate.py", code=1),
                         "(?s)the cause.*failed: a-a1.*has NOT passed")
        self.assertEqual(self.ran(code=1), ["a1"])

    def test_gate_resumes_after_an_interruption(self):
        self.append("tests/two/test_b1.py", "import os, signal\n"
                    "if not os.path.exists('../../go'): signal.pause()")
        with self.start("gate.py") as process:
            passed = 0
            while passed < 3:
                passed += next(process.stdout).startswith("passed")
            process.send_signal(signal.SIGINT)
        self.append("build/prove/go", "")
        self.assertEqual(self.ran(), ["b1"])

    def test_gate_fails_if_a_test_is_skipped_or_reports_no_valid_trials(self):
        path = self.root / "tests/one/test_a3.py"
        for text, expected in (
                ("print('control: F1 x hits=0 trials=9')", "noticed nothing"),
                ("print('proof: F3 trials=1 seeds=0..0')", "F3: stands in no"),
                ("raise SystemExit(77)", "skipped: a-a3"),
                ("import os\nos.abort()", "failed: a-a3")):
            with self.subTest(expected):
                path.write_text(text, "utf-8")
                self.assertIn(expected, self.call("gate.py", code=1))
        self.append("tests/prove/rows", "F2 the second")
        for text in "", "print('proof: F2 trials=0 seeds=0..0')":
            path.write_text(text, "utf-8")
            self.assertIn("F2: nothing was", self.call("gate.py", code=1))

    def test_skipped_case_is_named_and_needs_an_allowed_reason(self):
        for why, code in (("not installed: promtool", 1),
                          ("runs with POSTBAG_FULL=1", 1), ("no IPv6", 0)):
            (self.root / "tests/one/test_a3.py").write_text(
                "import unittest\nclass Case(unittest.TestCase):\n"
                f"    def test_x(self): self.skipTest({why!r})\n"
                "unittest.main(verbosity=2)\n")
            output = self.call("gate.py", code=code)
            self.assertIn(f"a-a3 skipped test_x: {why}", output)
            self.assertRegex(output, rf"\na +3 +2 +{1 - code} ")
        self.assertIn("has passed: 0 of 4", self.call("gate.py"))

    def test_gate_refuses_an_unknown_section_or_test_name(self):
        self.assertIn("no section 'c'", self.call("gate.py", "c", code=1))
        self.append("tests/prove/seeds", "a b1 7")
        self.assertIn("has no test b1", self.call("gate.py", code=1))


class Omissions(Project):
    """The mock gate runs the tests a* and b*, and only CI runs c1."""
    CLASSES = ("class Mixin:\n    def test_x(self): pass\n"
               "class Short(Mixin, Case): pass\n"
               "class Long(Mixin, Case): pass\n")

    def add(self, name, *words, label="none"):
        self.append("tests/one/CMakeLists.txt", f"""
add_test(NAME {name} COMMAND {sys.executable}
  {self.root}/tests/one/test_new.py {" ".join(words)})
set_tests_properties({name} PROPERTIES LABELS {label})""")

    def check(self, code):
        subprocess.run(["cmake", "--preset", "prove"], cwd=self.root,
                       stdout=subprocess.DEVNULL, check=True)
        build = self.root / "build/prove"
        (build / "compile_commands.json").write_text("[]")
        return self.call("omissions.py", build, code=code)

    def test_script_that_reads_the_size_must_run_in_the_gate(self):
        self.append("tests/one/test_new.py", "if rig.FULL: more()")
        self.add("a4")
        self.check(0)
        self.add("c1")
        self.assertIn("c1: test_new.py uses rig.FULL", self.check(1))

    def test_unit_test_with_a_long_case_must_run_in_the_gate(self):
        (self.root / "tests/unit").mkdir()
        self.append("tests/unit/test_new.c", "LONG_CASE(test_x) {}")
        self.assertIn("unit_test_new: test_new.c uses", self.check(1))

    def test_label_prove_needs_a_section(self):
        self.add("c1", label="prove")
        self.assertIn("c1: no section", self.check(1))

    def test_each_class_must_run_outside_the_search(self):
        self.append("tests/one/test_new.py", self.CLASSES)
        self.assertIn("runs all of Short", self.check(1))
        self.add("c1", "Short")
        self.add("a4", "Long", label="search")
        self.assertEqual(self.check(1), "one/test_new.py: neither CI nor the"
                         " gate runs all of Long\n")
        self.add("a5", "Long.test_x", label="prove")
        self.check(0)

    def test_class_that_its_script_leaves_out_is_reported(self):
        self.add("a4")
        for text in ("main(defaultTest=['Short'])",
                     "def load_tests(*_): return load('Short')",
                     "load_tests = released.only_in_proof(Long)"):
            with self.subTest(text):
                (self.root / "tests/one/test_new.py").write_text(
                    self.CLASSES + text)
                self.assertRegex(self.check(1), r"\A.*all of Long\n\Z")


class Search(Project):
    def test_seed_that_fails_in_the_search_is_repeated_by_the_gate(self):
        self.append("tests/two/test_b2.py", """
import os, signal
first = os.environ.get("POSTBAG_FIRST_SEED")
if first and os.path.exists("failed"):
    signal.pause()
open("failed", "w")
seed = os.environ.get("POSTBAG_SEED") or int(first) + 3
print(f"POSTBAG_SEED=1 POSTBAG_SEED={seed} [  FAILED  ] x POSTBAG_SEED=2")
raise SystemExit(1)""")
        self.call("gate.py")
        output = self.call("search.py", "0.1", "b", code=1)
        self.assertIn("1 failed b2", output)
        notes = [note for note in self.notes() if note.startswith("b2")]
        self.assertEqual(len(set(notes)), 2, "each batch has a fresh seed")
        _, _, seed = (self.root / "tests/prove/seeds").read_text().split()
        self.assertIn(f"b2 FIRST_SEED={int(seed) - 3} FULL=1 PROVE=1", notes)
        self.call("gate.py", code=1)
        self.assertEqual(self.notes(), [f"b2 FULL=1 PROVE=1 SEED={seed}"])

    def test_all_failing_seeds_of_one_run_are_added_to_the_seeds_file(self):
        self.call("gate.py")
        self.append("tests/two/test_b2.py", "for seed in 7, 9:\n"
                    "    print(f'  repeat: POSTBAG_SEED={seed} run')\n"
                    "raise SystemExit(1)")
        self.call("search.py", "0.1", "b", code=1)
        self.assertEqual((self.root / "tests/prove/seeds").read_text(),
                         "b b2 7\nb b2 9\n")

    def test_failing_seed_is_recorded_even_if_the_search_times_out(self):
        self.call("gate.py")
        self.append("tests/two/test_b2.py", "import signal\n"
                    "print('seed 9: FAILED, POSTBAG_SEED=9', flush=True)\n"
                    "signal.pause()")
        self.call("search.py", "0.1", "b", code=1)
        self.assertEqual((self.root / "tests/prove/seeds").read_text(),
                         "b b2 9\n")


if __name__ == "__main__":
    unittest.main()
