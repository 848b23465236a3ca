# SPDX-License-Identifier: MIT
# ctest: quick
"""Decoding keeps every byte, and a bad message does not affect others."""
import json
import random
import unittest
import zlib

import backend  # noqa: F401
import rig
from postbag_backend.protocol import structured, wire
from postbag_backend.protocol.topics import Topics
from samples import bare, event, health, message, question


def decode(publish):
    return wire.decode(Topics(), publish)


def batch(*events):
    return b"[" + b",".join(events) + b"]"


class Wire(unittest.TestCase):
    def test_json_data_of_an_event_is_kept_byte_for_byte(self):
        for data in ("1.10", "9" * 5000, '"a\\n"', "null", '{"data":"],"}'):
            for payload in (one := event(1, f'"data":{data}'), batch(one),
                            zlib.compress(batch(one))):
                arrival, = decode(bare(payload))
                self.assertEqual((arrival.message.id, arrival.message.payload),
                                 ("id1", data.encode()))

    def test_raw_payload_is_not_mistaken_for_a_batch_or_control_message(self):
        for subtopic in ("data", "ask", "answer", "health"):
            for payload in (b"", b"[1,2]", b'[{"a":1}]', b"xyz", b"\xff",
                            zlib.compress(b"[1]"), b'{"a":"specversion"}',
                            b'{"id":1,"state":[]}'):
                arrival, = decode(bare(payload, subtopic=subtopic))
                self.assertEqual(
                    (arrival.error, arrival.control, arrival.message.id,
                     arrival.message.payload), (None, None, None, payload))

    def test_a_bad_event_does_not_affect_the_rest_of_its_batch(self):
        for bad in ('"data_base64":"!"', '"data":nul', '"x":"\\u0000"',
                    '"data":' + "[" * 400000 + "]" * 400000):
            arrivals = decode(bare(batch(event(1), event(2, bad), event(3))))
            self.assertEqual([each.malformed for each in arrivals],
                             [False, True, False])

    def test_oversized_or_damaged_message_gets_an_error_with_the_cause(self):
        large = batch(event(1, f'"data":"{"x" * 2**20}"'))
        for publish, cause in (
                (bare(zlib.compress(large)), "more than 1048576 bytes"),
                (bare(batch(*[event(1)] * 1001)), "1 to 1000 messages"),
                (bare(zlib.compress(batch(event(1)))[:-2]), "zlib stream"),
                (bare(b"\xffPB\0\0\0\0\2x"), "cut short"),
                (bare(event(1)[:-1]), "not a JSON object"),
                (question([2, 1]), "ask needs an integer"),
                (question([1, 2], newest="3"), "newest needs an integer"),
                (health(pending="many"), "pending needs an integer"),
                (message(1, gateway="x" * 256), "names no gateway")):
            arrival, = decode(publish)
            self.assertIn(cause, arrival.error)
            self.assertEqual(arrival.message.payload, publish.payload)

    def test_decoding_a_damaged_payload_always_returns_a_result(self):
        chance = random.Random(rig.SEED)
        for _ in range(2000):
            publish = chance.choice((
                bare(event(1)), bare(batch(event(1), event(2))),
                question([1, 2]), health(problems={"a": "WARNING"})))
            data = bytearray(publish.payload)
            at = chance.randrange(len(data))
            data[at:at + chance.randrange(4)] = chance.choices(
                b'[]{}",:\\0-\0\xff', k=chance.randrange(3))
            publish.payload = bytes(data)
            self.assertTrue(decode(publish), publish)

    def test_payload_survives_encoding_as_a_structured_event(self):
        for kind in ({}, {"datacontenttype": "application/json"}):
            for data in (b"", b"open", b"\xff\0", b'{"a":1.0}', b"NaN"):
                packed = structured.encode({"specversion": "1.0"} | kind, data)
                json.loads(packed, parse_constant=self.fail)
                self.assertEqual(structured.decode(packed, {}), data)


if __name__ == "__main__":
    rig.main()
