# SPDX-License-Identifier: MIT
# ctest: gate
# ctest: gate NAME=backend_properties_paho2 VIA=with_paho2.py
"""Compares the worker's reader of MQTT properties with paho's."""
import collections
import contextlib
import copy
import random
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

import backend  # noqa: F401
import rig
import samples
from mqttwire import PUBLISH, text, varint
from paho.mqtt.properties import Properties
from postbag_backend.model import Publish
from postbag_backend.mqtt import broker, paho_api, properties, texts
from postbag_backend.mqtt.endpoint import Endpoint

CASES = 50_000 if rig.FULL else 3000
NAMES = [name.replace(" ", "") for name in Properties(PUBLISH).names]
PLAIN = (b"", b"id", b"1.0", "Zürich 水 🚰".encode(), b"x" * 127, b"y" * 300)
ODD = (b"a\0", b"\xef\xbb\xbfa", b"\xff", b"\xed\xa0\x80", b"\xc0\x80",
       b"\xe6\xb0", b"z" * 17000)


def random_packet(dice):
    """The properties and the payload of a PUBLISH. Half are damaged."""
    def field():
        data = dice.choice(ODD if dice.random() < 0.03 else PLAIN)
        return len(data).to_bytes(2, "big") + data

    parts = [b"\x26" + field() + field() for _ in range(dice.randrange(5))]
    parts += dice.choices(
        [bytes([1, dice.randrange(3)]), b"\2" + dice.randbytes(4),
         b"\3" + field(), b"\x08" + field(), b"\x09" + field(), b"\x0b\1",
         b"\x23\0\1", b"\x1f" + field()], k=dice.randrange(3))
    if dice.random() < 0.01:
        parts += [b"\x26\0\0\0\0"] * dice.randrange(120, 160)
    dice.shuffle(parts)
    body = b"".join(parts)
    damage = dice.randrange(6)
    size = max(len(body) + (dice.randint(-5, 5) if damage == 0 else 0), 0)
    data = bytearray(varint(size) + body + dice.choice(PLAIN))
    if damage == 1:
        data[dice.randrange(min(len(data), 40))] = dice.randrange(256)
    if damage == 2:
        del data[dice.randrange(len(data)):]
    return bytes(data)


@contextlib.contextmanager
def on_the_workers_connection():
    texts.begin()
    try:
        yield
    finally:
        texts.end()


def outcome(reader, data):
    with on_the_workers_connection():
        try:
            _, size = reader.unpack(data)
        except properties.Refused as error:
            return type(error.__cause__)
        except Exception as error:
            return type(error)
        return size, texts.end(), [getattr(reader, n, None) for n in NAMES]


class Reading(unittest.TestCase):
    def setUp(self):
        properties.install()

    def test_both_readers_give_the_same_values_and_the_same_errors(self):
        dice, kinds = random.Random(rig.SEED), collections.Counter()
        for _ in range(CASES):
            data = random_packet(dice)
            with on_the_workers_connection():
                ours = Properties(PUBLISH)
            self.assertNotIsInstance(ours, Properties)
            expected = outcome(Properties(PUBLISH), data)
            self.assertEqual(outcome(ours, data), expected, data)
            try:
                properties.read_usual(data)
                kinds["usual"] += 1
            except (LookupError, ValueError):
                kinds["bad" if isinstance(expected, type) else "unusual"] += 1
        for kind in ("usual", "unusual", "bad"):
            self.assertGreater(kinds[kind], CASES / 10, kinds)

    def test_a_gateways_properties_are_usual(self):
        user = list(samples.attributes(1, source="/gateways/Zürich").items())
        body = b"\2\0\0\0\5\3" + text("text/plain") + b"".join(
            b"\x26" + text(name) + text(value) for name, value in user)
        data = varint(len(body)) + body
        self.assertEqual(properties.read_usual(data + b"payload"), (
            {"MessageExpiryInterval": 5, "ContentType": "text/plain",
             "UserProperty": user}, len(data)))

    def test_a_handlers_own_client_keeps_pahos_class(self):
        with on_the_workers_connection(), ThreadPoolExecutor() as thread:
            own = thread.submit(Properties, PUBLISH).result()
        own.ContentType = "a"
        self.assertEqual(copy.deepcopy(own).pack(), b"\4\3\0\1a")
        self.assertIsInstance(Properties(packetType=PUBLISH), Properties)
        paho_api.new_client("own", True, True, False).will_set(
            "topic", properties=own)

    def test_sending_an_answer_leaves_pahos_class_in_place(self):
        """paho-mqtt 1.6 calls on_publish before its publish returns."""
        mosquitto = rig.DefaultBroker(
            self.enterContext(tempfile.TemporaryDirectory()))
        self.addCleanup(mosquitto.clean_up)
        received = []
        link = broker.Connection(
            broker.Subscription("gw/#", "a", "", True, False), received.append)
        link.open(Endpoint(mosquitto.uri()))
        self.addCleanup(link.close)
        rig.wait_for(lambda: link.poll(0.1) and link.subscribed, "a SUBACK")
        link.send_answer(Publish("gw/a", b"plain"))
        self.assertIsInstance(Properties(PUBLISH), Properties)
        link.send_answer(Publish("gw/a", b"probe"), lambda *_: None)
        rig.wait_for(lambda: link.poll(0.1) and received[1:], "both answers")


if __name__ == "__main__":
    rig.main()
