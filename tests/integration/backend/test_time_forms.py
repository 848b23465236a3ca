# SPDX-License-Identifier: MIT
"""No time is lost in silence for its form, and the gateway and the back end
agree on the good forms."""
import json
import subprocess
import time
from datetime import datetime
from pathlib import Path

import backend  # noqa: F401
import paho.mqtt.client as mqtt
import rig
from postbag_backend.model import Message, Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.push import event

NOON = "2027-01-09T12:54:52Z"
# Each unambiguous form, and its meaning.
GOOD = {
    **dict.fromkeys((
        NOON, "2027-01-09t12:54:52z", "2027-01-09T12:54:52+0000",
        "2027-01-09 13:54:52+01", "2027-01-09 09:24:52 -0330",
        "2027-01-10T00:24:52+11:30", "20270109T125452Z", "2027-009T12:54:52Z",
        "2027009T125452Z", "2027-W01-6T12:54:52Z", "2027W016T125452Z"), NOON),
    "2027-01-09T12:54:52,125000000+00": "2027-01-09T12:54:52.125Z",
    "2027-01-09T12:54Z": "2027-01-09T12:54:00Z",
    "2027-01-09T12:54.5Z": "2027-01-09T12:54:30Z",
    "2027-01-09T12Z": "2027-01-09T12:00:00Z",
    "2027-01-09T12,25Z": "2027-01-09T12:15:00Z",
    "2027-01-09T24:00:00Z": "2027-01-10T00:00:00Z",
    "2016-12-31T23:59:60Z": "2017-01-01T00:00:00Z",
    "2028-366T00:00Z": "2028-12-31T00:00:00Z",
    "2026-W53-7T00:00Z": "2027-01-03T00:00:00Z",
    "2026-W01-1T00:00Z": "2025-12-29T00:00:00Z",
    "0001-01-01T00:00Z": "0001-01-01T00:00:00Z"}
BAD = ("2027-01-09 12:54:52", "2027-01-09T12:54:52", "2027-01-09", "12:54:52Z",
       "2027-01-09Z", 1799499292, "1799499292000", 1.5, True, "", "yesterday",
       "09/01/2027 12:54 +0000", "2027-01-09T12:54:52 CET", NOON + " ",
       "2027-02-29T00:00:00Z", "2027-01-09T24:00:01Z", "2027-01-09T24:00.1Z",
       "2027-01-09T25:00:00Z", "2027-01-09T12:60:00Z", "2027-01-09T12:54:61Z",
       "2027-01-09T12:54:52.Z", "2027-01-09T12:54:52+2400",
       "2027-01-09T12:54:52+00:60", "2027-366T00:00Z", "2027-000T00:00Z",
       "2027-W53-1T00:00Z", "2027-W00-1T00:00Z", "2027-W01-8T00:00Z",
       "0000-12-31T23:30:00-01:00", "0001-01-01T00:00+01",
       "9999-12-31T23:00-02", "2027-01-09T12:54:5\u0662Z")
EXPECTED = [*((datetime.fromisoformat(text), None) for text in GOOD.values()),
            *[(None, "unset")] * len(BAD)]
TOPIC = "gw/a/data"
FORM = "such as 2030-01-31T12:00:00Z"


def dating(message):
    return message.time, message.time_quality


class Case(rig.Case):
    def setUp(self):
        super().setUp()
        self.command("init", self.db_path).check_returncode()
        self.db = self.database()

    def command(self, *words):
        return subprocess.run([rig.COMMAND, *words], capture_output=True,
                              text=True, timeout=rig.WAIT_S, check=False,
                              input="1\n")

    def config(self, uri, *options, version=5):
        path = Path(self.folder, "relay.ini")
        path.write_text("\n".join([
            "[postbag]", f"db = {self.db_path}", "run_dir = none", *options,
            "[mqtt]", f"uri = {uri}", "client_id = a",
            f"mqtt_version = {version}", ""]))
        return path

    def relay_once(self, broker, *options, version=5):
        """Returns the relay's log."""
        result = self.command("relay", "--once", "--config", self.config(
            broker.uri(), *options, version=version))
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stderr

    def insert(self, column, value):
        self.db.run(f"INSERT INTO outbox(topic, payload, {column})"
                    " VALUES (?, '1', ?)", TOPIC, value)

    def put(self, given, *where, topic=TOPIC):
        return self.command("put", *where or [self.db_path], topic, "--lines",
                            "--headers", json.dumps({"time": given}))


class Put(Case):
    def test_only_unambiguous_times_are_queued(self):
        for given in GOOD:
            self.assertEqual(self.put(given).returncode, 0, given)
        for given in BAD:
            result = self.put(given)
            self.assertEqual(result.returncode, 1, given)
            self.assertIn(FORM, result.stderr)
        self.assertEqual(self.db.value("SELECT count(*) FROM outbox"),
                         len(GOOD))

    def test_any_time_is_queued_for_a_raw_or_minimal_envelope(self):
        broker = self.broker()
        for option, is_queued in (
                ("envelope = raw", True), ("envelope = cloudevents", False),
                ("raw_topics = x, gw/+/data", True), ("raw_topics = x", False),
                ("envelope = minimal", True)):
            config = self.config(broker.uri(), option)
            if is_queued:  # before any relay has run with this file
                self.assertEqual(self.put("12:54", "-c", config).returncode, 0)
            self.db.put("a relay without work would leave no trace")
            self.assertNotIn(FORM, self.relay_once(broker, option))
            self.assertEqual(self.put("12:54").returncode == 0, is_queued,
                             option)
            if is_queued:  # the next envelope must not get that message
                self.relay_once(broker, option)
        self.assertEqual(self.put("12:54", topic="$own/x").returncode, 0)
        self.command("dest", "add", self.db_path, "other").check_returncode()
        self.assertEqual(self.put("12:54").returncode, 1)
        self.assertEqual(
            self.put("12:54", self.db_path, "--dest=main").returncode, 0)


class Relay(Case):
    def receive(self, broker):
        """Returns a list, to which the back end's decoder adds messages."""
        received = []

        def decode(_client, _data, publish):
            properties = dict(getattr(publish.properties, "UserProperty", ()))
            received.extend(each.message for each in wire.decode(
                Topics(), Publish(publish.topic, publish.payload, properties)))

        version = getattr(mqtt, "CallbackAPIVersion", None)
        client = mqtt.Client(*[version.VERSION2] if version else [],
                             client_id="reader", protocol=mqtt.MQTTv5)
        client.on_message = decode
        client.connect("127.0.0.1", broker.port)
        client.subscribe(TOPIC, 1)
        client.loop_start()
        self.addCleanup(client.loop_stop)
        self.addCleanup(client.disconnect)
        broker.wait_err("Sending SUBACK to reader")
        return received

    def test_each_time_is_read_or_marked_and_the_relay_warns_once(self):
        broker = self.broker()
        received = self.receive(broker)
        for version, batch in (5, 1), (4, 1), (5, 9):
            received.clear()
            for given in *GOOD, *BAD:
                self.insert("headers", json.dumps({"time": given}))
            log = self.relay_once(broker, f"batch_max = {batch}",
                                  version=version)
            rig.wait_for(lambda: len(received) == len(EXPECTED), "all arrive")
            self.assertEqual([*map(dating, received)], EXPECTED)
            self.assertEqual(log.count(FORM), 1)
            self.assertEqual(
                [each.attributes.get("timequality") for each in received],
                [quality for _, quality in EXPECTED])

    def test_good_or_forwarded_time_causes_no_warning(self):
        for given in GOOD:
            self.insert("headers", json.dumps({"time": given}))
        self.insert("headers", '{"postbag.forwarded":"no id","0:time":"12"}')
        self.insert("headers", '{"time":null,"uptime":"12"}')
        self.assertNotIn(FORM, self.relay_once(self.broker()))

    def test_created_ms_in_another_unit_causes_one_warning(self):
        broker, now_s = self.broker(), int(time.time())
        # A machine with this uptime could have begun with an unset clock.
        is_young = time.clock_gettime(time.CLOCK_BOOTTIME) * 1000 < now_s
        for created, warnings in ((now_s, is_young), (now_s * 10**6, 1),
                                  (now_s * 1000, 0), (35000, 0),
                                  (946684800000, 0)):
            for _ in range(2):
                self.insert("created_ms", created)
            self.assertEqual(
                self.relay_once(broker).count("milliseconds since 1970"),
                warnings, created)


class Push(rig.Case):
    def test_pushed_event_has_a_valid_time_or_the_mark(self):
        for given, expected in zip((*GOOD, *BAD), EXPECTED):
            pushed = json.loads(event.encode(Message(
                "a", TOPIC, {"id": "1", "time": str(given)}, b""), 0))
            if "time" in pushed:
                self.assertRegex(pushed["time"], r"\A[-\d]{10}T[:.\d]{8,}"
                                 r"(Z|[+-]\d\d:\d\d)\Z")
                pushed["time"] = datetime.fromisoformat(pushed["time"])
            self.assertEqual((pushed.get("time"), pushed.get("timequality")),
                             expected, given)


if __name__ == "__main__":
    rig.main()
