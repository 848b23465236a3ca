# SPDX-License-Identifier: MIT
"""Tests the Python client and the C library on one SQLite in one process.

    test_python_host.py PLUGIN COMMAND
"""
import contextlib
import ctypes
import os
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[3] / "port/python"))
import postbag

PLUGIN, COMMAND = sys.argv[1:]


@unittest.skipUnless("/libsqlite3.so" in Path("/proc/self/maps").read_text(),
                     "this Python contains its own SQLite")
class PythonHost(unittest.TestCase):
    def test_both_put_and_leave_no_lock_behind(self):
        plugin = ctypes.CDLL(PLUGIN)
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        path = folder.name + "/gw.db"
        subprocess.run([COMMAND, "init", path], check=True)
        descriptors = len(os.listdir("/proc/self/fd"))
        handle = ctypes.c_void_p()
        self.assertEqual(
            plugin.sqlite3_open(path.encode(), ctypes.byref(handle)), 0)
        self.assertEqual(plugin.sqlite3_busy_timeout(handle, 5000), 0)
        self.assertEqual(plugin.plugin_put(handle), 0)
        for connect in sqlite3.connect, postbag.connect:
            with contextlib.closing(connect(path)) as db:
                db.execute("BEGIN IMMEDIATE")
                postbag.put(db, "t", b"")
                db.commit()
        self.assertEqual(plugin.plugin_put(handle), 0)
        self.assertEqual(plugin.sqlite3_close(handle), 0)
        self.assertEqual(len(os.listdir("/proc/self/fd")), descriptors)
        subprocess.run([COMMAND, "vacuum", path], check=True)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
