# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_seal_postgresql
"""Tests that a restore is a break, and that a deployment is none. It uses a
real SQLite and PostgreSQL, and mocks of the gateways."""
import contextlib
import logging
import secrets
import shutil
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import backend
import rig
from postbag_backend.cli.verbs import open_database
from postbag_backend.protocol.topics import Topics
from postbag_backend.store import schema
from postbag_backend.store.restores import recovery
from postbag_backend.worker.heartbeat import Heartbeat
from postbag_backend.worker.intake import Intake
from postbag_backend.worker.writer import Writer
from test_restores import HOUR_MS, MockBoard, OnPostgresql, OnSqlite, Server


class AwkwardMockBoard(MockBoard):
    """A healthy gateway whose numbers have gaps, or differ from its totals."""

    def __init__(self, test, name):
        super().__init__(test, name)
        self.report()

    def coalesce_during_an_outage(self):
        for _ in range(8):
            self.skip(59)
            self.send()

    def clear_the_queue(self):
        self.seq += 20

    def replay(self):
        self.delivered += len(self.kept)
        self.restart()
        self.deliver(list(self.kept), min(self.kept, default=1) - 1)

    def restore_its_own_backup(self):
        before = vars(self) | {"kept": dict(self.kept)}
        self.send(3)
        vars(self).update(before, clock_ms=self.clock_ms)
        self.restart()

    def act(self):
        self.test.dice.choice([
            self.send, self.send, self.report, self.restart, self.skip,
            self.send_elsewhere, self.coalesce_during_an_outage,
            self.clear_the_queue, self.replay, self.restore_its_own_backup,
            lambda: self.send_without_receipts(2), lambda: self.purge(30)])()


class Rules(Server):
    def assert_breaks(self, count):
        self.assertEqual(self.sql("SELECT count(*) FROM postbag_break"),
                         [count])

    def last_break(self):
        return self.sql("SELECT max(noted_ms) FROM postbag_break")[0]

    def live(self, steps, *more):
        """A start without a stop stands for a killed worker."""
        for _ in range(steps):
            name = self.dice.choice("abcd")
            (self.boards.get(name) or AwkwardMockBoard(self, name)).act()
            self.dice.choice(
                [self.deploy, self.start_worker, self.beat, *more])()

    def for_each_seed(self, test):
        for seed in range(rig.SEED, rig.SEED + self.seeds):
            with self.subTest(seed=seed):
                self.doCleanups()
                self.setUp()
                self.dice.seed(seed)
                test()

    def test_deployments_and_kills_raise_no_loss(self):
        def test():
            for _ in range(60):
                self.live(1)
                self.assertEqual(self.sql("SELECT * FROM postbag_loss"), [])
        self.for_each_seed(test)

    def resend_slowly(self, request):
        board = self.boards[request.topic.split("/")[1]]
        numbers, _ = board.answer(request)
        for start in range(0, len(numbers), 4):
            recovery.step(self.db)
            self.assert_done_ones_are_whole()
            board.deliver(numbers[start:start + 4], numbers[start] - 1)

    def assert_done_ones_are_whole(self):
        for name in self.sql(
                "SELECT gateway FROM postbag_resend WHERE state = 'done'"):
            board = self.boards[name]
            self.assertFalse(self.missing(board) & {
                each["id"] for _, each in board.kept.values()}, name)

    def test_recover_succeeds_only_with_each_kept_reading_stored_once(self):
        def test():
            self.live(self.dice.randrange(25))
            self.back_up()
            self.live(20)
            self.restore()
            self.live(self.dice.randrange(20), self.fail_over)
            for board in self.boards.values():
                board.report()
            self.ask("recover")
            for request in self.step():
                self.resend_slowly(request)
            self.work()
            has_loss = self.sql("SELECT 1 FROM postbag_loss")
            self.call("recover", "--timeout=0.001", code=3 if has_loss else 0)
            stored = self.sql("SELECT id FROM postbag_message")
            self.assertEqual(len(stored), len(set(stored)))
            self.assert_done_ones_are_whole()
        self.for_each_seed(test)

    def test_earlier_outage_with_coalescing_hides_no_loss(self):
        a = AwkwardMockBoard(self, "a")
        a.coalesce_during_an_outage()
        a.report()
        a.send()
        self.lose(a)
        a.restart()
        a.send()
        self.assertEqual(self.problems(), {"a": ["may_lack"]})

    def test_seal_that_cannot_be_written_is_one_break_for_each_start(self):
        a = self.board("a")
        self.forbid_the_seal()
        ends = [self.last_break()]
        for start in self.deploy, self.start_worker:
            with self.assertLogs("postbag_backend", "WARNING") as logged:
                start()
            self.assertIn("cannot write the database's seal", logged.output[0])
            self.assertNotIn(self.last_break(), ends)
            ends.append(self.last_break())
            with self.assertNoLogs("postbag_backend"):
                a.send()
                self.beat()
            self.assertEqual(self.last_break(), ends[-1])
        self.assertEqual((self.missing(a), self.problems()["a"]), (set(), []))

    def test_recover_trusts_no_seal_that_it_cannot_check(self):
        a = self.board("a")
        self.recover()
        self.back_up()
        a.send(5)
        self.load_backup()
        self.forbid_the_seal()
        self.assertIn("cannot write the database's seal", self.ask("recover"))

    def test_unreadable_seal_makes_no_question_a_dead_letter(self):
        a = self.board("a")
        self.sql("DROP TABLE postbag_seal")
        a.send()
        self.assertEqual(self.problems(), {"a": []})
        self.assert_breaks(1)

    def test_drops_ahead_of_the_floor_explain_their_gap_after_a_break(self):
        a = self.board("a")
        a.skip(5)
        a.restart()
        a.deliver([a.put()], floor=3)
        self.fail_over()
        a.send()
        a.report()
        self.assertEqual(self.problems(), {"a": []})

    def test_workers_that_start_long_after_recover_find_no_new_break(self):
        a = self.board("a")
        self.back_up(HOUR_MS)
        self.load_backup()
        self.ask("recover")
        for table, column in ("break", "noted_ms"), ("recovery", "started_ms"):
            self.sql(f"UPDATE postbag_{table} SET {column} = {column} - ?",
                     HOUR_MS // 2)
        self.start_worker()
        self.work()
        self.call("recover", "--timeout=0.001")
        self.assertEqual(len(a.asked_since), 1)

    def test_break_during_a_resend_does_not_shorten_it(self):
        a = self.board("a")
        self.fail_over()
        a.report()
        a.send()
        self.lose(a)
        a.send()
        self.ask("recover")
        a.answer(*self.step())
        self.fail_over()
        self.recover()
        self.assertEqual(*a.asked_since)

    def test_observer_and_readers_leave_the_seal_alone(self):
        self.sql("DELETE FROM postbag_seal")
        observer = Heartbeat("default", observe=True)
        observer.beat(self.db)
        self.intake = Intake(
            Writer(self.db, Topics(), None, False, observe=True), self.fail)
        self.board("a")
        observer.end(self.db)
        for verb in "status", "metrics", "init":
            self.call(verb)
        self.assertEqual(self.sql("SELECT * FROM postbag_seal"), [])
        self.assert_breaks(0)

    def test_workers_that_start_together_find_one_break(self):
        def start(consumer):
            with contextlib.closing(self.db.twin()) as db:
                Heartbeat(consumer).beat(db)
        self.back_up()
        self.load_backup()
        with ThreadPoolExecutor() as pool:
            list(pool.map(start, "abcd"))
        self.assertEqual(self.sql("SELECT heartbeat_ms FROM postbag_break"),
                         [self.backup_ms])


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    seeds = 200 if rig.PROVE else 4

    def forbid_the_seal(self):
        witness = Path(f"{self.place}-seal")
        witness.unlink()
        witness.mkdir()

    def test_vacuum_is_no_break_but_a_copy_of_the_folder_is(self):
        self.db.run("VACUUM")
        self.deploy()
        self.assert_breaks(0)
        self.db.close()
        self.db = self.enterContext(contextlib.closing(open_database(
            shutil.copytree(self.folder, f"{self.folder}/copy") + "/live",
            False)))
        self.start_worker()
        self.assert_breaks(1)


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    seeds = 20 if rig.PROVE else 2

    def new_role(self):
        role = f"role_{secrets.token_hex(4)}"
        self.sql(f"CREATE ROLE {role} LOGIN; GRANT SELECT, INSERT, UPDATE,"
                 f" DELETE ON ALL TABLES IN SCHEMA public TO {role}")
        return role

    def become(self, role):
        self.place = self.place.replace("user=app", f"user={role}")
        self.db = self.enterContext(
            contextlib.closing(open_database(self.place, False)))

    def forbid_the_seal(self):
        role = self.new_role()
        self.sql(f"REVOKE ALL ON postbag_seal FROM {role}")
        self.call("init")  # It grants nothing on a table that exists.
        self.become(role)

    def test_narrow_role_gets_its_rights_when_init_creates_the_seal(self):
        self.heartbeat.end(self.db)
        self.sql("DROP TABLE postbag_seal")
        role = self.new_role()
        schema.create(self.db)
        backend.postgresql().sql("VACUUM FULL postbag_seal", "live")
        self.become(role)
        with self.assertNoLogs("postbag_backend"):
            self.start_worker()
            self.board("a")
        self.assert_breaks(0)


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
