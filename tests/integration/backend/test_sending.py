# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_sending_postgresql
"""Tests `send_command`, and the manual's example of a payment. It uses a real
SQLite and PostgreSQL, and hand-written messages from the gateway."""
import hashlib
import logging
import time
import unittest
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any
from unittest import mock

import backend  # noqa: F401
import pages
import psycopg
import rig
from postbag_backend import Message, UntrustedMessage, send_command
from postbag_backend.model import Error, Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.store.commands import dispatch
from postbag_backend.testing import Command, deliver
from postbag_backend.worker.intake import Intake
from postbag_backend.worker.writer import Writer
from samples import health, message, reply
from test_page import OnPostgresql, OnSqlite
from test_remote import Verbs

COLUMNS = "id, gateway, name, payload, content_type, key, expires_ms"
TIME, TIME_MS = "2020-09-13T12:26:40.125Z", 1_600_000_000_125


def in_seconds(seconds: float) -> str:
    return datetime.fromtimestamp(time.time() + seconds, UTC).isoformat()


def recipe_id(label: str, seq: int = 1) -> str:
    """The id that the manual of release 0.12.0 told handlers to use."""
    return hashlib.sha1(f"a/{label}/id{seq}".encode()).hexdigest()


def unlock(_: object, cause: Message) -> None:
    send_command(cause, "unlock", ttl_s=30)


class Rules(Verbs):
    def handle(self, handler: Callable[[Any, Message], object],
               *publishes: Publish) -> None:
        Intake(Writer(self.db, Topics(), handler, False), self.fail).commit(
            [each for publish in publishes
             for each in wire.decode(Topics(), publish)])

    def queued(self) -> list[Command]:
        return [Command(*row) for row in self.sql(
            f"SELECT {COLUMNS} FROM postbag_command ORDER BY number")]

    def assert_dead(self, pattern: str) -> None:
        error, = self.sql("DELETE FROM postbag_dead RETURNING error")
        self.assertRegex(error, pattern)
        self.assertEqual(self.queued(), [])

    def test_worker_and_deliver_derive_the_same_commands(self) -> None:
        def handler(_: object, cause: Message) -> None:
            for _ in range(2):
                self.assertEqual(send_command(cause, "dose", "é", ttl_s=1.5),
                                 recipe_id("dose"))
            send_command(cause, "dose", b"\xff", ttl_s=30, label="second",
                         key="pump", gateway="b", content_type="a/b")

        expected = [
            Command(recipe_id("dose"), "a", "dose", "é".encode(), None, "dose",
                    TIME_MS + 1500),
            Command(recipe_id("second"), "b", "dose", b"\xff", "a/b", "pump",
                    TIME_MS + 30_000)]
        self.handle(handler, message(1, time=TIME))
        self.assertEqual(self.queued(), expected)
        self.assertEqual(deliver(handler, None, Message(
            "a", "t", {"id": "id1", "time": TIME}, b"")), expected)

    def test_replay_changes_no_command_and_no_deadline(self) -> None:
        cause = message(1, time=in_seconds(2))
        self.handle(unlock, cause)
        first = self.queued()
        self.sql("DELETE FROM postbag_id")
        self.handle(lambda _, m: send_command(m, "unlock", ttl_s=999), cause)
        self.assertEqual(self.queued(), first)
        for table in "postbag_id", "postbag_command":  # as by a restore
            self.sql(f"DELETE FROM {table}")
        self.handle(unlock, cause)
        self.assertEqual(self.queued(), first)

    def test_command_of_the_old_recipe_is_not_doubled(self) -> None:
        self.sql("INSERT INTO postbag_command(id, gateway, name, expires_ms)"
                 " VALUES (?, 'a', 'unlock', 5)", recipe_id("unlock"))
        self.handle(unlock, message(1, time=TIME))
        self.assertEqual(self.sql("SELECT expires_ms FROM postbag_command"),
                         [5])
        self.assertEqual(self.sql("SELECT error FROM postbag_dead"), [])

    def test_late_message_causes_a_command_that_is_never_sent(self) -> None:
        self.handle(unlock, health(), message(1, time=in_seconds(-31)))
        self.assertEqual(self.due(dispatch.QUEUE), [])
        self.assertEqual(self.states("commands"), ["expired"])

    def test_time_by_the_servers_clock_is_trusted(self) -> None:
        self.handle(unlock, health(), message(1, time=in_seconds(-31),
                                              timequality="server"))
        self.assertEqual(self.due(dispatch.QUEUE), [])
        self.assertEqual(self.states("commands"), ["expired"])

    def test_untrusted_message_causes_no_command(self) -> None:
        for seq, (reason, given) in enumerate((
                ("no id", {"id": "", "time": TIME}), ("no valid time", {}),
                ("no valid time", {"time": "yesterday"}),
                ("unsynced", {"time": TIME, "timequality": "unsynced"}),
                ("unset", {"timequality": "unset"}),
                ("future", {"time": in_seconds(600)})), 1):
            cause = message(seq, b"", "a", "data", **given)
            self.handle(unlock, cause)
            self.assert_dead(reason)
            with self.assertRaisesRegex(UntrustedMessage, reason):
                deliver(unlock, None, Message("a", "t", cause.properties, b""))

    def test_text_that_is_too_long_is_refused_with_its_limit(self) -> None:
        for seq, part in enumerate(("name", "key", "gateway", "content_type")):
            def handler(_: object, cause: Message) -> None:
                send_command(cause, **{"name": "n", part: text}, ttl_s=30)

            text, error = "é" * 256, f"{part} has 256 characters.* is 255"
            self.handle(handler, message(seq + 1, time=TIME))
            self.assert_dead(error)
            with self.assertRaisesRegex(Error, error):
                deliver(handler, None, Message("a", "t", {}, b""))
            text = text[1:]
            self.handle(handler, message(seq + 11, time=TIME))
            self.assertEqual(
                self.sql("DELETE FROM postbag_command RETURNING 1"), [1])

    def test_send_names_the_limit_too(self) -> None:
        text = "x" * 256
        for words in ([text], ["n", "--key", text],
                      ["n", "--content-type", text]):
            self.assertIn("limit is 255",
                          self.call("send", "a", *words, code=1))
        self.assertRegex(self.call("send", "a", "n", "--id", "x" * 64, code=1),
                         "id has 64 characters.* is 63")

    def test_two_commands_with_one_label_fail_together(self) -> None:
        def handler(_: object, cause: Message) -> None:
            for door in "12":
                send_command(cause, "unlock", door, ttl_s=30)

        cause = message(1, time=TIME)
        self.handle(handler, cause)
        self.assert_dead("a label of its own")
        with self.assertRaisesRegex(Error, "a label of its own"):
            deliver(handler, None, Message("a", "t", cause.properties, b""))


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    def test_mistakes_are_named(self) -> None:
        cause = Message("a", "t", {"id": "1", "time": TIME}, b"")
        with self.assertRaisesRegex(Error, "only in a handler"):
            unlock(None, cause)
        for name, value in (("ttl_s", 0), ("ttl_s", None), ("ttl_s", 1e99),
                            ("ttl_s", float("nan")), ("payload", {}),
                            ("name", None), ("key", ""), ("label", 0)):
            given = {"name": "x", "ttl_s": 1, name: value}
            with self.assertRaisesRegex(Error, name):
                deliver(lambda _, m: send_command(m, **given), None, cause)


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    def test_manual_refunds_only_the_locks_that_stayed_shut(self) -> None:
        text = pages.section(pages.read("docs/backend/README.md"),
                             "### Refunds")
        self.sql(f"CREATE TABLE payment({text.split('`payment(')[1]}"
                 .split("`")[0])
        example: dict[str, Any] = {}
        exec(*pages.blocks(text, "py"), example)

        def pay(seq: int, reference: str, age_s: float = 0) -> None:
            self.handle(example["handle"], health(), message(
                seq, b'{"reference": "%s"}' % reference.encode(), "a",
                "evt/payment", time=in_seconds(-age_s)))

        for seq, (reference, reason) in enumerate((
                ("done", ""), ("rejected", "the lock is jammed"),
                ("failed", "its work had begun")), 1):
            pay(seq, reference)
            sent, = self.due(dispatch.QUEUE)
            self.assertEqual((sent.topic, sent.properties["partitionkey"]),
                             ("gw/a/cmd/unlock", "unlock"))
            self.handle(example["handle"], reply(
                sent.properties["id"], status=reference, reason=reason))
        pay(4, "late", age_s=60)
        pay(5, "done")
        pay(6, "future", age_s=-3600)
        self.assertEqual(self.due(dispatch.QUEUE), [])
        self.assertEqual(self.states("commands"),
                         ["answered", "rejected", "unknown", "expired"])
        provider = mock.Mock()
        with psycopg.connect(self.place) as db:
            for _ in range(2):
                example["refund_failures"](db, provider)
        self.assertCountEqual(provider.refund.mock_calls, [
            mock.call("rejected", idempotency_key="rejected"),
            mock.call("late", idempotency_key="late")])
        self.assertEqual(
            self.sql("SELECT reference FROM payment WHERE command IS NULL"),
            ["future"])


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
