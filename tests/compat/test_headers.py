# SPDX-License-Identifier: MIT
"""Tests that each public header, included alone, still declares everything
that it declared in a release."""
import os
import re
import subprocess
import unittest

import headers
import release

PATH_COUNTS = {"0.1.0": 22, "0.2.0": 23, "0.3.0": 23, "0.4.0": 24,
               "0.5.0": 24, "0.6.0": 24, "0.7.0": 24, "0.8.0": 24, "0.9.0": 24,
               "0.9.1": 24, "0.10.0": 24}
INCLUDE_GUARD = re.compile(r"POSTBAG_\w+_H")
VERSION = re.compile(r"POSTBAG_(SCHEMA_)?VERSION.*")
NUMBER = re.compile(r" (\d+|INT64_C\(\d+\))")


def program(old):
    """Returns a C program that compiles only if the headers still provide all
    the released declarations in `old`."""
    lines = [*old.includes, "int not_empty;"]
    lines += [f"__typeof__({name}) *use_{name};"
              for name in old.functions + old.typedefs]
    lines += [f"char size_{name}[sizeof({kind} {name})];"
              for kind, name in old.types]
    for body in old.enum_bodies:
        lines.append(f"enum {{{body.replace('POSTBAG_', 'OLD_POSTBAG_')}}};")
        lines += [f'_Static_assert((long){name} == OLD_{name}, "{name}");'
                  for name in re.findall(r"POSTBAG_\w+", body)]
    for name, body in old.macros.items():
        if not INCLUDE_GUARD.fullmatch(name):
            lines += [f"#ifndef {name}", f"#error {name} is gone", "#endif"]
        if NUMBER.fullmatch(body) and not VERSION.fullmatch(name):
            lines.append(f'_Static_assert({name} == {body}, "{name}");')
    return "\n".join(lines) + "\n"


def errors(source):
    return subprocess.run(
        ["gcc", "-std=c11", "-Wall", "-Wextra", "-Wpedantic", "-fsyntax-only",
         f"-I{release.INCLUDE}", "-xc", "-"], input=source, text=True,
        check=False, stderr=subprocess.PIPE).stderr


class Headers(unittest.TestCase):
    def test_released_declarations_of_each_header_still_compile_cleanly(self):
        for version in release.RELEASES:
            include = release.include(version)
            paths = headers.paths(include)
            self.assertEqual(len(paths), PATH_COUNTS[version])
            for path in paths:
                with self.subTest(path, release=version):
                    old = headers.Declarations(include, path)
                    found = errors(program(old))
                    self.assertFalse(found, f"\n{found}")

    def test_header_check_reports_missing_declarations(self):
        old = headers.Declarations(release.include("0.1.0"), "stats.h")
        old.includes = []
        found = errors(program(old))
        for name in ("postbag_admin_backlog", "postbag_handler",
                     "postbag_histogram", "POSTBAG_EBUSY", "POSTBAG_LANES"):
            self.assertIn(name, found)

    def test_libraries_define_each_released_function(self):
        defined = subprocess.check_output(
            ["nm", "--defined-only", "--extern-only",
             *os.environ["POSTBAG_LIBRARIES"].split(":")], text=True)
        for include in map(release.include, release.RELEASES):
            old = headers.Declarations(include, *headers.paths(include))
            self.assertIn("postbag_put", old.functions)
            self.assertEqual(set(old.functions) - set(defined.split()), set())


if __name__ == "__main__":
    unittest.main()
