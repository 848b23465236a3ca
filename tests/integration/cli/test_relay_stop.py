# SPDX-License-Identifier: MIT
# ctest: gate
"""SIGTERM ends the relay in time, while another program has the write lock."""
import os
import signal
import sqlite3
import time
import unittest

from consumer_case import ConsumerCase, section
from forwarding import LONG, TwoWayCase
from harness import OK, wait_for

LIMIT_S = 8
LIMIT_WITH_RESULT_S = 16
UNSAVED = "[postbag]\nack_delay_ms = 60000\n"


class Locking:
    def lock(self):
        other = sqlite3.connect(self.db, isolation_level=None, timeout=5)
        self.addCleanup(other.close)
        other.execute("BEGIN IMMEDIATE")
        return other

    def assert_stops(self, relay, limit_s=LIMIT_S):
        begun = time.monotonic()
        self.assertEqual(relay.stop(), OK)
        self.assertLess(time.monotonic() - begun, limit_s, relay.log_text())


class Stop(Locking, ConsumerCase):
    def test_locked_databases_share_the_time_and_spare_the_others(self):
        paths = [self.path(f"app-{name}.db") for name in "abc"]
        for self.db in paths:
            self.init()
            self.put("t", "x")
        broker = self.broker("allow_anonymous true", "log_type all")
        self.db = self.path("app-*.db")
        relay = self.relay(broker.port, "gw-%n", more=UNSAVED)
        broker.wait_err("Sending PUBACK to gw-", len(paths))
        for self.db in paths[:2]:
            self.lock()
        self.assert_stops(relay)
        self.assertEqual(relay.log_text().count("counts as a crash"), 2)
        self.db = paths[2]
        self.assertEqual(self.status()["delivered"], 1)

    def start_program(self, status=0):
        """Returns while a program runs, which ends when `go` exists."""
        self.start(section("a", self.script(
            "a", "touch begun; until [ -e go ]; do sleep 0.05; done;"
            f" exit {status}")))
        self.send("a", "1")
        wait_for(lambda: os.path.exists(self.path("begun")), "the program")

    def test_with_a_running_program_and_commands_that_wait_for_the_lock(self):
        self.start_program()
        self.lock()
        self.send("a", "2", b"", "-q", "0")
        self.send("a", "3")
        self.assert_stops(self.running)

    @LONG
    def test_result_of_a_program_is_stored_after_a_stall_of_3_s(self):
        self.start_program()
        other = self.lock()
        self.running.process.terminate()
        self.write("go", "")
        time.sleep(3)
        other.close()
        self.assert_stops(self.running)
        self.assertEqual(self.sql("SELECT state FROM inbox"), [("done",)])
        self.assertNotIn("crash", self.running.log_text())

    def test_result_of_a_program_is_stored_after_other_waits_have_ended(self):
        self.start_program()
        other = self.lock()
        self.running.process.terminate()
        self.write("go", "")
        time.sleep(7)
        other.close()
        self.assert_stops(self.running)
        self.assertEqual(self.sql("SELECT state FROM inbox"), [("done",)])

    @LONG
    def test_with_a_result_that_can_never_be_stored(self):
        self.start_program()
        self.lock()
        self.write("go", "")
        self.assert_stops(self.running, LIMIT_WITH_RESULT_S)
        self.assertIn("its result is lost", self.running.log_text())

    @LONG
    def test_during_a_reload_that_waits_for_the_lock(self):
        self.start_program(status=1)
        self.lock()
        self.write("go", "")
        self.config(self.mosquitto.port, more="[postbag]\nmax_rows = 99\n")
        self.running.process.send_signal(signal.SIGHUP)
        time.sleep(0.5)
        self.assert_stops(self.running)


class Forwarding(Locking, TwoWayCase):
    @LONG
    def test_with_messages_that_wait_in_both_directions(self):
        self.begin()
        relay = self.bridge("up out", "down in")
        self.lock()
        self.publish("up", range(1000), "-q", "0")
        self.publish("down", range(1000), "-q", "0", broker=self.upstream)
        self.assert_stops(relay)


if __name__ == "__main__":
    unittest.main()
