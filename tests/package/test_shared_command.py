# SPDX-License-Identifier: MIT
"""Tests the command that a build with shared libraries installs.

    test_shared_command.py READELF COMMAND WITH_ZLIB
"""
import subprocess
import sys
import tempfile
import unittest

READELF, COMMAND, WITH_ZLIB = sys.argv[1:]


def output(*command, **how):
    return subprocess.check_output(command, text=True, **how)


class SharedBuild(unittest.TestCase):
    def test_command_loads_no_second_copy_of_the_core(self):
        needed = output(READELF, "--dynamic", COMMAND)
        self.assertIn("libsqlite3.so", needed)
        self.assertNotIn("libpostbag", needed)

    @unittest.skipUnless(WITH_ZLIB == "ON", "this build has no zlib")
    def test_command_can_compress(self):
        symbols = output(READELF, "--dyn-syms", COMMAND).split()
        self.assertIn("compress", symbols)

    def test_command_queues_lines(self):
        with tempfile.TemporaryDirectory() as folder:
            db = folder + "/gw.db"
            output(COMMAND, "init", db)
            output(COMMAND, "put", db, "t", "--lines", input="open\nshut\n")
            self.assertIn(
                "shut", output(COMMAND, "show", db, "2", "--payload", "text"))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
