#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""C++ finds each public function in the C libraries:  cxx.py CXX NM

All headers in one unit, in C++11, 17, 20 and 23, with warnings as errors, and
what its object asks the linker for: a function outside of extern "C" has
another name there.
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

sys.dont_write_bytecode = True
from csource import Source  # noqa: E402

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
FLAGS = ["-Wall", "-Wextra", "-Wpedantic", "-Wold-style-cast", "-Werror"]


def headers(folder):
    for name in sorted(os.listdir(os.path.join(folder, "postbag"))):
        if not name.endswith(".h"):
            continue
        with open(os.path.join(folder, "postbag", name),
                  encoding="utf-8") as file:
            yield name, Source(name, file.read())


class Cxx(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        shutil.copytree(os.path.join(ROOT, "include", "postbag"),
                        os.path.join(self.folder, "postbag"))

    def asked_for(self, standard):
        """The functions of the headers, and what the object asks for."""
        unit, names = [], set()
        for name, source in headers(self.folder):
            unit.append(f'#include "postbag/{name}"')
            names |= {function.name for function in source.functions()}
        unit += [f"auto *const use_{name} = &{name}; const void *volatile"
                 f" of_{name} = reinterpret_cast<const void *>(use_{name});"
                 for name in sorted(names)]
        path = os.path.join(self.folder, "unit.o")
        done = subprocess.run(
            [CXX, "-x", "c++", f"-std={standard}", *FLAGS, "-I", self.folder,
             "-c", "-o", path, "-"], input="\n".join([*unit, ""]), text=True,
            capture_output=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        listed = subprocess.run([NM, "--undefined-only", path], check=True,
                                capture_output=True, text=True).stdout
        symbols = {line.split()[-1] for line in listed.splitlines()}
        # A macro gives the current version of a function its plain name.
        return names, symbols | {re.sub(r"_v\d+$", "", symbol)
                                 for symbol in symbols - names}

    def test_each_function_has_its_name_of_c(self):
        for standard in ("c++11", "c++17", "c++20", "c++23"):
            with self.subTest(standard):
                names, asked = self.asked_for(standard)
                self.assertGreater(len(names), 50)
                self.assertEqual(names - asked, set())

    def test_control_header_without_extern_c_is_found_out(self):
        path = os.path.join(self.folder, "postbag", "linux.h")
        with open(path, encoding="utf-8") as file:
            text = file.read()
        self.assertEqual(text.count("#ifdef __cplusplus"), 2)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text.replace("#ifdef __cplusplus", "#if 0"))
        names, asked = self.asked_for("c++17")
        self.assertEqual(names - asked, {"postbag_linux_port"})


if __name__ == "__main__":
    CXX, NM = sys.argv[1:3]
    if shutil.which(CXX) is None:
        print("skipped: no C++ compiler is installed")
        sys.exit(77)
    unittest.main(argv=sys.argv[:1], verbosity=2)
