# SPDX-License-Identifier: MIT
"""The tests that every example back end must pass.

They cover receipts, events and bad input. To run them, add Exchange as a mixin
to a proof.Proof test case.

These tests build their own requests for receipts. test_receipts.py tests the
requests that a real gateway sends."""
import json
import random
import zlib

import mqtt5
import rig

STREAM = "9f" * 16
LARGEST = 2**63 - 1
ASK = "gw/7/receipt/ask"


def event(seq, **members):
    return json.dumps({
        "specversion": "1.0", "source": "/7", "id": f"id{seq}",
        "sequence": f"{STREAM}-{seq:020}", "data": seq, **members})


def question(ask, **members):
    return json.dumps({"source": "/7", "stream": STREAM, "nonce": "n",
                       "floor": 0, "ask": ask, **members})


class Exchange:
    def connect_gateway(self):
        self.answers = []
        self.client = mqtt5.Client(self.server.port, "asker",
                                   "gw/+/receipt/answer", self.answers.append)
        self.addCleanup(self.client.close)

    def ask(self, ranges, **members):
        """Asks the back end which sequence numbers in `ranges` it has
        committed, as a gateway would. Returns the ranges in the answer."""
        nonce = str(self.random.random())
        self.client.publish(ASK, question(ranges, nonce=nonce, **members))
        rig.wait_for(lambda: self.client.pump(0.01) or self.answers, "answer")
        message = self.answers.pop()
        answer = json.loads(message.payload)
        self.assertEqual((message.topic, answer["nonce"], answer["stream"]), (
            "gw/7/receipt/answer", nonce, members.get("stream", STREAM)))
        return answer["have"]

    def numbers(self, table):
        return sorted(map(int, self.sql(f"SELECT seq FROM {table}")))

    def test_receipt_lists_the_requested_numbers_that_are_committed(self):
        self.start_subscribed()
        self.connect_gateway()
        for seq in (1, 2, 3, 5, 6, 9, LARGEST):
            self.client.publish("gw/7/x", event(seq))
        self.client.publish("gw/7/x", event(7, id="id1"))  # a duplicate id
        self.assertEqual(self.ask([[2, 8], [LARGEST - 1, LARGEST]]),
                         [[2, 3], [5, 7], [LARGEST, LARGEST]])
        self.assertEqual(self.ask([[1, 1024]], source="/8", floor=9), [])
        self.assertEqual(self.ask([[1, 9]], stream="0" * 32, floor=9), [])
        self.assertEqual(self.ask([[1, 2]], newest=9), [[1, 2]])
        self.assertEqual(self.ask([[6, 9]], floor=5), [[6, 7], [9, 9]])
        self.assertEqual(self.numbers("got"), [6, 7, 9, LARGEST])
        # A request's `floor` says that the gateway needs no receipts up to
        # that number. The last floor was 5, so the back end has forgotten
        # number 2. But after a replay, a gateway can send number 2 again with
        # a lower floor. The back end must then confirm it again.
        self.client.publish("gw/7/x", event(2))
        self.assertEqual(self.ask([[2, 3]], floor=1), [[2, 2]])
        self.assertEqual(self.told(), ["duplicate id1", "duplicate id2"])
        self.assertEqual(len(self.effects()), 7)

    def test_invalid_input_is_reported_and_not_confirmed(self):
        consumer = self.start_subscribed()
        self.connect_gateway()
        invalid = [
            "", "null", "[]", "{", "[" * 100000, '{"nonce":"n"}',
            *(question(ask) for ask in (
                None, "1", [1], [[1]], [[1, 2, 3]], [[2, 1]], [[0, 1]],
                [["1", "2"]], [[1, 2.5]], [[True, True]], [[1, 1025]],
                [[1, LARGEST]], [[LARGEST, LARGEST + 1]],
                [[n, n] for n in range(1, 130)])),
            *(question([[1, 1]], **members) for members in (
                {"floor": None}, {"floor": -1}, {"floor": 10**30},
                {"source": "a\0"}, {"source": "\ud800"}, {"stream": {}},
                {"nonce": 5}, {"nonce": "n" * 256}, {"more": "x" * 65536})),
            *(event(1, **members) for members in (
                {"id": None}, {"id": ""}, {"id": "i" * 256}, {"source": []},
                {"source": "a\0"}, {"partitionkey": "\ud800"},
                {"keyversion": str(LARGEST + 1)}, {"keyversion": ["1"]},
                {"data_base64": "?"}, {"sequence": f"{STREAM}-{'9' * 20}"}))]
        for payload in invalid:
            self.client.publish(ASK, payload)
        self.client.publish("gw/" + "t" * 65528 + "/ask", question([[1, 1]]))
        self.assertEqual(self.ask([[1, 1]]), [])
        self.assertEqual(len(self.told("malformed ")), len(invalid) + 1)
        self.assertEqual(self.effects(), [])
        self.assertTrue(consumer.is_running())

    def test_unusual_events_arrive_intact_on_both_mqtt_versions(self):
        self.start_subscribed()
        long_key = random.Random(1).randbytes(5000).hex()
        messages = [
            {"payload": '{"a":1.10,"data":12345678901234567890123}'},
            {"payload": '"text"'}, {"payload": "9" * 5000}, {"payload": ""},
            {"payload": '"text"', "content_type": "text/plain"},
            {"payload": '"text"', "content_type": "a/b+json; charset=utf-8"},
            {"payload": "not JSON é", "content_type": "application/json"},
            {"payload": "x" * 65536},
            {"payload": '{"nonce":"n","ask":[[1,1]]}', "topic": ASK},
            {"payload": '{"nonce":"n","have":[]}', "topic": "gw/answer"},
            {"payload": "mark", "key": "\ufeff'"},
            {"payload": "long", "key": long_key, "version": 1},
            {"payload": "top", "key": "k", "version": LARGEST},
            {"payload": "bottom", "key": "k", "version": -LARGEST - 1}]
        expected = []
        for version, *options in ((5,), (4,), (4, "batch_max=8"),
                                  (5, "batch_max=8", "compress=deflate")):
            relay = self.relay(f"mqtt_version={version}", *options)
            own = self.database()
            own.run("BEGIN IMMEDIATE")
            for message in messages:
                self.put_one(own, **message)
                expected.append(message["payload"])
            own.run("COMMIT")
            rig.wait_for(lambda: len(self.effects()) >= len(expected)
                         or self.told("malformed"), "all effects")
            self.assertEqual(self.told("malformed"), [])
            self.assertEqual(sorted(self.effects()), sorted(expected))
            relay.end()

    def test_back_end_unpacks_batches_and_reports_invalid_or_huge_ones(self):
        def array(*events):
            return f"[{','.join(events)}]".encode()

        def raw(seq):
            return len(event(seq)).to_bytes(4, "big") + event(seq).encode()
        self.start_subscribed()
        self.connect_gateway()
        large = array(event(9, data="x" * 2**20))
        invalid = [
            large, zlib.compress(large), array(*[event(9)] * 1001),
            zlib.compress(array(event(9)))[:-5], b"x?", array(event(9))[:-1],
            b"\xffPB\0" + raw(9)[:-1], b"\xffPB\0", b'["' + b'\\"' * 200000,
            # Only the second event of this batch is invalid. Events 1 and 2
            # must still be stored.
            array(event(1, data='],"\\'), event(9, id=None), event(2))]
        for payload in (*invalid, zlib.compress(array(event(3), event(4))),
                        b"\xffPB\1" + zlib.compress(raw(5) + raw(6))):
            self.client.publish("gw/7/x", payload)
        self.assertEqual(self.ask([[1, 9]]), [[1, 6]])
        self.assertEqual(len(self.told("malformed ")), len(invalid))

    def test_old_message_ids_and_sequence_numbers_are_deleted(self):
        self.introduce()
        self.sql("INSERT INTO seen VALUES ('/7', 'old', '2020-01-01')")
        self.sql(f"INSERT INTO got VALUES ('/7', '{STREAM}', 1, '2020-01-01')")
        self.sql("INSERT INTO seen(source, id) VALUES ('/7', 'new')")
        self.sql(f"INSERT INTO got(source, stream, seq)"
                 f" VALUES ('/7', '{STREAM}', 2)")
        self.start_subscribed()
        self.connect_gateway()
        self.assertEqual(self.ask([[1, 2]]), [[2, 2]])
        self.assertEqual(self.sql("SELECT id FROM seen"), ["new"])

    def test_back_end_with_a_shared_subscription_keeps_no_broker_session(self):
        self.start_subscribed(topics="$share/backend/gw/#").kill()
        self.server.wait_err("Client consumer closed its connection")
        self.connect_gateway()
        self.client.publish("gw/7/x", event(1))
        self.client.barrier()
        self.start_subscribed(topics="$share/backend/gw/#")
        self.client.publish("gw/7/x", event(2))
        self.assertEqual(self.ask([[1, 2]]), [[2, 2]])
