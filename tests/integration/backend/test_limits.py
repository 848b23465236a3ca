# SPDX-License-Identifier: MIT
# ctest: Decoding Sqlite Short
# The message of 100 MB misses its deadline if other tests take the CPU.
# ctest: Postgresql Long prove NAME=backend_limits_long RUN_SERIAL=ON
"""No part of a message costs the worker unbounded time or memory, and the
limits admit the largest messages of a gateway."""
import base64
import contextlib
import json
import logging
import os
import re
import socket
import sqlite3
import sys
import tempfile
import time
import tracemalloc
import unittest
from unittest import mock

import backend  # noqa: F401
import pages
import psycopg
import rig
import test_tables
import workers
from mqttwire import packet, text, varint
from postbag_backend import RetryLater
from postbag_backend.cli import verbs
from postbag_backend.model import Place, Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.settings import sync
from postbag_backend.store import dead, gateways, postponed, receipts
from postbag_backend.worker.heartbeat import Heartbeat
from samples import STREAM, bare, event, message, question, reply
from test_command import PROGRAM

MIB = 2**20
LARGEST = 16 * MIB  # the highest max_payload


def peak_mib(function, *arguments):
    """The most memory that Python's objects take during this call."""
    tracemalloc.start()
    try:
        function(*arguments)
        return tracemalloc.get_traced_memory()[1] / MIB
    finally:
        tracemalloc.stop()


def decode(publish):
    return wire.decode(Topics(), publish)


def members(count):
    return ",".join(f'"h{number}":1' for number in range(count))


def raw_batch(count, **properties):
    return Publish("gw/a/data", b"\xffPB\0" + b"\0\0\0\1x" * count, properties)


class Decoding(unittest.TestCase):
    def test_largest_payload_is_accepted_in_every_form(self):
        data = bytes(LARGEST)
        encoded = base64.b64encode(data).decode()
        for publish in (
                message(1, data), bare(data),
                bare(event(1, f'"data_base64":"{encoded}"')),
                bare(event(1, '"datacontenttype":"text/plain","data":"'
                           + "\\u0000" * LARGEST + '"'))):
            arrival, = decode(publish)
            self.assertIsNone(arrival.error)
            self.assertTrue(arrival.message.payload == data)

    def test_event_may_have_more_and_longer_headers_than_mqtt_5_allows(self):
        arrival, = decode(bare(event(1, f'{members(5000)},"a":"{"x" * MIB}"')))
        self.assertIsNone(arrival.error)
        self.assertEqual(len(arrival.message.attributes), 5005)

    def test_json_in_a_large_event_is_not_turned_into_objects(self):
        data = "[" + '[],{},' * 100_000 + '"]\\"' + " " * MIB + '"]'
        for last in f'"data":{data},"z":1', f'"a":{data},"z":1':
            publish = bare(event(1, last))
            self.assertLess(peak_mib(decode, publish), 10)
            found = decode(publish)[0].message
            self.assertTrue(data == found.attributes.get(
                "a", found.payload.decode()))
            self.assertEqual(found.attributes["z"], "1")

    def test_large_event_with_unfinished_json_is_malformed(self):
        for end in "", '"':
            arrival, = decode(bare(event(1, f'"data":[[{" " * MIB}{end}')))
            self.assertTrue(arrival.malformed)

    def test_escapes_in_a_name_take_no_extra_memory(self):
        publish = bare(event(1, '"' + "\\n" * MIB + '":1'))
        self.assertLess(peak_mib(decode, publish), 15)


class Stored(test_tables.Tables):
    def setUp(self):
        super().setUp()
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)

    def assert_is_dead(self, publish, cause):
        """Also after a retry. It removes the dead letter."""
        self.receive(publish)
        for _ in range(2):
            self.assertEqual(self.count("message"), 0)
            (error, payload), = self.sql(
                "SELECT error, payload FROM postbag_dead")
            self.assertIn(cause, error)
            self.assertTrue(payload == publish.payload)
            self.sql("UPDATE postbag_dead SET retry = true")
            self.intake().commit(dead.to_retry(self.db))
        self.sql("DELETE FROM postbag_dead")

    def test_oversized_payload_is_a_dead_letter_and_gets_its_receipt(self):
        for publish in (message(1, bytes(LARGEST + 1)),
                        bare(event(2, f'"data":"{"x" * LARGEST}"')),
                        bare(bytes(LARGEST + 1))):
            self.assert_is_dead(publish, "payload has more than 16777216")
        self.assertEqual(self.receive(question([1, 9])), [[[1, 2]]])

    def test_retry_does_not_load_a_payload_that_was_refused_for_its_size(self):
        self.receive(message(1, bytes(LARGEST + 1)))
        self.receive(message(2), handler=lambda *_: 1 / 0)
        self.sql("UPDATE postbag_dead SET retry = true")
        self.assertLess(peak_mib(dead.to_retry, self.db), 1)
        self.intake().commit(dead.to_retry(self.db))
        self.assertEqual(self.sql("SELECT id FROM postbag_message"), ["id2"])
        self.assertEqual(self.count("dead WHERE NOT retry"), 1)

    def test_message_with_too_many_attributes_is_a_dead_letter(self):
        # As from a gateway, the headers come before `specversion`.
        self.assert_is_dead(
            bare(b"{%s,%s" % (members(100_001).encode(), event(1)[1:])),
            "more than 100000 members")

    def test_message_with_oversized_attributes_is_a_dead_letter(self):
        self.assert_is_dead(
            bare(b'{"a":"%s",%s' % (b"x" * LARGEST, event(1)[1:])),
            "attributes have more than 16777216")
        self.assertEqual(self.receive(question([1, 9])), [[[1, 1]]])

    def test_raw_batch_does_not_multiply_oversized_properties(self):
        self.assert_is_dead(raw_batch(9, a="x" * 65535, b="x" * 65535),
                            "raw batch have more than")

    def test_raw_batch_with_the_longest_content_type_is_stored_in_parts(self):
        publish = raw_batch(400, datacontenttype="x" * 65535)
        self.assertLess(peak_mib(self.receive, publish), 15)
        self.assertEqual(self.count("message"), 400)

    def set_aside(self, error):
        def handler(db, given):
            raise error
        for seq in range(1, 25):
            self.receive(message(seq, bytes(MIB)) if seq % 2
                         else message(seq, a="x" * MIB), handler=handler)

    def assert_retries_in_steps(self, fetch):
        steps = []
        while arrivals := fetch(self.db, "default"):
            steps.append([int(each.message.id[2:]) for each in arrivals])
            self.intake().commit(arrivals)
        self.assertEqual(sum(steps, []), list(range(1, 25)))
        self.assertLessEqual(max(map(len, steps)), 5)

    def test_large_dead_letters_are_retried_a_few_at_a_time(self):
        self.set_aside(ValueError())
        self.sql("UPDATE postbag_dead SET retry = true")
        self.assert_retries_in_steps(dead.to_retry)

    def test_large_postponed_messages_are_retried_a_few_at_a_time(self):
        self.set_aside(RetryLater())
        self.sql("UPDATE postbag_postponed SET due_ms = 0")
        self.assert_retries_in_steps(postponed.due)

    def test_dead_show_does_not_hold_all_letters_at_once(self):
        self.receive(*(message(seq, b"x" * MIB) for seq in range(1, 41)),
                     handler=lambda *_: 1 / 0)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        with open(f"{folder}/out", "w+") as out, \
                contextlib.redirect_stdout(out), mock.patch.object(
                    sys, "argv", ["", "dead", "show", "--all", "-ojson",
                                  "--db", self.place]):
            peak = peak_mib(verbs.main)
            out.seek(0)
            self.assertEqual([each["number"] for each in json.load(out)],
                             list(range(1, 41)))
        self.assertLess(peak, 30)

    def test_oversized_reply_to_settings_is_not_loaded(self):
        self.sql("INSERT INTO postbag_setting(gateway, name, value)"
                 " VALUES ('a', 'n', '1')")
        self.receive(message(1, b'{"values":{}}', subtopic="postbag/settings"))
        sync.step(self.db)
        self.receive(reply(self.due()[0].properties["id"], bytes(4 * MIB)))
        self.assertLess(peak_mib(sync.step, self.db), 2)
        self.assertIn("exceed", *self.sql(
            "SELECT reason FROM postbag_setting_state"))

    def test_oversized_parts_of_commands_are_not_loaded(self):
        self.receive(message(1))
        for name, payload in ("a", bytes(4 * MIB)), ("b", b""), ("c", b""):
            self.command(name)
            self.sql("UPDATE postbag_command SET key = id, payload = ?"
                     " WHERE id = ?", payload, name)
        self.sql("INSERT INTO postbag_command_extra(command)"
                 " SELECT number FROM postbag_command WHERE id = 'b'")
        self.sql("UPDATE postbag_command_extra SET headers = ?",
                 json.dumps({"a": "x" * 4 * MIB}))
        self.assertLess(peak_mib(self.due), 2)
        self.assertRegex(
            str(self.sql("SELECT state, sends, detail FROM postbag_command"
                         " ORDER BY id")),
            "rejected.*4194304 bytes, and --max-command is 65536.*"
            "rejected.*headers exceed 4096.*waiting', 1")

    def test_oversized_setting_is_not_loaded(self):
        for name, value in ("n", "1"), ("large", json.dumps("x" * 4 * MIB)):
            self.sql("INSERT INTO postbag_setting(gateway, name, value)"
                     " VALUES ('a', ?, ?)", name, value)
        self.receive(message(1, b'{"values":{}}', subtopic="postbag/settings"))
        self.assertLess(peak_mib(sync.step, self.db), 2)
        self.assertRegex(*self.sql("SELECT reason FROM postbag_setting_state"),
                         "large.*32768 bytes")

    def test_status_in_a_reply_is_shortened(self):
        self.command("c")
        self.receive(reply("c", status="x" * 65535))
        self.assertLess(len(*self.sql("SELECT detail FROM postbag_command")),
                        300)

    def test_receipt_with_many_gaps_takes_no_quadratic_time(self):
        """Four lanes with the highest receipt_window can have these gaps."""
        seqs, consumers = range(1, 80_000, 2), ("default", "other")
        for consumer in consumers:
            with self.db.transaction():
                receipts.note(self.db, gateways.register(self.db, {"a"}), (
                    Place("a", "s", STREAM, seq) for seq in seqs), consumer)
        for consumer in consumers:
            Heartbeat(consumer).beat(self.db)
        began = time.process_time()
        answers = self.receive(question([1, 80_000]))
        self.assertLess(time.process_time() - began, 10)
        self.assertTrue(answers == [[[seq, seq] for seq in seqs]])

    def test_lack_of_memory_while_storing_names_the_remedy(self):
        """The mock fails as an allocation does, first for the message and
        then once for its dead letter."""
        insert, waits = self.db.insert, []

        def mock_insert(table, columns, rows):
            if rows and not waits and table != "postbag_sequence":
                raise MemoryError
            insert(table, columns, rows)
        with mock.patch.object(self.db, "insert", mock_insert):
            self.receive(message(1), wait=waits.append)
        self.assertRegex(str(*waits), "gw/a/data.*max_packet_size")
        self.assertIn("max_packet_size",
                      *self.sql("SELECT error FROM postbag_dead"))


class Sqlite(Stored, unittest.TestCase):
    new_database = test_tables.Sqlite.new_database


class Postgresql(Stored, unittest.TestCase):
    new_database = test_tables.Postgresql.new_database

    def test_lack_of_memory_in_libpq_names_the_remedy(self):
        """The first text is from a worker with too little memory."""
        for error in (
                psycopg.DatabaseError("out of memory for query result"),
                psycopg.OperationalError(
                    "cannot allocate memory for output buffer")):
            self.assertIn("max_packet_size", str(self.db.translate(error)))


class Short(workers.Case):
    def test_byte_order_mark_in_a_header_is_stored_without_a_reconnect(self):
        worker = self.worker("--alone")
        self.send(*(message(seq, site="\ufeffhall") for seq in range(1, 4)),
                  message(1, gateway="b"))
        self.wait_count("postbag_message WHERE gateway = 'b'", 1)
        self.assertEqual(self.count(
            "postbag_message WHERE attributes->>'site' = '\ufeffhall'"), 3)
        self.assertNotIn("trying again", worker.err())

    def test_message_with_over_128_user_properties_is_a_dead_letter(self):
        worker = self.worker()
        self.send(*(message(count, b"%d" % count, **{
            f"h{number}": "" for number in range(count - 4)})
            for count in (129, 128, 5000, 64)))
        self.wait_count("postbag_message WHERE payload = '64'", 1)
        self.assertEqual(self.value(
            "SELECT array_agg(payload ORDER BY number) FROM postbag_dead"
            " WHERE error LIKE '%more than 128 user properties'"),
            [b"129", b"5000"])
        self.assertEqual(self.count("postbag_message"), 2)
        self.assertNotIn("trying again", worker.err())

    def test_properties_that_mosquitto_would_refuse_hold_up_nothing(self):
        """The mock is a broker that passes on whatever it gets."""
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(rig.WAIT_S)
        self.worker("--alone", until="",
                    uri=f"mqtt://127.0.0.1:{server.getsockname()[1]}")
        link = self.enterContext(server.accept()[0])
        link.sendall(packet(2, 0, b"\0\0\0"))
        header = b"\x26" + text("h")
        for number, (topic, properties) in enumerate((
                (b"gw/a/x", header + b"\0\1\0"),
                (b"gw/a/x", header + b"\0\1\xff"), (b"gw/a/\xff", b""),
                (b"gw/a/x", (header + b"\0\0") * 500_000),
                (b"gw/b/x", header + text("good"))), 1):
            link.sendall(packet(3, 2, b"".join((
                b"\0\6", topic, number.to_bytes(2, "big"),
                varint(len(properties)), properties, b"%d" % number))))
        self.wait_count("postbag_message", 1)
        self.assertEqual(self.value(
            "SELECT array_agg(payload ORDER BY number) FROM postbag_dead"),
            [b"1", b"2", b"3", b"4"])
        self.assertEqual(
            self.count("postbag_dead WHERE error LIKE '%not valid text'"), 3)

    def test_command_beyond_the_workers_memory_blocks_no_other(self):
        self.worker(program=["prlimit", f"--data={160 * MIB}", *PROGRAM])
        self.feed("x")
        self.server.sql(
            "INSERT INTO postbag_command(gateway, name, key, payload) VALUES"
            " ('a', 'huge', 'a', repeat('x', 100000000)::bytea),"
            " ('a', 'stop', 'b', '')")
        self.wait_count("postbag_command WHERE sends > 0", 1)
        self.assertEqual(self.value("SELECT name FROM postbag_command"
                                    " WHERE state = 'rejected'"), "huge")

    def test_worker_without_memory_names_a_remedy_that_works(self):
        self.mosquitto = self.keep(rig.DefaultBroker(
            self.folder, "generous", ["max_packet_size 100000000"]))
        small = ["prlimit", f"--data={160 * MIB}", *PROGRAM]
        worker = self.worker(url="backend.db", program=small)
        self.send(message(1, bytes(80_000_000)), message(1, gateway="b"))
        worker.wait_err("trying again")
        self.assertRegex(worker.err(), "memory.*max_packet_size.*--max-packet")
        worker.end()
        self.worker("--max-packet=40000000", url="backend.db", program=small)
        self.assertEqual(self.rows(1, "SELECT gateway FROM postbag_message"),
                         [("b",)])


class Long(workers.Case):
    def use_limit(self, page):
        """Starts a broker with the first limit on this page, and a worker."""
        line = re.search(r"max_packet_size \d+", page)[0]
        self.mosquitto = self.keep(
            rig.DefaultBroker(self.folder, "limited", [line]))
        self.worker("--alone")

    def assert_arrives(self, version, payload, headers):
        name = f"g{version}"
        relay = self.relay(name, self.mosquitto.uri(), [], "max_payload = 16M",
                           f"mqtt_version = {version}")
        relay.wait_err("subscribed")
        with contextlib.closing(sqlite3.connect(
                f"{name}.db", timeout=30)) as db, db:
            db.execute("INSERT INTO outbox(topic, payload, headers)"
                       " VALUES (?, ?, ?)",
                       (f"gw/{name}/data", payload, json.dumps(headers)))
        rows = f"postbag_message WHERE gateway = '{name}'"
        self.wait_count(rows, 1)
        self.assertTrue(self.value(f"SELECT payload FROM {rows}") == payload)
        self.assertTrue(headers.items() <= self.value(
            f"SELECT attributes FROM {rows}").items())

    def test_broker_of_the_guide_admits_the_largest_messages(self):
        self.use_limit(pages.read("docs/guides/production.md"))
        headers = {f"{number:065535}": "x" * 65535 for number in range(58)}
        for version in 5, 4:
            self.assert_arrives(version, os.urandom(LARGEST), headers)

    def test_higher_limit_in_the_manual_admits_the_longest_escapes(self):
        self.use_limit(pages.read("docs/backend/operations.md").partition(
            "six times")[2])
        self.assert_arrives(4, b"\1" * LARGEST, {})


if __name__ == "__main__":
    rig.main()
