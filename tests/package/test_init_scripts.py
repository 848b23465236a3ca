# SPDX-License-Identifier: MIT
"""Tests the init scripts for BusyBox and for OpenWrt's procd, with the real
relay.

    test_init_scripts.py POSTBAG

Mocks replace procd, `logger`, `sleep` and the mount tables. Another test,
musl_guest, runs the BusyBox script without mocks.
"""
import contextlib
import os
import pwd
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

DIST = Path(__file__).resolve().parents[2] / "port/dist"
BUSYBOX = DIST / "busybox/S60postbag"
PROCD = DIST / "openwrt/postbag.init"
# A mock of OpenWrt's rc.common. It prints each procd_* call that the init
# script makes, with tabs between the words.
RC_COMMON = r"""
for name in open_instance set_param close_instance send_signal; do
    eval "procd_$name() { printf '%s\t' $name \"\$@\"; echo; }"
done
start() { start_service; }
# Like procd, the default sees only the supervisor.
status_service() { echo running; }
initscript=$1
. "$1"
shift
"$@"
"""


def supervisor_of(script):
    text = script.read_text()
    return text[text.index("# ---- The super"):text.index("# ---- End of")]


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="postbag init-")).resolve()
        self.addCleanup(shutil.rmtree, self.folder)
        for name in "bin", "etc", "run", "data":
            (self.folder / name).mkdir()
        self.log = self.write("log", "")
        self.write("bin/logger", f'#!/bin/sh\necho "$2 $4 $6" >>"{self.log}"')
        self.write("bin/sleep", '#!/bin/sh\ncase $1 in 1) set 0.1;;'
                   f' 5) set 0.01;; esac; exec {shutil.which("sleep")} "$1"')
        self.env = {"PATH": f"{self.folder}/bin:{os.environ['PATH']}",
                    "POSTBAG": POSTBAG,
                    "POSTBAG_CONFIGS": f"{self.folder}/etc",
                    "POSTBAG_RUN": f"{self.folder}/run"}
        self.db = self.folder / "data/a.db"

    def write(self, name, text):
        new = self.folder / "new"
        new.write_text(text)
        new.chmod(0o755)
        return new.rename(self.folder / name)

    def install(self, script):
        text = script.read_text()
        for path, mock in (("/etc/fstab", "fstab"), ("/proc/mounts", "mounts"),
                           ("/etc/config/fstab", "uci")):
            text = text.replace(f" {path} |", f" '{self.folder}/{mock}' |")
        self.script = self.write("postbag", text)

    def configure(self, name="gateway", more="", db=None):
        self.write(f"etc/{name}.ini",
                   f"[postbag]\ndb = {db or self.db}\nrun_dir = none\n{more}\n"
                   "[mqtt]\nuri = tcp://127.0.0.1:1\n")

    def mock_relay(self, script):
        self.env["POSTBAG"] = str(self.write(
            "bin/relay", f'#!/bin/sh\n[ -z "$4" ] || exit 0\n{script}'))

    def wait_for_log(self, text, count=1):
        end = time.monotonic() + 60
        while self.log.read_text().count(text) < count:
            self.assertLess(time.monotonic(), end, self.log.read_text())
            time.sleep(0.01)

    def relay_pid(self):
        return int((self.folder / "run/postbag-gateway.pid").read_text())


class BusyBox(Case):
    def setUp(self):
        super().setUp()
        self.install(BUSYBOX)
        self.addCleanup(self.service, "stop")

    def service(self, verb, code=0):
        done = subprocess.run([self.script, verb], env=self.env, timeout=60,
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_start_status_restart_and_stop_act_on_every_relay(self):
        self.configure()
        self.configure("b", db=self.folder / "data/b.db")
        self.assertIn("gateway: stopped", self.service("status", 3))
        self.service("start")
        self.service("start")
        self.wait_for_log("postbag-gateway daemon.5 relaying")
        self.wait_for_log("postbag-b daemon.5 relaying")
        self.assertEqual(self.service("status"),
                         "b: running\ngateway: running\n")
        self.service("restart")
        self.wait_for_log("relaying", 4)
        pid = self.relay_pid()
        (self.folder / "etc/b.ini").unlink()
        self.service("stop")
        self.wait_for_log("stopped", 4)
        self.assertFalse(Path(f"/proc/{pid}").exists())
        self.assertEqual(list((self.folder / "run").iterdir()), [])

    def test_a_crashed_relay_is_restarted(self):
        self.configure()
        self.service("start")
        self.wait_for_log("relaying")
        os.kill(self.relay_pid(), signal.SIGKILL)
        self.wait_for_log("relaying", 2)

    def test_relay_keeps_running_if_a_reload_reports_an_invalid_config(self):
        self.configure()
        self.service("start")
        self.wait_for_log("relaying")
        pid = self.relay_pid()
        self.configure(more="colour = red")
        self.assertIn("colour", self.service("reload", 2))
        self.wait_for_log("daemon.3 continuing with the old configuration")
        self.assertEqual(self.relay_pid(), pid)

    def test_relay_starts_once_its_configuration_file_appears(self):
        self.service("start")
        self.wait_for_log("etc/gateway.ini")
        self.assertIn("waiting to start", self.service("status", 1))
        self.configure()
        self.wait_for_log("relaying")

    def test_relay_with_an_invalid_config_is_restarted_ever_more_slowly(self):
        self.configure(more="colour = red")
        self.service("start")
        self.wait_for_log("exited with 2; next start in 240 s")
        self.assertEqual(self.log.read_text().count("start in 5 s"), 11)
        self.assertRegex(self.log.read_text(), "daemon.3 .*colour")
        self.configure()
        self.service("reload")
        self.wait_for_log("relaying")

    def test_relay_is_not_restarted_if_its_exit_code_reports_damage(self):
        self.configure()
        self.mock_relay("echo began; exit 6")
        self.service("start")
        self.wait_for_log("exited with 6")
        self.service("status", 1)
        self.service("stop")
        self.assertEqual(self.log.read_text().count("began"), 1)

    def test_a_relay_that_does_not_stop_is_killed(self):
        self.configure()
        self.mock_relay("trap '' TERM; echo began; exec sleep 600")
        self.write("bin/sleep", '#!/bin/sh\n[ "$1" = 1 ] ||'
                   f' exec {shutil.which("sleep")} "$1"')
        self.service("start")
        self.wait_for_log("began")
        relay = os.pidfd_open(self.relay_pid())
        self.addCleanup(os.close, relay)
        self.service("stop")
        self.assertTrue(select.select([relay], [], [], 60)[0])

    def test_restart_does_not_kill_the_process_named_in_a_stale_pid_file(self):
        self.configure()
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
            self.write("run/postbag-gateway.supervisor", str(other.pid))
            self.service("restart")
            self.wait_for_log("relaying")
        self.assertEqual(other.returncode, 0)

    def assert_waits_for_the_partition(self):
        point = str(self.db.parent).replace(" ", r"\040")
        self.write("mounts", f"/dev/a / ext4\n/dev/c {point}2 ext4\n")
        self.service("start")
        self.wait_for_log(f"waiting for the mount of {self.db.parent}\n")
        self.assertFalse(self.db.exists())
        self.write("mounts", f"/dev/a / ext4\n/dev/b {point} ext4\n")
        self.wait_for_log("relaying")
        self.assertEqual(self.log.read_text().count("waiting for the"), 1)

    def test_relay_waits_for_the_mount_of_a_partition_in_fstab(self):
        (self.folder / "link").symlink_to("data")
        self.configure(db=f'"{self.folder}/link/a.db" # on /dev/b')
        folder = str(self.folder).replace(" ", r"\040")
        self.write("fstab", f"/dev/a / ext4\n#/dev/old {folder} ext4\n"
                   f"/dev/d {folder}/dat ext4\n/dev/b {folder}/data/ ext4\n")
        self.assert_waits_for_the_partition()

    def test_relay_waits_for_the_mount_of_a_partition_in_openwrts_fstab(self):
        self.configure()
        self.write("uci", "config 'mount'\n"
                   f"\toption\ttarget\t'{self.db.parent}'\n")
        self.assert_waits_for_the_partition()

    @unittest.skipUnless(os.geteuid() == 0, "not permitted: setuid")
    def test_the_relay_runs_as_the_named_user_or_not_at_all(self):
        self.folder.chmod(0o755)
        self.configure()
        self.mock_relay('echo "uid $(id -u)"; exit 6')
        self.write("etc/gateway.user", "no-such-user\n")
        self.service("start")
        self.wait_for_log("next start in 240 s")
        self.assertNotIn("uid 0", self.log.read_text())
        self.write("etc/gateway.user", "nobody\n")
        self.service("reload")
        self.wait_for_log(f"uid {pwd.getpwnam('nobody').pw_uid}")


class Procd(Case):
    def setUp(self):
        super().setUp()
        self.install(PROCD)

    def requests(self, *words, code=0):
        done = subprocess.run(
            ["sh", "-u", "-c", RC_COMMON, "rc.common", self.script, *words],
            check=False, capture_output=True, text=True, timeout=60,
            env=self.env)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return [line.removesuffix("\t").split("\t")
                for line in done.stdout.splitlines()]

    def test_both_scripts_are_executable_and_share_their_supervisor_code(self):
        self.assertTrue(os.access(PROCD, os.X_OK))
        self.assertTrue(os.access(BUSYBOX, os.X_OK))
        self.assertEqual(supervisor_of(PROCD), supervisor_of(BUSYBOX))

    def test_each_configuration_file_gets_a_procd_instance(self):
        for name in "a.ini", "b.ini", "b.ini.old":
            self.write(f"etc/{name}", "")
        requests = self.requests("start_service")
        self.assertEqual([r[1] for r in requests if r[0] == "open_instance"],
                         ["a", "b"])
        self.assertEqual(
            requests.count(["set_param", "term_timeout", "30"]), 2)
        self.assertEqual(requests.count(["close_instance"]), 2)

    def test_reload_sends_the_relay_a_signal_even_if_no_config_changed(self):
        self.configure()
        self.assertIn(["send_signal", "postbag"],
                      self.requests("reload_service"))

    @contextlib.contextmanager
    def instance(self):
        params = {r[1]: r[2:] for r in self.requests("start_service")
                  if r[0] == "set_param"}
        env = dict(pair.split("=", 1) for pair in params["env"])
        with subprocess.Popen(params["command"],
                              env={"PATH": self.env["PATH"], **env}) as child:
            try:
                yield
            finally:
                child.terminate()

    def test_procd_service_logs_each_event_at_the_right_syslog_priority(self):
        with self.instance():
            self.wait_for_log("daemon.4 waiting for")
            self.configure()
            self.wait_for_log("daemon.5 relaying")
        self.wait_for_log("daemon.5 stopped")

    def test_status_says_whether_the_relay_runs(self):
        def status(code, *name):
            return self.requests("status_service", *name, code=code)[0][0]

        with self.instance():
            self.wait_for_log("waiting for")
            self.assertIn("gateway: waiting to start", status(1))
            self.configure()
            self.wait_for_log("relaying")
            self.assertEqual(status(0), "running")
            self.configure("b")
            self.assertEqual(status(3), "b: stopped")
            self.assertEqual(status(0, "gateway"), "running")
        self.assertEqual(status(3, "gateway"), "gateway: stopped")


if __name__ == "__main__":
    POSTBAG = sys.argv.pop(1)
    unittest.main(verbosity=2)
