# SPDX-License-Identifier: MIT
"""Gateways, three workers and PostgreSQL lose nothing through random kills.

With POSTBAG_PROVE=1 there are 100 gateways and 200,000 messages.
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

import proof
import rig
from proof import fleet

GATEWAYS, MESSAGES = (100, 2000) if rig.PROVE else (10, 600)
WORKERS = 3
WINDOW = 100


class Kills(unittest.TestCase):
    def setUp(self):
        self.random = random.Random(rig.SEED)
        stack = self.enterContext(contextlib.ExitStack())
        # PostgreSQL is not killed, so its syncs would only cost time.
        self.fleet = fleet.Fleet(stack, rig.COMMAND,
                                 fleet.start_postgresql(stack, "--fsync=off"))

    def plan(self):
        """(number of effects, process): kills follow progress, not time."""
        victims = [self.fleet.broker] * 3 + self.fleet.workers * 3
        victims += self.random.choices(self.fleet.gateways, k=GATEWAYS)
        self.random.shuffle(victims)
        moments = self.random.sample(range(self.fleet.queued * 9 // 10),
                                     len(victims))
        return zip(sorted(moments), victims)

    def kill(self, victim):
        victim.check()
        if victim is self.fleet.broker:
            # A worker that is still starting would exit without a broker.
            victim.wait_for("the workers have subscribed", lambda: all(
                f" {worker.name} 1 " in victim.output()
                for worker in self.fleet.workers))
        victim.stop()
        if victim is self.fleet.broker:
            victim.log.unlink()
        victim.start()
        self.fleet.broker.wait_for(
            "mosquitto starts",
            lambda: " running" in self.fleet.broker.output())

    def test_every_message_has_one_effect(self):
        begun = time.monotonic()
        self.fleet.start_broker(queue=2 * GATEWAYS * WINDOW)
        for _ in range(WORKERS):
            self.fleet.start_worker()
        for number in range(GATEWAYS):
            self.fleet.start_gateway(
                MESSAGES, "3.1.1" if number % 2 else "5", WINDOW)
        effects = 0
        for moment, victim in self.plan():
            if effects <= moment:
                effects = self.wait_for_effects(moment)
            self.kill(victim)
        self.fleet.wait_until_confirmed()
        self.assertEqual(self.fleet.lost_and_doubled(), (0, 0))
        self.assertEqual(self.fleet.effects(), GATEWAYS * MESSAGES)
        # Each gateway's last question leaves its numbers behind.
        self.assertLessEqual(int(self.fleet.sql("SELECT count(*) FROM got")),
                             2 * GATEWAYS * WINDOW)
        for gateway in self.fleet.gateways:
            subprocess.run([rig.COMMAND, "verify", f"{gateway.name}.db"],
                           cwd=self.fleet.folder, check=True,
                           stdout=subprocess.DEVNULL)
        duplicates = sum(worker.output().count("duplicate ")
                         for worker in self.fleet.workers)
        print(f"{self.fleet.queued} effects and {duplicates} duplicates in"
              f" {time.monotonic() - begun:.0f} s")

    def wait_for_effects(self, least):
        def enough():
            self.fleet.check()
            effects = self.fleet.effects()
            return effects > least and effects
        return rig.wait_long(enough, f"{least} effects", self.fleet.effects,
                             fleet.PATIENCE_S, interval=0.5)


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

    def test_ends_by_itself(self):
        process = self.start()
        self.assertEqual(process.popen.wait(rig.WAIT_S), 0)
        self.assert_nothing_is_left(process)

    def test_stays_until_it_is_stopped(self):
        process = self.start("--stay")
        self.assertEqual(process.end(), 128 + signal.SIGTERM)
        self.assert_nothing_is_left(process)


if __name__ == "__main__":
    rig.need("mosquitto", "psql")
    proof.need_postgresql()
    proof.python_with("paho.mqtt.client, psycopg2",
                      "python3-paho-mqtt python3-psycopg2")
    rig.main()
