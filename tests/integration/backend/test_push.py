# SPDX-License-Identifier: MIT
"""Tests the parts of `postbag-backend push`: how it encodes events, how it
makes HTTP requests, and when it retries a message or gives up."""
import json
import logging
import random
import tempfile
import time
import unittest
from datetime import UTC, datetime
from email.utils import formatdate
from pathlib import Path
from unittest import mock

import backend  # noqa: F401
import events
import rig
from postbag_backend import Message
from postbag_backend.db import sqlite
from postbag_backend.model import Error
from postbag_backend.push import event, headers, lease, queue, sender
from postbag_backend.push.client import Client, Failure
from receiver import Receiver

REFUSED = Failure("HTTP 400")
BUSY = Failure("HTTP 503", is_outage=True)


class Events(unittest.TestCase):
    def encode(self, payload, attributes):
        return event.encode(
            Message("a", "gw/a/data", {"id": "1", **attributes}, payload), 1)

    def test_each_kind_of_payload_is_unchanged_in_its_event(self):
        for payload, declared, content_type, data in events.PAYLOADS:
            with self.subTest(payload[:20], declared=declared):
                got = json.loads(self.encode(payload, events.typed(declared)))
                self.assertEqual(got.pop("datacontenttype", None),
                                 content_type)
                self.assertEqual({name: got[name] for name in got
                                  if name.startswith("data")}, data)
        for payload in events.EXACT, b"9" * 5000:
            self.assertIn(b'"data":%s}' % payload, self.encode(payload, {}))

    def test_invalid_attributes_are_renamed_or_escaped(self):
        for attributes, expected in events.ATTRIBUTES:
            got = json.loads(self.encode(b"1", attributes))
            self.assertEqual({name: got.get(name) for name in expected},
                             expected)
            self.assertEqual(got["receivedtime"], "1970-01-01T00:00:00.001Z")

    def test_handler_gets_the_time_in_utc_or_none(self):
        def message(**attributes):
            return Message("a", "t", attributes, b"")
        got = message(time="2026-11-29T23:46:30.125+02:00").time
        self.assertEqual((got, got.tzinfo), (
            datetime(2026, 11, 29, 21, 46, 30, 125000, UTC), UTC))
        for text in ("", "now", "2026-11-29", "2026-11-29T21:46:30",
                     "0001-01-01T00:00:00+01:00"):
            self.assertIsNone(message(time=text).time, text)
        unset = message(timequality="unset")
        self.assertEqual((unset.time, unset.time_quality), (None, "unset"))


class Requests(unittest.TestCase):
    def setUp(self):
        self.receiver = self.enterContext(Receiver())
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory()), "h")
        self.file.write_text("Authorization: secret")
        self.client = self.new_client(rig.WAIT_S)

    def new_client(self, timeout_s):
        client = Client(self.receiver.url + "/secret?secret", str(self.file),
                        None, timeout_s)
        self.addCleanup(lambda: client._link.close())
        return client

    def post(self, raw=None, repeated=b""):
        def answer(request):
            request.wfile.write(raw)
            while repeated:
                request.wfile.write(repeated)
                time.sleep(0.02)
        if raw is not None:
            self.receiver.answer = answer
        failure = self.client.post("a/b", b"{}", lambda: None)
        self.assertNotIn("secret", repr(failure))
        return failure

    def test_connection_is_reused_until_the_endpoint_closes_it(self):
        self.assertEqual([self.post(), self.post()], [None] * 2)
        self.assertEqual(self.receiver.connections, 1)
        for _ in range(3):
            self.assertIsNone(self.post(b"HTTP/1.1 204 \r\n\r\n"))

    def test_only_a_2xx_is_a_success_and_no_redirect_is_followed(self):
        for status in 400, 401, 404, 413, 500, 599:
            self.receiver.answer = lambda _: status
            self.assertIn(f"HTTP {status}", self.post().reason)
        self.assertIn("no redirect", self.post(
            b"HTTP/1.1 307 \r\nLocation: /secret\r\n\r\n").reason)
        self.assertIn("not valid HTTP", self.post(b"secret\r\n").reason)
        self.assertIn("without an answer", self.post(b"").reason)
        self.assertEqual(len(self.receiver.requests), 9)

    def test_http_401_and_502_to_504_count_as_an_outage(self):
        for status in 400, 401, 500, 502, 503, 504:
            self.receiver.answer = lambda _: status
            self.assertEqual(self.post().is_outage, status not in (400, 500))

    def test_request_ends_even_if_the_response_is_endless(self):
        self.assertIsNone(self.post(b"HTTP/1.1 200 \r\n\r\n", b"x" * 50000))
        self.assertIsNone(self.post(b"HTTP/1.1 200 \r\n\r\n", b"x"))
        self.assertTrue(self.post(b"HTTP/1.1 500 \r\n\r\n", b"x"))
        self.client = self.new_client(0.2)
        self.assertIn("--timeout", self.post(b"HTTP/1.1 200 ", b"x").reason)
        self.assertIn("--timeout",
                      self.post(b"HTTP/1.1 200 \r\nA: ", b"x").reason)

    def test_retry_after_header_gives_a_delay_of_at_most_an_hour(self):
        for text, seconds in (
                ("70", 70), (formatdate(time.time() + 600, usegmt=True), 600),
                ("9" * 5000, 3600), ("Fri, 31 Dec 9999 23:59:59 GMT", 3600),
                ("-5", 0), ("nan", 0), (formatdate(0, usegmt=True), 0)):
            self.assertAlmostEqual(self.post(
                f"HTTP/1.1 429 \r\nRetry-After: {text}\r\n\r\n".encode()
            ).retry_after_s, seconds, delta=30)

    def test_headers_file_is_not_reread_for_each_new_connection(self):
        self.assertIsNone(self.post(b"HTTP/1.0 204 \r\n\r\n"))
        self.file.unlink()
        self.assertIsNone(self.post())
        self.assertEqual(self.receiver.connections, 2)

    def test_new_token_is_used_after_a_refusal(self):
        self.receiver.answer = lambda request: (
            200 if request.headers["Authorization"] == "new" else 401)
        self.assertTrue(self.post())
        self.file.write_text("secret")
        self.assertIn("line 1", self.post().reason)
        self.file.write_text("Authorization: new")
        self.assertIsNone(self.post())

    def test_headers_file_may_have_a_bom_crlf_comments_and_blanks(self):
        self.file.write_bytes(b"\xef\xbb\xbf# \xfc\r\n\r\nx-key: a: #b \r\n"
                              b"  B:c\r\n\xc2\xa0\r\n")
        self.assertEqual(headers.read(self.file), {"X-Key": "a: #b", "B": "c"})

    def test_error_for_a_bad_headers_file_or_url_shows_no_secret(self):
        for content in (b"secret", b"Bearer secret: x", b"A:\nsecret", b"",
                        b"A: secret\0", "A: “secret”".encode(),
                        "A: secret".encode("utf-16"), b"A: secret\na: 2",
                        b"Content-Length: 1", b"A: " + b"secret" * 20000):
            self.file.write_bytes(content)
            with self.assertRaises(Error) as raised:
                headers.read(self.file)
            self.assertNotIn("secret", str(raised.exception))
        for url in ("http://a:secret@127.0.0.1/", "http://a:secret/b@c/",
                    "127.0.0.1/secret", "http://127.0.0.1/ secret",
                    "http:///secret", "http://[secret", "mqtt://secret"):
            with self.assertRaises(Error) as raised:
                Client(url, None, None, 1)
            self.assertNotIn("secret", str(raised.exception))


class Decisions(unittest.TestCase):
    """Tests a Sender on SQLite, with a mock process and a simulated clock.
    Each payload is a number. `judge` plays the endpoint: it gets the numbers
    of one request, and returns a Failure to refuse them."""

    def setUp(self):
        self.db, self.now = sqlite.Sqlite(":memory:"), 0.0
        self.addCleanup(self.db.close)
        self.enterContext(mock.patch.object(
            sender, "time", mock.Mock(monotonic=lambda: self.now)))
        self.enterContext(mock.patch.object(sender, "random",
                                            random.Random(rig.SEED)))
        self.enterContext(mock.patch.dict(sqlite.MACROS, now="0"))
        logging.disable(logging.WARNING)
        self.addCleanup(logging.disable, logging.NOTSET)
        lease.turn_on(self.db)
        self.sender = sender.Sender(self, 1)
        self.accepted, self.calls, self.ids = [], [], {}
        self.judge = lambda numbers: None

    def post(self, entries):
        numbers = [int(each.message.payload) for each in entries]
        for number, each in zip(numbers, entries):
            self.ids.setdefault(number, set()).add(each.message.id)
        self.calls.append(self.now)
        self.wait(0.001)
        if not (failure := self.judge(numbers)):
            self.accepted += numbers
            queue.remove(self.db, entries)
        return failure

    def transact(self, _write, work, *args):
        return work(self.db, *args)

    def wait(self, seconds, reason=None):
        self.now += seconds

    def store(self, numbers):
        self.db.insert(
            "postbag_message",
            "gateway, topic, source, unprotected, attributes, payload",
            [("a", "t", "", True, "{}", b"%d" % each) for each in numbers])

    def run_for(self, seconds):
        end = self.now + seconds
        while self.now < end:
            sqlite.MACROS["now"] = str(int(self.now * 1000))
            self.sender.step()

    def refuse(self, bad, failure=REFUSED):
        self.judge = lambda numbers: set(numbers) & set(bad) and failure

    def dead(self):
        return sorted(int(payload) for payload, in self.db.run(
            "SELECT payload FROM postbag_consumer_dead"))

    def test_outage_loses_nothing_and_keeps_the_order(self):
        for failure in REFUSED, BUSY:
            for batch in 1, 20:
                self.sender = sender.Sender(self, batch)
                self.accepted, self.calls = [], []
                self.store(range(100))
                self.refuse(range(100), failure)
                self.run_for(3600)
                self.assertLess(len(self.calls), 800)
                self.refuse([])
                self.run_for(1)
                self.assertEqual(self.accepted, list(range(100)))
        self.assertEqual(self.dead(), [])

    def test_refused_messages_become_dead_and_keep_their_ids_on_retry(self):
        for batch in 1, 50:
            bad = range(batch * 1000, batch * 1000 + 300, 20)
            self.sender, self.accepted = sender.Sender(self, batch), []
            self.store(every := range(bad.start, bad.stop))
            self.refuse(bad)
            self.run_for(6)
            self.assertEqual(self.accepted,
                             [each for each in every if each not in bad])
            self.run_for(12)
            self.assertEqual(self.dead(), list(bad))
            self.refuse([])
            self.db.run("UPDATE postbag_consumer_dead SET retry = true")
            self.run_for(2)
            self.assertCountEqual(self.accepted, every)
            self.assertEqual(self.dead(), [])
        self.assertEqual({len(each) for each in self.ids.values()}, {1})
        self.assertEqual(len(set.union(*self.ids.values())), len(self.ids))

    def test_long_run_of_bad_messages_does_not_stop_the_rest(self):
        self.store(range(600))
        self.refuse(range(500))
        self.run_for(60)
        self.assertCountEqual(self.accepted, range(500, 600))
        self.assertEqual(self.dead(), list(range(500)))

    def test_one_accepted_message_causes_at_most_32_dead_letters(self):
        self.store(range(61))
        self.refuse(range(60))
        self.run_for(60)
        self.assertEqual((self.accepted, self.dead()), ([60], list(range(32))))
        self.store([61])
        self.run_for(60)
        self.assertEqual((self.accepted, self.dead()),
                         ([60, 61], list(range(60))))

    def test_lone_bad_message_waits_until_a_later_one_is_accepted(self):
        self.store([0])
        self.refuse([0])
        self.run_for(3600)
        self.assertEqual(self.dead(), [])
        self.store([1])
        self.run_for(15)
        self.assertEqual((self.accepted, self.dead()), ([1], [0]))

    def test_message_that_looks_like_an_outage_does_not_stop_the_rest(self):
        self.store(range(5))
        self.refuse([0], BUSY)
        self.run_for(50)
        self.assertEqual((self.accepted, self.dead()), ([1, 2, 3, 4], []))
        self.run_for(600)
        self.assertEqual(self.dead(), [0])

    def test_one_success_during_an_outage_causes_no_dead_letter(self):
        self.store(range(50))
        self.judge = lambda numbers: (
            BUSY if numbers == [0] or self.accepted else None)
        self.run_for(3600)
        self.assertEqual((len(self.accepted), self.dead()), (1, []))

    def test_one_broken_replica_of_two_causes_no_dead_letter(self):
        chance = random.Random(1)
        self.judge = lambda _: chance.random() < 0.5 and BUSY
        self.store(range(3000))
        self.run_for(20000)
        self.assertCountEqual(self.accepted, range(3000))

    def test_outage_does_not_count_against_a_postponed_message(self):
        self.store(range(3))
        self.refuse([0])
        while len(self.accepted) < 2:
            self.run_for(0.001)
        self.refuse([0], BUSY)
        self.run_for(200)
        self.refuse([])
        self.run_for(32)
        self.assertEqual((self.accepted, self.dead()), ([1, 2, 0], []))

    def test_flaky_endpoint_causes_no_dead_letter(self):
        chance = random.Random(1)
        self.judge = lambda _: chance.random() < 0.3 and REFUSED
        self.store(range(500))
        self.run_for(200)
        self.assertCountEqual(self.accepted, range(500))

    def test_next_request_waits_as_long_as_the_retry_after_header_says(self):
        self.store(range(50))
        self.refuse(range(50), Failure("HTTP 429", True, 100))
        self.run_for(3000)
        self.assertGreaterEqual(min(
            b - a for a, b in zip(self.calls, self.calls[1:])), 100)

    def test_batch_that_the_endpoint_finds_too_large_is_split(self):
        self.sender = sender.Sender(self, 100)
        self.judge = lambda numbers: len(numbers) > 10 and Failure("HTTP 413")
        self.store(range(300))
        self.run_for(1)
        self.assertEqual(self.accepted, list(range(300)))

    def test_row_that_an_application_has_written_is_pushed(self):
        self.db.insert("postbag_push", queue.COPIED, [
            (0, "a", "t", attributes, "1")
            for attributes in ('{"id": 7, "a": null, "b": [1]}', "[]", "x")])
        self.assertEqual(
            [each.message.attributes for each in queue.oldest(self.db, 0, 9)],
            [{"id": "7", "b": "[1]"}, {"id": "0-2"}, {"id": "0-3"}])

    def test_request_has_about_a_mebibyte_of_payloads(self):
        self.db.insert("postbag_push", queue.COPIED,
                       [(0, "a", "t", "{}", bytes(400_000))] * 5)
        self.assertEqual(len(queue.oldest(self.db, 0, 100)), 3)

    def test_backlog_is_counted_beyond_the_rows_that_are_read(self):
        self.store(range(30))
        sqlite.MACROS["now"] = "7000"
        with mock.patch.object(queue, "COUNTED", 10):
            self.assertEqual(queue.backlog(self.db), (30, 7))


if __name__ == "__main__":
    rig.main()
