# SPDX-License-Identifier: MIT
# ctest: TIMEOUT=900
"""Simulates power cuts on real file systems.

ext4 or xfs on a loop device is shut down during commits, without flushing its
journal, and is mounted again. Every commit that succeeded with
synchronous=FULL must be present. A state row and its message must be both
present or both absent. No message may change its id, and the database must be
undamaged. Only root can mount and shut down file systems.

The negative controls show that synchronous=NORMAL and OFF lose commits.
"""
import ctypes
import fcntl
import os
import random
import shutil
import sqlite3
import struct
import subprocess
import sys
import tempfile
import time

import proof
import rig

TRIALS = 500 if rig.PROVE else 20 if rig.FULL else 6
CONTROLS = 30
LONGEST_S = 600
SHUTDOWN = 0x8004587d  # _IOR('X', 125, __u32)
NO_LOG_FLUSH = 2
MIB = 1024 * 1024
KINDS = {
    "ext4-1024": (32 * MIB, ["mkfs.ext4", "-q", "-b", "1024"]),
    "ext4-4096": (32 * MIB, ["mkfs.ext4", "-q", "-b", "4096"]),
    "xfs": (320 * MIB, ["mkfs.xfs", "-q"]),
}
# A script that commits messages in an endless loop. After each commit it
# prints the message's number and id.
WRITER = """
import sqlite3, sys
path, synchronous, first = sys.argv[1:]
db = sqlite3.connect(path, isolation_level=None, timeout=10)
db.execute("PRAGMA synchronous=" + synchronous)
n = int(first)
while True:
    db.execute("BEGIN IMMEDIATE")
    db.execute("INSERT INTO state VALUES (?)", (n,))
    db.execute("INSERT INTO outbox(topic, payload) VALUES ('t', ?)",
               (str(n) + " " * (n % 7 * 300),))
    (id,) = db.execute("SELECT hex(id) FROM outbox WHERE seq = ?",
                       (n,)).fetchone()
    db.execute("COMMIT")
    sys.stdout.write(f"{n} {id}\\n")
    sys.stdout.flush()
    n += 1
"""


def run(*command):
    subprocess.run(command, check=True, capture_output=True)


class Volume:
    """A new file system in an image file, mounted in a folder."""

    def __init__(self, folder, kind):
        size, mkfs = KINDS[kind]
        self.at = os.path.join(folder, kind)
        self.image = self.at + ".img"
        os.mkdir(self.at)
        with open(self.image, "wb") as file:
            file.truncate(size)
        run(*mkfs, self.image)
        self.mount()

    def mount(self):
        run("mount", "-o", "loop", self.image, self.at)

    def unmount(self):
        run("umount", self.at)

    def cut(self):
        """Simulates a power cut: nothing more reaches the disk, not even data
        that is already in the page cache."""
        fd = os.open(self.at, os.O_RDONLY)
        try:
            fcntl.ioctl(fd, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(fd)

    def remove(self):
        self.unmount()
        os.unlink(self.image)
        os.rmdir(self.at)


def make_database(path):
    run(rig.COMMAND, "init", path)
    with sqlite3.connect(path) as db:
        db.execute("CREATE TABLE state(n INTEGER PRIMARY KEY)")
    db.close()
    os.sync()


def write_until_dark(volume, path, synchronous, first, count):
    """Lets a writer commit `count` times, then cuts the power. Returns
    {number: id} for these commits.

    Commits that are reported during the cut are left out. An fsync may return
    0 while xfs shuts down, which cannot happen in a real power cut.
    """
    with subprocess.Popen(
            [sys.executable, "-c", WRITER, path, synchronous, str(first)],
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
            text=True) as writer:
        told = [writer.stdout.readline() for _ in range(count)]
        volume.cut()
        writer.kill()
    return {int(n): id for n, id in map(str.split, told)}


class Found:
    """The contents of the database after the power cut."""

    def __init__(self, path):
        db = sqlite3.connect(path, isolation_level=None)
        self.is_sound = True
        self.ids, self.states = {}, set()
        try:
            self.is_sound = db.execute(
                "PRAGMA integrity_check").fetchone() == ("ok",)
            self.ids = dict(db.execute("SELECT seq, hex(id) FROM outbox"))
            self.states = {n for n, in db.execute("SELECT n FROM state")}
        except sqlite3.DatabaseError:
            self.is_sound = False
        db.close()


def trial(volume, synchronous, luck):
    """Cuts the power while a writer fills a new database. Returns the reported
    commits, the contents after the cut, and the database's path."""
    path = os.path.join(volume.at, "gw.db")
    for end in ("", "-wal", "-shm"):
        if os.path.exists(path + end):
            os.unlink(path + end)
    make_database(path)
    told = write_until_dark(volume, path, synchronous, 1,
                            luck.randrange(5, 150))
    volume.unmount()
    volume.mount()
    found = Found(path)
    return told, found, path


class FileSystemCut(rig.Case):
    def setUp(self):
        super().setUp()
        self.luck = random.Random(rig.SEED)
        self.volumes = {}

    def volume(self, kind):
        if kind not in self.volumes:
            self.volumes[kind] = Volume(self.folder, kind)
            self.addCleanup(self.volumes[kind].remove)
        return self.volumes[kind]

    def test_power_cut_loses_no_commit_with_synchronous_full(self):
        begun = time.monotonic()
        done = 0
        while done < TRIALS and time.monotonic() - begun < LONGEST_S:
            kind = kinds()[done % len(kinds())]
            told, found, path = trial(self.volume(kind), "FULL", self.luck)
            self.assertTrue(found.is_sound, kind)
            self.assertEqual(found.states, set(found.ids), kind)
            self.assertEqual(told, {n: found.ids.get(n) for n in told}, kind)
            run(rig.COMMAND, "verify", path)
            done += 1
        self.assertGreaterEqual(done, 6)
        proof.say("F13", done, (rig.SEED, rig.SEED))

    def lose(self, synchronous):
        for tried in range(1, CONTROLS + 1):
            kind = kinds()[tried % len(kinds())]
            told, found, _ = trial(self.volume(kind), synchronous, self.luck)
            if not set(told) <= set(found.ids):
                proof.control("F13", synchronous.lower(), 1, tried)
                return
        self.fail(f"synchronous={synchronous} lost nothing")

    def test_power_cut_loses_commits_with_synchronous_normal(self):
        self.lose("NORMAL")

    def test_power_cut_loses_commits_with_synchronous_off(self):
        self.lose("OFF")


def kinds():
    """Returns the kinds of file system whose mkfs is installed."""
    return [kind for kind, (_, mkfs) in KINDS.items()
            if shutil.which(mkfs[0]) is not None]


def need_shutdown():
    """Skips all tests if no file system can be mounted and shut down.

    It also enters a private mount namespace. So only this process and its
    children see the mounts, which disappear even if the process is killed.
    """
    if ctypes.CDLL(None).unshare(0x20000) != 0:  # CLONE_NEWNS
        print("skipped: not permitted: a mount namespace")
        sys.exit(77)
    with tempfile.TemporaryDirectory(prefix="postbag-") as folder:
        try:
            run("mount", "--make-rprivate", "/")  # fails in a chroot
            volume = Volume(folder, "ext4-1024")
            try:
                volume.cut()
            finally:
                volume.remove()
        except subprocess.CalledProcessError as error:
            why = error.stderr.decode().strip().split("\n")[0]
            print(f"skipped: not permitted: to mount a file system: {why}")
            sys.exit(77)
        except OSError as error:
            print(f"skipped: not permitted: to shut one down: {error}")
            sys.exit(77)


if __name__ == "__main__":
    rig.need("mkfs.ext4", "mount")
    need_shutdown()
    rig.main()
