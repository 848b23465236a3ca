# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests of full and failing disks under the conditions of a real service. The
relay does not run as root, the file systems have their default options, and
some tests restart the relay."""
import contextlib
import json
import os
import pathlib
import resource
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import unittest

from harness import POSTBAG, RelayCase, need, wait_for
import rig

sys.path.append(str(pathlib.Path(__file__).parents[2] / "checker"))
import mounts

MIB = 1 << 20
NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}",
             "--clear-groups"]
PUT = "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(20000))"
MORE = "[postbag]\nhealth_topic = health\npoll_ms = 1000\nack_delay_ms = 20\n"


def run(*command, **more):
    return subprocess.run(command, check=True, capture_output=True, text=True,
                          **more).stdout


class Service(RelayCase):
    def setUp(self):
        super().setUp()
        os.chown(self.folder, NOBODY, NOBODY)
        # Run a copy of postbag, because the user nobody may have no access to
        # the build folder.
        self.command = [*AS_NOBODY, shutil.copy(POSTBAG, self.folder)]
        self.disk = self.path("disk")
        self.db = self.disk + "/gw.db"
        self.port = self.broker().port
        self.lives = 0
        os.mkdir(self.disk)

    def mount(self, kind, mib, *mkfs_options):
        """Mounts a new file system, and returns the path of its image."""
        if kind not in pathlib.Path("/proc/filesystems").read_text():
            self.skipTest(f"not permitted: the kernel has no {kind}")
        descriptor, image = tempfile.mkstemp(dir="/dev/shm")
        self.addCleanup(os.unlink, image)
        os.close(descriptor)
        os.truncate(image, mib * MIB)
        run("mkfs." + kind, "-q", *mkfs_options, image)
        run("mount", "-o", "loop", image, self.disk)
        self.addCleanup(mounts.unmount, self.disk)
        os.chown(self.disk, NOBODY, NOBODY)
        run(*self.command, "init", self.db)
        return image

    def fill(self, user=()):
        for size in ("1M", "1K"):
            subprocess.run(
                [*user, "dd", "if=/dev/zero", f"of={self.disk}/filler",
                 f"bs={size}", "oflag=append", "conv=notrunc"],
                capture_output=True, check=False)
            run("sync", "-f", self.disk)

    def start(self, port):
        config = self.config(port, more=MORE)
        os.chown(config, NOBODY, NOBODY)
        self.lives += 1
        relay = rig.Process(self.folder, f"relay{self.lives}",
                            [*self.command, "relay", "--config", config])
        self.addCleanup(relay.clean_up)
        wait_for(lambda: "relay owns" in relay.err() or
                 not relay.is_running(), "the relay starts")
        self.assertTrue(relay.is_running(), relay.err())
        return relay

    def queue(self, count):
        run(*self.command, "put", self.db, "t", "--lines",
            input=("x" * 500 + "\n") * count)

    def check(self):
        report = json.loads(self.run_cli(
            "check", self.db, "--run-dir", self.run_dir, "-o", "json").out)
        return {one["check"]: one["state"] for one in report["findings"]}

    def health(self):
        return json.loads(subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.port), "-t",
             "health", "-C", "1", "-W", "1"], capture_output=True,
            check=False).stdout or "{}").get("problems", {})


class Restart(Service):
    def drain_after_restart(self, user, between=lambda: None):
        relay = self.start(self.nowhere())
        self.queue(100)
        self.assertEqual(relay.end(), 0)
        between()
        self.fill(user)
        self.start(self.port)
        self.wait_for_status(delivered=100)

    def close_last(self):
        """Opens and closes the only connection, so that SQLite deletes the
        -wal and -shm files."""
        self.sql("SELECT count(*) FROM outbox")

    def test_restarted_relay_sends_after_root_has_filled_all_of_ext4(self):
        self.mount("ext4", 32)
        self.drain_after_restart(())

    def test_relay_says_if_the_only_free_blocks_are_reserved_for_root(self):
        # As on any large disk, ext4 reserves more space for root than the
        # relay's spare file holds.
        image = self.mount("ext4", 32, "-m", "40")
        self.queue(100)
        self.fill()
        with self.assertRaisesRegex(AssertionError, "reserved for root"):
            self.start(self.port)
        run("umount", self.disk)
        run("tune2fs", "-m", "0", image)
        run("mount", "-o", "loop", image, self.disk)
        self.start(self.port)
        self.wait_for_status(delivered=100)

    def test_relay_starts_and_sends_on_a_full_ext4_without_an_shm_file(self):
        self.mount("ext4", 32)
        self.drain_after_restart(AS_NOBODY, self.close_last)

    def test_relay_starts_and_sends_on_a_full_xfs_without_an_shm_file(self):
        self.mount("xfs", 300)
        self.drain_after_restart((), self.close_last)


class Btrfs(Service):
    def test_no_process_crashes_on_a_full_btrfs_and_the_backlog_is_sent(self):
        self.mount("btrfs", 128)
        shm = pathlib.Path(self.db + "-shm")
        shm.unlink()
        # Create a -shm file with copy-on-write left on, as an older release of
        # Postbag would have done.
        shm.write_bytes(bytes(32768))
        os.chown(shm, NOBODY, NOBODY)
        relay = self.start(self.nowhere())
        self.queue(100)
        # btrfs can refuse a write while it still has room.
        wait_for(lambda: self.fill() or shutil.disk_usage(self.disk).free
                 < MIB // 16, "the disk is full")
        found = self.check()
        self.assertEqual(found.get("pressure"), "CRITICAL",
                         (found, shutil.disk_usage(self.disk)))
        writer = subprocess.run(
            [*AS_NOBODY, sys.executable, "-c", "import sqlite3, sys\n"
             "db = sqlite3.connect(sys.argv[1], isolation_level=None)\n"
             "while True: db.execute(sys.argv[2])", self.db, PUT],
            capture_output=True, text=True, check=False, cwd=self.folder)
        self.assertEqual(writer.returncode, 1, writer.stderr)
        self.assertRegex(writer.stderr, "is full")
        self.assertEqual(relay.end(), 0, relay.err())
        os.unlink(self.disk + "/filler")
        run("sync", "-f", self.disk)
        self.start(self.port)
        self.wait_for_status(link="up", pending=0)

    def test_relay_exits_on_full_btrfs_if_the_shm_file_is_copy_on_write(self):
        self.mount("btrfs", 128)
        self.sql("SELECT count(*) FROM outbox")
        # Postbag turns copy-on-write off for the -shm file. To leave it on,
        # let plain SQLite create the file and keep it open.
        first = sqlite3.connect(self.db)
        self.addCleanup(first.close)
        first.execute("SELECT count(*) FROM outbox").fetchall()
        self.addCleanup(os.unlink, self.disk + "/filler")
        relay = self.start(self.nowhere())
        # The relay writes to the -shm file when it first reads a new commit,
        # so keep it paused from before the commit until the disk is full. Take
        # the write lock first, so that the paused relay cannot hold it.
        first.execute("BEGIN IMMEDIATE")
        relay.pause()
        first.execute(PUT)
        first.commit()
        self.fill()
        relay.resume()
        self.assertEqual(relay.end(), 1)
        self.assertIn("the disk is full", relay.err())


class Running(Service):
    RUN_DIR = "run"

    def setUp(self):
        super().setUp()
        self.mount("ext4", 64)
        self.run_dir = os.path.join(self.folder, self.RUN_DIR)
        self.running = self.start(self.port)
        self.wait_for_status(link="up")

    def assert_reported(self, cause):
        wait_for(lambda: self.check().get("stalled") == "CRITICAL",
                 "check reports the stall")
        wait_for(lambda: self.health().get("stalled") == "CRITICAL",
                 "the health report has the stall")
        self.assertIn(cause, self.running.err())


class ReadOnly(Running):
    # Put the relay's state file on the disk that becomes read-only. The
    # failure must be reported even though the relay cannot write that file.
    RUN_DIR = "disk/run"

    def test_ext4_that_turns_read_only_is_reported_as_a_stall(self):
        run("mount", "-o", "remount,errors=remount-ro", self.disk)
        device = run("findmnt", "-no", "SOURCE", self.disk).strip()
        pathlib.Path("/sys/fs/ext4", os.path.basename(device),
                     "trigger_fs_error").write_text("a test")
        self.assert_reported("Read-only file system")


class Refusal(Running):
    def test_unwritable_wal_is_reported_as_a_stall(self):
        os.chmod(self.db + "-wal", 0o400)
        self.assert_reported("gw.db-wal: Permission denied")

    def test_exceeded_file_size_limit_is_reported_as_a_stall(self):
        limit = 8192

        def set_limit():
            resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limit))
        self.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        run(*AS_NOBODY, "prlimit", f"--pid={self.running.pid}",
            f"--fsize={limit // 2}")
        self.assertNotEqual(subprocess.run(
            [*self.command, "put", self.db, "t", "-m", "x" * 9000],
            preexec_fn=set_limit, capture_output=True,
            check=False).returncode, 0)
        self.assert_reported("File too large")


class SeveralDatabases(RelayCase):
    def free_mib(self):
        disk = os.statvfs(self.path("disk"))
        return disk.f_bavail * disk.f_frsize / MIB

    def test_one_busy_database_among_twelve_can_fill_most_of_the_disk(self):
        os.mkdir(self.path("disk"))
        mounts.small_disk(self.path("disk"), 64 * MIB)
        self.addCleanup(mounts.unmount, self.path("disk"))
        for i in range(12):
            self.ok("init", self.path(f"disk/{i}.db"))
        self.db = self.path("disk/*.db")
        relay = self.relay(self.nowhere(), client="gw-%n",
                           more="[postbag]\npoll_ms = 1000\n")
        wait_for(lambda: self.free_mib() > 48, "the spare files shrink")
        db = sqlite3.connect(self.path("disk/0.db"), isolation_level=None)
        self.addCleanup(db.close)

        def stored_mib():
            with contextlib.suppress(sqlite3.Error):
                for _ in range(50):
                    db.execute(PUT)
            return db.execute("SELECT count(*) FROM outbox"
                              ).fetchone()[0] * 20000 / MIB
        wait_for(lambda: stored_mib() > 48, "one database stores 48 MiB")
        self.assertEqual(relay.stop(), 0)


if __name__ == "__main__":
    need("mosquitto_sub", "mkfs.ext4", "tune2fs", "mkfs.xfs", "mkfs.btrfs")
    if not mounts.isolate():
        print("skipped: not permitted: a mount namespace")
        sys.exit(77)
    unittest.main()
