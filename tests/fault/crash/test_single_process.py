# SPDX-License-Identifier: MIT
# ctest: Kills NAME=crash_single_process_kills
# A sanitizer would see the same code once more.
# ctest if: NOT POSTBAG_SANITIZE
# ctest: NoMmap NAME=crash_single_process_nommap
# ctest: Cuts NAME=crash_single_process_cuts
"""Runs the checks of test_kill.py with the option single_process.

    test_single_process.py Kills     kill -9
    test_single_process.py NoMmap    the same on a file system without mmap
    test_single_process.py Cuts      power cuts on ext4 (test_fs_cut.py)

The test cannot read the database while the firmware runs.
"""
import os
import re
import subprocess
import sys
import time

import rig
import test_fs_cut
import test_kill

DEATHS = 100 if rig.PROVE else 5
KEYS = 4


class Kills(test_kill.Kill):
    single_process = True
    WORDS = ("single_process=1", "checkpoint_frames=32")

    def die(self, firmware):
        firmware.kill()

    def life(self, broker, cloud):
        """Runs the firmware, and kills it at a random moment while it sends
        messages and receives commands."""
        signs = {text: broker.err().count(text) for text in (
            "Received PUBLISH from gateway ", "Sending CONNACK to gateway-in")}
        firmware = self.firmware(broker, 4000000000, 10000, rig.LAST_LIFE)
        for text, before in signs.items():
            broker.wait_err(text, before + 1)
        for _ in range(self.random.randint(1, 15)):
            cloud.send(1)
            time.sleep(0.01)
        self.assertTrue(firmware.is_running(), firmware.err()[-2000:])
        self.die(firmware)
        self.verify()

    def last_life(self, broker, cloud, sub):
        """Runs the firmware once more, and puts one last message per key. When
        these have arrived, all earlier messages have too. Returns the numbers
        of all commits that the firmware has reported."""
        firmware = self.firmware(broker, KEYS, life=rig.LAST_LIFE)
        firmware.wait_out("worked")
        told = re.findall(r"committed (\d+)", firmware.out())
        due = {*told[-KEYS:], *(f"c{i + 1}" for i in range(cloud.sent))}
        rig.wait_long(lambda: due <= set(sub.payloads()), "all arrives",
                      lambda: len(sub.messages()))
        with open(f"/proc/{firmware.pid}/maps", encoding="utf-8") as maps:
            self.assertNotIn(self.db_path, maps.read())
        self.assertEqual(firmware.end(), 0)
        return [int(n) for n in told]

    def test_kills_lose_nothing_and_repeat_no_effect(self):
        broker = self.broker()
        sub = self.subscriber(broker, topic="gw/+")
        cloud = test_kill.Commands(self, broker)
        self.subscribe_commands(broker)
        for _ in range(DEATHS):
            self.life(broker, cloud)
        cloud.finish()
        told = self.last_life(broker, cloud, sub)
        self.assertEqual(len(told), len(set(told)), "a commit was undone")
        self.assertFalse(os.path.exists(self.db_path + "-shm"))
        own = self.database()
        put, again = self.check_messages(own, sub, set(told))
        self.check_commands(own, sub, cloud)
        own.connection.close()
        self.verify()
        print(f"  {DEATHS} deaths, {put} messages, {again} delivered again,"
              f" {cloud.sent} commands; 0 lost", flush=True)


class NoMmap(Kills):
    """Runs on a FUSE mount with direct_io. Like JFFS2, it refuses a shared
    mmap."""

    def setUp(self):
        super().setUp()
        below, at = (os.path.join(self.folder, name) for name in ("a", "b"))
        os.mkdir(below)
        os.mkdir(at)
        self.keep(rig.Process(self.folder, "bindfs",
                              ["bindfs", "-f", "-o", "direct_io", below, at]))
        rig.wait_for(lambda: os.path.ismount(at), "it is mounted")
        self.addCleanup(test_fs_cut.run, "umount", at)
        self.db_path = os.path.join(at, "gw.db")

    def test_init_without_mmap_fails_and_suggests_single_process(self):
        done = subprocess.run([rig.COMMAND, "init", self.db_path], check=False,
                              capture_output=True, text=True)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr,
                         "UBIFS.*without mmap needs option single_process")
        test_fs_cut.run(rig.COMMAND, "init", self.db_path, "--single-process")
        self.verify()


class Cuts(Kills):
    WORDS = (*Kills.WORDS, "sector_padding=1")

    def setUp(self):
        super().setUp()
        self.volume = test_fs_cut.Volume(self.folder, "ext4-1024")
        self.addCleanup(self.volume.remove)
        self.db_path = os.path.join(self.volume.at, "gw.db")

    def die(self, firmware):
        # Stop the firmware first: after a real power cut it could report no
        # more commits and send no more packets.
        firmware.pause()
        self.volume.cut()
        firmware.kill()
        self.volume.unmount()
        self.volume.mount()

    def test_power_cut_loses_commits_with_synchronous_normal(self):
        def loses():
            name = f"gateway{time.monotonic_ns()}"
            firmware = self.gateway(rig.nowhere(), "single_process=1",
                                    "sync=NORMAL", "work=20", "gap_us=2000",
                                    name=name)
            firmware.wait_out("worked")
            self.die(firmware)
            own = self.database()
            kept = own.value("SELECT ifnull(max(seq), 0) FROM outbox")
            own.connection.close()
            return kept < int(firmware.out().split()[-2])
        rig.wait_for(loses, "a cut loses a commit")


def need_fuse():
    rig.need("bindfs")
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError as error:
        print(f"skipped: not permitted: FUSE: {error}")
        sys.exit(77)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    if sys.argv[1] != "Kills":
        rig.need("mkfs.ext4", "mount")
        test_fs_cut.need_shutdown()
    if sys.argv[1] == "NoMmap":
        need_fuse()
    rig.main()
