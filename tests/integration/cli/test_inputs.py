# SPDX-License-Identifier: MIT
# ctest: asan
"""Tests arguments and payload files in the forms that people write by hand.
Also tests CSV output."""
import csv
import json
import os
import unittest

from harness import CliTest, ERROR, NOT_FOUND, USAGE

BOM = b"\xef\xbb\xbf"


class Inputs(CliTest):
    def setUp(self):
        super().setUp()
        self.init()

    def payloads(self):
        return [row[0] for row in self.sql(
            "SELECT CAST(payload AS BLOB) FROM outbox ORDER BY seq")]

    def file(self, data):
        with open(self.path("input"), "wb") as file:
            file.write(data)
        return self.path("input")

    def test_lines_flag_accepts_any_line_ending_and_a_byte_order_mark(self):
        for data in (b"a\rb\r c\r", b"a\r\nb\r\n c\r\n\r\n \n", b"a\nb\r c",
                     BOM + b"a\n" + BOM + b"b\n c\n\xc2\xa0\n"):
            before = len(self.payloads())
            self.ok("put", self.db, "t", "--lines", stdin=data)
            self.ok("put", self.db, "t", "--lines", "-f", self.file(data))
            self.assertEqual(self.payloads()[before:], [b"a", b"b", b" c"] * 2)

    def test_put_stores_a_whole_file_byte_for_byte(self):
        data = BOM + b"a\r\n\0"
        self.ok("put", self.db, "t", "-f", self.file(data))
        self.assertEqual(self.payloads(), [data])

    def test_lines_that_are_not_utf8_text_are_refused(self):
        put = ("put", self.db, "t", "--lines")
        cause = "is no text file in UTF-8; save it as UTF-8"
        for encoding in ("utf-16", "utf-16-le", "utf-16-be", "utf-32"):
            for first in ("open", "", "\u4e0a"):
                data = f"{first}\r\nshut\r\n".encode(encoding)
                self.refused(ERROR, cause, *put, stdin=data)
                self.refused(ERROR, cause, *put, "-f", self.file(data))
        self.refused(ERROR, cause, *put, "-f",
                     self.file(b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"))
        self.assertEqual(self.payloads(), [])

    def test_ttl_without_a_unit_is_warned_of(self):
        done = self.run_cli("put", self.db, "t", "-m", "x", "--ttl", "3600")
        self.assertEqual(done.returncode, 0)
        self.assertIn("warning: --ttl 3600 means milliseconds", done.err)
        self.assertEqual(self.sql("SELECT ttl_ms FROM outbox"), [(3600,)])

    def test_durations_and_sizes_are_accepted_with_units(self):
        spans = {"250ms": 250, "5m": 300000, "5 min": 300000,
                 "1.5h": 5400000, "1h30m": 5400000, "7D": 604800000}
        for text in spans:
            self.put("t", "x", "--ttl", text)
        self.assertEqual(self.sql("SELECT ttl_ms FROM outbox ORDER BY seq"),
                         [(ms,) for ms in spans.values()])
        for text in ("5x", "1.5", "0.5ms", "1,5h", "9" * 18 + "d"):
            self.refused(USAGE, "at least 1 ms, or a duration", "put", self.db,
                         "t", "-m", "x", "--ttl", text)
        for text, size in (("2K", 2048), ("1.5MiB", 1572864), ("2kB", 2000)):
            self.init("--max-payload", text)
            self.assertEqual(self.sql("SELECT value + 0 FROM outbox_meta"
                                      " WHERE key = 'max_payload'"), [(size,)])
        self.init("--prepare", "4M")
        self.assertGreaterEqual(os.path.getsize(self.db), 4 << 20)

    def test_replay_refuses_a_date_that_is_written_as_a_plain_number(self):
        self.put("t", "x")
        for bounds in (("--from", "1", "--to", "20200101"),
                       ("--from", "1700000000")):
            self.refused(USAGE, "write a time as 2026-11-30", "replay",
                         self.db, *bounds)
        self.ok("replay", self.db, "--from", "1", "--to", "100")

    def test_csv_output_escapes_text_that_looks_like_a_formula(self):
        texts = ["=1*2", "@SUM(1)", "-1", '="a,b"', " =1"]
        for text in texts:
            self.ok("put", "-m", "x", "--key", "+" + text, "--", self.db, text)
        self.put("a;=1", "x")
        out = self.ok("ls", self.db, "-o", "csv")
        self.assertIn('"a;=1"', out)
        rows = list(csv.DictReader(out.splitlines()))[:-1]
        self.assertEqual([(row["topic"], row["key"]) for row in rows],
                         [("'" + text, "'+" + text) for text in texts])
        exact = json.loads(self.ok("ls", self.db, "-o", "json"))
        self.assertEqual([row["topic"] for row in exact[:-1]], texts)

    def test_put_refuses_to_reuse_an_id_for_different_content(self):
        more = ("--key", "k", "--headers", '{"a": "b"}', "--retain")
        ident = self.put("t", "x", *more)
        self.assertEqual(self.put("t", "x", *more, "--id", ident), ident)
        for args in (("u", "-m", "x", *more), ("t", "-m", "y", *more),
                     ("t", "-m", "x")):
            self.refused(ERROR, "already stored with a different", "put",
                         self.db, *args, "--id", ident)
        self.assertEqual(self.payloads(), [b"x"])

    def test_put_that_reuses_an_id_reports_which_field_differs(self):
        same = ("put", self.db, "t", "--key", "k", "--id",
                self.put("t", "", "--key", "k"))
        self.ok(*same, "-m", "")
        self.refused(ERROR, "different payload", *same, "-m", "x")
        for words, *more in (("key or key version", "--key-version", "1"),
                             ("type", "--type", "a"),
                             ("type", "--content-type", "a/b"),
                             ("set of headers", "--headers", '{"a":"b"}'),
                             ("retain flag", "--retain")):
            self.refused(ERROR, "different " + words, *same, "-m", "", *more)

    def test_id_that_is_not_a_uuid_is_refused_with_an_example(self):
        for command in (("put", self.db, "t", "-m", "x"),
                        ("dead", "requeue", self.db),
                        ("dead", "discard", self.db)):
            self.refused(USAGE, "an id is a UUID, such as 0", *command, "--id",
                         "order-42")

    def test_cli_prints_its_version_and_suggests_init_without_a_database(self):
        self.assertEqual(self.ok("--version"), self.ok("version"))
        self.refused(NOT_FOUND, "postbag init", "put", self.path("new.db"),
                     "t", "-m", "x")


if __name__ == "__main__":
    unittest.main()
