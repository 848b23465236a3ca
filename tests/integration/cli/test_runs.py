# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests of `exec` programs that kill or stop the relay that runs them, and of
child processes that such programs leave behind."""
import collections
import contextlib
import glob
import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest
import uuid
from unittest import mock

from consumer_case import ENGINE, ConsumerCase, section
from harness import DEADLINE_S, POSTBAG, USAGE, wait_for
import rig
from test_exec import is_running

EXAMPLES = pathlib.Path(__file__).parents[3] / "boards/host/examples"
LONG = unittest.skipUnless(rig.FULL, "runs with POSTBAG_FULL=1")
# A shell loop that waits for the file "go". It also ends when the test's
# cleanup removes gw.db, so that no process outlives the test.
LOOP = "while [ -e gw.db -a ! -e go ]; do sleep 0.05; done"
NEW_BOOT = "wc -l <reboots >boot_id; "
SECOND_BOOT = "[ $(wc -l <reboots) = 1 ] || echo second >boot_id; "
SUBREAPER = ("import ctypes, os, sys; ctypes.CDLL(None).prctl(36, 1, 0, 0, 0);"
             " os.execv(sys.argv[1], sys.argv[1:])")


class Case(ConsumerCase):
    def start(self, *sections):
        self.sections = ENGINE + "".join(sections)
        super().start(*sections)

    def restart(self):
        """Waits for the relay to end, and starts a new one."""
        self.running.process.wait(DEADLINE_S)
        self.running = self.relay(self.mosquitto.port, more=self.sections)


class Attempts(Case):
    def ends_relay(self, how):
        return self.script("a", f"""echo $POSTBAG_ID.$POSTBAG_ATTEMPT >>runs
            [ $POSTBAG_ID = warm ] || {{ kill -{how} $PPID; {LOOP}; }}""")

    def test_attempt_is_counted_even_if_the_program_kills_the_relay(self):
        self.start(section("a", self.ends_relay("KILL"), "max_attempts = 3"))
        self.send("a", "warm")
        self.send("a", "c")
        for _ in range(3):
            self.restart()
        self.wait_for_inbox("state, attempts", ("done", 1), ("dead", 3))
        self.assertEqual(self.read("runs"), b"warm.1\nc.1\nc.2\nc.3\n")

    def test_relay_crash_adds_an_attempt_only_to_the_running_command(self):
        self.start(section("a", self.ends_relay("KILL")))
        self.send("a", "warm")
        self.send("a", "c")
        self.running.process.wait(DEADLINE_S)
        self.wait_for_inbox("state, attempts", ("done", 1), ("due", 1))

    def at_most_once(self, how):
        self.start("reply_dead = 1\n",
                   section("a", self.ends_relay(how), "max_attempts = 1"),
                   section("b", "false"))
        self.send("a", "warm", reply_to=None)
        self.send("a", "c")
        self.restart()
        self.assertEqual(self.wait_for_replies(1)[0].property("status"),
                         "failed")
        self.send("b", "d")
        self.wait_for_inbox("state, attempts",
                            ("done", 1), ("dead", 1), ("dead", 2))
        self.assertEqual(self.read("runs"), b"warm.1\nc.1\n")

    def test_max_attempts_1_prevents_a_rerun_after_the_relay_is_killed(self):
        self.at_most_once("KILL")

    @LONG
    def test_max_attempts_1_prevents_a_rerun_after_the_relay_is_stopped(self):
        self.at_most_once("TERM")

    def test_max_attempts_is_refused_for_a_consumer_without_exec(self):
        self.refused(USAGE, "max_attempts needs exec", "relay", "--check",
                     "--config", self.config(
                         1, more=section("a", more="max_attempts = 1")))


class Overlap(Case):
    def start_with_child(self, prefix, more=""):
        """Sends a command whose first run starts a child that ignores SIGTERM.
        Returns the child's pid. A retry of the command replies with the
        child's process state from /proc, which shows whether the child is
        still alive."""
        child = self.script("child", f"trap '' TERM; echo $$ >pid; {LOOP}")
        self.start(section("a", self.script("a", f"""
            if [ -e pid ]; then cut -d' ' -f3 /proc/$(cat pid)/stat; exit 0; fi
            echo $$ >leader; {prefix} {child}; exit 1"""), more))
        self.send("a", "1")
        return int(wait_for(lambda: self.read("pid"), "the child"))

    def assert_retry_ran_alone(self):
        self.assertIn(self.wait_for_replies(1)[0].payload, (b"", b"Z\n"))

    def crash_beside(self, prefix):
        self.start_with_child(prefix)
        self.running.kill()
        self.restart()
        self.assert_retry_ran_alone()

    def test_after_a_relay_crash_the_old_child_is_killed_before_a_retry(self):
        self.crash_beside("")

    def test_child_with_its_own_process_group_and_no_env_vars_is_ended(self):
        self.crash_beside("env -i timeout 600")

    def test_child_of_a_killed_program_is_ended_before_the_retry(self):
        self.start_with_child("")
        os.kill(int(self.read("leader")), signal.SIGKILL)
        self.assert_retry_ran_alone()

    @LONG
    def test_exec_timeout_also_ends_a_child_in_another_process_group(self):
        self.start_with_child("timeout 600", "exec_timeout_ms = 1s")
        self.assert_retry_ran_alone()

    def test_retry_waits_for_a_child_process_that_has_called_setsid(self):
        pid = self.start_with_child("setsid -w")
        self.running.kill()
        self.restart()
        self.wait_for_log("waiting for it")
        self.assertTrue(is_running(pid))
        self.wait_for_inbox("state, attempts", ("due", 1))
        self.write("go", "")
        self.assert_retry_ran_alone()

    @LONG
    def test_daemon_started_by_an_exec_handler_survives_a_retry(self):
        pid = self.start_with_child("setsid -w", "exec_timeout_ms = 1s")
        self.wait_for_replies(1)
        self.wait_for_log("taken for a daemon")
        self.assertTrue(is_running(pid))

    def test_background_process_of_a_finished_command_is_not_killed(self):
        self.start(section("a", self.script(
            "a", f"({LOOP}) >/dev/null 2>&1 & printf $!")))
        self.send("a", "1")
        pid = int(self.wait_for_replies(1)[0].payload)
        self.wait_for_status(pending=0)
        self.running.kill()
        self.restart()
        self.send("a", "2")
        self.wait_for_inbox("state", ("done",), ("done",))
        self.assertTrue(is_running(pid))

    def test_second_relay_does_not_run_a_command_that_is_running(self):
        self.start(section("a", self.script(
            "a", f"echo $POSTBAG_ATTEMPT >>runs; {LOOP}")))
        self.send("a", "1")
        wait_for(lambda: self.read("runs"), "the program starts")
        standby = self.relay(self.mosquitto.port, "gw2", more=self.sections)
        wait_for(lambda: "relaying" in standby.log_text(), "the standby")
        # By the time the standby has stopped, it has looked at least once for
        # a command to run. So it had the chance to run this one.
        standby.stop()
        self.write("go", "")
        self.wait_for_inbox("state, attempts", ("done", 1))
        self.assertEqual(self.read("runs"), b"1\n")

    def test_unusable_lock_file_is_logged_and_uses_no_attempt(self):
        self.start(section("a", "true"))
        self.send("a", "1")
        self.wait_for_replies(1)
        path, = glob.glob(self.db + "-exec-*")
        os.remove(path)
        os.mkdir(path)
        self.send("a", "2")
        self.wait_for_log("Is a directory")
        os.rmdir(path)
        self.wait_for_inbox("state, attempts", ("done", 1), ("done", 1))


class Orphans(Case):
    def assert_reaps(self, *prefix):
        popen = subprocess.Popen

        def wrapped(command, **options):
            return popen([*prefix, *command] if command[0] == POSTBAG
                         else command, **options)
        with mock.patch.object(subprocess, "Popen", wrapped):
            self.start(section("a", self.script(
                "a", f"({LOOP}) >/dev/null 2>&1 & exit $((65 * POSTBAG_ID))")))
        relay = self.running.process.pid
        if prefix[0] == "unshare":
            relay, = self.children(relay)
        self.send("a", "0")
        self.send("a", "1")
        self.wait_for_inbox("state, attempts", ("done", 1), ("dead", 1))
        self.assertEqual(len(self.children(relay)), 2)
        self.write("go", "")
        wait_for(lambda: not self.children(relay), "no zombies")
        os.kill(relay, signal.SIGTERM)
        self.assertEqual(self.running.process.wait(DEADLINE_S), 0)

    def children(self, parent):
        found = []
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                fields = (path / "stat").read_bytes().rpartition(b") ")[2]
                if fields.split()[1:2] == [b"%d" % parent]:
                    found.append(int(path.name))
        return found

    def test_a_relay_that_is_a_subreaper_reaps_orphans(self):
        self.assert_reaps(sys.executable, "-c", SUBREAPER)

    def test_a_relay_that_is_process_1_reaps_orphans(self):
        unshare = ["unshare", "--map-root-user", "--pid", "--kill-child",
                   "--mount-proc"]
        if subprocess.run([*unshare, "true"], check=False).returncode:
            self.skipTest("not permitted: unshare --pid")
        self.assert_reaps(*unshare)


class Recipes(Case):
    """Tests of the example scripts reboot.sh and update.sh. A mock replaces
    the reboot: it ends the relay and changes the file with the boot id."""

    def start_recipe(self, name, *arguments, reboot):
        self.write("boot_id", "first\n")
        mock_reboot = self.script("mock_reboot", f"""echo x >>reboots
            until [ -s relay -o ! -e gw.db ]; do sleep 0.05; done
            relay=$(cat relay); {reboot}""")
        self.start(section("a", " ".join([
            "env", "BOOT_ID_FILE=" + self.path("boot_id"),
            str(EXAMPLES / name), *arguments, mock_reboot]),
            "max_attempts = 4"))
        self.write("relay", str(self.running.process.pid))

    def after_end(self):
        """Waits for the relay to end, and starts a new one. Then writes the
        new pid to the file "relay", which the next mock reboot waits for."""
        self.running.process.wait(DEADLINE_S)
        os.remove(self.path("relay"))
        self.restart()
        self.write("relay", str(self.running.process.pid))

    def test_reboot_script_replies_only_after_the_restart(self):
        """The mock reboot sends SIGTERM to reboot.sh as well as to the relay,
        as an init system does."""
        self.start_recipe("reboot.sh", reboot=NEW_BOOT + "kill $relay $PPID")
        for count in (1, 2):
            self.send("a", str(count))
            self.running.process.wait(DEADLINE_S)
            self.assertEqual(len(self.replies.messages()), count - 1)
            self.after_end()
            self.assertEqual(self.wait_for_replies(count)[-1].payload,
                             b"rebooted")
            self.assertEqual(self.read("reboots"), count * b"x\n")

    def test_reboot_script_does_not_mistake_a_relay_crash_for_a_reboot(self):
        self.start_recipe("reboot.sh", reboot=SECOND_BOOT + "kill -9 $relay")
        self.send("a", "1")
        self.after_end()
        self.after_end()
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"rebooted")
        self.wait_for_inbox("state, attempts", ("done", 3))

    def update(self, reboot):
        version = self.write("version", "1.0\n")
        installer = self.script("install", "echo $1 >>slot; echo noise")
        self.start_recipe("update.sh", version, installer,
                          reboot=reboot + "kill -9 $relay")
        self.send("a", "0", b"--force")
        self.wait_for_inbox("state", ("dead",))
        self.send("a", "1", b"2.0")
        self.after_end()

    def assert_result(self, status, version):
        self.assertEqual(json.loads(self.wait_for_replies(1)[0].payload),
                         {"status": status, "version": version})
        self.assertEqual(self.read("slot"), b"2.0\n")

    def test_update_script_replies_once_the_new_version_has_booted(self):
        self.update(NEW_BOOT + "cp slot version; ")
        self.assert_result("updated", "2.0")

    def test_update_is_reported_as_rolled_back_if_the_old_version_boots(self):
        self.update(SECOND_BOOT)
        self.after_end()
        self.assert_result("rolled back", "1.0")


class QueuedRecipes(Case):
    """Tests of reboot.sh and update.sh with several commands queued.

    The test runs the scripts itself, without a relay, to choose their order.
    `sync`, `sleep`, the installer and the reboot are mocks. The mock `sleep`
    ends the script at once, as a shutdown would. The mock reboot fails if it
    is called twice in one boot."""

    def setUp(self):
        super().setUp()
        self.attempts = collections.Counter()
        self.script("sync", "")
        self.script("sleep", "exit 143")
        self.script("reboot", "mkdir down")
        self.script("install", "[ ! -e broken ] && echo $1 | tee slot >>log")
        self.write("slot", "1\n")
        self.boot()

    def boot(self):
        self.write("boot_id", f"{uuid.uuid4()}\n")
        self.write("version", self.read("slot").decode())
        with contextlib.suppress(FileNotFoundError):
            os.rmdir(self.path("down"))

    def attempt(self, arrival, version=None):
        """Runs reboot.sh for the command with this arrival number, or
        update.sh if `version` is given. Returns the script's output if it
        succeeds, and otherwise its exit code."""
        self.attempts[arrival] += 1
        words = ([EXAMPLES / "reboot.sh"] if version is None else
                 [EXAMPLES / "update.sh", "version", "./install"])
        done = subprocess.run(
            [*words, "./reboot"], input=version or "", text=True, check=False,
            capture_output=True, cwd=self.folder, timeout=DEADLINE_S, env={
                "PATH": f"{self.folder}:{os.environ['PATH']}",
                "BOOT_ID_FILE": "boot_id", "POSTBAG_DB": self.db,
                "POSTBAG_ARRIVAL": str(arrival), "POSTBAG_ID_HEX": "61",
                "POSTBAG_ATTEMPT": str(self.attempts[arrival])})
        return done.returncode or done.stdout

    def result(self, arrival, version):
        return tuple(json.loads(self.attempt(arrival, version)).values())

    def test_one_reboot_completes_several_waiting_reboot_commands(self):
        self.assertEqual([self.attempt(n) for n in (1, 11, 1, 2)], 4 * [143])
        self.boot()
        self.assertEqual([self.attempt(n) for n in (1, 2, 11, 1, 3)],
                         4 * ["rebooted"] + [143])

    def test_queued_updates_are_installed_in_order_with_one_reboot_each(self):
        for arrival, version in (1, "2"), (2, "3"), (3, "1"), (1, "2"):
            self.assertEqual(self.attempt(arrival, version), 143)
        self.boot()
        self.assertEqual(self.result(1, "2"), ("updated", "2"))
        for arrival, version in (2, "3"), (3, "1"):
            self.assertEqual(self.attempt(arrival, version), 143)
            self.boot()
            self.assertEqual(self.result(arrival, version),
                             ("updated", version))
        self.assertEqual(self.read("log"), b"2\n3\n1\n")

    def test_retry_of_a_failed_update_does_not_undo_a_later_update(self):
        self.write("broken", "")
        self.assertEqual(self.attempt(1, "2"), 1)
        os.remove(self.path("broken"))
        self.assertEqual(self.attempt(2, "3"), 143)
        self.boot()
        self.assertEqual(self.result(1, "2"), ("superseded", "3"))
        self.assertEqual(self.result(2, "3"), ("updated", "3"))
        self.assertEqual(self.read("log"), b"3\n")


if __name__ == "__main__":
    unittest.main()
