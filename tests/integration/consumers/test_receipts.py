# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests that a whole backlog reaches consumer_sqlite.py, although mosquitto
drops messages.

With POSTBAG_FULL=1, each test sends 5,000 messages with the default limits,
and runs with both MQTT versions. Otherwise the backlog, the broker's queue and
the receipt window are one twentieth as large.
"""
import json
import os
import subprocess

import proof
import rig
from test_sqlite import SqliteDatabase

MESSAGES = 5000 if rig.FULL else 250
LIMITS = [] if rig.FULL else ["max_queued_messages 50"]
OPTIONS = [] if rig.FULL else ["receipt_window=25", "ack_delay_ms=50"]
CONSUMER = os.path.join(proof.BACKEND, "consumer_sqlite.py")
SLOW_CONSUMER = os.path.join(rig.HERE, "slow_consumer.py")


class Backlog(SqliteDatabase, rig.Case):
    version = None

    def setUp(self):
        super().setUp()
        self.server = self.keep(rig.DefaultBroker(self.folder, lines=LIMITS))

    def consumer(self, name="consumer", topics="#", program=CONSUMER):
        subscribed = f"Sending SUBACK to {name}\n"
        before = self.server.err().count(subscribed)
        consumer = self.keep(rig.Process(self.folder, name, [
            PYTHON, "-B", program, "127.0.0.1", str(self.server.port), name,
            topics, self.place()]))
        self.server.wait_err(subscribed, before + 1)
        return consumer

    def send_backlog(self, *options):
        subprocess.run([rig.COMMAND, "init", self.db_path], check=True,
                       stdout=subprocess.DEVNULL)
        self.database().put_many(1, MESSAGES)
        self.gateway(self.server.uri(), "receipt_topic=receipt",
                     f"mqtt_version={self.version}", *OPTIONS, *options)

    def published(self, topic):
        """Leaves out the question for the time, which has QoS 0."""
        return sum("Received PUBLISH from gateway" in line and " q1," in line
                   and f"'{topic}'" in line
                   for line in self.server.err().splitlines())

    def wait_for_repeated_question(self):
        rig.wait_for(lambda: self.published("receipt/ask") >= 2,
                     "a repeated question", interval=0.1)

    def is_confirmed(self):
        status = json.loads(subprocess.check_output(
            [rig.COMMAND, "status", self.db_path, "-o", "json"]
        ))["destinations"][0]
        self.assertEqual(status["dead"], 0)
        return status["pending"] == status["unconfirmed"] == 0

    def assert_one_effect_each(self):
        """Waits until all messages are confirmed, and asserts that the back
        end stored each one once. Returns the number of PUBLISH packets that
        carried them, including resends."""
        rig.wait_long(self.is_confirmed, "all is confirmed",
                      lambda: self.sql("SELECT count(*) FROM reading"),
                      seconds=120, interval=0.3)
        self.assertEqual(
            sorted(map(int, self.sql(f"SELECT {self.TEXT} FROM reading"))),
            list(range(1, MESSAGES + 1)))
        sent = self.published("t")
        print(f"{MESSAGES} arrived, {sent} sent ... ", end="", flush=True)
        return sent

    def test_slow_back_end_gets_all_messages(self):
        self.consumer(program=SLOW_CONSUMER)
        self.send_backlog()
        self.assertLessEqual(self.assert_one_effect_each(), 1.1 * MESSAGES)

    def test_back_end_that_starts_late_gets_all_messages(self):
        self.consumer().kill()
        self.send_backlog()
        self.wait_for_repeated_question()
        self.consumer()
        self.assertLessEqual(self.assert_one_effect_each(), 1.1 * MESSAGES)

    def test_no_message_is_lost_if_the_broker_is_killed(self):
        self.consumer().kill()
        self.send_backlog()
        rig.wait_for(lambda: self.published("receipt/ask"), "a question",
                     interval=0.1)
        self.server.kill()
        self.server.restart()
        self.consumer()
        self.assertGreater(self.assert_one_effect_each(), MESSAGES)

    def test_lost_batches_are_resent(self):
        self.send_backlog("batch_max=8", "compress=deflate")
        rig.wait_for(lambda: self.published("receipt/ask"), "a question",
                     interval=0.1)
        self.consumer()
        self.assertLess(self.assert_one_effect_each(), MESSAGES / 2)

    def test_no_message_is_lost_if_a_back_end_is_killed(self):
        self.consumer("stays", "$share/backend/#")
        leaves = self.consumer("leaves", "$share/backend/#")
        leaves.pause()
        self.send_backlog()
        self.server.wait_err("Sending PUBLISH to leaves ", 10)
        leaves.kill()
        self.assertGreater(self.assert_one_effect_each(), MESSAGES)


class Mqtt5(Backlog):
    version = 5


class Mqtt311(Backlog):
    version = 4


def load_tests(loader, suites, _pattern):
    in_ci = ("Mqtt5.test_slow_back_end_gets_all_messages",
             "Mqtt311.test_back_end_that_starts_late_gets_all_messages",
             "Mqtt311.test_no_message_is_lost_if_the_broker_is_killed",
             "Mqtt311.test_lost_batches_are_resent",
             "Mqtt5.test_no_message_is_lost_if_a_back_end_is_killed")
    left_out = (Backlog,) if rig.FULL else (Backlog, Mqtt5, Mqtt311)
    return loader.suiteClass(
        test for suite in suites for test in suite
        if type(test) not in left_out or test.id().endswith(in_ci))


if __name__ == "__main__":
    rig.need("mosquitto")
    PYTHON = proof.python_with("paho.mqtt.client", "python3-paho-mqtt")
    rig.main()
