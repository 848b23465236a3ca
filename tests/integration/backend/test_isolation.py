# SPDX-License-Identifier: MIT
# ctest: Sqlite prove
# test_recent.py runs the other class.
# ctest: Postgresql elsewhere
"""Tests that 40 bad messages of one gateway do not hold up another gateway,
for each way in which a handler can fail, block or end the process.

Most of the time is spent waiting, so a test runs several kinds of fault side
by side, each with its own worker, database and topics. A worker that ends is
started again at once. For each kind, the test prints how long the good
gateway's messages were delayed.
"""
import contextlib
import shutil
import signal
import sqlite3
import time
from pathlib import Path

import backend
import psycopg
import rig
import samples
import workers
from test_command import PROGRAM

BAD = 40
LIMIT_S = 1  # --handler-timeout
QUICK = ("exception", "exits", "keyboard_interrupt", "base_exception",
         "recursion", "memory_error", "commits", "closes",
         "deferred_constraint", "foreign_error", "retry_later")
SLOW = ("retry_later_slowly", "retry_later_briefly",
        "foreign_sqlite_locked", "sleeps", "spins",
        "blocks_on_a_socket", "blocks_on_a_lock", "catches_the_interruption",
        "slow_statement")
POSTGRESQL = ("slow_deferred_trigger", "locked_row", "locked_table",
              "ends_its_session")
FATAL = ("os_exit", "segmentation_fault", "killed")
STUCK = ("ignores_each_interruption", "blocks_in_c",
         "blocks_in_c_with_the_interpreter_lock")
TABLES = """
CREATE TABLE effect(id text); CREATE TABLE parent(n integer PRIMARY KEY);
CREATE TABLE child(n integer REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
"""
MORE_TABLES = """
CREATE TABLE locked_row AS SELECT 1 AS n; CREATE TABLE locked_table(n integer);
CREATE TABLE slow(n integer);
CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql
  AS 'BEGIN PERFORM pg_sleep(600); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER nap AFTER INSERT ON slow INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION nap();
"""


class Run:
    """One kind of fault, with its worker and its database."""

    def __init__(self, case, kind, options=("--alone",)):
        self.case, self.kind, self.options = case, kind, options
        self.place, self.db = case.new_database(kind)
        self.ends, self.delay_s = 0, None
        case.call("init", "--db", self.place)
        self.start()

    def start(self):
        self.worker = self.case.keep(rig.Process(self.case.folder, self.kind, [
            *PROGRAM, "run", self.case.mosquitto.uri(), f"--db={self.place}",
            f"--topics={self.kind}/{{gateway}}/#", *self.options,
            "--handler=bad_handler:handle", f"--handler-timeout={LIMIT_S}"]))

    def feed(self, bad, good=5):
        """Publishes `bad` messages from the gateway "bad", and then `good`
        messages from the gateway "good". So the good ones come last, both by
        arrival and by gateway name."""
        publishes = [samples.message(n, self.kind.encode(), "bad")
                     for n in range(bad)]
        publishes += [samples.message(n, gateway="good", id=f"good{n}")
                      for n in range(good)]
        for each in publishes:
            each.topic = self.kind + each.topic.removeprefix("gw")
        self.case.send(*publishes)

    def column(self, sql):
        return [value for value, in self.db.execute(sql).fetchall()]

    def has_good_messages(self):
        if not self.worker.is_running():
            self.ends += 1
            self.start()
        return len(self.column("SELECT 1 FROM effect")) >= 5


class Kinds:
    def setUp(self):
        super().setUp()
        shutil.copy(Path(backend.__file__).with_name("bad_handler.py"), ".")
        self.enterContext(contextlib.closing(sqlite3.connect(
            "locked.db", isolation_level=None))).execute("BEGIN IMMEDIATE")

    def run_all(self, kinds, most_s, bad=BAD):
        runs = [Run(self, kind) for kind in kinds]
        for run in runs:
            run.worker.wait_err("subscribed")
            run.worker.pause()
            run.feed(bad)
        began = time.monotonic()
        for run in runs:
            run.worker.resume()

        def all_have_arrived():
            for run in runs:
                if run.delay_s is None and run.has_good_messages():
                    run.delay_s = time.monotonic() - began
                    run.worker.signal(signal.SIGTERM)
            return all(run.delay_s for run in runs)
        try:
            rig.wait_for(all_have_arrived, "the good messages", most_s, 0.05)
        finally:
            for run in runs:
                delay = f"{run.delay_s:.1f}" if run.delay_s else f"> {most_s}"
                print(f"{run.kind}: {delay} s, {run.ends} restarts")
        for run in runs:
            with self.subTest(run.kind):
                run.worker.popen.wait(rig.WAIT_S)
                self.assertCountEqual(run.column("SELECT id FROM effect"),
                                      [f"good{n}" for n in range(5)])
                self.assertEqual(len(run.column(
                    "SELECT 1 FROM postbag_dead UNION ALL"
                    " SELECT 1 FROM postbag_postponed")), bad)
        return runs

    def test_quickly_failing_handler_does_not_hold_up_other_gateways(self):
        for run in self.run_all(QUICK, 30):
            # On a loaded machine, any failure can be slow. The worker then
            # pauses the gateway, and postpones its messages without an
            # attempt. So check only the messages that were attempted.
            tried = run.column(
                "SELECT 'dead' FROM postbag_dead UNION SELECT 'postponed'"
                " FROM postbag_postponed WHERE attempts > 0")
            self.assertEqual((run.ends, *tried), (
                0, "postponed" if run.kind == "retry_later" else "dead"))

    def test_slow_or_blocked_handler_does_not_hold_up_other_gateways(self):
        for run in self.run_all(self.slow, 25):
            self.assertEqual(run.ends, 0, run.kind)
            self.assertGreater(len(run.column(
                "SELECT 1 FROM postbag_postponed WHERE attempts = 0")),
                BAD - 10, run.kind)

    def test_crashing_or_stuck_handler_does_not_hold_up_other_gateways(self):
        for run in self.run_all(FATAL + STUCK, 150):
            self.assertLessEqual(run.ends, 6, run.kind)
            self.assertRegex(
                run.worker.err(), "ended in the handler of message 'id0' on"
                f" '{run.kind}/bad/data'")
            self.assertIn("repeatedly ended", run.column(
                "SELECT error FROM postbag_dead")[0])

    def test_message_survives_three_kills_during_its_handler(self):
        run = Run(self, "killed_three_times")
        run.worker.wait_err("subscribed")
        run.feed(1, good=0)
        rig.wait_for(lambda: run.has_good_messages() or run.column(
            "SELECT 1 FROM effect"), "it is applied")
        self.assertEqual(run.ends, 3)

    def test_retried_dead_letter_that_kills_the_worker_is_dead_again(self):
        run, = self.run_all(["os_exit"], 30, bad=1)
        run.db.execute("UPDATE postbag_dead SET retry = true")
        rig.wait_for(lambda: run.has_good_messages() and run.column(
            "SELECT 1 FROM postbag_dead WHERE NOT retry"), "it is dead again")


class Sqlite(Kinds, workers.Case):
    slow = SLOW

    def new_database(self, kind):
        db = self.enterContext(contextlib.closing(
            sqlite3.connect(f"{kind}.db", isolation_level=None)))
        db.executescript(TABLES)
        return f"{kind}.db", db


class Postgresql(Kinds, workers.Case):
    slow = SLOW + POSTGRESQL

    def new_database(self, kind):
        url = f"{self.url}&options=-csearch_path%3D{kind}"
        db = self.enterContext(psycopg.connect(url, autocommit=True))
        db.execute(f"DROP SCHEMA IF EXISTS {kind} CASCADE;"
                   f"CREATE SCHEMA {kind}; {TABLES} {MORE_TABLES}")
        if kind.startswith("locked"):
            self.enterContext(psycopg.connect(url)).execute(
                "UPDATE locked_row SET n = 3; LOCK locked_table")
        return url, db

    def test_shared_workers_stop_a_message_that_ends_their_processes(self):
        """Nothing is redelivered to a shared worker, so the test resends the
        messages, as a gateway with receipts does."""
        run = Run(self, "killed", options=("--shared",))

        def resend():
            run.worker.wait_err("subscribed", run.ends + 1)
            ends = run.ends
            run.feed(BAD)
            rig.wait_for(lambda: run.has_good_messages() or run.ends > ends,
                         "the good messages, or a crash")
            return run.ends == ends
        rig.wait_for(resend, "the good messages", 60)
        self.assertLessEqual(run.ends, 6)


if __name__ == "__main__":
    rig.main()
