# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_unsent_postgresql
"""Tests when a command that is `unknown`, but has not run, gets its verdict.
It uses a real SQLite and PostgreSQL, and mocks of the gateways."""
import logging
import time
import unittest
from itertools import permutations

import backend  # noqa: F401
import rig
from postbag_backend.store.commands import dispatch, withdrawals
from postbag_backend.worker import prune
from test_held import Board, Case
from test_restores import HOUR_MS, OnPostgresql, OnSqlite


class Rules(Case):
    def cancel(self, *ids: str) -> None:
        self.insert(*ids)
        self.call("cancel", "a", "--all")
        self.tend()
        self.assertEqual({self.state(each) for each in ids}, {"unknown"})

    def reach_deadline(self) -> None:
        """This stands for the wait of an hour."""
        time.sleep(0.003)
        self.sql("UPDATE postbag_unsent SET deadline_ms = {now} - 1"
                 " WHERE deadline_ms IS NOT NULL")

    def after_deadline(self) -> object:
        self.reach_deadline()
        self.tend()
        return self.state()

    # ---- a cancel ----

    def test_cancelled_command_expires_at_its_original_deadline(self) -> None:
        self.insert("verb", "sql", ttl_ms=2000)
        self.insert("later")
        self.sql("UPDATE postbag_command SET expires_ms = 0 WHERE id = 'sql'")
        self.tend()
        self.call("cancel", "a", "--all")
        self.tend()
        self.assertEqual(self.counts(), {"unknown": 3})

        def have_expired() -> bool:
            dispatch.give_up(self.db, 3600)  # The broker may be down too.
            return bool(self.counts()["expired"] == 2)
        rig.wait_for(have_expired, "the cancelled commands expire")
        self.assertEqual(self.state("later"), "unknown")
        self.assertGreaterEqual(*self.sql(
            "SELECT min(settled_ms - created_ms), 1900 FROM postbag_command"
            " WHERE state = 'expired'")[0])

    def test_cancel_frees_the_key_and_a_sent_command_stays(self) -> None:
        self.insert("x")
        self.call("cancel", "a", "x")
        self.sql("INSERT INTO postbag_command(id, gateway, name, key,"
                 " expires_ms) VALUES ('y', 'a', 'dose', 'x', {now} + 99000)")
        self.assertEqual(self.sent(), ["y"])
        self.call("cancel", "a", "y")
        self.assertEqual((self.after_deadline(), self.state("y")),
                         ("expired", "unknown"))

    def test_cancelled_command_expires_if_the_gateway_cannot_tell(
            self) -> None:
        self.cancel("x")
        self.a.is_migrated = True
        self.come_back(self.a)
        self.assertEqual(self.state(), "unknown")
        self.assertEqual(self.after_deadline(), "expired")

    def test_cancelled_command_expires_if_the_board_is_replaced(self) -> None:
        self.cancel("x")
        self.come_back(Board(self))
        self.assertEqual(self.after_deadline(), "expired")

    def test_cancelled_command_that_the_gateway_has_stays(self) -> None:
        self.a.inbox.add("x")
        self.cancel("x")
        self.come_back(self.a)
        self.assertEqual(self.after_deadline(), "unknown")

    def test_cancel_with_another_reason_for_doubt_stays(self) -> None:
        self.insert("old", "reused")
        self.sql("UPDATE postbag_command SET sends = 1 WHERE id = 'reused'")
        self.sql("DELETE FROM postbag_command WHERE id = 'reused'")
        self.fail_over()
        self.a.is_migrated = True
        self.come_back(self.a)
        self.cancel("reused", "x")
        self.sql("DELETE FROM postbag_kept_reply")  # Its week is over.
        prune.tidy(self.db)
        self.assertEqual(self.after_deadline(), "expired")
        self.assertEqual(self.counts(), {"unknown": 2, "expired": 1})

    def test_cancel_that_a_restore_has_undone_does_not_expire(self) -> None:
        self.insert("x")
        self.back_up()
        self.sent()
        self.restore()
        self.a.is_migrated = True
        self.cancel("y")
        self.come_back(self.a)
        self.assertEqual(self.after_deadline(), "unknown")

    def test_restore_after_the_cancel_needs_a_verdict(self) -> None:
        self.cancel("x")
        self.fail_over()
        self.a.is_migrated = True
        self.come_back(self.a)
        self.assertEqual(self.after_deadline(), "unknown")

    def test_restore_under_a_running_worker_is_noticed_first(self) -> None:
        self.cancel("x")
        self.reach_deadline()
        self.sql("DELETE FROM postbag_seal")
        self.settle()
        self.assertEqual(self.state(), "unknown")

    def test_deadline_that_no_worker_saw_needs_a_verdict(self) -> None:
        self.cancel("x")
        self.reach_deadline()
        self.deploy()
        self.tend()
        self.assertEqual(self.state(), "unknown")

    def test_cancel_during_a_doubt_also_waits_for_its_end(self) -> None:
        self.fail_over()
        self.cancel("x")
        self.assertEqual(self.after_deadline(), "unknown")
        self.a.is_migrated = True
        self.come_back(self.a)
        self.assertEqual(self.state(), "expired")

    def test_id_that_returns_does_not_inherit_the_cancel(self) -> None:
        self.cancel("x")
        self.sql("DELETE FROM postbag_command")
        self.insert("x")
        self.sql("DELETE FROM postbag_kept_reply")
        self.sent()
        self.call("cancel", "a", "x")
        self.assertEqual(self.after_deadline(), "unknown")

    def test_answer_that_the_last_release_has_applied_holds(self) -> None:
        """Its worker changes the command, and does not know the new table."""
        self.cancel("x")
        self.sql("UPDATE postbag_command SET settled_ms = settled_ms + 1")
        self.assertEqual(self.after_deadline(), "unknown")
        prune.tidy(self.db)
        self.assertEqual(self.sql("SELECT id FROM postbag_unsent"), [])

    def test_word_that_has_not_changed_the_time_holds_too(self) -> None:
        """Release 0.12.0 has skipped a locked command when its answer came. A
        reply can come in the millisecond of the cancel."""
        self.cancel("x")
        self.sql("UPDATE postbag_request SET state = 'answered', reply = ?",
                 b'{"command":"stored"}')
        self.cancel("y")
        self.sql("UPDATE postbag_command SET reply = ? WHERE id = 'y'", b"")
        self.after_deadline()
        self.assertEqual(self.counts(), {"unknown": 2})

    # ---- a held command whose gateway is asked ----

    def hold_and_return(self) -> None:
        """The doubt ends before the gateway answers."""
        self.fail_over()
        self.hold()
        self.a.join()
        self.settle()
        self.assertEqual(self.counts()["unknown"], withdrawals.MOST_FOR_HELD)

    def test_gateway_that_cannot_tell_makes_nothing_worse(self) -> None:
        self.a.is_migrated = True
        self.hold_and_return()
        self.come_back(self.a)
        self.assertEqual(self.counts(), {"expired": 32})

    def test_failed_withdrawal_makes_nothing_worse(self) -> None:
        self.hold_and_return()
        for request in self.due():
            self.a.reply(request.properties["id"], status="rejected")
        self.settle()
        self.assertEqual(self.counts(), {"expired": 32})

    def test_cancelled_withdrawal_makes_nothing_worse(self) -> None:
        self.hold_and_return()
        self.call("cancel", "a", "--name=withdraw")
        self.settle()
        self.assertEqual(self.counts(), {"expired": 32})

    def test_answer_is_awaited_for_an_hour_even_across_an_alarm(self) -> None:
        self.hold_and_return()
        self.fail_over()
        self.sql("UPDATE postbag_unsent SET cleared_ms = cleared_ms - ?",
                 HOUR_MS)
        self.settle()
        self.assertEqual(self.counts(), {"expired": 32})

    def test_held_command_that_the_gateway_has_stays(self) -> None:
        self.a.inbox.add("x")
        self.fail_over()
        self.expire("x")
        self.a.join()
        self.settle()
        self.come_back(self.a)
        self.assertEqual(self.state(), "unknown")

    def test_answer_in_vain_ends_no_doubt(self) -> None:
        """The answer comes during a later doubt, which is then cleared."""
        self.fail_over()
        self.expire("x")
        self.sql("UPDATE postbag_doubt SET lost_ms = {now}")
        self.age_alarm()
        time.sleep(0.003)
        self.fail_over()
        self.a.is_migrated = True
        self.come_back(self.a)
        self.expire("y")
        self.assertEqual([self.state(each) for each in "xy"],
                         ["unknown", "expired"])

    # ---- an order that was not started ----

    def replace_during_a_doubt(self) -> Board:
        self.fail_over()
        return Board(self).join()

    def test_untrusted_result_ends_accepted_in_either_order(self) -> None:
        spare = self.replace_during_a_doubt()
        words = {"payload": b"accepted"}, {"commandresult": "not started"}
        for command, order in zip("xy", permutations(words), strict=True):
            self.insert(command)
            self.sent()
            for word in order:
                spare.reply(command, **word)
            self.assertEqual(self.state(command), "unknown")
        spare.reply("x", b"done", commandresult="done")
        self.assertEqual(self.state(), "answered")

    def test_untrusted_result_is_kept_with_its_reply(self) -> None:
        spare = self.replace_during_a_doubt()
        spare.reply("x", b"accepted")
        spare.reply("x", commandresult="not started")
        self.insert("x")
        self.tend()
        self.assertEqual(self.state(), "unknown")

    def test_other_untrusted_denials_change_no_verdict(self) -> None:
        self.insert("x", "y")
        self.sent()
        self.a.reply("x", b"accepted")
        self.a.reply("y", commandresult="not started")
        spare = self.replace_during_a_doubt()
        spare.reply("x", status="rejected", reason="the action is not started")
        spare.reply("y", commandresult="not started")
        self.assertEqual([self.state(each) for each in "xy"],
                         ["answered", "expired"])


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    pass


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    pass


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
