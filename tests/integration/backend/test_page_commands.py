# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_page_commands_postgresql
"""What a command's page says, as the worker's parts take the command through
its states. The tests use a real SQLite and PostgreSQL, and hand-written
messages from a gateway."""
import logging
import unittest

import backend  # noqa: F401
import rig
import scene
from postbag_backend.protocol.topics import Topics
from postbag_backend.store.commands import dispatch, withdrawals
from postbag_backend.web import command_page
from samples import health, message, reply
from test_page import words
from test_restores import OnPostgresql, OnSqlite, Server

MARK = "9f9f9f-1000000000-1"


class Stories(Server):
    def setUp(self):
        super().setUp()
        scene.listen(self.db)
        self.receive(message(1), health(inbox=MARK))

    def insert(self, name="x", key=None, gateway="a"):
        self.sql("INSERT INTO postbag_command(id, gateway, name, key)"
                 " VALUES (?, ?, 'unlock', ?)", name, gateway, key or name)

    def send(self, name="x"):
        self.insert(name)
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)

    def expire(self):
        self.sql("UPDATE postbag_command SET expires_ms = 1")
        dispatch.give_up(self.db, 3600)

    def ask(self):
        withdrawals.ask(self.db, Topics())
        return self.due()

    def assert_says(self, pattern, name="x"):
        """Also checks the rule for refunds, and that `detail` is no source."""
        (state, detail), = self.sql(
            "SELECT state, detail FROM postbag_command WHERE id = ?", name)
        for each in "never sent", detail:
            self.sql("UPDATE postbag_command SET detail = ? WHERE id = ?",
                     each, name)
            text = words(command_page.render(self.db, {"id": name}).text)
            self.assertRegex(text, pattern)
            self.assertEqual("You may refund" in text,
                             state in ("expired", "rejected"))

    def test_unsent_command_names_each_thing_that_it_waits_for(self):
        self.insert()
        self.assert_says("about to be sent.* Not yet.* Do not refund")
        self.receive(health("offline"))
        self.assert_says("gateway to return.* last heard at")
        self.sql("UPDATE postbag_worker SET stalled_ms = 1,"
                 " stalled_reason = 'down'")
        self.assert_says("waits for the server")
        self.insert("typo", gateway="s")
        self.assert_says("Check the spelling", "typo")

    def test_blocker_is_the_sent_command_of_the_same_key(self):
        self.send("other")
        self.send("first")
        self.insert("second", "first")
        self.insert("third", "first")
        self.sql("UPDATE postbag_command SET number = -1 WHERE id = 'third'")
        for name in "second", "third":
            self.assert_says("earlier command unlock first , which", name)
        self.assert_says("It holds up 2 later commands", "first")
        self.receive(reply("first"))
        self.assert_says("about to be sent", "third")

    def test_command_without_a_handler_waits_in_the_inbox(self):
        self.send()
        self.assert_says("may wait in the gateway's inbox")
        self.sql("UPDATE postbag_command SET first_sent_ms = 1")
        self.receive(health(inbox=MARK, problems={"command_age": "WARNING"}))
        self.assert_says("probably waits in the gateway's inbox.* no handler"
                         ".* had waited there too long")
        self.expire()
        self.assert_says("The gateway's verdict")
        request, = self.ask()
        self.assert_says("The gateway's verdict")
        self.answer(request, {"command": "stored"})
        self.assert_says("reached its inbox.* No further verdict will come")

    def assert_blames(self, pattern):
        self.assert_says(pattern)
        self.assertNotIn("repaired",
                         command_page.render(self.db, {"id": "x"}).text)

    def test_each_open_state_gives_the_cause_that_the_gateway_reports(self):
        def check():
            for problem, pattern in (
                    ("paused", "has paused.* What to do .*postbag resume"),
                    ("inbound", "not subscribed.* What to do Check that the")):
                self.receive(health(inbox=MARK, problems={problem: "WARNING"}))
                self.assert_blames(pattern)
            self.receive(health(inbox=MARK, problems={"room": "WARNING"}))
            self.assert_says("Problems of the gateway.* too little free space")
        self.send()
        check()
        self.expire()
        request, = self.ask()
        check()
        self.answer(request, {"command": "stored"})
        check()
        self.assert_says("postbag-backend inspect a ")

    def test_a_command_for_a_replaced_board_says_so(self):
        self.insert()
        self.sql("INSERT INTO postbag_doubt(gateway, replaced_ms)"
                 " VALUES ('a', {now} + 1000)")
        self.assert_says("Problems of the gateway.* a new board")

    def test_silence_is_not_blamed_on_the_handler(self):
        self.send()
        self.sql("UPDATE postbag_gateway SET contact_ms = contact_ms - 9000")
        self.sql("UPDATE postbag_worker SET started_ms = {now} - 5000")
        self.assert_blames("failed unnoticed.* power and link")
        self.sql("UPDATE postbag_gateway SET contact_ms = 1,"
                 " away_after_ms = NULL")
        self.assert_blames("is silent.* power and link")

    def test_a_reported_cause_comes_before_a_possible_one(self):
        self.send()
        self.receive(health(inbox=MARK, problems={"paused": "WARNING"}))
        self.sql("UPDATE postbag_gateway SET contact_ms = contact_ms - 9000")
        self.sql("UPDATE postbag_worker SET started_ms = {now} - 5000")
        self.assert_blames("may have run. The gateway reports: .* has paused")

    def test_no_handler_is_promised_for_a_command_that_can_be_dead(self):
        self.send()
        self.expire()
        self.answer(*self.ask(), {"command": "stored"})
        self.assert_says("may never come.* expired .* inspect a .* is dead")

    def test_each_verdict_has_its_own_words(self):
        for name, answer, pattern in (
                ('"é', {"command": "withdrawn"}, "never got this command"),
                ("r", {"command": "stored", "running": True}, "has started"),
                ("u", {"command": "unknown", "reason": "pruned"},
                 "could not tell.* can still start at any time.* check the"),
                ("e", {"error": "no"}, "so no verdict will come")):
            self.send(name)
            self.expire()
            self.answer(*self.ask(), answer)
            self.assert_says(pattern, name)

    def test_no_verdict_is_promised_for_a_gateway_that_gives_none(self):
        self.receive(message(1, gateway="b"))
        self.insert(gateway="b")
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)
        self.expire()
        self.assert_says("expect no verdict")

    def test_each_reply_has_its_own_words(self):
        for name, members, pattern in (
                ("done", {}, r"Has it run\? Yes.* may only have stored"
                 ".* does not show the reply"),
                ("no", {"status": "rejected"},
                 "refused it.* ordinary handler.* refund it if it is an act"),
                ("late", {"status": "expired"}, "did not start it in time"),
                ("part", {"status": "expired", "reason": "its work had begun"},
                 "Perhaps.* reply has already come.* check the machine"
                 ".* need not wait")):
            self.send(name)
            self.receive(reply(name, **members))
            self.assert_says(pattern, name)

    def test_command_that_was_created_too_late_says_so(self):
        self.sql("INSERT INTO postbag_command(id, gateway, name, expires_ms)"
                 " VALUES ('x', 'a', 'unlock', 1000000000000)")
        dispatch.give_up(self.db, 3600)
        self.assert_says("deadline had already passed when it was created")

    def test_unsent_command_has_not_run_unless_a_restore_can_hide_it(self):
        self.insert("never")
        self.expire()
        self.assert_says("No, and it never will.* You may refund it.", "never")
        self.insert()
        self.fail_over()
        scene.listen(self.db)
        self.assert_says(r"Has it run\? Not known.* restored")
        self.expire()
        self.assert_says("Not known.* a restore can hide a send")


class Sqlite(OnSqlite, Stories, unittest.TestCase):
    pass


class Postgresql(OnPostgresql, Stories, unittest.TestCase):
    pass


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
