# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests the files that Postbag creates next to a database, such as the WAL and
the lock files: their owner and mode, and the error messages about them."""
import glob
import json
import os
import shutil
import signal
import stat
import subprocess
import sys
import unittest

from harness import (DEADLINE_S, ERROR, OK, POSTBAG, RelayCase, end, rig,
                     wait_for)

USER, GROUP = 61001, 61002
# Tests wait until the relay has saved its cursor, so PACE shortens the delay
# before that save. A run with POSTBAG_FULL=1 keeps the default delay.
PACE = "" if rig.FULL else "[postbag]\nack_delay_ms = 20\n"


def access(path):
    info = os.lstat(path)
    return info.st_uid, info.st_gid, stat.S_IMODE(info.st_mode)


class ServiceUserCase(RelayCase):
    """The database belongs to a service user. The test runs as root."""

    def setUp(self):
        super().setUp()
        self.put("t", "x")
        self.port = self.broker().port
        # Run a copy of postbag, because the service user may have no access to
        # the build directory.
        self.program = shutil.copy(POSTBAG, self.folder)
        self.ini = self.config(self.port, more=PACE)
        for path in (self.folder, self.ini):
            os.chown(path, USER, GROUP)
        for path in glob.glob(self.db + "*"):
            os.chown(path, USER, GROUP)
            os.chmod(path, 0o660)

    def start_as_user(self, *args, **popen):
        process = subprocess.Popen([self.program, *args], user=USER,
                                   group=GROUP, extra_groups=[], text=True,
                                   **popen)
        self.addCleanup(end, process)
        return process

    def as_user(self, *args):
        process = self.start_as_user(*args, stderr=subprocess.PIPE)
        return process.communicate(timeout=DEADLINE_S)[1]


class SideFiles(ServiceUserCase):
    def findings(self):
        result = self.run_cli("check", self.db, "--run-dir", self.run_dir,
                              "-o", "json")
        return [each["check"] for each in json.loads(result.out)["findings"]]

    def test_files_that_root_creates_belong_to_the_database_owner(self):
        self.assertEqual(self.once(self.ini).returncode, 0)
        files = glob.glob(self.db + "-*") + glob.glob(self.run_dir + "/*")
        for end_of_name in ("-housekeeper", "-relay-main", "-relay2-main",
                            "-witness", ".state"):
            self.assertTrue(any(f.endswith(end_of_name) for f in files))
        self.assertEqual({path: access(path) for path in files},
                         dict.fromkeys(files, (USER, GROUP, 0o660)))
        self.assertEqual(access(self.run_dir), (USER, GROUP, 0o771))
        self.assertNotRegex(
            self.as_user("relay", "--once", "--config", self.ini), "<[34]>")

    def test_relay_run_as_root_gives_a_lock_file_to_the_database_owner(self):
        lock = self.write("gw.db-housekeeper", "", 0o600)
        self.once(self.ini)
        self.assertEqual(access(lock), (USER, GROUP, 0o660))

    def test_a_hard_linked_lock_file_keeps_its_owner(self):
        other = self.write("other", "", 0o600)
        os.link(other, self.db + "-housekeeper")
        self.assertEqual(self.once(self.ini).returncode, 0)
        self.assertEqual(access(other), (0, 0, 0o600))

    def test_lock_file_of_a_removed_destination_belongs_to_the_db_owner(self):
        self.ok("dest", "add", self.db, "other", "--from", "now")
        self.ok("dest", "remove", self.db, "other", "--yes")
        self.assertEqual(access(self.db + "-relay-other"),
                         (USER, GROUP, 0o660))

    def test_a_salvaged_database_belongs_to_the_owner_of_the_original(self):
        new = self.path("new.db")
        self.run_cli("doctor", self.db, "--salvage", new)
        self.assertEqual({access(path) for path in glob.glob(new + "*")},
                         {(USER, GROUP, 0o660)})

    def test_unwritable_lock_file_is_logged_and_reported_as_a_finding(self):
        lock = self.write("gw.db-housekeeper", "", 0o600)
        self.write("gw.db-relay2-main", "", 0o600)
        with open(self.path("log"), "w+", encoding="utf-8") as log:
            self.start_as_user("relay", "--config", self.ini, stderr=log)
            self.wait_for_status(link="up", pending=0)
            self.assertIn("housekeeping_failing", self.findings())
        with open(self.path("log"), encoding="utf-8") as log:
            text = log.read()
        self.assertIn(lock + ": Permission denied", text)
        self.assertIn(self.db + "-relay2-main: Permission denied", text)

    def test_permission_errors_name_the_file_and_the_reason(self):
        for suffix in ("", "-wal", "-shm"):
            for mode in (0o600, 0o644):
                with self.subTest(suffix=suffix, mode=mode):
                    path = self.db + suffix
                    os.chown(path, 0, 0)
                    os.chmod(path, mode)
                    said = self.as_user("put", self.db, "t", "-m", "x")
                    os.chown(path, USER, GROUP)
                    self.assertIn(path + ": Permission denied", said)

    def test_unwritable_directory_is_not_reported_as_a_missing_file(self):
        os.mkdir(self.path("closed"), 0o755)
        db = self.path("closed/gw.db")
        self.assertIn(db + ": Permission denied", self.as_user("init", db))

    def test_a_missing_directory_is_named_even_with_a_long_path(self):
        db = self.path("x" * 200 + "/gw.db")
        self.assertIn("x/gw.db: No such file or directory",
                      self.as_user("init", db))

    def test_error_for_a_failed_wal_write_names_the_wal_file(self):
        big = self.write("big", "x" * 60000)
        self.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        said = subprocess.run(
            ["sh", "-c", 'trap "" XFSZ; ulimit -f 80; exec "$@"', "sh",
             POSTBAG, "put", self.db, "t", "--file", big],
            capture_output=True, text=True, check=False).stderr
        self.assertIn(self.db + "-wal: File too large", said)

    def test_relay_logs_why_it_cannot_write_its_witness_and_state_files(self):
        os.mkdir(self.run_dir, 0o755)
        os.mkdir(self.db + "-witness")
        said = self.as_user("relay", "--once", "--config", self.ini)
        self.assertIn(".state: Permission denied", said)
        self.assertIn("-witness cannot be read (Is a directory)", said)
        self.assertIn("-witness cannot be written (Is a directory)", said)


class WriteAccess(ServiceUserCase):
    """A relay recovers once its write access is restored."""

    def setUp(self):
        super().setUp()
        # These tests are about a relay that has run before, so run it once
        # now. A relay's very first start is different: it already writes to
        # the database while opening it.
        self.as_user("relay", "--once", "--config", self.ini)
        self.log = self.write("log", "")
        self.wal, self.shm = self.db + "-wal", self.db + "-shm"
        self.everything = (self.db, self.wal, self.shm, self.folder)

    def set_writable(self, is_writable, *paths):
        for path in paths:
            mode = access(path)[2]
            os.chmod(path, mode | 0o220 if is_writable else mode & ~0o222)

    def start_relay(self):
        with open(self.log, "a", encoding="utf-8") as log:
            return self.start_as_user("relay", "--config", self.ini,
                                      stderr=log)

    def logged(self):
        with open(self.log, encoding="utf-8") as log:
            return log.read()

    def wait_for_denial(self, path):
        line = path + ": Permission denied: waiting for it"
        wait_for(lambda: line in self.logged(), line)

    def assert_delivers(self, relay):
        self.put("t", "later")
        self.wait_for_status(link="up", pending=0)
        self.assertIsNone(relay.poll())

    def test_relay_waits_until_the_wal_and_the_shm_file_are_writable(self):
        self.set_writable(False, self.wal, self.shm)
        relay = self.start_relay()
        self.wait_for_denial(self.wal)
        self.set_writable(True, self.wal)
        self.wait_for_denial(self.shm)
        self.assertNotIn("relaying", self.logged())
        self.set_writable(True, self.shm)
        self.assert_delivers(relay)
        self.assertEqual(self.logged().count(self.shm), 1)

    def test_relay_waits_until_the_database_directory_is_writable(self):
        self.sql("SELECT 1 FROM outbox")  # closing removes -wal and -shm
        self.assertFalse(os.path.exists(self.wal))
        self.set_writable(False, self.folder)
        relay = self.start_relay()
        wait_for(lambda: "waiting for it" in self.logged(),
                 "the relay logs that it waits")
        self.set_writable(True, self.folder)
        self.assert_delivers(relay)

    def test_relay_can_be_stopped_while_it_waits_for_write_access(self):
        self.set_writable(False, self.wal)
        relay = self.start_relay()
        self.wait_for_denial(self.wal)
        relay.terminate()
        self.assertEqual(relay.wait(DEADLINE_S), OK)

    def test_relay_with_the_once_flag_fails_if_the_wal_is_read_only(self):
        self.set_writable(False, self.wal)
        relay = self.start_as_user("relay", "--once", "--config", self.ini,
                                   stderr=subprocess.PIPE)
        self.assertIn(self.wal + ": Permission denied",
                      relay.communicate(timeout=DEADLINE_S)[1])
        self.assertEqual(relay.returncode, ERROR)

    def test_relay_exits_with_an_error_if_the_database_is_read_only(self):
        # The relay need not wait for write access, because the systemd unit
        # restarts it after the exit code ERROR.
        self.set_writable(False, *self.everything)
        self.assertEqual(self.start_relay().wait(DEADLINE_S), ERROR)
        self.assertIn(self.db + ": Permission denied", self.logged())
        self.set_writable(True, *self.everything)
        self.assert_delivers(self.start_relay())

    def test_running_relay_still_delivers_after_its_files_turn_read_only(self):
        relay = self.start_relay()
        self.assert_delivers(relay)
        self.set_writable(False, *self.everything)
        self.assert_delivers(relay)

    def test_relay_waits_for_write_access_to_the_wal_after_a_reload(self):
        relay = self.start_relay()
        self.assert_delivers(relay)
        self.set_writable(False, self.wal)
        self.config(self.port, more=PACE, base_ms=60)
        relay.send_signal(signal.SIGHUP)
        self.wait_for_denial(self.wal)
        self.set_writable(True, self.wal)
        self.assert_delivers(relay)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("skipped: not permitted: to change the owner of a file")
        sys.exit(77)
    unittest.main()
