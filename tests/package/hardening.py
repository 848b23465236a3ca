#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Each program and shared library below a folder is hardened, as far as the
file shows it.

    hardening.py FOLDER
"""
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

# What readelf must show, and flags that take it away.
MARKS = {
    "position independent": (r"Type: +DYN", "-no-pie"),
    "relocations read-only": (r"GNU_RELRO", "-Wl,-z,norelro"),
    "bound at the start": (r"BIND_NOW", "-Wl,-z,lazy"),
    "stack not executable": (r"GNU_STACK.* RW ", "-Wl,-z,execstack"),
    "stack protector": (r"__stack_chk_fail", "-fno-stack-protector"),
    "fortified": (r"__\w+_chk@", "-U_FORTIFY_SOURCE"),
    "no search path": (r"(?s)\A(?!.*\(R(UN)?PATH\))", "-Wl,-rpath,/tmp"),
}
PROGRAM = """#include <stdio.h>
int main(int n, char **v) { char b[9]; sprintf(b, v[0], n); return puts(b); }
"""


def lacks(path):
    shown = subprocess.check_output(
        ["env", "LC_ALL=C", "readelf", "-Whld", "--dyn-syms", path], text=True)
    return [name for name, (mark, _) in MARKS.items()
            if not re.search(mark, shown)]


class Hardening(unittest.TestCase):
    def test_each_installed_file_is_hardened(self):
        found = {path.name: lacks(path) for path in FOLDER.rglob("*")
                 if path.is_file() and not path.is_symlink()
                 and path.read_bytes().startswith(b"\x7fELF")}
        self.assertTrue(found)
        self.assertEqual(found, {name: [] for name in found})

    def test_program_without_hardening_lacks_each_mark(self):
        with tempfile.TemporaryDirectory() as work:
            subprocess.run(
                ["gcc", "-O2", *(flag for _, flag in MARKS.values()), "-xc",
                 "-"], input=PROGRAM, text=True, cwd=work, check=True)
            self.assertEqual(lacks(Path(work, "a.out")), list(MARKS))


if __name__ == "__main__":
    FOLDER = Path(sys.argv[1])
    unittest.main(argv=sys.argv[:1])
