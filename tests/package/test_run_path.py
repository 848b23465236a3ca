# SPDX-License-Identifier: MIT
"""Tests the library search path (RPATH) that CMake gives the installed
`postbag` command in a build with shared libraries."""
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def run_path(build, prefix):
    subprocess.run(["cmake", "-S", ROOT, "-B", build, "-DBUILD_SHARED_LIBS=ON",
                    "-DPOSTBAG_TESTS=OFF", "-DPOSTBAG_BOARDS=OFF",
                    "-DCMAKE_INSTALL_LIBDIR:PATH=lib64",
                    "-DCMAKE_INSTALL_PREFIX=" + prefix],
                   check=True, stdout=subprocess.DEVNULL)
    script = Path(build, "src/cli/cmake_install.cmake").read_text("utf-8")
    # That line is missing if the command has no RPATH in the build tree.
    found = re.search(r"NEW_RPATH \[\[(.*)]]", script)
    return found[1] if found else ""


class RunPath(unittest.TestCase):
    def test_program_gets_an_rpath_only_if_installed_outside_usr(self):
        with tempfile.TemporaryDirectory() as build:
            self.assertEqual(run_path(build, "/opt/gw"),
                             "$ORIGIN/../lib64:$ORIGIN")
            self.assertEqual(run_path(build, "/usr"), "")


if __name__ == "__main__":
    unittest.main()
