# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli
# ctest: gate slow_asan
"""Tests live values with Paho and real brokers.  The relay runs from the file
of `postbag setup --remote`, with a thread that publishes values."""
import configparser
import hashlib
import os
import re
import subprocess
import time

import faultproxy
import rig

TOPIC = "live/gw1/power"
TEN_A_SECOND, FLOOD = 100_000, 1000  # microseconds between two values
LAST_RETAINED = {"POSTBAG_TEST_RETAIN": "1", "POSTBAG_TEST_LAST_VALUES": "100"}
CLOSES = 100 if rig.FULL or os.environ.get("POSTBAG_SANITIZE") else 3


class ResettingProxy(faultproxy.Proxy):
    """Resets the connection after `values_left` more values."""

    def __init__(self, port):
        self.values_left, self.senders = None, set()
        super().__init__(port)

    def from_client(self, link, first, body):
        found = re.search(TOPIC.encode() + rb"\0(\d+) ", body)
        if not found:
            return
        self.senders.add(int(found[1]))
        if self.values_left:
            self.values_left -= 1
            if not self.values_left:
                self.count["resets"] += 1
                link.close(reset=True)


class LiveValues(rig.Case):
    def relay(self, uri, gap_us, **mqtt):
        self.configure(uri, **mqtt)
        return self.start(gap_us)

    def configure(self, uri, **mqtt):
        path = os.path.join(self.folder, "gateway.ini")
        self.run_dir = os.path.join(self.folder, "run")
        os.mkdir(self.run_dir)
        subprocess.run(
            [rig.COMMAND, "setup", uri.replace("tcp:", "mqtt:"), "--offline",
             "--remote", "--name=gw1", f"--db={self.db_path}",
             f"--config={path}"], check=True, capture_output=True)
        ini = configparser.ConfigParser(interpolation=None)
        ini.read(path, "utf-8")
        ini["postbag"].update(run_dir=self.run_dir, start_jitter_ms="1")
        ini["mqtt"].update(mqtt)
        with open(path, "w", encoding="utf-8") as file:
            ini.write(file)

    def start(self, gap_us, name="relay", **environment):
        return self.keep(rig.Process(
            self.folder, name,
            [os.environ["POSTBAG_LIVE_COMMAND"], "relay", "--config",
             os.path.join(self.folder, "gateway.ini")],
            {"POSTBAG_TEST_VALUES": f"{gap_us} 20 {TOPIC}", **environment}))

    def command(self, *words):
        return subprocess.run(
            [rig.COMMAND, *words, self.db_path, "--run-dir", self.run_dir],
            capture_output=True, text=True, check=False)

    def files(self):
        """The time and content of each file of the database, except that of
        SQLite's shared memory, where each reader leaves a mark."""
        found = {}
        for entry in os.scandir(self.folder):
            if entry.name.startswith("gw.db") and entry.name != "gw.db-shm":
                with open(entry, "rb") as file:
                    found[entry.name] = (entry.stat().st_mtime_ns,
                                         hashlib.sha256(file.read()).digest())
        return found

    @staticmethod
    def await_values(watcher, count):
        goal = len(watcher.messages()) + count
        rig.wait_long(lambda: len(watcher.messages()) >= goal,
                      "values arrive", lambda: len(watcher.messages()))

    def check_plain_values(self, **mqtt):
        broker = self.broker()
        watcher = self.subscriber(broker, topic="live/#")
        relay = self.relay(broker.uri(), FLOOD, **mqtt)
        self.await_values(watcher, 200)
        self.assertEqual(relay.end(), 0)
        numbers = [int(text.split()[1]) for text in watcher.payloads()]
        self.assertEqual(numbers, sorted(set(numbers)))
        for message in watcher.messages():
            self.assertRegex(message.payload, r"^\d+ \d+ \.+$")
            self.assertEqual((message.topic, message.properties), (TOPIC, ""))
        self.assertEqual(
            set(re.findall(rf"PUBLISH from gw1 \((.*), m\d+, '{TOPIC}'",
                           broker.err())), {"d0, q0, r0"})
        self.assertEqual(broker.err().count(" as gw1"), 1)

    def test_values_arrive_bare_and_in_order_with_mqtt_5(self):
        self.check_plain_values()

    def test_values_arrive_bare_and_in_order_with_mqtt_3_1_1(self):
        self.check_plain_values(mqtt_version="4")

    def check_last_values(self, **mqtt):
        broker = self.broker()
        watcher = self.subscriber(broker, topic="live/#")
        self.configure(broker.uri(), **mqtt)
        relay = self.start(TEN_A_SECOND, **LAST_RETAINED)
        self.await_values(watcher, 1)
        self.assertEqual(relay.end(), 0)
        rig.wait_for(lambda: len(watcher.messages()) > 100, "the last values")
        late = self.subscriber(broker, name="late", topic="live/#")
        rig.wait_for(lambda: late.payloads()[-1:] == watcher.payloads()[-1:],
                     "the last value is retained")

    def test_stop_sends_the_last_retained_values_with_mqtt_5(self):
        self.check_last_values()

    def test_stop_sends_the_last_retained_values_with_mqtt_3_1_1(self):
        self.check_last_values(mqtt_version="4")

    def test_broker_without_retain_costs_only_the_value(self):
        broker = self.broker(lines=["retain_available false"])
        with open(os.path.join(self.folder, "gateway.ini"), "w",
                  encoding="utf-8") as file:
            file.write(f"[postbag]\ndb = {self.db_path}\nrun_dir = none\n"
                       f"[mqtt]\nuri = {broker.uri()}\nclient_id = gw1\n")
        watcher = self.subscriber(broker)
        relay = self.start(FLOOD, POSTBAG_TEST_RETAIN="1")
        relay.wait_err("the broker takes no RETAIN")
        self.database().put("sale")
        watcher.wait_payload("sale")
        self.assertEqual(broker.err().count(" as gw1"), 1)

    def test_stop_during_a_reset(self):
        """The reset comes among the values that the stop sends."""
        broker = self.broker()
        proxy = ResettingProxy(broker.port)
        self.addCleanup(proxy.close)
        self.configure(proxy.uri())
        for number in range(CLOSES):
            proxy.values_left = None
            relay = self.start(TEN_A_SECOND, f"relay{number}", **LAST_RETAINED)
            rig.wait_for(lambda: relay.popen.pid in proxy.senders, "a value")
            proxy.values_left = self.random.randint(1, 100)
            self.assertEqual(relay.end(), 0)
            rig.wait_for(lambda: proxy.count["resets"] > number, "the reset")

    def test_values_write_nothing_to_the_database(self):
        broker = self.broker()
        watcher = self.subscriber(broker, topic="live/#")
        relay = self.relay(broker.uri(), TEN_A_SECOND)
        self.await_values(watcher, 1)
        # The start has writes of its own, so wait for a quiet second.
        before, deadline = None, time.monotonic() + rig.WAIT_S
        while before != self.files():
            self.assertLess(time.monotonic(), deadline)
            before = self.files()
            self.await_values(watcher, 10)
        self.await_values(watcher, 600 if rig.FULL else 20)
        self.assertIn("gw.db-wal", before)
        self.assertEqual(self.files(), before)
        self.assertTrue(relay.is_running())

    def test_values_push_out_no_message_of_an_absent_subscriber(self):
        broker = self.keep(rig.DefaultBroker(
            self.folder, lines=["max_queued_messages 100"]))
        server = broker.client(
            "mosquitto_sub", "-c", "-i", "server", "-t", "#")
        subprocess.run([*server, "-E"], check=True, timeout=rig.WAIT_S)
        watcher = self.subscriber(broker, topic="live/#")
        self.relay(broker.uri(), TEN_A_SECOND if rig.FULL else FLOOD)
        database, sales = self.database(), [f"sale{n}" for n in range(20)]
        for sale in sales:
            self.await_values(watcher, 30)
            database.put(sale, topic="gw/gw1/evt/sale")
        broker.wait_err(", 'gw/gw1/evt/sale'", len(sales))
        returned = self.keep(rig.Process(
            self.folder, "server", ["stdbuf", "-oL", *server]))
        returned.wait_out(sales[-1])
        self.assertEqual(re.findall(r"(?m)^sale\d+$", returned.out()), sales)

    def test_dropped_values_are_counted_but_are_no_finding(self):
        broker = self.broker()
        watcher = self.subscriber(broker, topic="live/#")
        self.relay(broker.uri(), FLOOD)
        self.await_values(watcher, 1)
        subprocess.run([rig.COMMAND, "pause", self.db_path],
                       check=True, capture_output=True)
        rig.wait_for(lambda: self.dropped() >= 100, "values are dropped")
        subprocess.run([rig.COMMAND, "resume", self.db_path],
                       check=True, capture_output=True)
        self.await_values(watcher, 10)
        rig.wait_for(lambda: self.command("check").returncode == 0,
                     "check is content")
        self.assertGreaterEqual(self.dropped(), 100)

    def dropped(self):
        found = re.search(r"postbag_live_dropped_total\{.*\} (\d+)",
                          self.command("metrics").stdout)
        return int(found[1]) if found else 0

    def test_values_resume_at_once_after_a_reset(self):
        broker = self.broker()
        proxy = faultproxy.Proxy(broker.port)
        self.addCleanup(proxy.close)
        watcher = self.subscriber(broker, topic="live/#")
        relay = self.relay(proxy.uri(), TEN_A_SECOND)
        self.await_values(watcher, 1)
        proxy.cut(reset=True)
        relay.wait_err("outbound link: connected", 2)
        self.await_values(watcher, 3)
        self.assertNotIn("live value", relay.err())

    def test_broker_that_hangs_up_on_a_value_costs_no_message(self):
        """The mock hangs up on a forbidden topic, as RabbitMQ does."""
        broker = self.fake_broker("closetopic=live/", "ackdelay=5")
        relay = self.relay(broker.uri(), FLOOD)
        database = self.database()
        database.put_many(0, 50, topic="gw/gw1/data")
        relay.wait_err(f"a live value on {TOPIC} may have caused")
        relay.wait_err("live values pause for 10 s")
        rig.wait_for(lambda: self.live_state().get("delivered") == "50",
                     "every message is delivered")
        self.assertEqual(database.value("SELECT count(*) FROM outbox_held"), 0)
        if rig.FULL:
            relay.wait_err("live values pause for 20 s")


if __name__ == "__main__":
    rig.main()
