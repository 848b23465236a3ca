# SPDX-License-Identifier: MIT
# ctest: gate
"""`postbag doctor`, the health message and the relay's log all report a
database in RAM, even if its path looks like persistent storage."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from forwarding import LONG
from harness import RelayCase, need, wait_for

sys.path.append(str(pathlib.Path(__file__).parents[2] / "checker"))
import mounts


class InRam(RelayCase):
    def setUp(self):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        super().setUp()
        self.base = tempfile.mkdtemp(prefix="postbag-", dir="/var/tmp")
        self.addCleanup(shutil.rmtree, self.base)
        self.port = self.broker().port

    def mount(self, name, kind, options="", source="none"):
        at = os.path.join(self.base, name)
        os.mkdir(at)
        mounts.mount(source, at, kind.encode(), data=options.encode())
        self.addCleanup(mounts.unmount, at)
        return at

    def overlay(self, upper):
        for name in (f"{upper}/upper", f"{upper}/work", f"{self.base}/lower"):
            os.mkdir(name)
        return self.mount("data", "overlay", f"lowerdir={self.base}/lower,"
                          f"upperdir={upper}/upper,workdir={upper}/work")

    def ext4(self, device):
        """Mounts an ext4 image from a loop device named /dev/`device`."""
        image = self.path(device)
        subprocess.run(["mkfs.ext4", "-q", image, "32M"], check=True,
                       capture_output=True)
        loop = subprocess.check_output(
            ["losetup", "--find", "--show", image], text=True).strip()
        self.addCleanup(subprocess.run, ["losetup", "-d", loop], check=True)
        info = os.stat(loop)
        mounts.small_disk("/dev", 4096)
        try:
            os.mknod("/dev/" + device, info.st_mode, info.st_rdev)
            return self.mount(device, "ext4", source="/dev/" + device)
        finally:
            mounts.unmount("/dev")

    def health(self):
        return json.loads(subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.port), "-t",
             "health", "-C", "1", "-W", "1"],
            capture_output=True, check=False).stdout or "{}")

    def expect(self, folder, in_ram=True, is_finding=True):
        self.db = os.path.join(folder, "gw.db")
        self.init()
        self.put("t", "x")
        relay = self.relay(self.port, more="[postbag]\nhealth_topic = health")
        self.wait_for_status(link="up")
        doctor = json.loads(self.run_cli(
            "doctor", self.db, "--run-dir", self.run_dir, "-o", "json").out)
        wanted = {"ram": "WARNING"} if in_ram and is_finding else {}
        self.assertEqual({one["check"]: one["state"]
                          for one in doctor["check"]["findings"]}, wanted)
        self.assertEqual(doctor["in_ram"], in_ram)
        health = wait_for(self.health, "a health message")
        self.assertEqual(health.get("problems", {}), wanted)
        self.assertEqual("is in RAM" in relay.log_text(), in_ram)

    @LONG
    def test_database_on_a_tmpfs_is_reported(self):
        self.expect(self.mount("data", "tmpfs"))

    def test_database_on_a_ramfs_is_reported_and_accepts_puts(self):
        self.expect(self.mount("data", "ramfs"))

    def test_database_behind_a_symlink_into_a_tmpfs_is_reported(self):
        folder = tempfile.mkdtemp(dir="/dev/shm")
        self.addCleanup(shutil.rmtree, folder)
        os.symlink(folder, self.base + "/var")
        self.expect(self.base + "/var")
        for shell_says, code in ((self.base + "/var", 1), (folder, 0)):
            self.assertEqual(subprocess.run(
                [os.environ["POSTBAG"], "check", "gw.db", "--run-dir",
                 self.run_dir], cwd=folder, env={"PWD": shell_says},
                capture_output=True, check=False).returncode, code)

    @LONG
    def test_database_in_dev_shm_is_logged_but_passes_postbag_check(self):
        folder = tempfile.mkdtemp(dir="/dev/shm")
        self.addCleanup(shutil.rmtree, folder)
        self.expect(folder, is_finding=False)

    def test_database_on_an_overlay_over_a_tmpfs_is_reported(self):
        self.expect(self.overlay(self.mount("r w", "tmpfs", "nr_inodes=999")))

    @LONG
    def test_overlay_on_an_unmounted_tmpfs_is_still_reported_as_ram(self):
        upper = self.mount("rw", "tmpfs", "size=77m")
        folder = self.overlay(upper)
        mounts.unmount(upper)
        self.expect(folder)

    @LONG
    def test_database_on_a_zram_device_is_reported(self):
        self.expect(self.ext4("zram0"))

    @LONG
    def test_database_on_an_overlay_over_a_zram_device_is_reported(self):
        self.expect(self.overlay(self.ext4("zram0")))

    @LONG
    def test_an_overlay_on_a_disk_is_not_reported_as_ram(self):
        # This zram device has the same size as the overlay's disk, and must
        # not be mistaken for it.
        self.ext4("zram0")
        self.expect(self.overlay(self.ext4("mmcblk0")), in_ram=False)


if __name__ == "__main__":
    need("mosquitto_sub")
    need("mkfs.ext4")
    CAN_MOUNT = mounts.isolate()
    unittest.main()
