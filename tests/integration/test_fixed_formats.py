# SPDX-License-Identifier: MIT
"""Tests messages that an envelope could break: those whose payload has a
meaning in MQTT, and those for cloud services that expect a fixed format.
mosquitto stands in for the services, and shows what they would receive."""
import json
import subprocess

import rig

PAYLOAD = b'{"ts": 1, "values": {"on": true}}'
EVENTS = "devices/gw/messages/events"


class Bytes:
    FORMAT = "%t\t%x"

    def __init__(self, line):
        self.topic, payload = line.split("\t")
        self.payload = bytes.fromhex(payload)


class FixedFormats(rig.Case):
    def start(self, *options, version=4, lines=()):
        self.mosquitto = self.broker(lines=lines)
        more = [word for root in ("$aws", "$iothub", "$dps", "$delayed")
                for word in ("-t", root + "/#")]
        self.sub = self.subscriber(self.mosquitto, kind=Bytes, login=more)
        self.gateway(self.mosquitto.uri(), f"mqtt_version={version}",
                     *options)
        self.db = self.database()

    def put(self, topic, payload=PAYLOAD, retain=0):
        self.db.run("INSERT INTO outbox(topic, payload, retain)"
                    " VALUES (?, ?, ?)", topic, payload, retain)

    def send(self, topic, payload=PAYLOAD, retain=0):
        """Puts a message, and returns it as the subscriber receives it."""
        before = len(self.sub.messages())
        self.put(topic, payload, retain)
        rig.wait_for(lambda: len(self.sub.messages()) > before, topic)
        return self.sub.messages()[before]

    def assert_bare(self, *topics):
        for topic in topics:
            got = self.send(topic)
            self.assertEqual((got.topic, got.payload), (topic, PAYLOAD))

    def assert_wrapped(self, *topics):
        for topic in topics:
            got = self.send(topic)
            self.assertEqual(got.topic, topic)
            self.assertEqual(json.loads(got.payload)["data"],
                             json.loads(PAYLOAD))

    def dead_errors(self):
        self.db.wait_settled()
        return [error for error, in self.db.rows(
            "SELECT error FROM outbox_held WHERE state = 'dead'")]

    def test_empty_retained_message_clears_the_topic(self):
        self.start()
        self.assertIn(b"specversion", self.send("state/a", retain=1).payload)
        self.assertIn(b"specversion", self.send("event", b"").payload)
        self.send("state/a", b"", retain=1)
        self.send("state/b", retain=1)
        retained = subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p",
             str(self.mosquitto.port), "-t", "state/a", "-t", "state/b",
             "-C", "1", "-F", "%t"],
            capture_output=True, check=True, timeout=rig.WAIT_S)
        self.assertEqual(retained.stdout, b"state/b\n")

    def test_known_service_topics_get_no_envelope_even_without_a_profile(self):
        self.start()
        self.assert_bare("$aws/things/gw/shadow/update", "$iothub/twin/GET/",
                         "$dps/registrations/PUT/iotdps-register/?$rid=1",
                         "spBv1.0/plant/NDATA/gw", "spBv1.0/STATE/host")
        self.assert_wrapped("v1/devices/me/telemetry", "$aws/rules/r/t",
                            "$delayed/5/t", "spBv1.0x/t", EVENTS + "/")

    def test_aws_service_topics_get_no_envelope(self):
        self.start("profile=aws")
        self.assert_bare("$aws/things/gw/shadow/name/n/update",
                         "$aws/things/gw/jobs/7/update",
                         "$aws/commands/things/gw/executions/7/response/json",
                         "$aws/certificates/create/json")
        self.assert_wrapped("$aws/rules/store/gw/door", "gw/door")

    def test_retained_message_on_a_reserved_aws_topic_becomes_dead(self):
        self.start("profile=aws", version=5)
        self.put("$aws/things/gw/shadow/update", retain=1)
        self.put("$aws/rules/store/gw", retain=1)
        self.assertEqual(self.send("gw/state", retain=1).topic, "gw/state")
        self.assertEqual(self.dead_errors(), 2 * [
            "profile aws: a message on a reserved topic must not be retained"])

    def test_thingsboard_topics_get_no_envelope(self):
        self.start("profile=thingsboard")
        self.assert_bare("v1/devices/me/telemetry", "v1/gateway/attributes",
                         "v1/devices/me/rpc/response/3", "v2/t")

    def test_iothub_twin_and_method_topics_get_no_envelope(self):
        self.start("profile=iothub")
        self.assert_bare("$iothub/twin/PATCH/properties/reported/?$rid=1",
                         "$iothub/methods/res/200/?$rid=2")
        self.assertEqual(self.send("$iothub/twin/GET/?$rid=3", b"").payload,
                         b"")

    def test_iothub_telemetry_has_the_message_id(self):
        self.start("profile=iothub")
        module = "devices/gw/modules/m/messages/events/"
        for topic, expected in (
                (EVENTS, EVENTS + "/$.mid={}"),
                (EVENTS + "/", EVENTS + "/$.mid={}"),
                (EVENTS + "/?", EVENTS + "/?$.mid={}"),
                (EVENTS + "/a=1&", EVENTS + "/a=1&$.mid={}"),
                (EVENTS + "/$.ce=utf-8", EVENTS + "/$.ce=utf-8&$.mid={}"),
                (EVENTS + "/x$.mid=1", EVENTS + "/x$.mid=1&$.mid={}"),
                (module + "$.on=o/", module + "$.on=o&$.mid={}/"),
                (EVENTS + "/$.mid=own", EVENTS + "/$.mid=own"),
                (EVENTS + "/a=1&%24.mid=own", EVENTS + "/a=1&%24.mid=own")):
            got = self.send(topic)
            self.assertEqual(got.topic,
                             expected.format(json.loads(got.payload)["id"]))

    def test_raw_envelope_adds_no_message_id_to_the_topic(self):
        self.start("profile=iothub", "envelope=raw")
        self.assert_bare(EVENTS + "/")

    def test_dead_letter_says_that_the_broker_lacks_retain_support(self):
        self.start(version=5, lines=["retain_available false"])
        self.put("state", retain=1)
        self.assertEqual(self.send("event").topic, "event")
        error, = self.dead_errors()
        self.assertIn("Retain Available 0", error)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf")
    rig.main()
