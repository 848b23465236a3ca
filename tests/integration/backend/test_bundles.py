# SPDX-License-Identifier: MIT
# ctest: Decoding Sqlite quick
# ctest: Postgresql NAME=backend_bundles_postgresql
"""A bundled message is stored as a single one is, and a bad bundle is one dead
letter. The bundles come from the tests' own encoder."""
import json
import logging
import tempfile
import tracemalloc
import unittest
import uuid
import zlib
from dataclasses import replace

import backend
import bundle
import rig
from bundle import Row, number, string
from postbag_backend import RetryLater
from postbag_backend.model import Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.store import dead, postponed
from postbag_backend.worker import prune
from postbag_backend.worker.heartbeat import Heartbeat
from postbag_backend.worker.intake import Intake
from postbag_backend.worker.writer import Writer
from samples import STREAM, bare, question
from test_tables import Tables

MIB = 2**20
NOON_MS = 1_800_014_400_007
NOON = "2027-01-15T12:00:00.007Z"
START = string("s") + string(bytes(16))  # of a body
HEAD = string(string("gw/a/t") + b"\0\0")


def row(seq, subtopic="data", payload=b"", **more):
    return Row(f"gw/a/{subtopic}", seq, payload, id=uuid.UUID(int=seq), **more)


def keyed(seq, after):
    return row(seq, attributes={"partitionkey": "door"}, after=after)


def on_wire(payload, topic="gw/a/bundle"):
    return Publish(topic, payload, {"datacontenttype": bundle.CONTENT_TYPE})


def bundled(*rows, topic="gw/a/bundle", source="s", deflate=True):
    return on_wire(bundle.encode(rows, source, STREAM, deflate), topic)


def single(each, **more):
    return Publish(each.topic, each.payload, {
        "specversion": "1.0", "id": str(each.id), "source": "s",
        "type": "postbag.message", "sequence": f"{STREAM}-{each.seq:020}",
        **each.attributes, **more})


def decode(publish, topics=Topics()):
    return wire.decode(topics, publish)


# Each row, with the attributes that its fields stand for.
KINDS = [
    (row(1), {}),
    (row(2, "a/b/é", b"\0\xff", time_ms=NOON_MS, content_type="a/b"),
     {"time": NOON, "datacontenttype": "a/b"}),
    (row(3, time_ms=NOON_MS - 8, ttl_ms=60_008),
     {"time": "2027-01-15T11:59:59.999Z",
      "expirytime": "2027-01-15T12:01:00.007Z"}),
    (row(4, ttl_ms=5, attributes={"timequality": "unset"}), {}),
    (row(5, time_ms=NOON_MS, ttl_ms=2**63 - 1), {"time": NOON}),
    (row(6, time_ms=NOON_MS, attributes={"time": "at noon"}), {}),
    (row(7, attributes={"type": "t", "partitionkey": "k", "keyversion": "9",
                        "replay": "true", "Unit-Id": "\ufeff°", "": ""}), {}),
    (keyed(8, after=0), {"sequenceafter": "0"}),
    (keyed(300, after=8), {"sequenceafter": "8"}),
    (row(301, after=301), {"sequenceafter": "301"}),
    (row(302, attributes={"sequenceafter": f"{'a0' * 16}-7/2"}), {}),
    (row(303, "postbag/settings", b'{"values":{}}'), {}),
    (row(304, "postbag/settings", b"[]"), {}),
    (row(305, "res/backend", attributes={"causationid": "c"}), {}),
    (row(306, "quiz/ask", question([1, 2]).payload), {}),
    (row(307, "bundle", bundled(row(1)).payload), {}),
    (row(2**63 - 1, payload=b"x" * 70_000), {})]


class Decoding(unittest.TestCase):
    def assert_refused(self, publish, cause, topics=Topics()):
        arrival, = decode(publish, topics)
        self.assertIn(cause, arrival.error or "")
        self.assertTrue(arrival.malformed)
        self.assertEqual((arrival.message.topic, arrival.message.payload),
                         (publish.topic, publish.payload))

    def test_each_message_arrives_as_it_would_alone(self):
        alone = [decode(single(each, **more))[0] for each, more in KINDS]
        for deflate in True, False:
            self.assertEqual(decode(bundled(*(each for each, _ in KINDS),
                                            deflate=deflate)), alone)

    def test_bytes_of_a_small_bundle(self):
        arrival, = decode(bare(bytes.fromhex(
            f"ff504201 02 10 {'11' * 16} 02 2f67 10 {'aa' * 16} d00f 00 18 06"
            " 67772f672f74 00 00 0c 706172746974696f6e6b6579 01 6b 01 05 02"
            " 6869"), "g", "bundle"))
        self.assertEqual((arrival.message.topic, arrival.message.payload,
                          arrival.mqtt5), ("gw/g/t", b"hi", False))
        self.assertEqual(arrival.message.attributes, {
            "specversion": "1.0", "source": "/g", "type": "postbag.message",
            "id": "11111111-1111-1111-1111-111111111111", "partitionkey": "k",
            "sequence": f"{'a' * 32}-{5:020}", "sequenceafter": "0",
            "time": "1970-01-01T00:00:01.000Z"})

    def test_only_topics_of_the_gateways_own_messages_are_taken(self):
        for topic in ("gw/b/data", "gw/ab/data", "gw/a", "live/a/x", "",
                      "gw/a/cmd/open", "gw/a/postbag/do/resend", "gw/a/health",
                      "gw/a/receipts/ask", "gw/a/receipts/answer", "gw/a/+",
                      "gw/a/#", "gw/a/x\n"):
            self.assert_refused(bundled(row(1), Row(topic, 2)),
                                "may not have the topic")
        layout = Topics("{gateway}/up/#", commands="do", health="state")
        for topic in "a/down/x", "a/up/do/x", "a/up/state":
            self.assert_refused(bundled(Row(topic, 1), topic="a/up/bundle"),
                                "may not have the topic", layout)

    def test_right_to_one_topic_does_not_extend_to_others(self):
        self.assert_refused(bundled(row(1), topic="gw/a/level"), "damaged")
        self.assert_refused(bundled(Row("gw/b/x", 1), topic="gw/bundle"),
                            "damaged")
        self.assert_refused(bundled(row(1), topic="gw/a/pump/bundle"),
                            "may not have the topic")
        arrival, = decode(bundled(row(1, "pump/x"), topic="gw/a/pump/bundle"))
        self.assertIsNone(arrival.error)

    def test_message_with_an_id_is_no_bundle(self):
        publish = single(row(1, "bundle", bundled(row(2)).payload))
        arrival, = decode(publish)
        self.assertEqual((arrival.error, arrival.message.payload),
                         (None, publish.payload))

    def test_damaged_bundle_names_the_cause(self):
        def raw(body, ids=bytes(16)):
            return on_wire(bundle.wrap(ids, body))

        whole = bundled(row(1), row(2)).payload
        for publish, cause in (
                (on_wire(whole[:-1]), "one whole zlib stream"),
                (on_wire(whole + b"\0"), "one whole zlib stream"),
                (raw(START, b""), "1 to 1000 ids"),
                (raw(START, bytes(17)), "1 to 1000 ids"),
                (raw(string("s") + string(bytes(15))), "stream must have"),
                (raw(START + b"\0\1"), "refers to no head"),
                (raw(START + b"\x80" * 9 + b"\0"), "63 bits"),
                (raw(START + b"\0\0" + HEAD + b"\0\1\0\0"), "more rows"),
                (raw(START + b"\0\0" + HEAD + b"\3\1\0"), "impossible"),
                (raw(START + b"\0\0" + HEAD + b"\0\1" + number(2**62)),
                 "cut short"),
                (bundled(row(1, time_ms=-1)), "impossible"),
                (bundled(row(1, time_ms=2**48)), "impossible"),
                (bundled(row(2**62), row(2**63)), "impossible"),
                (bundled(row(1), source="\0"), "not text"),
                (bundled(row(1, attributes={"a": "\udcff"})), "not text"),
                *((bundled(row(1, attributes={name: "x"})), name)
                  for name in ("id", "source", "sequence", "specversion"))):
            self.assert_refused(publish, cause)
        plain = bundled(row(1), keyed(2, 1), deflate=False).payload
        for size in range(5, len(plain)):
            self.assert_refused(on_wire(plain[:size]), "cut short")

    def test_limits_are_exact(self):
        def rows(count, **more):
            return bundled(*(row(n + 1, **more) for n in range(count)))

        def body_of(size):
            empty = len(bundle.body([row(1)], "s", STREAM))
            return rows(1, payload=bytes(size - empty - 2))

        for build, limit, cause in (
                (rows, 1000, "1 to 1000 ids"),
                (body_of, MIB, "more than 1048576 bytes"),
                (lambda n: rows(1, attributes=dict.fromkeys(
                    map(str, range(n)), "")), 64, "more than 64"),
                (lambda n: rows(1, subtopic="x" * (n - 5)), 65535, "topic"),
                # The topic's length, two empty fields and the source take 5.
                (lambda n: rows(512, subtopic="x" * (n - 10)), 2048, "heads")):
            self.assertIsNone(decode(build(limit))[0].error)
            self.assert_refused(build(limit + 1), cause)

    def test_oversized_bundle_takes_little_memory(self):
        start = bundle.MAGIC + b"\3" + string(bytes(16))
        for publish in (
                on_wire(start + zlib.compress(bytes(32 * MIB), 1)),
                on_wire(start + bytes(32 * MIB)),
                bundled(*(row(n) for n in range(1000)), source="s" * 900_000)):
            tracemalloc.start()
            try:
                self.assert_refused(publish, "more than")
                self.assertLess(tracemalloc.get_traced_memory()[1], 8 * MIB)
            finally:
                tracemalloc.stop()


class Rules(Tables):
    def send(self, *publishes, handler=None, shared=False, **options):
        """Returns the answers."""
        writer = Writer(self.db, Topics(), handler, shared, **options)
        return [json.loads(each.payload)
                for each in Intake(writer, self.fail).commit(
                    [each for publish in publishes
                     for each in decode(publish)])]

    def have(self, **options):
        return self.send(question([1, 9]), **options)[0]["have"]

    def stored(self):
        return [uuid.UUID(each).int for each in self.sql(
            "SELECT id FROM postbag_message ORDER BY number")]

    def level(self):
        return self.send(question(bundles=1))[0]["bundles"]

    def test_tables_get_the_same_rows_as_from_single_messages(self):
        def take():
            columns = "topic, CAST(attributes AS text), payload"
            found = [[(topic, json.loads(given), bytes(payload))
                      for topic, given, payload in self.sql(
                          f"SELECT {columns} FROM postbag_{table}"
                          " ORDER BY number")]
                     for table in ("message", "dead")]
            found.append(self.sql("SELECT low, high FROM postbag_sequence"
                                  " ORDER BY low"))
            for table in "message", "dead", "sequence", "id":
                self.sql(f"DELETE FROM postbag_{table}")
            return found

        self.send(*(single(each, **more) for each, more in KINDS), shared=True)
        alone = take()
        self.assertEqual(list(map(len, alone)), [len(KINDS) - 2, 1, 3])
        self.send(bundled(*(each for each, _ in KINDS)), shared=True)
        self.assertEqual(take(), alone)

    def test_repeat_is_recognized_in_either_form(self):
        self.send(single(row(1)), bundled(row(1), row(2), row(2), row(3)))
        self.send(single(row(3)), bundled(row(2), row(4)))
        self.assertEqual(self.stored(), [1, 2, 3, 4])
        self.assertEqual(self.have(), [[1, 4]])

    def test_key_waits_for_a_lost_bundle_and_others_pass(self):
        late = bundled(keyed(3, 2), row(4), keyed(5, 3))
        self.send(late)
        self.assertEqual(self.have(), [[4, 4]])
        self.send(bundled(keyed(1, 0), keyed(2, 1)), late)
        self.assertEqual(self.stored(), [4, 1, 2, 3, 5])

    def test_failing_handler_affects_only_its_message_and_its_key(self):
        failing = {1: RetryLater(), 3: ValueError()}

        def handle(db, given):
            if error := failing.pop(seq := uuid.UUID(given.id).int, None):
                raise error
            db.execute(f"INSERT INTO effect(n) VALUES ({seq})")

        self.send(bundled(keyed(1, 0), keyed(2, 1), row(3), row(4)),
                  handler=handle)
        self.assertEqual((self.sql("SELECT n FROM effect"), self.have()),
                         ([4], [[1, 4]]))
        self.assertEqual(self.sql("SELECT topic FROM postbag_dead"),
                         ["gw/a/data"])
        self.sql("UPDATE postbag_postponed SET due_ms = 0")
        self.sql("UPDATE postbag_dead SET retry = true")
        worker = Intake(Writer(self.db, Topics(), handle, False), self.fail)
        while due := postponed.due(self.db, "default"):
            worker.commit(due)
        worker.commit(dead.to_retry(self.db))
        self.assertEqual(self.sql("SELECT n FROM effect"), [4, 1, 2, 3])

    def test_refused_bundle_confirms_nothing_even_after_a_retry(self):
        self.send(bundled(row(1), Row("gw/b/data", 2)))
        self.sql("UPDATE postbag_dead SET retry = true")
        self.intake().commit(dead.to_retry(self.db))
        self.assertEqual((self.stored(), self.have()), ([], []))
        self.assertEqual(self.sql("SELECT name FROM postbag_gateway"), ["a"])
        self.assertEqual(self.count("dead WHERE NOT retry"), 1)

    def test_dead_letter_that_is_a_good_bundle_is_unpacked_by_a_retry(self):
        """Release 0.13.0 leaves such letters, and the gateway resends."""
        self.sql("INSERT INTO postbag_dead(gateway, topic, attributes,"
                 " payload, error, malformed, retry)"
                 " VALUES ('a', 'gw/a/bundle', ?, ?, 'malformed', true, true)",
                 '{"datacontenttype": "bundle"}',
                 bundled(row(1), row(2)).payload)
        self.send(single(row(1)))
        self.intake().commit(dead.to_retry(self.db))
        self.assertEqual((self.stored(), self.count("dead")), ([1, 2], 0))

    def test_answer_says_what_holds_for_every_live_worker(self):
        def start(consumer, keeps_order):
            worker = Heartbeat(consumer, keeps_order=keeps_order)
            worker.beat(self.db)
            return worker

        start("default", True)
        start("other", True)
        self.assertEqual(self.level(), 2)
        shared = start("other", False)
        self.assertEqual(self.level(), 1)
        old = start("default", True)
        self.sql("DELETE FROM postbag_reader WHERE worker = ?", old.id)
        self.assertEqual(self.level(), 0)
        self.sql("UPDATE postbag_worker SET heartbeat_ms = 0 WHERE id = ?",
                 old.id)
        self.assertEqual(self.level(), 1)
        shared.end(self.db)
        self.assertEqual(self.level(), 2)
        prune.tidy(self.db)
        self.assertEqual((self.level(), self.count("reader")), (2, 2))

    def test_only_a_question_that_asks_gets_the_member(self):
        plain, asking = self.send(
            question(), replace(question(bundles=1, source="/postbag/doctor"),
                                topic="gw/new/receipts/ask"))
        self.assertEqual(list(plain),
                         ["stream", "nonce", "have", "time_ms", "by"])
        self.assertEqual(list(asking)[-2:], ["bundles", "by"])


class Sqlite(Rules, unittest.TestCase):
    def new_database(self):
        return self.enterContext(tempfile.TemporaryDirectory()) + "/db"


class Postgresql(Rules, unittest.TestCase):
    def new_database(self):
        return backend.postgresql_with_tables()


if __name__ == "__main__":
    logging.disable()
    rig.main()
