# SPDX-License-Identifier: MIT
"""Tests that a build finds new tests by itself, with the real CMake and ctest
on a small project."""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
PROJECT = f"""cmake_minimum_required(VERSION 3.16)
project(small NONE)
enable_testing()
set(Python3_EXECUTABLE [=[{sys.executable}]=])
include([=[{TESTS}/discover.cmake]=])
function(add name)
  add_test(NAME ${{name}} COMMAND ${{Python3_EXECUTABLE}} -B ${{ARGN}})
endfunction()
postbag_find_tests(small add)
postbag_read_labels(labels test_in_c.c)
add_test(NAME in_c COMMAND true)
foreach(label ${{labels}})
  postbag_label(${{label}} in_c)
endforeach()
"""
MAIN = '\nif __name__ == "__main__":\n    unittest.main()\n'
OLD = """# ctest: Short quick
# ctest: Long prove
#   NAME=small_long TIMEOUT=77
import unittest
class Helper(Exception): pass
class Rules:
    def test_passes(self): pass
class Short(Rules, unittest.TestCase): pass
class Long(Rules, unittest.TestCase): pass
"""
FAILING = """import unittest
class New(unittest.TestCase):
    def test_fails(self): self.fail("the new case ran")
"""


class Discovery(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write("CMakeLists.txt", PROJECT)
        self.write("test_in_c.c", "/* ctest: full */\n")
        self.write("test_old.py", OLD + MAIN)
        self.call("cmake", "-B", "build")

    def write(self, name, text):
        """Waits until the file is newer than the build, which the build tool
        can only tell by the file system's coarse clock."""
        built = max((path.stat().st_mtime_ns
                     for path in self.root.glob("build/**/*")), default=0)
        path = self.root / name
        path.write_text(text, "utf-8")
        while path.stat().st_mtime_ns <= built:
            os.utime(path)

    def call(self, *command, fails=False):
        done = subprocess.run(command, cwd=self.root, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)
        self.assertEqual(done.returncode != 0, fails, done.stdout)
        return done.stdout

    def ctest(self, *options, fails=False):
        self.call("cmake", "--build", "build")
        return self.call("ctest", "--test-dir", "build", "--verbose", *options,
                         fails=fails)

    def assert_new_case_fails(self, test):
        output = self.ctest("-LE", "prove|search", fails=True)
        self.assertIn("the new case ran", output)
        self.assertRegex(output, rf"FAILED:\s+\d+ - {test} \(Failed\)")

    def test_new_file_runs_in_ci(self):
        self.write("test_new.py", FAILING + MAIN)
        self.assert_new_case_fails("small_new")

    def test_new_class_runs_in_the_first_test_of_its_file(self):
        self.write("test_old.py", OLD + FAILING + MAIN)
        self.assert_new_case_fails("small_old")
        self.ctest("-R", "small_long")

    def test_new_class_may_inherit_its_cases_from_another_module(self):
        self.write("cases.py", FAILING)
        for module, base in (("import cases", "cases.New"),
                             ("import cases as more", "more.New"),
                             ("from cases import New", "New"),
                             ("from cases import New as Base", "Base")):
            with self.subTest(module):
                self.write("test_old.py",
                           f"{OLD}{module}\nclass Heir({base}): pass{MAIN}")
                self.assert_new_case_fails("small_old")

    def test_declarations_give_names_classes_labels_and_properties(self):
        self.assertRegex(self.ctest("-L", "quick"),
                         r'(?s)old.py" "Short"\n.*out of 1\n')
        self.assertRegex(self.ctest("-L", "prove"),
                         r'(?s)small_long.*"Long"\n.*be: 77\n.*out of 1\n')
        self.write("test_in_c.c", "/* ctest: asan quick */\n")
        self.assertIn("out of 2\n", self.ctest("-L", "quick"))

    def test_false_condition_or_elsewhere_registers_no_test(self):
        for line in "# ctest if: TARGET absent\n", "# ctest: elsewhere\n":
            with self.subTest(line):
                self.write("test_new.py", line + FAILING + MAIN)
                self.assertIn("out of 3\n", self.ctest())

    def test_mistakes_fail_the_build(self):
        for text, error in ((FAILING, r"would\s+run\s+no\s+case"),
                            ("# ctest: qiuck\n" + MAIN, "label 'qiuck'")):
            with self.subTest(error):
                self.write("test_new.py", text)
                self.assertRegex(self.call("cmake", "--build", "build",
                                           fails=True), error)


if __name__ == "__main__":
    unittest.main(verbosity=2)
