# SPDX-License-Identifier: MIT
"""Tests who can read the files that the command creates."""
import glob
import os
import stat
import unittest

from harness import OK, RelayCase


def modes(*patterns):
    return {stat.S_IMODE(os.stat(path).st_mode)
            for pattern in patterns for path in glob.glob(pattern)}


class Modes(RelayCase):
    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))
        super().setUp()

    def test_init_gives_0640_less_the_umask(self):
        for mask, mode in (0, 0o640), (0o022, 0o640), (0o077, 0o600):
            for flags in [], ["--page-size", "1024"], ["--single-process"]:
                os.umask(mask)
                self.db = self.path(f"{mask}-{len(flags)}.db")
                self.init(*flags)
                self.assertEqual(modes(self.db + "*"), {mode}, flags)

    def test_relay_gives_it_to_a_new_database_and_all_files_beside_it(self):
        port = self.broker().port
        for padding in 0, 1:
            self.db = self.path(f"{padding}.db")
            result = self.once(self.config(
                port, more=f"[postbag]\nsector_padding = {padding}\n"))
            self.assertEqual(result.returncode, OK, result.err)
            self.assertIn("new database", result.err)
            self.assertEqual(modes(self.db + "*", self.run_dir + "/*"),
                             {0o640})

    def test_database_behind_a_symlink_gets_it_too(self):
        self.db = self.path("link.db")
        os.symlink("target.db", self.db)
        self.init()
        self.assertEqual(modes(self.path("target.db*")), {0o640})

    def test_existing_files_keep_their_modes(self):
        self.db = self.write("empty.db", "", 0o664)
        self.init()
        self.put("t", "x")
        archive = self.write("archive", "", 0o664)
        self.assertEqual(self.once(self.config(self.broker().port)).returncode,
                         OK)
        self.run_cli("archive", self.db, "--to", archive)
        self.assertEqual(modes(self.db + "*", archive), {0o664})

    def test_archive_and_salvaged_database_get_it(self):
        self.put("t", "x")
        self.run_cli("archive", self.db, "--to", self.path("archive"))
        self.assertEqual(modes(self.path("archive")), {0o640})
        self.run_cli("doctor", self.db, "--salvage", self.path("new.db"))
        self.assertEqual(modes(self.path("new.db*")), {0o640})


if __name__ == "__main__":
    unittest.main()
