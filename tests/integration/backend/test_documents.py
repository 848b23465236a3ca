# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql prove NAME=backend_documents_postgresql
"""Tests when the back end sends settings to a gateway, and how it shows them.

A "document" is the set of values that one command sends to a gateway. In a
"report", a gateway lists the values that it holds. The tests use a real SQLite
and PostgreSQL, and hand-written messages from the gateways."""
import contextlib
import io
import json
import logging
import sys
import tempfile
import unittest
from unittest import mock

import backend
import psycopg
import rig
from postbag_backend import report
from postbag_backend.cli import verbs
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.settings import sync
from postbag_backend.store import schema
from postbag_backend.store.commands import dispatch
from postbag_backend.web import fleet_page, gateway_page, metrics
from postbag_backend.worker.intake import Intake
from postbag_backend.worker.writer import Writer
from samples import bare, event, health, message, reply

INSERT = "INSERT INTO postbag_setting(gateway, name, value) VALUES "


class Rules:
    def setUp(self):
        self.place = self.new_database()
        self.db = self.enterContext(
            contextlib.closing(verbs.open_database(self.place, True)))
        schema.create(self.db)
        self.seq = 0

    def sql(self, text, *values):
        with self.db.transaction():
            return [row[0] if len(row) == 1 else row
                    for row in self.db.run(text, *values)]

    def call(self, *words, code=0):
        argv = ["", *words, "--db", self.place]
        with mock.patch.object(sys, "argv", argv), \
                contextlib.redirect_stdout(io.StringIO()) as out:
            self.assertEqual(verbs.main(), code)
        return out.getvalue()

    def receive(self, *publishes, handler=None, **options):
        Intake(Writer(self.db, Topics(), handler, False, **options),
               self.fail).commit([arrival for publish in publishes for arrival
                                  in wire.decode(Topics(), publish)])

    def report(self, gateway="a", **values):
        self.seq += 1
        return message(self.seq, json.dumps({"values": values}).encode(),
                       gateway, "postbag/settings")

    def reply(self, values, refused=None):
        return reply(self.last_id, json.dumps(
            {"values": values, "refused": refused or {}}).encode())

    def settle(self):
        while self.sql("SELECT 1 FROM postbag_setting_event LIMIT 1"):
            sync.step(self.db)

    def sent(self, *publishes):
        """Passes these MQTT messages to the back end. Returns the settings
        documents that it then sends."""
        self.receive(*publishes)
        self.settle()
        due = dispatch.take_due(self.db, Topics(), 3600, True, lambda _: None)
        self.last_id = due[0].properties["id"] if due else self.last_id
        return [json.loads(each.payload)["values"] for each in due]

    last_id = None

    def difference(self):
        self.settle()
        first = report.fleet(self.db, 1)[0]
        return first["settings_cause"], first["settings_reason"]

    def converge(self):
        self.call("set", "*", "n", "1")
        self.assertEqual(self.sent(self.report()), [{"n": 1}])
        self.assertEqual(self.sent(self.reply({"n": 1})), [])
        self.assertEqual(self.difference(), (None, None))

    def test_document_needs_both_a_setting_and_a_gateway_report(self):
        self.assertEqual(self.sent(self.report(n=5), health(gateway="b")), [])
        self.call("set", "b", "n", "1")
        self.assertEqual(self.sent(self.report(n=6)), [])

    def test_changes_for_an_absent_gateway_make_one_command(self):
        self.converge()
        self.sql("INSERT INTO postbag_command(gateway, name, state)"
                 " VALUES ('a', 'settings', 'answered')")  # a user's command
        self.receive(health("offline"))
        for value in "23456":
            self.call("set", "a", "n", value)
            self.assertEqual(self.sent(), [])
        self.assertEqual(self.difference()[0], "waiting")
        self.assertIn("oldest_command_age_seconds 0.0\n",
                      metrics.of_database(self.db, 1))
        self.assertEqual(self.sent(health(), self.report(n=1)), [{"n": 6}])
        self.assertEqual(self.sql("SELECT count(*) FROM postbag_command"), [2])

    def test_change_waits_for_the_reply_to_a_sent_document(self):
        self.converge()
        self.call("set", "*", "n", "2")
        self.assertEqual(self.sent(), [{"n": 2}])
        self.call("set", "*", "n", "1")
        self.assertEqual(self.sent(), [])
        self.assertEqual(self.sent(self.reply({"n": 2})), [{"n": 1}])

    def test_change_replaces_a_document_that_stays_unanswered(self):
        self.call("set", "*", "n", "1")
        self.sent(self.report())
        self.sql("UPDATE postbag_command SET sends = 3")
        self.call("set", "*", "n", "2")
        self.assertEqual(self.sent(), [{"n": 2}])
        self.assertEqual(self.sql("SELECT sends FROM postbag_command"), [1])

    def test_oversized_row_of_one_gateway_does_not_block_the_fleet(self):
        self.converge()
        self.sql(INSERT + "('b', 'big', ?)", json.dumps("x" * 40000))
        self.call("set", "*", "n", "2")
        self.assertEqual(self.sent(), [{"n": 2}])

    def test_setting_that_the_document_lacks_is_not_shown_as_null(self):
        self.converge()
        self.sql("DELETE FROM postbag_setting")
        self.assertNotIn("null", self.call("settings", "a"))

    def test_refused_document_is_resent_only_after_a_new_report(self):
        self.call("set", "*", "n", "1")
        self.sent(self.report())
        self.assertEqual(
            self.sent(self.report(), self.reply({}, {"n": "too low"})), [])
        self.assertEqual(self.difference(), ("refused", "n: too low"))
        since = self.sql("SELECT differs_ms FROM postbag_setting_state")
        self.assertEqual(self.sent(self.report()), [{"n": 1}])
        self.assertEqual(self.sent(self.reply({}, {"n": "too low"}),
                                   self.report()), [{"n": 1}])
        self.assertEqual(
            self.sql("SELECT differs_ms FROM postbag_setting_state"), since)

    def test_document_is_requeued_after_no_reply_but_not_after_a_failure(self):
        self.call("set", "*", "n", "1")
        for payload, more, cause in (
                (b"", {"status": "rejected"}, "failed"), (b"ok", {}, "failed"),
                (b'{"values":{"n":2}}', {}, "ignored")):
            self.assertEqual(self.sent(self.report()), [{"n": 1}])
            self.assertEqual(self.sent(reply(self.last_id, payload, **more)),
                             [])
            self.assertEqual(self.difference()[0], cause)
        self.sent(self.report())
        self.sql("UPDATE postbag_command SET first_sent_ms = 0")
        dispatch.give_up(self.db, 3600)
        self.assertEqual(self.sent(), [{"n": 1}])
        self.assertEqual(self.sql("SELECT state FROM postbag_command"),
                         ["waiting"])

    def test_report_ends_the_long_delay_before_a_resend(self):
        self.call("set", "*", "n", "1")
        self.sent(self.report())
        self.sql("UPDATE postbag_command SET sends = 14, last_sent_ms = 0,"
                 " resend_ms = {now} + 86400000")
        self.assertEqual(self.sent(self.report()), [{"n": 1}])

    def test_equivalent_json_and_extra_settings_count_as_no_difference(self):
        self.sql(INSERT + "('*', 'a', '1.0'), ('*', 'b', ?), ('*', 'c', ?),"
                 " ('*', 'd', 'null')", '{"y": ["\\u6c34"], "x": true}',
                 str(2**64 + 1))
        held = {"a": 1, "b": {"x": True, "y": ["水"]}, "c": 2.0**64, "e": 1}
        self.settle()
        self.assertEqual(self.sent(self.report(**held)), [])
        self.assertEqual(self.difference(), (None, None))
        self.sent(self.report(**held | {"a": True, "d": 0}))
        self.assertEqual(self.difference()[1], "it has not yet confirmed a, d")

    def test_removed_setting_falls_back_to_the_fleet_value_or_to_null(self):
        self.converge()
        for words, values in (
                ("set a n 2", {"n": 2}), ("unset a n", {"n": 1}),
                ("unset * n", {"n": None}), ("set a n 3", {"n": 3}),
                ("unset a m", {"n": 3, "m": None}),
                ("set * m 4", {"n": 3, "m": 4}),
                ("set a m null", {"n": 3, "m": None})):
            self.call(*words.split())
            self.assertEqual(self.sent(), [values], words)
            self.sent(self.reply(values))
        self.assertEqual(
            json.loads(self.call("settings", "a", "-ojson"))[1],
            {"name": "n", "value": 3, "origin": "gateway", "held": 3,
             "problem": None})

    def test_list_of_all_settings_shows_the_values_that_are_refused(self):
        def problems(*words):
            return [(row["gateway"], row["name"], row["problem"]) for row in
                    json.loads(self.call("settings", *words, "-ojson"))]

        def refuse(gateway, **refused):
            self.seq += 1
            self.receive(message(self.seq, json.dumps(
                {"values": {"m": 1}, "refused": refused}).encode(),
                gateway, "postbag/settings"))
            self.settle()
        self.sql(INSERT + "('*', 'm', '1'), ('*', 'n', '1'), ('a', 'n', '2')")
        refuse("a", n="too high", m="an old refusal")
        refuse("b")
        self.assertEqual(problems(), [
            ("*", "m", None), ("*", "n", None), ("a", "n", "too high")])
        refuse("c", n="unknown setting")
        self.assertEqual(problems("*")[1], ("*", "n", "c: unknown setting"))
        refuse("b", n="too\nlow")
        self.assertEqual(problems()[1][2], "b and 1 more: too\nlow")
        self.assertEqual(len(self.call("settings").splitlines()), 4)

    @mock.patch.object(sync, "STEP", 2)
    def test_sql_change_during_a_fleet_update_reaches_each_gateway(self):
        def queued():
            self.settle()
            return [json.loads(each)["values"]["n"] for each in self.sql(
                "SELECT payload FROM postbag_command ORDER BY gateway")]
        self.receive(*map(self.report, "abcde"))
        self.settle()
        self.sql(INSERT + "('*', 'n', '1')")
        sync.step(self.db)
        self.sql("UPDATE postbag_setting SET value = '2'")
        self.sql(INSERT + "('b', 'n', '3')")
        self.assertEqual(queued(), [2, 3, 2, 2, 2])
        self.sql("UPDATE postbag_setting SET gateway = 'c' WHERE value = '3'")
        self.assertEqual(queued(), [2, 2, 3, 2, 2])
        self.sql("DELETE FROM postbag_setting WHERE gateway = 'c'")
        self.assertEqual(queued(), [2] * 5)
        self.sql(self.EMPTY + " postbag_setting")
        self.assertEqual(queued(), [])

    def test_set_subcommand_refuses_bad_input_and_stores_nothing(self):
        large = json.dumps("é" * 9000)
        self.call("set", "a", "own", large)
        for words in (
                ("a", "a b", "1"), ("a", "", "1"), ("a/b", "n", "1"),
                ("*", "n", large), ("a", "n", large), *(
                    ("a", "n", value) for value in (
                        "text", "NaN", "1e999", "9" * 400, '"\\ud800"',
                        '"\\u0000"', "[" * 17 + "]" * 17, "[" * 5000))):
            self.call("set", *words, code=1)
        self.assertEqual(self.sql("SELECT name FROM postbag_setting"), ["own"])

    def test_invalid_settings_are_shown_and_do_not_block_valid_ones(self):
        self.sql(INSERT + "('*', 'n', '1'), ('*', 'm', '2'), ('a', 'n', 'x'),"
                 " ('b', 'n', ?)", json.dumps("x" * 40000))
        self.assertCountEqual(self.sent(*map(self.report, "abc")),
                              [{"m": 2}, {"m": 2, "n": 1}])
        status = self.call("status")
        self.assertRegex(status, "of a differ .*invalid: n: .* not JSON")
        self.assertRegex(status, "of b differ .*invalid: .* limit is 32768")
        self.assertIn("not JSON", self.call("settings"))

    def test_second_consumer_ignores_settings_reports_and_replies(self):
        self.call("set", "*", "n", "1")
        first, seen = self.report(), []
        self.sent(first)
        answer = self.reply({}, {"n": "no"})
        self.sent(answer)
        self.receive(first, answer, message(9, subtopic="settings"),
                     handler=lambda _, given: seen.append(given.topic),
                     consumer="late")
        self.assertEqual((self.sent(), seen), ([], ["gw/a/settings"]))
        self.assertEqual(self.sql("SELECT 1 FROM postbag_message"), [])

    def test_bad_report_is_a_dead_letter_but_a_batched_one_is_accepted(self):
        self.call("set", "*", "n", "1")
        bad = b"", b"\xff", b"[]", b'{"values":1}', b"[" * 9000, b" " * 10**6
        self.assertEqual(self.sent(*(
            message(seq, payload, subtopic="postbag/settings")
            for seq, payload in enumerate(bad))), [])
        self.assertEqual(self.sql("SELECT count(*) FROM postbag_dead"), [6])
        self.receive(bare(b"[%s]" % event(9, '"data":{"values":{}}'),
                          subtopic="postbag/settings"))
        self.assertEqual(self.difference()[0], "waiting")

    def test_refusal_reason_is_escaped_in_status_web_pages_and_metrics(self):
        self.call("set", "*", "n", "1")
        self.sent(self.report())
        self.sent(self.reply({}, {"n": '<b>"\n\x1b' + "x" * 9000}))
        self.assertRegex(self.call("status"),
                         '(?s)WARNING.*settings_differ.*n: <b>"  x{291}\n')
        for page, query in (fleet_page, {}), (gateway_page, {"name": "a"}):
            self.assertIn("n: &lt;b&gt;&quot;  x",
                          page.render(self.db, query).text)
        text = metrics.of_database(self.db, 1)
        self.assertIn("fleet_settings_differ 1\n", text)
        self.assertRegex(text, r'"refused",reason="n: <b>\\"  x+"} \d{10}\n')

    def test_forgotten_gateway_gets_nothing_until_it_reports(self):
        self.call("set", "a", "n", "1")
        self.sent(self.report())
        self.call("forget", "a")
        self.call("set", "*", "m", "2")
        self.assertEqual((self.sent(), report.fleet(self.db, 1)), ([], []))
        self.assertEqual(self.sent(self.report()), [{"n": 1, "m": 2}])


class Sqlite(Rules, unittest.TestCase):
    EMPTY = "DELETE FROM"

    def new_database(self):
        return self.enterContext(tempfile.TemporaryDirectory()) + "/db"


class Postgresql(Rules, unittest.TestCase):
    EMPTY = "TRUNCATE"

    def new_database(self):
        return backend.postgresql_with_tables()

    def test_setting_committed_late_by_an_insert_only_role_is_sent(self):
        self.converge()
        self.sql("CREATE ROLE operator; GRANT USAGE ON SCHEMA public TO"
                 " operator; GRANT INSERT ON postbag_setting TO operator")
        with psycopg.connect(self.place) as slow:
            slow.execute("SET ROLE operator; SET search_path = ''")
            slow.execute(INSERT.replace("INTO ", "INTO public.")
                         + "('*', 'm', '5')")
            self.call("set", "*", "n", "2")
            self.assertEqual(self.sent(), [{"n": 2}])
            self.sent(self.reply({"n": 2}))
        self.assertEqual(self.sent(), [{"n": 2, "m": 5}])


if __name__ == "__main__":
    logging.disable()
    rig.main()
