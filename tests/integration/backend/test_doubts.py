# SPDX-License-Identifier: MIT
# ctest: Sqlite quick
# ctest: Postgresql NAME=backend_doubts_postgresql
"""Tests when the server says that a command has never run. It uses a real
SQLite and PostgreSQL, and hand-written messages from the gateways."""
import contextlib
import json
import logging
import secrets
import unittest

import backend  # noqa: F401
import rig
from postbag_backend.cli.verbs import open_database
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.store.commands import dispatch, replies, withdrawals
from postbag_backend.store.restores import breaks
from samples import health, message, reply
from test_restores import OnPostgresql, OnSqlite, Server

FIRST, LATER, SPARE = (f"{stream}-1000000000-{arrival}" for stream, arrival in
                       (("9f9f9f", 1), ("9f9f9f", 2), ("bbbbbb", 0)))
WITHDRAWN = {"command": "withdrawn"}


class Rules(Server):
    def setUp(self):
        super().setUp()
        self.receive(message(1))  # It shows that the gateway has MQTT 5.
        self.report(FIRST)

    def report(self, mark):
        self.receive(health(inbox=mark) if mark else health())

    def insert(self, name="x"):
        self.sql("INSERT INTO postbag_command(id, gateway, name, key)"
                 " VALUES (?, 'a', ?, ?)", name, name, name)

    def send(self, name="x"):
        self.insert(name)
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)

    def expire(self):
        self.sql("UPDATE postbag_command SET expires_ms = 0")
        dispatch.give_up(self.db, 3600)

    def requests(self):
        withdrawals.ask(self.db, Topics())
        return self.due()

    def marks(self):
        return [json.loads(each.payload)["mark"] for each in self.requests()]

    def lost(self):
        """Returns the request for a command that got no reply."""
        self.send()
        self.expire()
        request, = self.requests()
        return request

    def assert_state(self, state, detail="", name="x"):
        (actual, text), = self.sql(
            "SELECT state, detail FROM postbag_command WHERE id = ?", name)
        self.assertEqual(actual, state, text)
        self.assertIn(detail, text or "")

    def restore_unsent(self):
        """The backup has the command, but not its send."""
        self.insert()
        self.copy("live", "backup")
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)
        self.copy("backup", "live")

    # ---- after a restore ----

    def test_resend_does_not_wait_behind_withdrawals(self):
        for number in range(2 * dispatch.IN_FLIGHT):
            self.sql("INSERT INTO postbag_request(id, gateway, name, payload)"
                     " VALUES (?, 'a', 'withdraw', ?)", f"w{number}", b"{}")
        self.sql("INSERT INTO postbag_request(id, gateway, name, payload)"
                 " VALUES ('r', 'a', 'resend', ?)", b"{}")
        self.assertEqual(
            [each.topic.rpartition("/")[2] for each in self.due()],
            ["resend"] + ["withdraw"] * (dispatch.IN_FLIGHT - 1))

    def test_command_from_a_backup_does_not_end_as_never_sent(self):
        self.restore_unsent()
        self.expire()
        self.assert_state("unknown", "before a restore")
        self.assertEqual(self.sql("SELECT sends FROM postbag_command"), [0])

    def test_cancel_before_any_worker_notices_the_restore(self):
        self.restore_unsent()
        self.assertIn("before a restore", self.call("cancel", "a", "x"))
        self.assert_state("unknown")
        self.call("cancel", "a", "x", "--delete")
        self.assertEqual(self.marks(), [FIRST])

    def test_deleting_a_doubted_command_lets_the_withdrawal_go_out(self):
        self.restore_unsent()
        self.expire()
        self.call("cancel", "a", "x", "--delete")
        self.assertEqual(self.marks(), [FIRST])

    def test_backup_from_before_the_first_heartbeat(self):
        self.sql("DELETE FROM postbag_answering")
        self.restore_unsent()
        self.start_worker()
        self.expire()
        self.assert_state("unknown")

    def test_command_from_a_backup_keeps_the_mark_of_that_time(self):
        self.restore_unsent()
        self.report(LATER)
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)
        self.expire()
        self.assertEqual(self.marks(), [FIRST])

    def test_mark_that_has_outlasted_a_restore_is_not_used(self):
        """A dump of 0.10.0 does not replace the table of marks."""
        self.restore_unsent()
        self.sql("UPDATE postbag_inbox_mark SET mark = ?", LATER)
        self.expire()
        self.assert_state("unknown")
        self.assertEqual(self.requests(), [])

    def test_command_that_a_break_has_missed_gets_a_mark(self):
        self.insert("x")
        self.sql("INSERT INTO postbag_break VALUES (1, {now} + 1)")
        self.call("cancel", "a", "x")
        self.assert_state("unknown")
        self.sql("UPDATE postbag_command SET state = 'waiting'")
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)
        self.expire()
        self.assertEqual(self.marks(), [FIRST])

    def test_false_alarm_changes_no_column_and_costs_no_command(self):
        self.insert("x")
        self.insert("deleted")
        self.insert("bad/#")
        before = self.sql("SELECT * FROM postbag_command ORDER BY number")
        self.fail_over()
        self.assertEqual(
            self.sql("SELECT * FROM postbag_command ORDER BY number"), before)
        self.sql("DELETE FROM postbag_command WHERE id = 'deleted'"
                 " AND sends = 0")
        self.assertEqual([each.topic for each in self.due(dispatch.QUEUE)],
                         ["gw/a/cmd/x"])
        self.assert_state("rejected", "cannot be sent", "bad/#")
        self.assertEqual(self.requests(), [])

    def test_unsent_command_expires_after_a_deployment_and_a_past_break(self):
        self.fail_over()
        for table in "postbag_break", "postbag_alarm":
            self.sql(f"UPDATE {table} SET noted_ms = noted_ms - ?",
                     breaks.WEEK_MS)
        self.insert("x")
        self.insert("y")
        self.deploy()
        self.assertIn("1 unsent", self.call("cancel", "a", "y"))
        self.expire()
        self.assert_state("expired", "never sent")
        self.assertEqual(self.requests(), [])

    def test_cancel_after_ten_minutes_without_a_worker(self):
        self.insert()
        self.sql("UPDATE postbag_answering SET heartbeat_ms = {now} - ?",
                 breaks.OUTAGE_MS + 1000)
        self.call("cancel", "a", "x")
        self.assert_state("unknown")

    # ---- withdrawals ----

    def test_request_has_the_mark_from_before_the_first_send(self):
        self.send()
        self.report(LATER)
        self.assertEqual(self.requests(), [])
        self.sql("UPDATE postbag_command SET resend_ms = 0")
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)
        self.expire()
        request, = self.requests()
        self.assertEqual(
            (request.topic, request.expires, json.loads(request.payload)),
            ("gw/a/postbag/do/withdraw", None,
             {"id": "x", "topic": "gw/a/cmd/x", "mark": FIRST}))
        self.answer(request, WITHDRAWN)
        self.assert_state("expired", "never reached")
        self.assertEqual(self.requests(), [])
        self.assertEqual(self.sql("SELECT * FROM postbag_withdrawal"), [])

    def test_other_replies_leave_the_state_and_say_why(self):
        for payload, more, detail in (
                ({"command": "stored"}, {}, "has reached the gateway"),
                ({"command": "unknown", "reason": "pruned"}, {}, "remembers"),
                ({"command": "unknown", "reason": []}, {}, "cannot tell"),
                ({"command": ["withdrawn"]}, {}, "not valid"),
                ({"error": "no such request"}, {}, "no such request"),
                (b"", {"status": "expired"}, "withdrawal has failed")):
            with self.subTest(detail):
                self.sql("DELETE FROM postbag_command")
                self.answer(self.lost(), payload, **more)
                self.assert_state("unknown", detail)

    def test_own_reply_has_precedence_in_either_order(self):
        request = self.lost()
        self.receive(reply("x", b"ok"))
        self.answer(request, WITHDRAWN)
        self.assert_state("answered")
        self.sql("DELETE FROM postbag_command")
        self.answer(self.lost(), WITHDRAWN)
        self.receive(reply("x", b"ok"))
        self.assert_state("answered")

    def test_answered_command_gets_no_request_even_if_it_is_deleted(self):
        self.send()
        self.receive(reply("x", b"ok"))
        self.sql("DELETE FROM postbag_command")
        self.assertEqual(self.requests(), [])

    def test_gateway_without_a_mark_gets_no_request(self):
        for mark in None, "not a mark":
            self.report(mark)
            self.sql("DELETE FROM postbag_command")
            self.send()
            self.report(FIRST)
            self.expire()
            self.assertEqual(self.requests(), [])
            self.assert_state("unknown", "no reply in time")

    def test_cancel_and_delete_let_the_withdrawal_go_out(self):
        self.send("x")
        self.call("cancel", "a", "x")
        withdrawals.ask(self.db, Topics())
        self.send("y")
        self.call("cancel", "a", "--all", "--delete")
        self.assertEqual(self.sql("SELECT id FROM postbag_command"), [])
        self.assertCountEqual([json.loads(each.payload)["id"]
                               for each in self.requests()], "xy")

    def test_forgotten_gateway_gets_no_request(self):
        self.send()
        self.call("forget", "a")
        self.report(FIRST)
        self.assertEqual(self.requests(), [])

    def test_spare_board_voids_the_marks(self):
        for spare in SPARE, None:
            self.sql("DELETE FROM postbag_command")
            self.send()
            self.receive(health(inbox=spare), health(inbox=FIRST))
            self.expire()
            self.assertEqual(self.requests(), [])
            self.assert_state("unknown", "another board")

    def test_spare_board_voids_an_open_withdrawal(self):
        request = self.lost()
        self.report(SPARE)
        self.report(FIRST)
        self.answer(request, WITHDRAWN)
        self.assert_state("unknown", "another board")

    def test_report_with_only_the_stream_keeps_the_marks(self):
        self.send("x")
        self.report("9f9f9f")
        self.send("y")
        self.expire()
        self.assertCountEqual(self.marks(), [FIRST, "9f9f9f"])


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    def test_doubted_command_with_a_blob_for_a_text_gets_no_request(self):
        self.sql("INSERT INTO postbag_command(id, gateway, name)"
                 " VALUES ('x', 'a', x'79'), (x'7a', 'a', 'z')")
        self.fail_over()
        self.call("cancel", "a", "--all")
        self.assertEqual(self.requests(), [])
        self.assert_state("unknown")


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    def test_verdict_does_not_wait_for_a_worker_that_stores_the_reply(self):
        """That worker will wait for the gateway's row, which this one has."""
        request = self.lost()
        with contextlib.closing(open_database(self.place, False)) as other, \
                other.transaction():
            replies.note(other, Topics(), [
                each.message for each in wire.decode(Topics(), reply("x"))])
            self.sql("SET lock_timeout = 1000")
            self.answer(request, {"command": "stored"})
        self.assert_state("answered")

    def test_narrow_role_leaves_unsent_commands_to_a_worker(self):
        self.restore_unsent()
        self.start_worker()
        self.insert("y")
        role = f"role_{secrets.token_hex(4)}"
        self.sql(f"CREATE ROLE {role} LOGIN; GRANT SELECT, UPDATE ON"
                 " postbag_version, postbag_command, postbag_request,"
                 f" postbag_withdrawal TO {role}")
        self.place = self.place.replace("user=app", f"user={role}")
        self.assertIn("A worker will set the state of 2",
                      self.call("cancel", "a", "--all"))
        self.assert_state("waiting")
        self.assertEqual(self.due(dispatch.QUEUE), [])
        self.assert_state("unknown", "sent before a restore")
        self.assert_state("unknown", "may be missing", name="y")


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
