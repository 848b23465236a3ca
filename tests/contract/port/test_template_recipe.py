# SPDX-License-Identifier: MIT
"""Follows the steps that docs/porting.md gives for writing a port.

    test_template_recipe.py COMPILER
"""
import pathlib
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest

CC = sys.argv.pop(1)
HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
TEMPLATE = ROOT / "port/template"
GUIDE = (ROOT / "docs/porting.md").read_text()
MEMBERS = re.findall(r"^    \w+ \(\*(\w+)\)",
                     (ROOT / "include/postbag/port.h").read_text(), re.M)


def renamed(name):
    return ((TEMPLATE / name).read_text()
            .replace("template", "mine").replace("TEMPLATE", "MINE"))


class Recipe(unittest.TestCase):
    def test_template_and_checklist_name_each_function_of_the_port(self):
        table = renamed("port_template.c").split("- The table -")[1]
        checklist = renamed("port_template.c").split("Checklist.")[1].split(
            "*/")[0]
        self.assertIn("mono_us", MEMBERS)
        self.assertEqual([name for name in MEMBERS if not re.search(
            rf"^ +\.?{name}\b", table, re.M)], [], "not in the template")
        self.assertEqual([name for name in MEMBERS
                          if f"`{name}`" not in checklist], [],
                         "not in the checklist")

    def test_copy_of_the_template_builds_but_fails_the_port_tests(self):
        main = re.search(r"```c\n(.*?) *```", GUIDE, re.S)[1]
        with tempfile.TemporaryDirectory(prefix="postbag-") as name:
            folder = pathlib.Path(name)
            for end in "ch":
                (folder / f"port_mine.{end}").write_text(
                    renamed(f"port_template.{end}"))
            (folder / "main.c").write_text(
                textwrap.dedent(main).replace("NAME", "mine"))
            cc = [CC, "-std=c11", "-Wall", "-Werror", f"-I{ROOT}/include"]
            subprocess.run([*cc, "-ffreestanding", "-pedantic", "-c",
                            "port_mine.c"], cwd=folder, check=True)
            subprocess.run(
                [*cc, "-D_GNU_SOURCE", f"-I{HERE}", "main.c", "port_mine.o",
                 HERE / "port_contract.c", *HERE.glob("contract_*.c"),
                 "-lcmocka", "-pthread"], cwd=folder, check=True)
            done = subprocess.run(["./a.out"], cwd=folder, check=False,
                                  capture_output=True, text=True, timeout=60)
        self.assertGreater(done.returncode, 0, done.stderr)
        self.assertRegex(done.stderr, r"FAILED.*boot_id")


if __name__ == "__main__":
    unittest.main(verbosity=2)
