# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: prove TIMEOUT=1200 COST=100
"""Kills the firmware at its n-th write, n-th fdatasync, n-th send and so on.

n grows until the firmware finishes without being killed. Each run starts in an
empty folder, creates the tables, commits and sends messages, handles commands,
and shuts down. After the kill, a second process finishes the work.
killcheck.py lists the checks.
"""
import os
import signal
import subprocess
import time

import killfarm
import proof
import rig

KILLPOINT = os.environ.get("POSTBAG_KILLPOINT")
CALLS = ("fdatasync", "pwrite64", "pwrite64:half", "ftruncate64", "unlink",
         "rename", "send", "send:half", "recv")
# Only every STEP-th system call is a kill point. The first one is random.
STEP = 1 if rig.PROVE else 24 if rig.FULL else 60
COMMITS, COMMANDS = 4, 2
SHELL_TABLE = ("CREATE TABLE IF NOT EXISTS"
               " state(n INTEGER PRIMARY KEY, id BLOB);\n")


class Victim(killfarm.Handler):
    """Firmware whose first run is killed at a chosen system call. Its second
    run is not killed."""

    def arm(self, call, n):
        kind, _, half = call.partition(":")
        self.point = f"{kind}:{n}{':' + half if half else ''}"
        self.topics = {"gw/data": 0, "gw/reply": 0}

    def words(self):
        return [*super().words(), f"run_dir={self.folder}",
                "ack_delay_ms=20"]

    def work(self):
        return [f"work={COMMITS}"]

    def start(self, name, command, **popen):
        armed = {"LD_PRELOAD": KILLPOINT, "KILLPOINT": self.point} \
            if self.lives == 1 else {}
        # Set LD_PRELOAD through `env`. Otherwise the kill could hit setpriv,
        # which starts the command.
        super().start(name, ["env", *(f"{k}={v}" for k, v in armed.items()),
                             *command], **popen)

    def take(self, message):
        super().take(message)
        self.topics[message.topic] += 1

    def feed(self):
        if not self.commands and "inbound link: subscribed" in self.tail():
            for n in (1, 2, 2):
                self.farm.client.publish(
                    self.topic, "count", "gw/reply", f"c{n}")
            self.commands = COMMANDS

    def has_worked(self):
        return self.topics["gw/data"] >= COMMITS and \
            self.topics["gw/reply"] >= COMMANDS

    def live(self):
        """Runs the firmware until it exits. Returns True if it was killed."""
        self.start_all()
        victim, is_told = self.victims["relay"], False
        end = time.monotonic() + killfarm.STUCK_S
        while victim.poll() is None:
            self.farm.pump(0.002)
            self.feed()
            if self.has_worked() and not is_told:
                victim.send_signal(signal.SIGTERM)
                is_told = True
            if time.monotonic() > end:
                raise AssertionError(f"at {self.point}: {self.tail()}")
        del self.victims["relay"]
        if victim.returncode not in (0, -9):
            raise AssertionError(f"at {self.point}: {victim.returncode}"
                                 f" {self.tail()}")
        self.kills = self.unseen = int(victim.returncode == -9)
        return self.kills == 1


class Shell(killfarm.Relay):
    """A sqlite3 shell that puts a few messages while no relay runs. It is
    killed at a chosen write."""

    def run(self, n):
        """Runs the shell, and kills it at its n-th write. Returns False if it
        finished before that write."""
        self.start_all(work=False)
        self.end_all()
        # stdbuf makes the shell's output line-buffered, so that the kill loses
        # no line that reports a commit.
        self.start("shell", [
            "env", f"LD_PRELOAD={KILLPOINT}", f"KILLPOINT=pwrite64:{n}",
            "stdbuf", "-oL", "sqlite3", "-batch", "-bail", self.path],
            stdin=subprocess.PIPE)
        shell = self.victims.pop("shell")
        shell.communicate((SHELL_TABLE + 3 * self.TRANSACTION).encode())
        if shell.returncode not in (0, -9):
            raise AssertionError(self.tail())
        self.kills = self.unseen = int(shell.returncode == -9)
        return self.kills == 1


class TornShell(Shell):
    TRANSACTION = killfarm.TORN


class Syscalls(rig.Case):
    def at(self, farm, call, n):
        farm.made += 1
        site = Victim(farm, farm.made)
        site.arm(call, n)
        self.addCleanup(site.clean_up)
        farm.sites[site.name] = site
        was_killed = site.live()
        if os.path.exists(site.path):
            site.look(just_killed=was_killed)
        try:
            farm.retire(site)
        except AssertionError as error:
            raise AssertionError(f"killed at {site.point}") from error
        if site.complaints:
            print(f"  killed at {site.point}:", flush=True)
        return was_killed

    def test_guarantees_hold_after_a_kill_at_any_system_call(self):
        farm = killfarm.Farm(self, (), 0)
        counts = {}
        for call in CALLS:
            n = first = self.random.randint(1, min(STEP, 4))
            while self.at(farm, call, n):
                counts[call] = counts.get(call, 0) + 1
                n += STEP if n > first or STEP < 10 else self.random.randint(
                    STEP // 2, STEP)
        self.assertEqual(farm.finish(), {})
        print(" ", ", ".join(f"{n} at {call}" for call, n in counts.items()),
              flush=True)
        for call in ("fdatasync", "pwrite64", "send", "recv"):
            self.assertIn(call, counts)
        proof.say("F14_syscall", sum(counts.values()),
                  (0, 0) if STEP == 1 else (rig.SEED, rig.SEED))

    def write_by_write(self, kind):
        """Kills the shell at each of its writes in turn. Returns the number of
        kills, and how many of them separated a state row from its message."""
        farm = killfarm.Farm(self, (), 0)
        kills = torn = 0
        for n in range(1, 10000, 1 if rig.FULL else 3):
            farm.made += 1
            site = kind(farm, farm.made)
            self.addCleanup(site.clean_up)
            if not site.run(n):
                break
            site.look(just_killed=True)
            kills += 1
            torn += any(what == "torn" for what, _, _ in site.complaints)
        return kills, torn

    def test_plain_sql_put_is_atomic_after_a_kill_at_any_write(self):
        kills, torn = self.write_by_write(Shell)
        self.assertGreater(kills, 3)
        self.assertEqual(torn, 0)
        proof.say("F14_syscall", kills)

    def test_check_detects_state_and_message_committed_separately(self):
        kills, torn = self.write_by_write(TornShell)
        proof.control("F14_syscall", "two_transactions", torn, kills)
        self.assertGreater(torn, 0)


if __name__ == "__main__":
    rig.need("mosquitto", "setpriv", "sqlite3", "stdbuf")
    rig.main()
