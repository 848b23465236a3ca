# SPDX-License-Identifier: MIT
"""Tests commands that arrive from mosquitto: CloudEvents attributes in binary
and structured mode, ids in the JSON of other tools, and RPC calls that are
repeated under a new request number."""
import datetime
import json
import subprocess

import rig

CONFLICT = "conflict with a (id from {}; see option identity)"
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


def in_minutes(minutes, zone_hours=0):
    zone = datetime.timezone(datetime.timedelta(hours=zone_hours))
    return (datetime.datetime.now(zone)
            + datetime.timedelta(minutes=minutes)).isoformat()


def event(name, **members):
    return json.dumps({"specversion": "1.0", "id": name, "source": "/scada",
                       "type": "open", **members})


class Case(rig.Case):
    def start(self, *options, commands="cmd/#", replies="reply/#"):
        self.link = self.broker()
        self.sub = self.subscriber(self.link, topic=replies)
        relay = self.gateway(self.link.uri(), f"commands={commands}",
                             f"reply_topics={replies}", "reply_dead=1",
                             *options)
        self.link.wait_err("Sending SUBACK to gateway-in\n")
        self.own = self.database()
        return relay

    def wait_rows(self, columns, *expected):
        def rows():
            return self.own.rows(f"SELECT {columns} FROM inbox"
                                 " ORDER BY arrival")
        rig.wait_for(lambda: len(rows()) >= len(expected) and not
                     self.own.rows("SELECT 1 FROM inbox WHERE state = 'due'"),
                     "the commands are finished")
        self.assertEqual(rows(), list(expected))

    def wait_replies(self, count):
        rig.wait_for(lambda: len(self.sub.messages()) >= count,
                     f"{count} replies", 10)
        return self.sub.messages()


class Binary(Case):
    def test_command_past_its_expirytime_becomes_dead(self):
        self.start()
        for name, when in (("late", in_minutes(-10, 5)),
                           ("fresh", in_minutes(10, -5)),
                           ("unreadable", "soon")):
            self.publish(self.link, "cmd/a", "go",
                         "-D", "publish", "user-property", "id", name,
                         "-D", "publish", "user-property", "expirytime", when,
                         "-D", "publish", "response-topic", "reply/a")
        self.wait_rows("id, state", ("late", "dead"), ("fresh", "done"),
                       ("unreadable", "done"))
        self.assertEqual(self.wait_replies(3)[0].property("status"), "expired")
        rig.wait_for(lambda: self.live_state().get(
            "commands_expired", "").startswith("1 "), "the expiry is counted")

    def test_expirytime_is_understood_in_other_iso_8601_spellings(self):
        relay = self.start()
        expected = []
        for minutes, hours, state in ((-10, 5, "dead"), (10, -5, "done")):
            at = datetime.datetime.fromisoformat(in_minutes(minutes, hours))
            expected += [(at.strftime(form), state) for form in (
                "%Y-%m-%dT%H:%M:%S%z", "%Y%m%dT%H%M%S%z", "%Y-%m-%d %H:%M %z",
                f"%Y-%m-%dT%H:%M:%S,%f{hours:+03}")]
        expected += [("2025-01-01T00:00:00", "dead"), ("1/2/2025", "done")]
        for when, _ in expected:
            self.publish(self.link, "cmd/a", "go",
                         "-D", "publish", "user-property", "id", when,
                         "-D", "publish", "user-property", "expirytime", when)
        self.wait_rows("id, state", *expected)
        relay.wait_err('expirytime "1/2/2025"')
        self.assertEqual(relay.err().count('expirytime "'), 1)

    def test_attributes_of_an_event_nested_in_the_payload_are_ignored(self):
        self.start()
        self.publish(self.link, "cmd/a",
                     event("in", expirytime=in_minutes(-9)),
                     "-D", "publish", "user-property", "id", "out",
                     "-D", "publish", "user-property", "specversion", "1.0")
        self.wait_rows("id, state", ("out", "done"))


class Structured311(Case):
    version = "mqtt_version=4"
    typed = ()

    def send(self, payload):
        self.publish(self.link, "cmd/a", payload, *self.typed)

    def attributes(self, reply):
        members = json.loads(reply.payload)
        return (reply.topic, members.get("correlationdata"),
                members.get("traceparent"), members.get("status"))

    def test_command_takes_its_attributes_from_the_json_event(self):
        self.start(self.version, "identity=cloudevents")
        self.send(event("a", partitionkey="valve", keyversion=7,
                        traceparent=TRACE, responsetopic="reply/a",
                        correlationdata="c-1", expirytime=in_minutes(10)))
        self.send(event("b", expirytime="2020-01-01T00:00:00Z",
                        responsetopic="reply/b", correlationdatahex="632D32"))
        self.wait_rows("source, id, state, key, key_version",
                       ("/scada", "a", "done", "valve", 7),
                       ("/scada", "b", "dead", None, None))
        self.assertEqual([self.attributes(m) for m in self.wait_replies(2)],
                         [("reply/a", "c-1", TRACE, None),
                          ("reply/b", "c-2", None, "expired")])

    def test_repeated_command_is_answered_on_its_new_response_topic(self):
        self.start(self.version)
        self.send(event("a", data=1, responsetopic="reply/1"))
        self.wait_replies(1)
        self.send(event("a", data=1, responsetopic="reply/2", replay=True,
                        time=in_minutes(0), traceparent=TRACE))
        self.assertEqual(self.wait_replies(2)[1].topic, "reply/2")
        self.send(event("a", data=2, responsetopic="reply/1"))
        place = "the CloudEvents attribute id"
        self.wait_rows("seen, error", (2, None), (1, CONFLICT.format(place)))


class Structured5(Structured311):
    version = "mqtt_version=5"
    typed = ("-D", "publish", "content-type", "application/cloudevents+json")

    def attributes(self, reply):
        return (reply.topic, reply.correlation, reply.property("traceparent"),
                reply.property("status"))


class Ids(Case):
    def test_unusual_json_gives_either_a_command_id_or_a_clear_error(self):
        self.start("identity=json:$.id")
        cases = (
            (b'\xef\xbb\xbf{"id":"42"}', "42"),
            (b'{"id":"43"}\0', "43"),
            (b'{"id":18446744073709551615}', "18446744073709551615"),
            (b'{"id":"44","limit":NaN}', "no id: the payload is not JSON"),
            ('{"id":"45"}'.encode("utf-16"), "no id"),
            (b"'{\"id\":46}'", "no id"),
            (b'{"id":4.7}', "no id: it is neither a string nor an integer"),
            (b'{"id":""}', "no id: it is empty, or has a NUL character"),
            (b'{"open":true}', "no id"))
        for payload, _ in cases:
            subprocess.run(["mosquitto_pub", "-h", "127.0.0.1", "-p",
                            str(self.link.port), "-q", "1", "-t", "cmd/a",
                            "-s"], input=payload, check=True)
        self.wait_rows("ifnull(error, id)", *((is_,) for _, is_ in cases))


class Renumbered(Case):
    RPC = "v1/devices/me/rpc/"
    CALL = '{"method":"open","params":{"id":"r1"}}'

    def test_rpc_repeated_with_a_new_request_number_gets_the_same_reply(self):
        self.start("identity=json:$.params.id", "envelope=raw",
                   "mqtt_version=4", commands=self.RPC + "request/+",
                   replies=self.RPC + "response/+")
        self.publish(self.link, self.RPC + "request/9", self.CALL)
        self.wait_rows("state", ("done",))
        self.publish(self.link, self.RPC + "request/10", self.CALL)
        self.assertEqual([(m.topic, m.payload) for m in self.wait_replies(2)],
                         [(self.RPC + "response/9", "r1"),
                          (self.RPC + "response/10", "r1")])
        self.wait_rows("state, seen", ("done", 2))

    def test_reusing_a_command_id_on_another_topic_is_a_conflict(self):
        self.start("identity=json:$.id")
        for topic in ("cmd/valve/1", "cmd/valve/2"):
            self.publish(self.link, topic, '{"id":"a"}')
        self.wait_rows("error", (None,), (CONFLICT.format("json:$.id"),))


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
