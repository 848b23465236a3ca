# SPDX-License-Identifier: MIT
# ctest: VIA=with_paho2.py
# ctest: Workers prove NAME=backend_overload_paho1
# This is for a mutant, whose test must end within a minute.
# ctest: Workers.test_status_reports_a_slow_worker prove
#   NAME=backend_overload_status
"""Tests how a worker notices that it is behind, and what follows from it."""
import json
import logging
import sys
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

import backend
import faultproxy
import mqttwire
import rig
import workers
from postbag_backend.model import Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.store import consumers
from postbag_backend.web import fleet_page, metrics
from postbag_backend.worker.heartbeat import Heartbeat
from postbag_backend.worker.load import Load, Turn
from postbag_backend.worker.pace import IS_LARGE_FLEET, Pace
from samples import health, message, question
from test_tables import Tables

IDLE = Turn(0.26, 0.26, 0, 0.26)
WARNING = "default is behind"
HANDLER = """
import os, time
def handle(db, message):
    time.sleep(0.2 * os.path.exists("slow"))
"""
# A worker whose overload begins after a second, and whose pauses are long.
IMPATIENT = [sys.executable, "-c", """
import runpy
from postbag_backend.worker import load, pace
load.OVERLOADED_S, pace.SLOT_MESSAGES, pace.MAX_SLOT_S = 0.5, 10**9, 600
runpy.run_module("postbag_backend", run_name="__main__")"""]


class Judging(unittest.TestCase):
    def states(self, load, seconds, turn):
        for _ in range(round(seconds / turn.seconds)):
            load.note(turn)
        return load.is_behind, load.is_overloaded

    def test_lasting_queue_is_noticed_at_once_and_reported_later(self):
        for name, turn in {
                "full groups": Turn(0.1, 0, 500, None),
                "a slow handler": Turn(0.5, 0, 3, None),
                "a small window": Turn(0.015, 0.0105, 10, 0.01)}.items():
            with self.subTest(name):
                load = Load()
                self.assertEqual(self.states(load, 1.5, turn), (True, False))
                self.assertEqual(self.states(load, 40, turn), (True, True))
                self.assertEqual(self.states(load, 0.3, IDLE), (False, True))
                self.assertEqual(self.states(load, 3, IDLE), (False, False))

    def test_worker_that_keeps_up_is_not_behind(self):
        for name, turn in {
                "a steady flow": Turn(0.3, 0.1, 500, None),
                "slow commits": Turn(0.3, 0.01, 5, 0.01),
                "bursts": Turn(0.3, 0.2, 20, 0.01)}.items():
            with self.subTest(name):
                self.assertEqual(self.states(Load(), 99, turn), (False, False))


def pause_ms(pace, gateway, is_behind):
    answer = Publish(f"gw/{gateway}/receipts/answer", b'{"have":[],"by":"w"}')
    pace.mark(answer, is_behind)
    assert wire.is_answer_by("w", answer)
    return json.loads(answer.payload).get("pause_ms")


class Pacing(unittest.TestCase):
    def setUp(self):
        self.clock = self.enterContext(
            mock.patch("postbag_backend.worker.pace.time")).monotonic
        self.clock.return_value = 0
        self.pace = Pace()
        self.pace.note_work(160, 1)

    def test_each_gateway_gets_its_own_turn_and_keeps_it(self):
        self.assertEqual([pause_ms(self.pace, name, True) for name in "abac"],
                         [125, 250, 125, 375])

    def test_pauses_are_limited_and_reported_while_they_last(self):
        self.assertEqual(
            max(pause_ms(self.pace, n, True) for n in range(5000)), 600_000)
        for now, is_lasting in (29, False), (31, True), (601, False):
            self.clock.return_value = now
            self.assertEqual(self.pace.is_lasting, is_lasting)

    def test_turns_of_idle_gateways_delay_nobody_once_the_worker_rests(self):
        for n in range(800):
            pause_ms(self.pace, n, True)
        for now in 40, 41:  # Short rests are part of an overload.
            self.clock.return_value = now
            self.pace.note_wait(2)
            self.assertGreater(pause_ms(self.pace, "a", True), 50_000)
        self.pace.note_wait(2)
        self.pace.note_wait(2)
        self.clock.return_value = 45
        self.assertFalse(self.pace.is_lasting)
        self.assertEqual(pause_ms(self.pace, "b", True), 125)
        self.assertEqual(self.pace.latest_end, 100.125)

    def test_small_fleet_is_paced_only_around_an_overload(self):
        self.assertEqual([pause_ms(self.pace, "a", is_behind) for is_behind
                          in (False, True, False)], [None, 125, 0])
        self.clock.return_value = 601
        self.assertIsNone(pause_ms(self.pace, "a", False))


class Rules(Tables):
    def setUp(self):
        super().setUp()
        self.enterContext(
            mock.patch("postbag_backend.worker.heartbeat.STAYS_BEHIND_S", 0))
        self.colleague, self.own = Heartbeat("default"), self.intake()
        self.report(True)

    def report(self, is_behind, is_overloaded=False):
        self.colleague.note_load(is_behind, is_overloaded)
        self.colleague.beat(self.db)

    def ask(self, *ranges, **more):
        return self.have(self.own.commit(
            wire.decode(Topics(), question(*ranges, **more))))

    def late(self):
        return self.have(self.own.writer.late_answers())

    def have(self, answers):
        return [json.loads(each.payload)["have"] for each in answers]

    def shown(self):
        return {WARNING in str(consumers.problems(self.db)),
                WARNING in str(fleet_page.render(self.db, {})),
                'workers_behind{consumer="default"} 1'
                in metrics.of_database(self.db, 1)}

    def test_status_page_and_metric_name_only_a_lasting_overload(self):
        self.assertEqual(self.shown(), {False})
        self.report(True, True)
        self.assertEqual(self.shown(), {True})
        self.report(False)
        self.assertEqual(self.shown(), {False})

    def test_overloads_pauses_are_reported_but_withhold_no_answer(self):
        self.colleague.pauses_end = time.monotonic() + 600
        self.report(False)
        self.assertEqual((self.ask([1, 2]), self.shown()), ([[]], {True}))
        self.colleague.end(self.db)
        successor = Heartbeat("default")
        successor.pauses_end = time.monotonic() + 100
        successor.beat(self.db)
        for expected in True, False:
            self.sql("UPDATE postbag_pacing SET until_ms = until_ms - 301000")
            self.assertEqual(self.shown(), {expected})

    def test_statements_do_not_grow_with_a_groups_reports_and_wills(self):
        def statements(names):
            with mock.patch.object(self.db, "run", wraps=self.db.run) as run:
                self.receive(*(health(state, f"{state}{name}")
                               for state in ("online", "offline")
                               for name in names))
            return run.call_count
        self.assertGreaterEqual(statements("a"), statements(range(50)))

    def test_gateways_last_report_and_will_in_a_group_count(self):
        self.receive(
            health(pending=1), health("offline"), health("offline", "c"),
            health(gateway="b", interval_s=0), health("offline", "b"),
            health(pending=2**62, problems={"age": "CRITICAL"}, dest="\0'é"))
        self.assertEqual(self.sql(
            "SELECT name, offline_ms IS NULL, backlog, away_after_ms,"
            " problems, critical FROM postbag_gateway ORDER BY name"), [
            ("a", True, 2**62, 900_000, "age", True),
            ("b", False, None, None, "", False),
            ("c", False, None, None, None, None)])

    def test_warning_does_not_promise_that_gateways_have_paused(self):
        self.report(True, True)
        warning, = map(str, consumers.problems(self.db))
        self.assertIn("alarms can be late, and gateways may pause", warning)

    def test_answer_waits_for_what_a_colleague_has_yet_to_read(self):
        self.receive(message(1))
        self.assertEqual(self.ask([1, 1]), [[[1, 1]]])
        self.assertEqual(self.ask([1, 2]) + self.late(), [])
        self.receive(message(2))
        self.assertEqual(self.late() + self.late(), [[[1, 2]]])

    def test_gap_is_reported_once_the_colleague_has_caught_up(self):
        self.assertEqual(self.ask([1, 2]), [])
        self.report(False)
        self.assertEqual(self.late(), [[]])

    def test_fleet_of_a_hundred_is_always_paced(self):
        for names, expected in (range(99), None), ([99], 0):
            self.sql("INSERT INTO postbag_gateway(name) VALUES "
                     + ",".join(f"('{name}')" for name in names))
            pace = Pace()
            pace.note_fleet(*self.db.peek(f"SELECT {IS_LARGE_FLEET}"))
            self.assertEqual(pause_ms(pace, "a", False), expected)

    def test_dead_colleague_delays_nothing(self):
        self.report(True, True)
        self.sql("UPDATE postbag_worker SET heartbeat_ms = 0")
        self.assertEqual((self.ask([1, 2]), self.shown()), ([[]], {False}))

    def test_workers_own_queue_delays_nothing(self):
        self.own.writer.worker = self.colleague.id
        self.assertEqual(self.ask([1, 2]), [[]])

    def test_repeating_a_question_does_not_extend_its_wait(self):
        with mock.patch("postbag_backend.worker.withheld.time") as clock:
            for now, answers in (0, []), (299, []), (301, [[]]):
                clock.monotonic.return_value = now
                self.assertEqual(self.ask([1, 2]), answers)

    def test_late_answer_confirms_only_what_all_consumers_have(self):
        Heartbeat("other").beat(self.db)
        self.assertEqual(self.ask([1, 3]), [])
        self.receive(message(1), message(2))
        self.receive(message(1), consumer="other")
        self.report(False)
        self.assertEqual(self.late(), [[[1, 1]]])


class Sqlite(Rules, unittest.TestCase):
    def new_database(self):
        return self.enterContext(tempfile.TemporaryDirectory()) + "/db"


class Postgresql(Rules, unittest.TestCase):
    def new_database(self):
        return backend.postgresql_with_tables()


class WithReports(faultproxy.Proxy):
    """Gives the worker retained reports in each turn, like a long survey."""

    def from_client(self, link, first, body):
        if first >> 4 == mqttwire.PUBACK:
            link.down.put(mqttwire.packet(
                mqttwire.PUBLISH, 1, mqttwire.text("gw/b/health") + b"\0"
                + health("offline", "b").payload))


class BeyondWindow(faultproxy.Proxy):
    """A mock of RabbitMQ, whose window of ten omits retained messages."""

    def __init__(self, port):
        self.queue, self.room = [], 10
        super().__init__(port)

    def pass_on(self, link):
        while self.queue and self.room:
            link.down.put(self.queue.pop(0))
            self.room -= 1

    def from_broker(self, link, first, body):
        if first >> 4 == mqttwire.SUBACK:
            link.down.put(b"".join(mqttwire.packet(
                mqttwire.PUBLISH, 3, mqttwire.text("gw/b/health")
                + bytes([255, n]) + health("offline", "b").payload)
                for n in range(96)))
        elif first == mqttwire.PUBLISH << 4 | 2:
            self.queue.append(mqttwire.packet(mqttwire.PUBLISH, 2, body))
            self.pass_on(link)
            return True

    def from_client(self, link, first, body):
        if first >> 4 == mqttwire.PUBACK:
            is_own = body[0] == 255
            self.room += not is_own
            self.pass_on(link)
            return is_own


def answer_by(worker, gateway):
    return Publish(f"gw/{gateway}/receipts/answer", json.dumps({
        "stream": "0" * 32, "nonce": "1", "have": [], "by": worker}).encode())


class Workers(workers.Case):
    def assert_slow_worker_pauses(self, *flags_of_workers, uri=None):
        Path("slowly.py").write_text(HANDLER)
        Path("slow").touch()
        answers = self.subscriber(self.mosquitto, topic="gw/a/+/answer")
        for flags in flags_of_workers:
            self.worker(*flags, uri=uri)
        self.send(*map(message, range(1, 31)), question([1, 16]),
                  *map(message, range(31, 51)))
        rig.wait_for(answers.payloads, "an answer")
        Path("slow").unlink()
        self.assertGreater(json.loads(answers.payloads()[0])["pause_ms"], 0)

    def test_shared_workers_that_are_behind_ask_for_a_pause(self):
        self.assert_slow_worker_pauses(*[["--handler=slowly:handle"]] * 2)

    def test_slowest_consumer_sets_the_pace(self):
        self.assert_slow_worker_pauses(
            [], ["--handler=slowly:handle", "--consumer=slow"])

    def test_worker_notices_its_queue_while_retained_reports_arrive(self):
        proxy = WithReports(self.mosquitto.port)
        self.addCleanup(proxy.close)
        self.assert_slow_worker_pauses(["--handler=slowly:handle", "--alone"],
                                       uri=proxy.uri())

    def test_retained_reports_do_not_hide_a_small_window(self):
        proxy = BeyondWindow(self.mosquitto.port)
        self.addCleanup(proxy.close)
        Path("slowly.py").write_text(HANDLER.replace("0.2", "0.01"))
        Path("slow").touch()
        answers = self.subscriber(self.mosquitto, topic="gw/a/+/answer")
        self.worker("--handler=slowly:handle", "--alone",
                    "--mqtt-version=3.1.1", uri=proxy.uri())
        self.send(*map(message, range(1, 301)), question([1, 16]),
                  *map(message, range(301, 401)))
        rig.wait_for(answers.payloads, "an answer")
        self.assertGreater(json.loads(answers.payloads()[0])["pause_ms"], 0)

    def slow_worker(self, **options):
        Path("slowly.py").write_text(HANDLER)
        Path("slow").touch()
        return self.worker("--handler=slowly:handle", "--alone", **options)

    def problems(self):
        status = self.keep(rig.Process(self.folder, "status", [
            *IMPATIENT, "status", "--db", self.url]))
        status.popen.wait()
        return status.out() + status.err()

    def test_status_reports_a_slow_worker(self):
        self.slow_worker(program=IMPATIENT)
        self.feed(*["1"] * 500)
        rig.wait_for(lambda: WARNING in self.problems(), "the warning")

    def test_status_reports_an_overloads_pauses_while_the_worker_rests(self):
        answers = self.subscriber(self.mosquitto, topic="gw/a/+/answer")
        self.slow_worker(program=IMPATIENT)
        self.send(*map(message, range(1, 17)), question([1, 16]),
                  *map(message, range(17, 300)))
        rig.wait_for(answers.payloads, "an answer")
        self.wait_count("postbag_behind WHERE overloaded", 1)
        Path("slow").unlink()
        rig.wait_for(lambda: not self.count("postbag_behind"), "a rest",
                     interval=0.1)
        self.assertIn(WARNING, self.problems())

    def test_restart_reports_a_second_back_end_but_not_the_predecessor(self):
        """The successor never rests, so only its own answer shows where the
        session's old messages end."""
        answers = self.subscriber(self.mosquitto, topic="gw/a/+/answer")
        self.worker("--alone").end()
        self.send(question([1, 1]), *map(message, range(1, 6)),
                  answer_by("predecessor", "b"), *map(message, range(6, 16)))
        worker = self.slow_worker()
        rig.wait_for(answers.payloads, "an answer")
        self.send(answer_by("rival", "c"), *map(message, range(16, 500)))
        worker.wait_err("another back end")
        self.assertIn("questions of 'c'", worker.err())

    def test_added_worker_does_not_report_queued_messages_as_missing(self):
        Path("slowly.py").write_text(HANDLER)
        Path("slow").touch()
        answers = self.subscriber(self.mosquitto, topic="gw/a/+/answer")
        self.worker("--handler=slowly:handle")
        self.feed(*["1"] * 400)
        rig.wait_for(lambda: self.count("postbag_id") > 10, "a slow start")
        self.worker("--handler=slowly:handle")
        self.send(*[question([1, 400])] * 2)  # Each worker gets one.
        self.wait_count("postbag_gateway WHERE asked_ms > 0", 1)
        Path("slow").unlink()
        rig.wait_for(lambda: len(answers.payloads()) == 2, "two answers")
        self.assertEqual([json.loads(each)["have"]
                          for each in answers.payloads()], [[[1, 400]]] * 2)


if __name__ == "__main__":
    logging.disable()
    rig.main()
