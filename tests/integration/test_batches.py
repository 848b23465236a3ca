# SPDX-License-Identifier: MIT
"""Pipelined keys and batches, between a gateway and mosquitto.  A proxy
records the packets, and plays a broker that refuses or withholds PUBACKs."""
import collections
import json
import subprocess
import zlib

import faultproxy
import rig
from mqttwire import CONNECT, PUBACK, PUBLISH, Reader, packet

Packet = collections.namedtuple("Packet", "topic properties payload size")
BATCH = ("batch_max=64", "compress=deflate")
EXPIRY, CONTENT_TYPE, USER = 0x02, 0x03, 0x26


def events(sent):
    body = sent.payload
    return json.loads(zlib.decompress(body) if body[0] == 0x78 else body)


def payloads(sent):
    """Returns the payloads of the messages in one PUBLISH packet. The packet's
    first byte shows whether it is a batch, a CloudEvent or a plain payload. A
    plain payload should start with a digit, so that it is not mistaken for one
    of the other formats."""
    body = sent.payload
    if body[:1] in b"[x":
        return [str(one["data"]).encode() for one in events(sent)]
    if body[:1] == b"{":
        return [str(events(sent)["data"]).encode()]
    if body[:3] != b"\xffPB":
        return [body]
    reader = Reader(zlib.decompress(body[4:]) if body[3] else body[4:])
    found = []
    while reader.at < len(reader.body):
        found.append(bytes(reader.take(reader.number(4))))
    return found


def numbers(packets):
    return [int(one) for sent in packets for one in payloads(sent)]


class Judge(faultproxy.Proxy):
    """A proxy that calls `verdict(packet)` for each PUBLISH. If that returns
    None, the proxy forwards the packet. A reason code makes it refuse the
    packet, "hang up" makes it close the connection, and "silence" makes it
    drop the packet without a PUBACK."""

    def __init__(self, port, verdict):
        self.verdict, self.sent, self.passed = verdict, [], []
        super().__init__(port)

    def from_client(self, link, first, body):
        if first >> 4 == CONNECT:
            link.version, link.is_cut = body[6], False
        if first >> 4 != PUBLISH or link.is_cut:
            return link.is_cut
        topic, mid, given, payload = Reader(body).publish(first, link.version)
        sent = Packet(topic, given, bytes(payload), len(body))
        verdict = self.verdict(sent)
        self.sent.append(sent)
        if verdict is None:
            self.passed.append(sent)
        elif verdict == "hang up":
            link.is_cut = True
            self.loop.call_soon(link.close)
        elif verdict != "silence":
            link.down.put(packet(
                PUBACK, 0, mid.to_bytes(2, "big") + bytes([verdict])))
        return verdict is not None


class Batches(rig.Case):
    def setUp(self):
        super().setUp()
        subprocess.run([rig.COMMAND, "init", self.db_path], check=True,
                       stdout=subprocess.DEVNULL)
        self.own = self.database()
        self.own.run("PRAGMA synchronous = OFF")

    def put(self, some, **columns):
        self.own.run("BEGIN")
        for number in some:
            row = {"topic": "t", "payload": str(number), **{
                name: value(number) if callable(value) else value
                for name, value in columns.items()}}
            self.own.run(f"INSERT INTO outbox({','.join(row)})"
                         f" VALUES ({','.join('?' * len(row))})",
                         *row.values())
        self.own.run("COMMIT")

    def start(self, *options, verdict=lambda sent: None, lines=()):
        self.proxy = Judge(self.broker(lines=lines).port, verdict)
        self.addCleanup(self.proxy.close)
        self.relay = self.gateway(
            self.proxy.uri(), "ack_delay_ms=10", "retry_base_ms=10",
            "reconnect_base_ms=10", "reconnect_cap_ms=20", *options)

    def drain(self, *options, **more):
        self.start(*options, **more)
        self.own.wait_settled()
        self.relay.end()
        return self.proxy.passed

    def sizes(self, packets):
        return [len(payloads(sent)) for sent in packets]

    def held(self):
        return self.own.rows("SELECT seq, state FROM outbox_held")

    def unanswered(self, *options):
        """Starts a relay that gets no PUBACK, and returns the numbers in the
        payloads that it sends anyway. Message 0 is put last and has no key, so
        its arrival shows that the relay has sent all it can."""
        self.put([0], topic="end")
        self.start(*options, verdict=lambda sent: "silence")
        rig.wait_for(lambda: 0 in numbers(self.proxy.sent),
                     "message 0 is sent")
        return numbers(self.proxy.sent)[:-1]

    def test_new_topic_or_retained_or_coalescing_row_pauses_pipelining(self):
        self.put([1, 2, 3], key="a")
        self.put([4, 5, 6], key="b", topic=lambda n: "tut"[n - 4])
        self.put([7, 8, 9], key="c", retain=lambda n: int(n == 8))
        self.put([10, 11], key="d", retain=lambda n: int(n == 10))
        self.put([12, 13], key="e", coalesce=str)
        self.assertEqual(self.unanswered("key_order=pipelined"),
                         [1, 2, 3, 4, 7, 10, 12])

    def test_refused_message_is_overtaken_by_less_than_one_window(self):
        def once(sent):
            is_first = numbers(self.proxy.sent).count(10) == 0
            return 0x87 if numbers([sent]) == [10] and is_first else None
        self.put(range(1, 101), key="k")
        self.start("key_order=pipelined", "window=16", verdict=once)
        self.own.wait_drained()
        arrived = numbers(self.proxy.passed)
        self.assertIn(arrived.index(10), range(10, 9 + 16))
        arrived.remove(10)
        self.assertEqual(arrived, [*range(1, 10), *range(11, 101)])

    def test_key_with_strict_order_has_only_one_batch_in_flight(self):
        self.put(range(1, 10), key="k")
        self.assertEqual(self.unanswered("batch_max=4"), [1, 2, 3, 4])

    def test_batches_keep_ids_and_sequences_and_have_one_topic_each(self):
        self.put(range(1, 1921), topic=lambda n: f"t{n % 3}",
                 key=lambda n: f"k{n % 3}", headers='{"Unit-Id":"7"}')
        ids = dict(self.own.rows("SELECT seq, lower(hex(id)) FROM outbox"))
        passed = self.drain(*BATCH)
        self.assertLess(len(passed), 60)
        for sent in passed:
            self.assertEqual(sorted(sent.properties), [
                (CONTENT_TYPE, b"application/cloudevents-batch+json"),
                (USER, ("content-encoding", "deflate"))])
            for one in events(sent):
                seq = one["data"]
                self.assertEqual(
                    (one["id"].replace("-", ""), int(one["sequence"][33:]),
                     sent.topic, one["unitid"]),
                    (ids.pop(seq), seq, f"t{seq % 3}", "7"))
        self.assertEqual(ids, {})
        for rest in range(3):
            of_key = [n for n in numbers(passed) if n % 3 == rest]
            self.assertEqual(of_key, sorted(of_key))
        self.assertEqual(self.own.counts()["delivered"], 1920)

    def test_messages_that_cannot_be_batched_are_sent_alone(self):
        for first, columns in enumerate((
                {"retain": 1}, {"coalesce": str}, {"topic": "spBv1.0/g"},
                {"topic": "own/format"}, {"topic": str},
                {"headers": '{"response_topic":"r"}'},
                {"ttl_ms": lambda n: 60000 * 2 ** (n % 2)})):
            self.put([2 * first + 1, 2 * first + 2],
                     **{"topic": f"t{first}", **columns})
        self.put([20, 21], ttl_ms=60000)
        *alone, batch = self.drain(*BATCH, "raw_topics=own/#")
        self.assertEqual([sent.payload for sent in alone],
                         [str(n).encode() for n in range(1, 15)])
        self.assertEqual(numbers([batch]), [20, 21])
        self.assertIn(dict(batch.properties)[EXPIRY], range(1, 61))

    def test_raw_payload_that_looks_like_a_batch_is_wrapped_in_one(self):
        given = [b"", b"\0\xff", b"a" * 300, b"\xffPB\0"]
        self.put(range(4), payload=given.__getitem__,
                 topic=lambda n: "tu"[n // 3])
        passed = self.drain(*BATCH, "envelope=raw", "mqtt_version=4")
        self.assertEqual(list(map(payloads, passed)), [given[:3], given[3:]])
        self.assertEqual([sent.payload[3] for sent in passed], [1, 0])

    def test_raw_batch_ends_at_a_new_content_type_or_at_headers(self):
        self.put([1, 2], content_type="a/b")
        self.put([3, 4])
        self.put([5, 6], headers='{"a":"b"}')
        passed = self.drain("batch_max=8", "envelope=raw")
        self.assertEqual(self.sizes(passed), [2, 2, 1, 1])
        self.assertIn((USER, ("datacontenttype", "a/b")), passed[0].properties)

    def test_batches_fit_the_packet_limit_that_the_broker_announces(self):
        self.put(range(1, 201))
        passed = self.drain("batch_max=64", lines=["max_packet_size 2000"])
        self.assertEqual(numbers(passed), list(range(1, 201)))
        self.assertIn(max(sent.size for sent in passed), range(1500, 1997))

    def test_batches_shrink_if_the_broker_disconnects_on_large_packets(self):
        self.put(range(1, 3001))
        passed = self.drain("batch_max=64", "mqtt_version=4", verdict=(
            lambda sent: "hang up" if sent.size > 6000 else None))
        self.assertEqual(set(numbers(passed)), set(range(1, 3001)))
        self.assertEqual(self.held(), [])
        self.assertLess(len(self.proxy.accepts), 12)

    def test_refused_batch_is_split_and_its_messages_stay_in_order(self):
        self.put(range(1, 201), key="k")
        passed = self.drain(*BATCH, verdict=lambda sent: (
            0x99 if 100 in numbers([sent]) else None))
        self.assertEqual(numbers(passed), [*range(1, 100), *range(101, 201)])
        self.assertEqual(self.held(), [(100, "dead")])

    def test_batch_that_ends_the_connection_is_split(self):
        self.put(range(1, 201))
        passed = self.drain(*BATCH, verdict=lambda sent: (
            "hang up" if 100 in numbers([sent]) else None))
        self.assertEqual(set(numbers(passed)), set(range(1, 201)) - {100})
        self.assertEqual([seq for seq, _ in self.held()], [100])

    def test_a_message_that_crashes_the_relay_is_then_sent_alone(self):
        """The relay is killed whenever it sends message 100."""
        def kill(sent):
            self.has_crashed |= 100 in numbers([sent])
            return "silence" if self.has_crashed else None
        self.put(range(1, 201))
        self.proxy = Judge(self.broker().port, kill)
        self.addCleanup(self.proxy.close)
        for life in range(8):
            self.has_crashed = False
            self.proxy.sent.clear()
            relay = self.gateway(self.proxy.uri(), *BATCH, name=f"life{life}")
            rig.wait_for(lambda: self.has_crashed, "message 100")
            relay.kill()
            rig.wait_for(lambda: not self.proxy.links, "the link is closed")
            if any(numbers([sent]) == [100] for sent in self.proxy.sent):
                return
        self.fail("message 100 was never sent alone")

    def test_invalid_batch_options_get_an_error_that_names_the_cause(self):
        for options, cause in (
                ("key_order=any", "strict or pipelined"),
                ("batch_max=2 compress=zstd", "none or deflate"),
                ("batch_wait_ms=9", "batch_wait_ms needs batch_max"),
                ("compress=deflate", "needs batch_max"),
                ("batch_max=2 envelope=minimal", "cloudevents or raw"),
                ("batch_max=2 profile=thingsboard", "takes no batches"),
                ("batch_max=2 profile=iothub mqtt_version=4", "no batches")):
            done = subprocess.run(
                [rig.GATEWAY, self.db_path, f"uri={rig.nowhere()}",
                 "client_id=gw", "run_dir=none", *options.split()],
                capture_output=True, text=True, timeout=rig.WAIT_S)
            self.assertIn(cause, done.stderr)


if __name__ == "__main__":
    rig.need("mosquitto")
    rig.main()
