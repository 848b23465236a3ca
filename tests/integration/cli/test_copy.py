# SPDX-License-Identifier: MIT
"""A copy that was pulled from a device, where nothing can be written."""
import os
import shutil
import sqlite3
import subprocess
import unittest

from harness import DEADLINE_S, POSTBAG, CliTest

# Permissions hold for root, too, without these.
MORTAL = ["setpriv", "--bounding-set=-dac_override,-dac_read_search",
          "--inh-caps=-all"] if os.geteuid() == 0 else []


class Copy(CliTest):
    def pull(self, *ends):
        """One message is in the file, one more in its WAL alone."""
        self.init()
        self.put("old", "x")
        own = sqlite3.connect(self.db, isolation_level=None)
        self.addCleanup(own.close)
        own.execute("INSERT INTO outbox(topic, payload) VALUES ('new', '')")
        card = self.path("card ?#")
        os.mkdir(card)
        for end in ends:
            os.chmod(shutil.copy(self.db + end, card), 0o444)
        os.chmod(card, 0o555)
        self.addCleanup(os.chmod, card, 0o755)
        self.copy = card + "/gw.db"

    def said(self, command, *args):
        return subprocess.run(
            [*MORTAL, POSTBAG, *command.split(), self.copy, *args], text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
            timeout=DEADLINE_S).stdout

    def assert_read(self, count):
        self.assertIn(f"main: {count} put", self.said("verify"))
        self.assertRegex(self.said("status"), f"pending +{count} ")
        self.assertIn("old", self.said("ls"))
        self.assertIn(f"pending={count}", self.said("check"))
        self.assertRegex(self.said("metrics"), rf"put_total\{{.* {count}\n")
        self.assertRegex(self.said("doctor"), "mode wal(?s:.*)\nsound")
        self.assertIn("Permission denied", self.said("doctor", "-o", "json"))
        self.assertIn("postbag pause: ", self.said("pause"))
        new = self.path("new.db")
        self.assertIn(f"salvaged: {count} messages",
                      self.said("doctor", "--salvage", new))

    def test_copy_of_all_files(self):
        self.pull("", "-wal", "-shm")
        self.assert_read(2)

    def test_copy_without_the_index_of_its_wal(self):
        self.pull("", "-wal")
        self.assert_read(2)

    def test_copy_of_the_file_alone(self):
        self.pull("")
        self.assert_read(1)

    def test_copy_with_an_index_of_no_wal(self):
        self.pull("", "-shm")
        self.assert_read(1)

    def test_what_may_be_in_use_is_not_read_without_locks(self):
        self.pull("", "-wal", "-shm")
        for end in ("-shm", ""):
            os.chmod(self.copy + end, 0)
            self.assertIn("unable to open", self.said("ls"))


if __name__ == "__main__":
    unittest.main()
