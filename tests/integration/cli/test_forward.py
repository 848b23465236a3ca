# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests forwarding between two real brokers, as configured by a [forward NAME]
section."""
import json
import signal
import sqlite3
import subprocess
import unittest

from forwarding import (CONTENT_TYPE, CORRELATION, EXPIRY, IS_TEXT, LONG,
                        RESPONSE_TOPIC, ForwardCase, user)
from harness import USAGE, need, rig, wait_for

import faultproxy
import mqtt5
from mqttwire import text

UUID = "0a3c7d1e-5b2f-4c8a-9d6e-1f2a3b4c5d6e"
EVENT = json.dumps({"specversion": "1.0", "id": UUID, "source": "/s",
                    "type": "t"})


class LosesPubacks(faultproxy.Proxy):
    def from_client(self, link, first, body):
        self.count["puback"] += first >> 4 == mqtt5.PUBACK
        return first >> 4 == mqtt5.PUBACK


class Case(ForwardCase):
    def setUp(self):
        super().setUp()
        self.start_brokers()
        self.cloud = self.client(self.upstream, "cloud", "#")


class Content(Case):
    def test_forwarding_keeps_payload_properties_and_the_publishers_id(self):
        self.forward(forward="prefix = gw/7/\nttl_ms = 1h\npriority = 2\n"
                     "topic_as_key = yes")
        sensor = self.client(self.local, "sensor", None)
        odd = [("tag", "a"), ("tag", "b"), ("type", "mine"), ("data", "d"),
               ("baggage", "k=v"), ("response_topic", "#"), ("", ""),
               ('q"\\:ü', "$(x)'\"\\"), ("time", "noon")]
        own = [("specversion", "1.0"), ("id", "A-1"), ("source", "/s"),
               ("type", "t")]
        binary = bytes(range(256))
        sensor.send("a", binary, user(odd) + b"\3\0\3x/y" b"\x08\0\3r/1"
                    b"\x09\0\2\0\xff" b"\2\0\0\0\x64", retain=1)
        sensor.send("b", "ü".encode(), user(own) + b"\1\1")
        sensor.send("c", b"\xff", b"\1\1")
        sensor.send("d", b"{}", b"\3" + text("application/cloudevents+json"))
        sensor.send("e", EVENT.encode())
        self.cloud.until(EVENT)
        a, b, c, d, e = self.cloud.messages

        self.assertEqual((a.topic, a.payload, a.retain), ("gw/7/a", binary, 1))
        self.assertEqual([a.properties[code] for code in (
            CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION)],
            [b"x/y", b"r/1", b"\0\xff"])
        self.assertIn(a.properties[EXPIRY], range(1, 101))
        self.assertEqual(a.user[:len(odd)], odd)
        added = dict(a.user[len(odd):])
        self.assertEqual(sorted(added), ["id", "partitionkey", "sequence",
                                         "source", "specversion"])
        self.assertEqual(added["partitionkey"], "gw/7/a")

        self.assertEqual((b.retain, b.properties[IS_TEXT]), (0, 1))
        self.assertIn(b.properties[EXPIRY], range(101, 3601))
        self.assertEqual(b.user[:-1], own)
        self.assertEqual((c.payload, d.payload), (b"\xff", b"{}"))
        for event in (d, e):
            self.assertEqual(list(dict(event.user)), ["postbagvia"])
        self.assertEqual(self.sql("SELECT lower(hex(id)), priority FROM outbox"
                                  " WHERE topic = 'gw/7/e'"),
                         [(UUID.replace("-", ""), 2)])

    def test_shorter_of_ttl_ms_and_the_message_expiry_is_used(self):
        relay = self.forward(filter="a", forward="ttl_ms = 100s\n[forward b]\n"
                             f"uri = {self.local.uri()}\nfilter = b")
        for topic in "ab":
            self.wait_log(relay, f"subscribed to {topic} at")
        sensor = self.client(self.local, "sensor", None)
        for topic in "ab":
            sensor.send(topic, topic, b"\2" + (1000).to_bytes(4, "big"))
            self.cloud.until(topic)
        a, b = self.cloud.messages
        self.assertIn(a.properties[EXPIRY], range(1, 101))
        self.assertIn(b.properties[EXPIRY], range(101, 1001))

    def test_message_that_only_looks_like_the_relays_own_is_forwarded(self):
        self.forward(forward="prefix = up/")
        sensor = self.client(self.local, "sensor", None)
        sensor.send("t", 'no JSON: "specversion"')
        sensor.send("t", '{"specversion": "1.0", "id": 7}')
        sensor.send("up/t", "the prefix once")
        sensor.send("t", "last", user([("sequence", "f" * 32 + "-1"),
                                       ("postbagvia", "f" * 32)]))
        self.assertEqual(len(self.cloud.until("last")), 4)
        for message in self.cloud.messages:
            self.assertIn("id", dict(message.user))

    def test_message_with_only_an_id_keeps_it_and_needs_a_receipt(self):
        self.forward(postbag="receipt_topic = r")
        sensor = self.client(self.local, "sensor", None)
        marks = "source", "specversion", "sequence"
        for name in marks:
            sensor.send("t", "whole", user([("id", name), (name, "1.0")]))
        sensor.send("t", EVENT, user([("id", "A-2")]))
        sensor.send("t", "last", user([("id", "A-3")]))
        self.cloud.until("last")
        *whole, last = (one.user for one in self.cloud.messages
                        if one.topic == "t")
        self.assertEqual([value for name, value in last if name == "id"],
                         ["A-3"])
        self.assertLessEqual({*marks, "postbagvia"}, dict(last).keys())
        self.assertEqual([list(dict(each)) for each in whole],
                         [*(["id", name, "postbagvia"] for name in marks),
                          ["id", "postbagvia"]])
        self.wait_for_status(delivered=5, unconfirmed=1)

    def test_raw_envelope_adds_no_properties_to_a_forwarded_message(self):
        self.forward(postbag="envelope = raw")
        sensor = self.client(self.local, "sensor", None)
        sensor.send("t", "own id", user([("id", "A-1")]))
        sensor.send("t", "last")
        self.cloud.until("last")
        self.assertEqual([one.user for one in self.cloud.messages],
                         [[("id", "A-1")], []])

    def test_forwarding_works_with_mqtt_311_on_both_sides_and_with_qos_0(self):
        self.publish("old", "retained", "-r")
        self.forward(mqtt="mqtt_version = 4", forward="mqtt_version = 4",
                     postbag="single_process = 1\nsector_padding = 1")
        self.publish("t", "not wrapped", "-q", "0")
        self.assertEqual(self.cloud.until("not wrapped"),
                         ["retained", "not wrapped"])
        self.assertEqual([one.retain for one in self.cloud.messages], [1, 0])

    def test_an_unstorable_message_is_counted_and_blocks_nothing(self):
        relay = self.forward(postbag="max_payload = 100",
                             forward="prefix = " + "p" * 600)
        self.publish("big", "x" * 101)
        self.publish("t" * 65000, "long topic")
        self.publish("t", "last")
        self.assertEqual(self.cloud.until("last"), ["last"])
        self.wait_counters(forward_lost=2, forwarded=1)
        self.assertRegex(relay.log_text(),
                         "dropped a message on big: .*max_payload")
        self.assertEqual(self.status()["forward_lost"], 2)
        self.assertRegex(self.ok("metrics", self.db, "--run-dir",
                                 self.run_dir), r"postbag_forwarded_total.* 1")


class Session(Case):
    def test_restart_loses_no_message_and_repeats_no_retained_message(self):
        self.publish("state", "retained", "-r")
        relay = self.forward()
        self.cloud.until("retained")
        self.assertEqual(relay.stop(), 0)
        self.publish("t", "while away")
        self.forward()
        self.publish("t", "last")
        self.assertEqual(self.cloud.until("last"),
                         ["retained", "while away", "last"])

    @LONG
    def test_relay_counts_a_lost_local_session_and_subscribes_again(self):
        self.forward()
        self.local.restart()
        self.wait_counters(forward_sessions_lost=1, forwards_blocked=0)
        self.publish("t", "after the restart")
        self.cloud.until("after the restart")

    @LONG
    def test_redelivered_message_is_counted_and_keeps_its_publishers_id(self):
        proxy = LosesPubacks(self.local.port)
        self.addCleanup(proxy.close)
        relay = self.forward(local=proxy.uri())
        self.publish("t", "x", "-V", "5", "-D", "publish", "user-property",
                     "id", "A-1")
        wait_for(lambda: proxy.count["puback"], "the PUBACK")
        self.wait_for_status(delivered=1)
        relay.stop()
        self.forward()
        self.publish("t", "last")
        self.assertEqual(self.cloud.until("last"), ["x", "x", "last"])
        self.assertEqual([dict(one.user)["id"]
                          for one in self.cloud.messages[:2]], ["A-1"] * 2)
        self.wait_counters(forwarded=2, forward_duplicates=1)

    def test_sighup_reloads_a_changed_forward_section(self):
        relay = self.forward(filter="a/#")
        self.configure(filter="b/#", forward="prefix = new/")
        relay.process.send_signal(signal.SIGHUP)
        self.wait_log(relay, "subscribed to b/#")
        self.publish("a/1", "old filter")
        self.publish("b/1", "last")
        self.assertEqual(self.cloud.until("last"), ["last"])
        self.assertEqual(self.cloud.messages[0].topic, "new/b/1")

    @LONG
    def test_standby_connects_to_the_local_broker_only_after_takeover(self):
        owner = self.forward()
        standby = self.start_relay("standby.log")
        self.wait_log(standby, "relaying")
        self.publish("t", "first")
        self.cloud.until("first")
        self.assertEqual(self.local.err().count(" as postbag-"), 1)
        self.assertEqual(owner.stop(), 0)
        self.publish("t", "last")
        self.assertEqual(self.cloud.until("last"), ["first", "last"])

    @LONG
    def test_relay_logs_in_to_the_local_broker_with_a_password_over_tls(self):
        users = self.write("users", "")
        subprocess.run(["mosquitto_passwd", "-b", users, "me", "secret"],
                       check=True)
        port = rig.free_port()
        self.local = self.start_broker(
            "secure", f"password_file {users}", f"listener {port} 127.0.0.1",
            "psk_hint local", "psk_file " + self.write("keys", "gw:abcdef\n"))
        password = self.write("password", "wrong\n", 0o600)
        relay = self.start_relay(
            local=f"ssl://127.0.0.1:{port}",
            forward=f"username = me\npassword_file = {password}\n"
            "psk_identity = gw\n"
            "psk_file = " + self.write("psk", "abcdef\n", 0o600))
        self.wait_log(relay, "forward local: the broker refused")
        self.wait_counters(forwards_blocked=1)
        self.write("password", "secret\n", 0o600)
        self.wait_log(relay, "subscribed to")
        self.publish("t", "last")
        self.cloud.until("last")


class Full(Case):
    PAYLOADS = [str(i) for i in range(12)]

    def test_full_outbox_pauses_forwarding_without_loss_or_reconnect(self):
        self.ok("pause", self.db)
        relay = self.forward(postbag="max_rows = 8")
        self.publish("t", self.PAYLOADS)
        self.wait_log(relay, "leaving messages at the local broker")
        self.wait_counters(forwards_blocked=1, forwarded=7)
        self.assertEqual(self.local.err().count(" as postbag-"), 1)
        self.ok("resume", self.db)
        self.assertEqual(list(dict.fromkeys(self.cloud.until("11"))),
                         self.PAYLOADS)
        self.wait_counters(forwards_blocked=0, forward_lost=0)

    def test_qos_0_messages_are_counted_as_lost_if_the_outbox_is_full(self):
        self.forward(postbag="max_rows = 8", upstream=rig.nowhere())
        self.publish("t", self.PAYLOADS, "-q", "0")
        self.wait_counters(forwarded=7, forward_lost=5, forwards_blocked=0)

    def test_drop_oldest_makes_room_for_new_messages(self):
        self.forward(postbag="max_rows = 8\noverflow = drop_oldest",
                     upstream=rig.nowhere())
        self.publish("t", self.PAYLOADS)
        wait_for(lambda: self.stored() == 12, "all are stored")
        self.assertEqual(self.status()["dropped"], 5)

    @LONG
    def test_local_broker_gets_no_puback_before_the_message_is_committed(self):
        relay = self.forward()
        other = sqlite3.connect(self.db, isolation_level=None, timeout=20)
        self.addCleanup(other.close)
        other.execute("BEGIN IMMEDIATE")
        self.publish("t", "last")
        self.wait_log(relay, "leaving messages at the local broker")
        self.assertNotIn("Received PUBACK from postbag-", self.local.err())
        other.execute("ROLLBACK")
        self.assertEqual(self.cloud.until("last"), ["last"])


class Loops(Case):
    def bridge_back(self):
        self.local = self.start_broker(
            "bridged", "connection down", "topic # in 1",
            f"address 127.0.0.1:{self.upstream.port}",
            "bridge_protocol_version mqttv50", "notifications false")
        self.local.wait_err("Received SUBACK")

    def test_own_messages_that_return_through_a_bridge_are_not_forwarded(self):
        self.bridge_back()
        self.forward()
        self.put("reply", "of the application")
        self.publish("t", "without id")
        self.publish("t", EVENT)
        self.wait_counters(forward_loops=3, forwarded=2)

    @LONG
    def test_without_an_envelope_loops_are_recognized_by_topic(self):
        self.bridge_back()
        self.forward(postbag="envelope = raw\nhealth_topic = health",
                     forward="prefix = up/")
        self.publish("t", "x")
        self.wait_counters(forward_loops=2, forwarded=2)


class Check(ForwardCase):
    def check(self, error=None, local="mqtt://localhost", **parts):
        config = self.configure(
            local=local, upstream="tcp://127.0.0.2, tcp://127.0.0.1:1883",
            **parts)
        if error is None:
            result = self.run_cli("relay", "--check", "--config", config)
            self.assertEqual(result.returncode, 0, result.err)
            self.assertRegex(result.err, r"\A(.*prefix does not end.*\n)?\Z")
        else:
            self.refused(USAGE, error, "relay", "--check", "--config", config)

    def test_config_check_refuses_forwarding_that_loops_on_one_broker(self):
        for topics, prefix, loops in (
                ("a", "none", True), ("#", "up/", True), ("a/#", "a/", True),
                ("+/+/#", "up/", True), ("+", "up-", True),
                ("$share/g/a/#", "a/b/", True), ("a/#", "up/", False),
                ("+/t", "up/", False), ("a/+", "x", False)):
            with self.subTest(filter=topics, prefix=prefix):
                self.check("a loop" if loops else None, filter=topics,
                           forward=f"prefix = {prefix}")
        self.check(local="tcp://localhost:1884")
        self.check("filter of [forward b]", filter="a/#",
                   forward="prefix = b/\n[forward b]\nuri = tcp://[::1]\n"
                   "filter = b/#\nprefix = a/")

    def test_config_check_reports_mistakes_in_a_forward_section(self):
        other = "tcp://localhost:1884"
        self.check("prefix must", other, forward="prefix = a/+/")
        self.check("one broker", f"{other},{other}")
        self.check("gw.ini:11: [forward local]: uri", "localhost")
        self.check("must differ", forward="client_id = gw")
        self.check("same client_id", other,
                   forward=f"client_id = x\n[forward b]\nuri = {other}\n"
                   "filter = b\nclient_id = x")
        self.check("filter is missing in [forward b]",
                   forward=f"[forward b]\nuri = {other}")


if __name__ == "__main__":
    need("mosquitto_pub", "mosquitto_passwd")
    unittest.main()
