# SPDX-License-Identifier: MIT
"""Containers and boot scripts may mount a database file, its folder or the
machine id. These tests use mount namespaces to check how Postbag reacts."""
import os
import pathlib
import subprocess
import sys
import unittest

from harness import DEADLINE_S, POSTBAG, RelayCase, wait_for

PYTHON_CLIENT = pathlib.Path(__file__).parents[3] / "port/python"
CAN_MOUNT = subprocess.run(["unshare", "--mount", "true"], check=False,
                           stderr=subprocess.DEVNULL).returncode == 0


def with_mounts(script, *command):
    return subprocess.run(
        ["unshare", "--mount", "sh", "-ec", script + '; exec "$@"', "sh",
         *command], capture_output=True, text=True, timeout=DEADLINE_S,
        check=False)


@unittest.skipUnless(CAN_MOUNT and os.path.exists("/etc/fstab"),
                     "needs a mount namespace and /etc/fstab")
class UnmountedPartition(RelayCase):
    def setUp(self):
        super().setUp()
        self.point = self.path("my data")
        os.mkdir(self.point)
        self.new = f"{self.point}/gw.db"
        escaped = self.point.replace(" ", "\\040")
        fstab = self.write("fstab", f"none {escaped}/ tmpfs nofail 0 0\n")
        self.listed = f"mount --bind {fstab} /etc/fstab"

    def test_subcommands_report_that_the_db_partition_is_not_mounted(self):
        setup = ["setup", "tcp://127.0.0.1:1", "--offline", "--remote",
                 "--name", "gw1",
                 "--config", self.path("new.ini"), "--db", self.new]
        for code, *words in ((3, "put", self.new, "t", "-m", "x"),
                             (1, *setup), (0, "init", self.new)):
            with self.subTest(words[0]):
                self.assertEqual(os.listdir(self.point), [])
                said = with_mounts(self.listed, POSTBAG, *words)
                self.assertEqual(said.returncode, code, said.stderr)
                self.assertIn(f"{self.point} is not mounted", said.stderr)
                self.assertNotIn("init creates", said.stderr)

    def test_a_mounted_partition_gets_no_warning(self):
        said = with_mounts(f"{self.listed}; mount '{self.point}'", POSTBAG,
                           "init", self.new)
        self.assertEqual((said.returncode, said.stderr), (0, ""))


@unittest.skipUnless(CAN_MOUNT, "needs a mount namespace")
class MountedFile(RelayCase):
    def setUp(self):
        super().setUp()
        os.mkdir(self.path("box"))
        self.inside = self.write("box/gw.db", "")
        self.mount = f"mount --bind {self.db} {self.inside}"

    def assert_refused(self, *command):
        before = pathlib.Path(self.db).read_bytes()
        said = with_mounts(self.mount, *command)
        self.assertEqual(said.returncode, 1, said.stderr)
        self.assertIn("mount the folder", said.stderr)
        self.assertEqual(os.listdir(self.path("box")), ["gw.db"])
        self.assertEqual(pathlib.Path(self.db).read_bytes(), before)

    def test_subcommands_refuse_a_bind_mounted_db_file_before_writing(self):
        uri = f"tcp://127.0.0.1:{self.nowhere()}"
        os.symlink(self.inside, self.path("link.db"))
        for path in (self.inside, self.path("link.db")):
            for name, *more in (["init"], ["status"], ["vacuum"],
                                ["put", "t", "-m", "x"],
                                ["relay", "--once", "--uri", uri]):
                with self.subTest(path=path, command=name):
                    self.assert_refused(POSTBAG, name, path, *more)

    def test_the_python_client_refuses_a_bind_mounted_database_file(self):
        self.assert_refused(
            "env", f"PYTHONPATH={PYTHON_CLIENT}", sys.executable, "-B", "-c",
            f"import postbag; postbag.connect({self.inside!r})")

    def test_put_accepts_a_database_in_a_bind_mounted_folder(self):
        os.mkdir(self.path("data"))
        said = with_mounts(f"mount --bind {self.folder} {self.path('data')}",
                           POSTBAG, "put", self.path("data/gw.db"), "t",
                           "-m", "x")
        self.assertEqual(said.returncode, 0, said.stderr)
        self.assertEqual(self.status()["pending"], 1)


@unittest.skipUnless(CAN_MOUNT and os.path.exists("/etc/machine-id"),
                     "needs a mount namespace and /etc/machine-id")
class MountedMachineId(RelayCase):
    def check_config(self, kernel_options):
        options = self.write("cmdline", kernel_options + "\n")
        ram = self.path("ram")
        os.makedirs(ram, exist_ok=True)
        return with_mounts(
            f"mount -t tmpfs none {ram}; echo {'a' * 32} >{ram}/id;"
            f" mount --bind {ram}/id /etc/machine-id;"
            " [ ! -d /var/lib/dbus ] || mount -t tmpfs none /var/lib/dbus;"
            f" mount --bind {options} /proc/cmdline",
            POSTBAG, "relay", "--check", "--config", self.config(
                self.nowhere(), more="[variables]\ndevice = machine-id\n"))

    def test_a_machine_id_from_the_kernel_command_line_is_accepted(self):
        for options in ("systemd.machine_id=" + "a" * 32,
                        "ro systemd.machine_id=firmware quiet"):
            said = self.check_config(options)
            self.assertEqual(said.returncode, 0, said.stderr)

    def test_a_machine_id_that_changes_at_each_boot_is_refused(self):
        for options in ("ro quiet", "rd.systemd.machine_id=firmware"):
            self.assertIn("changes at each boot",
                          self.check_config(options).stderr)


class ReplacedDatabase(RelayCase):
    def test_the_relay_exits_when_its_database_is_replaced(self):
        broker = self.broker()
        relay = self.relay(broker.port)
        wait_for(self.is_any_link_up, "the connection")
        for end in ("", "-wal", "-shm"):
            os.rename(self.db + end, self.path("old.db" + end))
        self.init()
        self.put("t", "x")
        self.assertEqual(relay.process.wait(2 * DEADLINE_S), 1)
        self.assertIn("moved, deleted or replaced", relay.err())
        self.relay(broker.port)
        self.wait_for_status(delivered=1)


if __name__ == "__main__":
    unittest.main()
