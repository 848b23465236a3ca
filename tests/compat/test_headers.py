# SPDX-License-Identifier: MIT
"""Tests that each public header, included alone, still declares everything
that it declared in the last release."""
import os
import re
import subprocess
import unittest

import breaks
import headers
import release

PATH_COUNT = 10
INCLUDE_GUARD = re.compile(r"POSTBAG_\w+_H")
VERSION = re.compile(r"POSTBAG_(SCHEMA_)?VERSION.*")
NUMBER = re.compile(r" (\d+|INT64_C\(\d+\))")


def program(old):
    """Returns a C program that compiles only if the headers still provide all
    the released declarations in `old`."""
    lines = [*old.includes, "int not_empty;"]
    lines += [f"__typeof__({name}) *use_{name};"
              for name in old.functions + old.typedefs
              if name not in breaks.REMOVED]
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
        paths = headers.paths(release.RELEASED_INCLUDE)
        self.assertEqual(len(paths), PATH_COUNT)
        for path in sorted(set(paths) - breaks.REMOVED):
            with self.subTest(path):
                old = headers.Declarations(release.RELEASED_INCLUDE, path)
                found = errors(program(old))
                self.assertFalse(found, f"\n{found}")

    def test_header_check_reports_missing_declarations(self):
        old = headers.Declarations(release.RELEASED_INCLUDE, "stats.h")
        old.includes = []
        found = errors(program(old))
        for name in ("postbag_admin_backlog", "postbag_handler",
                     "postbag_histogram", "POSTBAG_EBUSY", "POSTBAG_LANES"):
            self.assertIn(name, found)

    def test_libraries_define_each_released_symbol(self):
        defined = subprocess.check_output(
            ["nm", "--defined-only", "--extern-only",
             *os.environ["POSTBAG_LIBRARIES"].split(":")], text=True)
        released = set(release.lines("symbols.txt")) - breaks.REMOVED
        self.assertIn("postbag_put", released)
        self.assertEqual(released - set(defined.split()), set())


if __name__ == "__main__":
    unittest.main()
