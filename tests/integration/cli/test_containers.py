# SPDX-License-Identifier: MIT
"""Tests `postbag` subcommands that run in a different container from the
relay.  The containers are simulated with namespaces."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
import uuid

from harness import DEADLINE_S, OK, POSTBAG, RelayCase, wait_for

ROOT = pathlib.Path(__file__).parents[3]
UNSHARE = ["unshare", "--mount", "--pid", "--mount-proc", "--uts", "--ipc",
           "--time", "--kill-child"]
CAN_UNSHARE = os.path.exists("/etc/machine-id") and subprocess.run(
    [*UNSHARE, "--net", "true"], check=False,
    stderr=subprocess.DEVNULL).returncode == 0
DAYS = 9 * 86400
BOOT_ID = "/proc/sys/kernel/random/boot_id"


@unittest.skipUnless(CAN_UNSHARE, "needs namespaces and /etc/machine-id")
class Containers(RelayCase):
    def setUp(self):
        super().setUp()
        os.chmod(self.folder, 0o755)
        os.mkdir(self.path("box"))
        self.inside = self.path("box/gw.db")
        self.place = [self.inside, "--run-dir", self.path("box/run")]

    def container(self, *command, ahead_s=0, has_network=False, script=":",
                  options="rw"):
        """Returns a command line that runs `command` in a mock container.
        Inside, the test's folder is also mounted on its own subfolder
        "box"."""
        machine = self.write(uuid.uuid4().hex, uuid.uuid4().hex + "\n")
        return [*UNSHARE, f"--boottime={ahead_s}", f"--monotonic={ahead_s}",
                *([] if has_network else ["--net"]), "sh", "-ec",
                f"mount -o bind,{options} {self.folder} {self.path('box')};"
                f" mount --bind {machine} /etc/machine-id;"
                f' echo other >/proc/sys/kernel/hostname; {script}; exec "$@"',
                "sh", *command]

    def output(self, *command, code=OK, **kind):
        said = subprocess.run(
            self.container(*command, **kind), capture_output=True, text=True,
            timeout=DEADLINE_S, check=False)
        self.assertEqual(said.returncode, code, said.stdout + said.stderr)
        return said.stdout

    def start_relay(self):
        self.put("t", "x")
        self.relay(self.broker().port)
        self.wait_for_status(link="up", pending=0)

    def assert_healthy(self, place, command=(POSTBAG,), **kind):
        def tool(name, *more):
            return self.output(*command, name, *place, *more, **kind)
        self.assertIn("POSTBAG OK", tool("check"))
        seen, = json.loads(tool("status", "-o", "json"))["destinations"]
        self.assertEqual((seen["link"], seen["lease"]), ("up", "valid"))
        self.assertRegex(tool("metrics"), r"(?m)^postbag_connected\S* 1$")
        self.assertRegex(tool("doctor"), "broker of main: MQTT 5")

    def test_tools_in_another_container_report_a_healthy_relay(self):
        self.start_relay()
        same_path = [self.db, "--run-dir", self.run_dir]
        # Prepare a different boot id, because LXC and systemd-nspawn give each
        # container its own.
        boot = self.write("boot", f"{uuid.uuid4()}\n")
        # Run a copy of postbag, because user 4711 may have no access to the
        # build tree.
        stranger = ("setpriv", "--reuid=4711", f"--regid={os.getegid()}",
                    "--clear-groups", shutil.copy(POSTBAG, self.folder))
        with self.subTest("another path"):
            self.assert_healthy(self.place)
        with self.subTest("another boot time"):
            self.assert_healthy(same_path, ahead_s=DAYS)
        with self.subTest("another boot id"):
            self.assert_healthy(
                same_path, script=f"mount --bind {boot} {BOOT_ID}")
        with self.subTest("another user of the group, who may only read"):
            self.assert_healthy(self.place, stranger, options="ro")

    def test_error_for_a_missing_boot_id_names_the_file(self):
        """systemd's ProcSubset=pid hides the file like this."""
        for words in (("relay", "--once", "--config",
                       self.config(self.nowhere())),
                      ("put", self.db, "t", "-m", "x"), ("status", self.db)):
            said = subprocess.run(
                self.container(POSTBAG, *words,
                               script="mount -t tmpfs none /proc/sys"),
                capture_output=True, text=True, timeout=DEADLINE_S,
                check=False)
            self.assertNotEqual(said.returncode, OK)
            self.assertIn(BOOT_ID, said.stderr)

    def test_check_in_a_container_reports_an_offline_or_killed_relay(self):
        relay = self.relay(self.nowhere())
        check = (POSTBAG, "check", *self.place, "--offline", "1s")
        wait_for(lambda: "not connected" in self.run_cli(
            "check", self.db, "--run-dir", self.run_dir, *check[-2:]).out,
            "the warning")
        self.assertRegex(self.output(*check, code=2, ahead_s=DAYS),
                         r"not connected for [\d.]+ ?s ")
        relay.process.kill()
        relay.process.wait()
        self.assertIn("no relay is running", self.output(*check, code=2))

    def test_state_file_of_another_database_at_the_same_path_is_ignored(self):
        os.mkdir(self.path("other"))
        self.ok("init", self.path("other/gw.db"))
        config = self.write("other.ini", (
            f"[postbag]\ndb = {self.inside}\nrun_dir = {self.run_dir}\n"
            f"[mqtt]\nuri = tcp://127.0.0.1:{self.nowhere()}\n"))
        other = subprocess.Popen(self.container(
            POSTBAG, "relay", "--config", config,
            script=f"mount --bind {self.path('other')} {self.path('box')}"),
            stderr=subprocess.DEVNULL)
        self.addCleanup(other.wait)
        self.addCleanup(other.kill)
        self.start_relay()
        wait_for(lambda: sum(
            "role=owner" in path.read_text() for path in
            pathlib.Path(self.run_dir).glob("*.state")) == 2, "both states")
        self.assertIn('"link":"up"', self.output(
            POSTBAG, "status", *self.place, "-o", "json").replace(" ", ""))

    def test_check_accepts_a_database_that_the_relay_opened_in_dev_shm(self):
        ram = tempfile.mkdtemp(dir="/dev/shm")
        self.addCleanup(shutil.rmtree, ram)
        self.db = ram + "/gw.db"
        self.init()
        self.start_relay()
        self.assertIn("POSTBAG OK", self.output(
            POSTBAG, "check", "/mnt/gw.db", "--run-dir", self.run_dir,
            script=f"mount --bind {ram} /mnt"))

    def test_messages_do_not_expire_early_in_another_time_namespace(self):
        self.put("t", "x", "--ttl", "1h")
        self.output(POSTBAG, "put", self.inside, "t", "-m", "x", "--ttl", "1h",
                    ahead_s=DAYS)
        self.output(
            "env", f"PYTHONPATH={ROOT}/port/python", sys.executable, "-Bc",
            f"import postbag; db = postbag.connect({self.inside!r})\n"
            "with postbag.transaction(db):\n"
            "    postbag.put(db, 't', 'x', ttl_ms=3600000)", ahead_s=2 * DAYS)
        self.output(POSTBAG, "relay", "--once", "--config",
                    self.config(self.broker().port), ahead_s=3 * DAYS,
                    has_network=True)
        self.assertEqual(self.status()["delivered"], 3)


if __name__ == "__main__":
    unittest.main()
