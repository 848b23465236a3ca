# SPDX-License-Identifier: MIT
# ctest: Kills prove
# ctest: Command prove NAME=backend_fleet_script
"""Tests that each message and command takes effect exactly once, although the
gateways, the broker, PostgreSQL and the back-end workers are killed.

The largest run has 100 gateways, 200,000 messages and 2,000 commands. It needs
POSTBAG_PROVE=1 and paho-mqtt 2. test_recent.py runs this file with that
version of paho-mqtt.
"""
import contextlib
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
import unittest

import backend
import fleet
import rig
from postbag_backend.mqtt.broker import CAN_DELAY_ACKS

# MESSAGES and COMMANDS are counts per gateway. KILLS says how often the
# broker, PostgreSQL and each back-end worker are killed.
GATEWAYS, MESSAGES, COMMANDS, KILLS = (
    (100, 2000, 20, 3) if rig.PROVE and CAN_DELAY_ACKS else
    (10, 600, 20, 3) if rig.PROVE or rig.FULL else (3, 60, 3, 1))
WORKERS = 3
SESSION_S = 1
WINDOW = 100 if rig.PROVE or rig.FULL else 16


class Kills(unittest.TestCase):
    def setUp(self):
        self.random = random.Random(rig.SEED)
        self.fleet = fleet.Fleet(self.enterContext(contextlib.ExitStack()),
                                 rig.COMMAND, backend.postgresql())

    def plan(self):
        """Returns the kills, session expiries and commands of the test, as
        pairs of (count, event). An event is due when the back end has
        committed more than `count` messages."""
        victims = KILLS * [self.fleet.broker, self.fleet.database,
                           *self.fleet.workers]
        events = [(self.kill, each) for each in victims + self.fleet.gateways]
        # Choose among the even-numbered gateways, which use MQTT 5.
        # expire_session needs a short session lifetime, and only an MQTT 5
        # client can set one.
        events += [(self.expire_session, each) for each
                   in self.random.sample(self.fleet.gateways[::2], KILLS)]
        events += [(self.fleet.command_each_gateway,)] * (COMMANDS - KILLS)
        self.random.shuffle(events)
        return zip(sorted(self.random.sample(
            range(self.fleet.queued * 9 // 10), len(events))), events)

    def kill(self, victim):
        victim.check()
        victim.stop()
        victim.start()

    def expire_session(self, gateway):
        """Queues commands, and stops the gateway until its session expires."""
        self.fleet.command_each_gateway()
        gateway.stop()
        time.sleep(3 * SESSION_S)
        gateway.start()

    def test_each_message_and_command_has_one_effect(self):
        self.fleet.start_broker(queue=2 * GATEWAYS * WINDOW)
        for _ in range(WORKERS):
            self.fleet.start_worker()
        for number in range(GATEWAYS):
            self.fleet.start_gateway(
                MESSAGES, "3.1.1" if number % 2 else "5", WINDOW,
                f"session_expiry_s = {SESSION_S}\n" + "\n".join(rig.LAST_LIFE))
        effects = 0
        for moment, (event, *arguments) in self.plan():
            if effects <= moment:
                effects = self.wait_for_effects(moment)
            event(*arguments)
        self.fleet.wait_until_confirmed()
        self.assertEqual(self.fleet.lost_and_doubled(), (0, 0))
        self.assertEqual(self.fleet.progress(),
                         (GATEWAYS * MESSAGES, GATEWAYS * COMMANDS))
        self.fleet.check_commands()
        self.assertEqual(self.fleet.sql("SELECT error FROM postbag_dead"), "")
        # The table postbag_sequence must stay small. The back end deletes
        # confirmed sequence numbers from it, except those in each gateway's
        # latest request for receipts.
        if rig.PROVE:
            self.assertLessEqual(
                int(self.fleet.sql("SELECT count(*) FROM postbag_sequence")),
                2 * GATEWAYS * WINDOW)
        for gateway in self.fleet.gateways:
            subprocess.run([rig.COMMAND, "verify", f"{gateway.name}.db"],
                           cwd=self.fleet.folder, check=True,
                           stdout=subprocess.DEVNULL)
        print("resent commands:", self.fleet.sql(
            "SELECT count(*) FROM postbag_command WHERE sends > 1"))

    def wait_for_effects(self, least):
        def enough():
            self.fleet.step()
            effects = self.fleet.progress()[0]
            return effects > least and effects
        return rig.wait_long(enough, f"{least} effects", self.fleet.progress,
                             fleet.PATIENCE_S)


class Command(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        os.chmod(self.folder, 0o755)
        self.command = [sys.executable, "-B", fleet.__file__, "--postbag",
                        rig.COMMAND, "--gateways=2", "--messages=50"]

    def start(self, *words):
        process = rig.Process(self.folder, "fleet", [*self.command, *words],
                              env={"TMPDIR": self.folder})
        self.addCleanup(process.clean_up)
        process.wait_out("all confirmed: 0 lost, 0 doubled", seconds=300)
        self.assertIn("100 of 100 committed", process.out())
        return process

    def assert_nothing_is_left(self, process):
        self.assertEqual(sorted(os.listdir(self.folder)),
                         ["fleet.err", "fleet.out"])
        port = process.out().splitlines()[0].rpartition(":")[2]
        self.assertFalse(rig.listens(int(port)))

    def test_the_fleet_script_ends_by_itself(self):
        process = self.start()
        self.assertEqual(process.popen.wait(rig.WAIT_S), 0)
        self.assert_nothing_is_left(process)

    def test_fleet_script_with_the_stay_flag_runs_until_it_is_stopped(self):
        process = self.start("--stay")
        self.assertEqual(process.end(), 128 + signal.SIGTERM)
        self.assert_nothing_is_left(process)


if __name__ == "__main__":
    rig.main()
