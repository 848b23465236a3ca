# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_doubt_conditions_postgresql
"""Has a scenario for each condition of doubts.py that test_held.py and
test_doubts.py do not need. It uses a real SQLite and PostgreSQL, and mocks of
the gateways."""
import contextlib
import json
import logging
import signal
import time
import unittest
from unittest import mock

import backend
import rig
import samples
from postbag_backend.protocol.settings_document import COMMAND_KEY
from postbag_backend.protocol.topics import Topics
from postbag_backend.store.commands import dispatch, doubts, replies
from postbag_backend.worker import prune
from test_held import WEEK_MS, Board, Case
from test_restores import DAY_MS, HOUR_MS, OnPostgresql, OnSqlite


def refuse(_command: object) -> None:
    raise ValueError("it is too large")


class Rules(Case):
    def is_in_doubt(self, gateway: str = "a") -> bool:
        """Whether a command that ends unsent now is held."""
        self.settle()
        self.expire(command := self.dice.randbytes(8).hex(), gateway=gateway)
        return bool(self.state(command) == "unknown")

    def pass_alarm(self) -> None:
        self.fail_over()
        self.come_back(self.a)

    def replace(self) -> Board:
        time.sleep(0.003)
        spare = Board(self).join()
        time.sleep(0.003)
        return spare

    def delete(self) -> None:
        self.sql("DELETE FROM postbag_command")

    def make_setting(self, command: str) -> None:
        self.sql("UPDATE postbag_command SET key = ? WHERE id = ?",
                 COMMAND_KEY, command)

    def marks(self) -> list[str]:
        return [json.loads(each.payload)["mark"] for each in self.due()]

    def stop_obeying(self) -> None:
        self.a.is_remote = False
        self.a.report()

    # ---- what ends a doubt ----

    def test_spare_board_that_shows_no_gap_is_no_fact(self) -> None:
        """Its messages overtake its first report."""
        self.run_lost()
        Board(self).send()
        self.assertTrue(self.is_in_doubt())

    def test_resend_of_a_spare_board_is_no_fact(self) -> None:
        self.run_lost()
        with mock.patch.object(Board(self), "report"):
            self.ask("recover")
            self.work()
        self.assertEqual(self.sql("SELECT state FROM postbag_resend"),
                         ["done"])
        self.assertTrue(self.is_in_doubt())

    def test_gateway_that_is_new_to_the_backup_can_hide_a_gap(self) -> None:
        """It returns a day after the restore, and so gets no watch."""
        self.back_up()
        b = Board(self, "b").join()
        b.reply("x", b"ok")
        self.restore()
        self.age_alarm(DAY_MS)
        b.join()
        self.assertTrue(self.is_in_doubt("b"))

    def test_gap_after_the_watch_of_a_new_gateway_is_harmless(self) -> None:
        self.run_lost()
        b = Board(self, "b").join()
        b.skip()
        b.send()
        self.assertFalse(self.is_in_doubt("b"))

    def test_old_gap_of_a_known_gateway_is_harmless(self) -> None:
        """Its first question names no number, and so starts no watch."""
        b = Board(self, "b")
        b.skip()
        b.send()
        self.fail_over()
        b.deliver([], 0)
        self.assertFalse(self.is_in_doubt("b"))

    def ask_about_first_message(self) -> None:
        self.receive(samples.question(
            [1, 1], stream=self.a.stream, newest=self.a.seq))

    def test_question_about_old_numbers_hides_no_gap(self) -> None:
        """A newer message reaches the restored database before it."""
        self.run_lost()
        self.a.send_without_receipts(1)
        self.ask_about_first_message()
        self.assertTrue(self.is_in_doubt())
        self.a.deliver([2], 0)
        self.assertFalse(self.is_in_doubt())

    def test_question_about_old_numbers_ends_a_needless_doubt(self) -> None:
        self.a.send(3)
        self.fail_over()
        self.ask_about_first_message()
        self.assertFalse(self.is_in_doubt())
        self.a.send()
        self.assertEqual(self.sql("SELECT gateway FROM postbag_loss"), [])

    def test_unfinished_resend_outlasts_a_later_alarm(self) -> None:
        """A snapshot has lost replies without a gap to show for it."""
        self.ask("recover")
        self.fail_over()
        self.a.join()
        self.assertTrue(self.is_in_doubt())
        self.come_back(self.a)
        self.assertFalse(self.is_in_doubt())

    def test_resend_from_before_the_alarm_is_no_fact(self) -> None:
        self.recover()
        self.fail_over()
        self.assertTrue(self.is_in_doubt())

    def test_late_gateway_must_resend_while_the_recovery_stands(self) -> None:
        self.ask("recover")
        Board(self, "b").join()
        self.assertTrue(self.is_in_doubt("b"))
        self.sql("UPDATE postbag_recovery SET started_ms = started_ms - ?",
                 WEEK_MS)
        self.assertFalse(self.is_in_doubt("b"))

    def test_late_gateway_owes_no_resend_after_a_later_alarm(self) -> None:
        self.recover()
        self.fail_over()
        Board(self, "b").join()
        self.assertFalse(self.is_in_doubt("b"))

    def test_gateway_that_takes_no_requests_owes_no_resend(self) -> None:
        b = Board(self, "b", is_remote=False).join()
        self.stop_obeying()
        self.ask("recover")
        for board in self.a, b:
            board.join()
            self.assertFalse(self.is_in_doubt(board.name))

    def test_dismissal_without_a_doubt_spoils_no_later_one(self) -> None:
        self.pass_alarm()
        with self.db.transaction():
            doubts.note_dismissal(self.db, ["a"])
        self.assertFalse(self.is_in_doubt())
        self.pass_alarm()
        self.assertFalse(self.is_in_doubt())

    def test_report_without_receipts_must_follow_the_alarm(self) -> None:
        report = samples.health(gateway="b", inbox="9f9f9f-1-0")
        self.receive(report)
        self.fail_over()
        self.assertTrue(self.is_in_doubt("b"))
        self.receive(report)
        self.assertFalse(self.is_in_doubt("b"))

    def test_report_without_counts_does_not_hide_the_receipts(self) -> None:
        self.run_lost()
        self.receive(samples.health(error="EIO", inbox=self.a.mark))
        self.assertTrue(self.is_in_doubt())

    def test_reply_that_is_kept_meanwhile_prevents_the_release(self) -> None:
        """Another worker has stored it without seeing the command, and commits
        just after this one has applied the kept replies."""
        def keep(*_: object) -> None:
            self.db.run("INSERT INTO postbag_kept_reply(gateway, id, state)"
                        " SELECT gateway, id, 'answered' FROM postbag_command")
        self.fail_over()
        self.hold()
        self.call("cancel", "a", "--name=withdraw")
        self.a.join()
        with mock.patch.object(replies, "apply_kept", keep):
            dispatch.settle_doubts(self.db)
        self.assertEqual(self.counts(), {"unknown": 32})
        self.settle()
        self.assertEqual(self.counts(), {"answered": 32})

    # ---- why an unsent command is unknown ----

    def test_id_of_another_gateway_is_no_reason(self) -> None:
        Board(self, "b").join()
        self.insert("x", gateway="b")
        self.sent()
        self.delete()
        self.expire("x")
        self.assertEqual(self.state(), "expired")

    def test_break_of_an_earlier_release_taints_what_waited(self) -> None:
        self.insert("x")
        self.sql("INSERT INTO postbag_break VALUES ({now} - 1, {now} + 1)")
        self.come_back(self.a)
        self.pass_deadlines()
        self.assertEqual(self.state(), "unknown")

    def test_deadline_that_was_raised_again_counts(self) -> None:
        self.insert("x", ttl_ms=-1)
        for deadline in "0", "{now} + 99000":
            self.sql(f"UPDATE postbag_command SET expires_ms = {deadline}")
        self.call("cancel", "a", "x")
        self.assertEqual(self.state(), "unknown")

    def test_dead_worker_has_watched_no_deadline(self) -> None:
        """A gateway that takes no requests could never settle the command."""
        self.insert("x")
        self.insert("y", gateway="b")
        self.sql("UPDATE postbag_command SET expires_ms = created_ms + 1")
        self.sql("DELETE FROM postbag_deadline")
        self.sql("UPDATE postbag_worker SET heartbeat_ms = {now} - 300000")
        self.call("cancel", "*", "--all")
        self.assertEqual([self.state(each) for each in "xy"],
                         ["unknown", "expired"])

    def test_gateway_that_has_stopped_obeying_gives_no_verdict(self) -> None:
        self.stop_obeying()
        self.receive(samples.health(stalled=""))
        self.insert("sent")
        self.sent()
        self.insert("x")
        self.call("cancel", "a", "--all")
        self.tend()
        self.assertEqual(self.state(), "expired")
        self.assertEqual(
            self.sql("SELECT detail FROM postbag_command WHERE id = 'sent'"),
            ["cancelled after it was sent"])

    def test_settings_are_never_in_doubt(self) -> None:
        self.fail_over()
        self.insert("large")
        self.make_setting("large")
        dispatch.take_due(self.db, Topics(), 3600, True, refuse)
        self.insert("x")
        self.make_setting("x")
        self.pass_deadlines()
        self.assertEqual(self.counts(), {"rejected": 1, "expired": 1})

    def test_size_limit_rejects_no_repeat_and_nothing_old(self) -> None:
        self.insert("repeat")
        self.sent()
        self.a.reply("repeat", b"ok")
        self.delete()
        self.insert("old")
        self.pass_alarm()
        self.insert("repeat")
        dispatch.take_due(self.db, Topics(), 3600, True, refuse)
        self.assertEqual(self.counts(), {"unknown": 2})

    # ---- the mark for a withdrawal ----

    def test_gateway_may_have_forgotten_the_first_of_an_id(self) -> None:
        self.insert("x")
        self.sent()
        self.a.reply("x", b"ok")
        self.delete()
        self.a.inbox.clear()
        self.expire("x")
        self.work()
        self.assertEqual(self.state(), "unknown")

    def break_with_a_fast_clock(self) -> None:
        """The clock is right again, so new commands precede the break."""
        self.fail_over()
        self.age_alarm(-HOUR_MS)

    def test_break_in_the_future_leaves_new_commands_their_verdict(
            self) -> None:
        self.break_with_a_fast_clock()
        self.insert("sent")
        self.sent()
        self.expire("x")
        self.assertEqual(self.counts(), {"unknown": 2})
        self.come_back(self.a)
        self.assertEqual(self.counts(), {"expired": 2})

    def test_break_in_the_future_gives_an_unsent_repeat_no_verdict(
            self) -> None:
        self.break_with_a_fast_clock()
        self.test_gateway_may_have_forgotten_the_first_of_an_id()

    def test_break_in_the_future_gives_a_spare_board_no_verdict(self) -> None:
        self.a.inbox.add("x")
        self.break_with_a_fast_clock()
        spare = self.replace()
        self.expire("x")
        self.come_back(spare)
        self.assertEqual(self.state(), "unknown")

    def test_spare_board_withdraws_nothing_that_ended_before_it(self) -> None:
        self.a.inbox.add("x")
        self.pass_alarm()
        spare = self.replace()
        self.insert("x", ttl_ms=-DAY_MS)
        self.tend()
        self.come_back(spare)
        self.assertEqual(self.state(), "unknown")

    def test_spare_board_withdraws_no_late_repeat_after_the_doubt(
            self) -> None:
        """The old board has run it, but its reply is missing when the doubt
        ends. The deadline passes after the replacement."""
        self.a.inbox.add("x")
        self.pass_alarm()
        spare = self.replace()
        self.insert("x", ttl_ms=-1)
        self.tend()
        self.come_back(spare)
        self.assertEqual(self.state(), "unknown")

    def test_spare_board_settles_a_repeat_of_its_own_time(self) -> None:
        spare = self.replace()
        for command in "x", "y":
            self.insert(command)
            self.sent()
            self.delete()
            self.tend()
        self.insert("x", "y")
        self.sent()
        spare.reply("y", status="rejected")
        self.pass_deadlines()
        self.assertEqual((self.cost(), self.state("y")), (3, "rejected"))

    def test_mark_is_as_new_as_the_last_end_of_a_doubt_allows(self) -> None:
        self.pass_alarm()
        self.a.inbox.add("earlier")
        self.a.report()
        self.insert("x")
        self.sent()
        self.pass_deadlines()
        self.assertEqual(self.marks(), [self.a.mark])
        self.fail_over()
        self.expire("y")
        self.assertEqual(self.marks(), [self.a.mark])

    # ---- what a spare board gets, and what it can deny ----

    def test_spare_board_gets_the_settings_of_its_predecessor(self) -> None:
        self.insert("x")
        self.make_setting("x")
        self.sent()
        self.replace()
        self.assertEqual(self.state(), "waiting")

    def test_spare_board_gets_what_is_newer_than_the_alarm(self) -> None:
        self.fail_over()
        self.insert("x")
        self.replace()
        self.assertEqual(self.sent(), ["x"])

    def test_spare_board_gets_an_old_command_after_the_doubt(self) -> None:
        self.insert("x")
        self.pass_alarm()
        self.replace()
        self.assertEqual(self.sent(), ["x"])

    def test_later_alarm_stops_no_command_of_a_spare_board(self) -> None:
        self.fail_over()
        self.insert("x")
        self.replace()
        self.insert("y")
        self.fail_over()
        self.assertEqual(self.sent(), ["y"])

    def test_replacement_stops_commands_only_for_a_day(self) -> None:
        self.fail_over()
        self.insert("x")
        self.replace()
        for table, column in ("command", "created"), ("doubt", "replaced"):
            self.sql(f"UPDATE postbag_{table}"
                     f" SET {column}_ms = {column}_ms - ?", DAY_MS)
        self.fail_over()
        self.assertEqual(self.sent(), ["x"])

    def test_spare_board_is_trusted_a_week_after_the_alarm(self) -> None:
        self.fail_over()
        spare = self.replace()
        self.age_alarm()
        self.insert("x")
        self.sent()
        spare.reply("x", status="rejected")
        self.assertEqual(self.state(), "rejected")

    def test_spare_board_denies_an_unsent_command_only_if_it_is_new(
            self) -> None:
        """The sends are in the broker, but not in the restored database."""
        self.insert("old")
        spare = self.replace()
        self.insert("new")
        for command in "old", "new":
            spare.reply(command, status="rejected")
        self.assertEqual([self.state("old"), self.state("new")],
                         ["unknown", "rejected"])

    def test_old_id_of_another_gateway_voids_no_denial(self) -> None:
        Board(self, "b").join()
        self.insert("x", "y", gateway="b")
        self.sent()
        self.sql("DELETE FROM postbag_command WHERE id = 'y'")
        spare = self.replace()
        for command in "xy":
            spare.reply(command, status="rejected")
        self.delete()
        self.insert("x", "y")
        self.tend()
        self.assertEqual(self.counts(), {"rejected": 2})

    def test_gateway_that_has_stopped_obeying_can_deny(self) -> None:
        self.stop_obeying()
        self.insert("x")
        self.sent()
        self.a.reply("x", status="rejected")
        self.assertEqual(self.state(), "rejected")

    def test_tidying_keeps_the_marks_that_show_a_spare_board(self) -> None:
        Board(self, "b").join()
        self.call("forget", "b")
        prune.tidy(self.db)
        self.assertCountEqual(
            self.sql("SELECT gateway FROM postbag_inbox_mark"), "ab")

    # ---- the workers' load ----

    def test_workers_look_after_an_alarm_or_while_a_command_is_unknown(
            self) -> None:
        def has_work() -> bool:
            return bool(self.sql(f"SELECT {doubts.HAS_WORK}")[0])
        self.fail_over()
        self.assertTrue(has_work())
        self.expire("x")
        self.age_alarm()
        self.assertTrue(has_work())
        self.delete()
        self.assertFalse(has_work())

    def test_step_rewrites_no_doubt_that_has_ended(self) -> None:
        self.pass_alarm()
        self.assertEqual(self.sql(f"{doubts.CLEAR} RETURNING 1"), [])

    def test_new_gateway_gets_a_doubt_without_a_visit_of_the_fleet(
            self) -> None:
        self.fail_over()
        self.sql("DELETE FROM postbag_doubt")  # A visit would bring it back.
        Board(self, "b").join()
        self.settle()
        self.assertEqual(self.sql("SELECT gateway FROM postbag_doubt"), ["b"])


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    def test_release_reads_only_the_unknown_commands(self) -> None:
        self.assertIn("postbag_command_unknown", str(
            self.sql(f"EXPLAIN QUERY PLAN {doubts.RELEASE}")))


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    def test_command_that_commits_after_the_break_gets_its_verdict(
            self) -> None:
        with contextlib.closing(self.db.twin()) as handler, \
                handler.transaction():
            handler.run("INSERT INTO postbag_command(id, gateway, name)"
                        " VALUES ('x', 'a', 'dose')")
            self.fail_over()
        self.pass_deadlines()
        self.assertEqual(self.state(), "unknown")
        self.come_back(self.a)
        self.assertEqual(self.state(), "expired")

    def test_young_snapshot_shows_no_running_worker(self) -> None:
        """A restart of PostgreSQL stands for the return to a snapshot."""
        self.recover()
        self.assertFalse(self.is_in_doubt())
        self.db.close()
        server = backend.postgresql()
        server.process.send_signal(signal.SIGINT)
        server.process.wait()
        server.start()
        self.ask("recover")
        self.start_worker()
        self.assertTrue(self.is_in_doubt())
        self.come_back(self.a)
        self.call("recover", "--timeout=0.001")
        self.assertFalse(self.is_in_doubt())


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
