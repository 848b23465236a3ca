# SPDX-License-Identifier: MIT
"""What postbag doctor and setup say about lazytime, on real file systems."""
import os
import pathlib
import re
import subprocess
import sys
import unittest

from harness import CliTest

sys.path.append(str(pathlib.Path(__file__).parents[2] / "checker"))
import mounts


class Lazytime(CliTest):
    def saving(self, options="noatime", block=4096, features="has_journal"):
        """Mounts a new ext4 file system and runs `postbag doctor` on it.
        Returns how much writing doctor says that lazytime would save, as (kB
        per message, MB a day), or None if doctor gives no estimate.
        `setup` must say the same, except for a fleet's image."""
        disk = self.path(f"a disk,lazytime {options} {block} {features}")
        image = self.path("image")
        if not CAN_MOUNT or not os.access("/dev/loop-control", os.W_OK):
            self.skipTest("not permitted: mount")
        os.mkdir(disk)
        subprocess.run(["/sbin/mkfs.ext4", "-qF", "-b", str(block), "-O",
                        features, image, "32M"],
                       check=True, capture_output=True)
        if subprocess.run(["mount", "-o", f"loop,{options}", image, disk],
                          check=False, capture_output=True).returncode != 0:
            self.skipTest("not permitted: mount")
        self.addCleanup(mounts.unmount, disk)
        os.unlink(image)
        self.ok("init", f"{disk}/gw.db")
        found = re.search(r"(?m)^lazytime: .* (\d+) kB .* (\d+) MB a day$",
                          self.ok("doctor", f"{disk}/gw.db"))
        for name, expected in ("a", found and found[0]), ("${device}", None):
            advice = re.search(r"(?m)^lazytime: .*", self.ok(
                "setup", "tcp://127.0.0.1", "--offline", "--remote", "--name",
                name, "--db", f"{disk}/gw.db",
                "-c", f"{disk}/{len(name)}.ini"))
            self.assertEqual(advice and advice[0], expected)
        return found and tuple(map(int, found.groups()))

    def test_estimated_saving_depends_on_block_size_and_commit_interval(self):
        self.assertEqual(self.saving(), (12, 106))
        self.assertEqual(self.saving(block=1024), (3, 27))
        self.assertEqual(self.saving("commit=60"), (2, 18))

    def test_lazytime_is_not_advised_if_it_is_on_or_ext4_has_no_journal(self):
        self.assertIsNone(self.saving("lazytime"))
        self.assertIsNone(self.saving(features="^has_journal"))


if __name__ == "__main__":
    CAN_MOUNT = mounts.isolate()
    unittest.main()
