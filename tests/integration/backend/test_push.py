# SPDX-License-Identifier: MIT
"""Tests the parts of `postbag-backend push`: how it encodes events, and how
it makes HTTP requests."""
import json
import random
import socket
import tempfile
import time
import tracemalloc
import unittest
from datetime import UTC, datetime
from email.utils import formatdate
from pathlib import Path
from unittest import mock

import backend  # noqa: F401
import events
import rig
from postbag_backend import Message
from postbag_backend.model import Error
from postbag_backend.push import event, headers
from postbag_backend.push.client import Client
from receiver import Receiver

MIB = 1024 * 1024


def peak_bytes(work):
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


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

    def test_memory_for_an_event_is_a_small_multiple_of_its_size(self):
        for payload, attributes in (
                (b"[%s0]" % (b"[[]]," * (MIB // 5)), {}),
                (b'["\xf0\x9f\x98\x80"%s]' % (b',"ab"' * (MIB // 5)), {}),
                (b"1", {"source": "a" * MIB, "dataschema": "a:" + "b" * MIB})):
            with self.subTest(payload[:9]):
                self.assertLess(peak_bytes(
                    lambda: self.encode(payload, attributes)), 10 * MIB)

    def test_long_text_is_unchanged_wherever_it_is_cut_into_pieces(self):
        text = 'a€"\n' * 50000
        self.assertEqual(json.loads(self.encode(text.encode(), {}))["data"],
                         text)
        self.assertIn(b"data_base64", self.encode(text.encode()[:-3], {}))

    def test_many_names_that_collide_do_not_make_a_huge_event(self):
        names = {chr(0x4e00 + each): "v" for each in range(3000)}
        encoded = self.encode(b"1", names)
        self.assertEqual(list(json.loads(encoded).values()).count("v"), 3000)
        self.assertLess(len(encoded), 20 * 3000)

    def test_json_is_recognized_wherever_it_is_cut_into_pieces(self):
        chance = random.Random(rig.SEED)
        sample = rb'{"a,":[1,[],{"b":"\\\",[","c":"\\"},[[2,3],4]],"":{},"":5}'
        for _ in range(3000):
            text = bytearray(sample)
            for _ in range(chance.randrange(3)):
                at = chance.randrange(len(text))
                text[at:at + chance.randrange(3)] = chance.choice(
                    [b"", *(bytes([each]) for each in rb'[]{},:"\0')])
            try:
                expected = json.loads(text)
            except ValueError:
                expected = text.decode()
            with mock.patch("postbag_backend.push.syntax.PIECE_BYTES",
                            chance.randrange(1, 30)):
                self.assertEqual(
                    json.loads(self.encode(bytes(text), {}))["data"], expected)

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

    def test_any_5xx_or_missing_answer_is_no_verdict_on_the_message(self):
        for status in 307, 400, 404, 422, 429, 500, 501, 503, 507:
            self.receiver.answer = lambda _: status
            self.assertEqual(self.post().is_verdict, status < 429)
        self.assertFalse(self.post(b"").is_verdict)

    def test_answer_with_huge_headers_or_chunks_costs_little(self):
        self.assertIn("not valid HTTP", self.post(
            b"HTTP/1.1 500 \r\n%s\r\n" % (b"A: %s\r\n" % (b"x" * 60000) * 90)
        ).reason)
        raw = (b"HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n-1\r\n"
               + bytes(20 * MIB))
        self.assertLess(peak_bytes(lambda: self.assertIsNone(self.post(raw))),
                        2 * MIB)

    def test_second_address_gets_its_turn_and_is_then_tried_first(self):
        """A listener with a full backlog drops packets. The name lookup is a
        mock."""
        silent = self.enterContext(
            socket.create_server(("127.0.0.1", 0), backlog=0))
        self.enterContext(socket.create_connection(silent.getsockname()))
        self.enterContext(mock.patch("socket.getaddrinfo", return_value=[
            (socket.AF_INET, socket.SOCK_STREAM, 0, "", address) for address
            in (silent.getsockname(), self.receiver.server_address)]))
        self.client = self.new_client(3)
        self.assertIsNone(self.post(b"HTTP/1.0 204 \r\n\r\n"))
        silent.accept()[0].close()  # it would now connect, and never answer
        self.assertIsNone(self.post())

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

    def test_headers_file_in_a_wide_encoding_must_be_saved_as_utf8(self):
        for encoding in "utf-16", "utf-16-le", "utf-32-be":
            self.file.write_text("A: secret\n", encoding)
            with self.assertRaisesRegex(Error, "save it as UTF-8"):
                headers.read(self.file)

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


if __name__ == "__main__":
    rig.main()
