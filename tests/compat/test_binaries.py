# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_WITH_TLS AND POSTBAG_WITH_ZLIB AND NOT POSTBAG_SANITIZE
# ctest: prove
"""Tests that the last release's examples and starter need no new build. They
are built with that release's headers and shared libraries, and then run with
today's shared libraries."""
import functools
import os
import re
import subprocess
import unittest.mock
from pathlib import Path

import git_history
import release
import released
import rig
import test_examples
import test_receipts
import test_starter

SHARED = "-DBUILD_SHARED_LIBS=ON"


@functools.cache
def released_build():
    source = released.source()
    return git_history.build(source, source / "shared", SHARED)


@functools.cache
def todays_libraries():
    build = git_history.build(git_history.ROOT, release.BUILD / "shared",
                              SHARED, target="postbag_cli")
    return set(build.rglob("libpostbag*.so.0"))


class WithTodaysLibraries:
    def setUp(self):
        super().setUp()
        self.enterContext(unittest.mock.patch.dict(
            os.environ, LD_BIND_NOW="1", LD_LIBRARY_PATH=":".join(
                str(path.parent) for path in todays_libraries())))

    def assert_loads_them(self, program):
        loaded = re.findall(r"libpostbag\S* => (\S+)", subprocess.check_output(
            ["ldd", program], text=True))
        self.assertEqual(set(map(Path, loaded)), todays_libraries())


class Examples(WithTodaysLibraries, test_examples.Compiled):
    @classmethod
    def setUpClass(cls):
        """The build runs its own command, which needs its own libraries."""
        super().setUpClass()
        released_build()

    def program(self, name):
        program, = released_build().glob(f"bin/postbag_*{name}")
        if name not in ("readings", "commands"):  # These use only SQLite.
            self.assert_loads_them(program)
        return program


class Starter(WithTodaysLibraries, test_starter.Starter):
    @classmethod
    def setUpClass(cls):
        cls.build_with(released_build())

    def setUp(self):
        super().setUp()
        self.assert_loads_them(self.build / "bin/firmware")


if __name__ == "__main__":
    rig.need("cmake", "sqlite3", "mosquitto", "mosquitto_sub", "mosquitto_pub",
             "stdbuf")
    # Some linkers write an RPATH, which LD_LIBRARY_PATH cannot override.
    os.environ["LDFLAGS"] = os.environ.get("LDFLAGS", "") \
        + " -Wl,--enable-new-dtags"
    test_receipts.PYTHON = test_receipts.python_with_paho()
    rig.main()
