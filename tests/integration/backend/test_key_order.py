# SPDX-License-Identifier: MIT
# ctest: Sqlite quick
# ctest: Postgresql NAME=backend_key_order_postgresql
"""A worker applies the messages of a key and priority in their order, also
after a loss or a retry. The tests use a real SQLite and PostgreSQL, and
hand-written messages from a gateway."""
import json
import logging
import os
import random
import tempfile
import unittest
from dataclasses import replace
from unittest import mock

import backend
import rig
from postbag_backend import RetryLater
from postbag_backend.db.database import Unavailable
from postbag_backend.model import Message, Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.store import consumers, dead, postponed
from postbag_backend.worker import prune
from postbag_backend.worker.intake import Intake
from postbag_backend.worker.writer import Writer
from samples import STREAM, bare, message, question
from test_tables import Tables, effect

OTHER_STREAM = "a0" * 16


def keyed(seq: int, after: object = 0, key: str = "door",
          **more: str) -> Publish:
    return message(seq, partitionkey=key, sequenceafter=str(after), **more)


def structured(publish: Publish, last: str = '"data":1') -> bytes:
    return f"{json.dumps(publish.properties)[:-1]},{last}}}".encode()


class Rules(Tables):
    def setUp(self) -> None:
        super().setUp()
        self.failing: dict[int, BaseException] = {}
        self.calls: list[int] = []
        self.restart()

    def restart(self, shared: bool = False, **options: object) -> None:
        self.worker = Intake(Writer(self.db, Topics(), self.handle, shared,
                                    **options), lambda _: None)

    def handle(self, db: object, given: Message) -> None:
        self.calls.append(seq := int(given.id[2:]))
        effect(db, given)
        if seq in self.failing:
            raise self.failing[seq]

    def send(self, *publishes: Publish) -> list[list[list[int]]]:
        """The messages arrive as one group. Returns the receipts."""
        answers = self.worker.commit([each for publish in publishes for each
                                      in wire.decode(Topics(), publish)])
        return [json.loads(each.payload)["have"] for each in answers]

    def retry(self, passed_s: int = 0) -> None:
        """Lets this time pass, and retries until nothing is due."""
        self.sql("UPDATE postbag_postponed SET due_ms = due_ms - ?",
                 passed_s * 1000)
        while due := postponed.due(self.db, self.worker.writer.consumer):
            self.worker.commit(due)

    def applied(self) -> list[int]:
        return self.sql("SELECT n FROM effect")

    # A predecessor is missing.

    def test_message_is_ignored_until_its_predecessor_arrives(self) -> None:
        self.assertEqual(
            self.send(keyed(2, 1), keyed(3, 2), keyed(4, key="other"),
                      question([1, 9])), [[[4, 4]]])
        self.assertEqual((self.count("id"), self.count("dead")), (1, 0))
        self.send(keyed(1))
        self.send(keyed(3, 2), keyed(2, 1), keyed(3, 2))
        self.assertEqual(self.applied(), [4, 1, 2, 3])
        self.assertEqual(self.send(question([1, 9])), [[[1, 4]]])

    def test_new_consumer_takes_a_retained_value_from_before_its_time(
            self) -> None:
        consumers.register(self.db, self.worker.writer.consumer)
        self.send(*(replace(keyed(seq, 1, time=time), retained=True)
                    for seq, time in ((2, "2999-01-01T00:00:00Z"),
                                      (3, "2024-06-01T00:00:00Z"))),
                  keyed(4, 1, time="2024-06-01T00:00:00Z"))
        self.assertEqual(self.applied(), [3])

    def test_doubtful_time_does_not_tell_the_age_of_a_retained_value(
            self) -> None:
        def send(seq: int, **more: str) -> None:
            self.send(replace(keyed(seq, 1, **more), retained=True))

        consumers.register(self.db, self.worker.writer.consumer)
        send(2, timequality="unset")
        send(3, timequality="unsynced", time="2999-01-01T00:00:00Z")
        self.sql("UPDATE postbag_consumer SET started_ms = started_ms - ?",
                 3_600_000)
        send(4, timequality="unset")
        send(5, timequality="unsynced", time="2024-06-01T00:00:00Z")
        send(6, timequality="server", time="2024-06-01T00:00:00Z")
        self.assertEqual(self.applied(), [2, 3, 6])

    def test_each_event_of_a_batch_is_checked(self) -> None:
        events = [structured(each) for each in (
            keyed(2, 1), keyed(3, key="b"), keyed(4, 2), keyed(5, 3, "b"))]
        self.send(bare(b"[" + b",".join(events) + b"]"))
        self.assertEqual(self.applied(), [3, 5])

    def test_predecessor_is_named_by_gateway_source_and_stream(self) -> None:
        later = {"sequence": f"{OTHER_STREAM}-{2:020}"}
        self.send(keyed(1))
        self.send(keyed(2, 1, **later), keyed(2, 1, source="t"),
                  keyed(2, 1, gateway="b"))
        self.assertEqual(self.applied(), [1])
        self.send(keyed(2, f"{STREAM}-1/3", **later), keyed(4, "3/3"))
        self.assertEqual(self.applied(), [1, 2])

    def test_message_that_names_itself_is_a_sign_of_life_only(self) -> None:
        self.assertEqual(self.send(message(1, sequenceafter="1")), [])
        self.assertEqual(self.sql("SELECT online FROM postbag_presence"), [1])
        self.assertEqual(self.send(question([1, 1])), [[]])
        self.send(message(1))
        self.assertEqual(self.applied(), [1])

    def test_duplicate_gets_its_receipt_without_its_predecessor(self) -> None:
        self.send(keyed(1), keyed(2, 1), question(floor=2))
        self.assertEqual(self.send(keyed(2, 1), keyed(3, 2), question([1, 3])),
                         [[[2, 3]]])
        self.assertEqual(self.worker.counters.duplicates, 1)

    def test_malformed_predecessor_is_no_predecessor(self) -> None:
        values = ["", "x", "-1", "1/4", "1.0", "\u0661", "9" * 5000, "99",
                  "ab-1", f"{STREAM}-", f"{OTHER_STREAM}-{2**63}"]
        self.send(*(keyed(n + 2, each) for n, each in enumerate(values)),
                  keyed(50, 1, sequence="other"))
        self.assertEqual(len(self.applied()), len(values) + 1)

    def test_dead_letter_counts_as_received(self) -> None:
        self.failing[1] = ValueError()
        self.send(keyed(1), bare(structured(keyed(2, 1), '"data":')))
        self.send(keyed(3, 2))
        self.assertEqual((self.applied(), self.count("dead")), ([3], 2))

    def test_malformed_message_does_not_hide_a_loss_before_it(self) -> None:
        self.send(bare(structured(keyed(2, 1), '"data":')), keyed(3, 2))
        self.assertEqual((self.applied(), self.count("dead")), ([], 0))

    def test_each_consumer_needs_the_predecessor_itself(self) -> None:
        self.send(keyed(1))
        self.restart(consumer="audit")
        self.send(keyed(2, 1))
        self.assertEqual(self.applied(), [1])

    def test_observers_and_shared_workers_wait_for_nothing(self) -> None:
        self.failing[2] = RetryLater()
        for options in ({"shared": True, "consumer": "a"},
                        {"observe": True, "consumer": "b"}):
            self.restart(**options)
            self.send(keyed(2, 1), keyed(3, 2))
        self.assertEqual(self.applied(), [3, 3])

    # A predecessor is postponed.

    def test_no_message_overtakes_a_postponed_one(self) -> None:
        self.failing[2] = RetryLater()
        self.assertEqual(
            self.send(keyed(1), keyed(2, 1), keyed(3, 2), question([1, 3])),
            [[[1, 3]]])
        self.restart()
        self.send(keyed(4), keyed(5, 4))
        self.retry(2)
        self.assertEqual(self.applied(), [1])
        self.failing.clear()
        self.retry(3)
        self.assertEqual(self.applied(), [1, 2, 3, 4, 5])
        self.assertEqual(self.count("postponed"), 0)

    def test_only_the_same_gateway_source_key_and_priority_wait(self) -> None:
        self.failing[1] = RetryLater()
        self.send(keyed(1))
        self.send(keyed(2, "0/1"), keyed(3, "2/1"),
                  keyed(4, key="other"), keyed(5, gateway="b"),
                  keyed(6, source="t"), message(7, sequenceafter="0"),
                  keyed(8))
        self.restart(consumer="audit")
        self.send(keyed(9))
        self.assertEqual(self.applied(), [2, 3, 4, 5, 6, 7, 9])

    def test_message_without_a_lane_takes_no_part(self) -> None:
        """It has a TTL, needs no receipt, or is from a relay of 0.13.0."""
        self.failing = {1: RetryLater(), 3: RetryLater()}
        self.send(message(1, partitionkey="door"), keyed(2), keyed(3),
                  message(4, partitionkey="door"))
        self.assertEqual(self.applied(), [2, 4])

    def test_waiting_uses_no_attempt_and_ends_at_a_dead_letter(self) -> None:
        self.failing = {1: RetryLater(attempts=5), 2: RetryLater(attempts=2)}
        self.send(keyed(1), keyed(2, 1), keyed(3, 2))
        for _ in range(4):
            self.assertEqual(set(self.calls), {1})
            self.retry(3600)
        self.assertEqual((self.calls.count(2), self.count("dead")), (1, 1))
        self.retry(2)
        self.assertEqual((self.applied(), self.count("dead")), ([3], 2))

    def test_order_holds_if_an_earlier_message_fails_second(self) -> None:
        def fail_from_the_second_call(db: object, given: Message) -> None:
            self.handle(db, given)
            self.failing[1] = RetryLater()

        self.failing[2] = RetryLater()
        self.worker.writer.handler = fail_from_the_second_call
        self.send(keyed(1), keyed(2, 1), keyed(3, 2))
        self.failing.clear()
        self.restart()
        self.retry(2)
        self.assertEqual(self.applied(), [1, 2, 3])

    def test_first_goes_on_although_its_followers_are_read_first(self) -> None:
        self.failing[1] = RetryLater()
        self.send(keyed(1), keyed(2, 1), keyed(3, 2))
        self.failing.clear()
        self.sql("UPDATE postbag_postponed SET due_ms = 0")
        self.retry()
        self.assertEqual(self.applied(), [1, 2, 3])

    def test_no_lane_idles_while_the_handler_fails_at_random(self) -> None:
        def handler(db: object, given: Message) -> None:
            effect(db, given)
            if dice.random() < 0.2:
                raise RetryLater()

        dice = random.Random(rig.SEED)
        self.worker.writer.handler = handler
        for first in range(1, 101, 10):
            self.send(*(keyed(n, key=str(n % 3))
                        for n in range(first, first + 10)))
            self.retry(dice.choice([0, 1, 40]))
        while self.count("postponed"):
            self.assertEqual(self.sql(
                "SELECT number FROM postbag_postponed WHERE attempts = 0"
                " AND due_ms > 0 AND number IN (SELECT min(postponed)"
                " FROM postbag_lane GROUP BY lane)"), [])
            self.retry(dice.choice([1, 2, 40]))
        self.assertEqual(sorted(self.applied(), key=lambda n: n % 3),
                         sorted(range(1, 101), key=lambda n: n % 3))

    def test_dead_letter_in_a_line_lets_no_other_pass(self) -> None:
        self.failing[1] = RetryLater()
        self.send(keyed(1), keyed(2, 1), keyed(3, 2))
        self.sql("UPDATE postbag_postponed SET due_ms = 0 WHERE attempts = 0")
        second, third = postponed.due(self.db, "default")
        self.worker.commit([second.failed(ValueError()), third])
        self.assertEqual((self.applied(), self.count("dead")), ([], 1))

    def test_message_waits_behind_one_that_has_met_a_lock(self) -> None:
        self.failing[1] = Unavailable("the table is locked")
        self.send(keyed(1), keyed(2, 1))
        self.failing.clear()
        self.restart()
        self.send(keyed(3))
        self.assertEqual(self.applied(), [])
        self.retry(10)
        self.assertEqual(self.applied(), [1, 2, 3])

    def test_message_waits_behind_those_of_an_ended_pause(self) -> None:
        self.worker.writer.pauses.pause("a", 1)
        self.send(keyed(1), keyed(2, 1))
        self.restart()
        self.send(keyed(3))
        self.retry(11)
        self.assertEqual(self.applied(), [1, 2, 3])

    def test_retried_dead_letter_waits_for_nothing(self) -> None:
        self.failing = {1: ValueError(), 2: RetryLater()}
        self.send(keyed(1), keyed(2, 1))
        del self.failing[1]
        self.sql("UPDATE postbag_dead SET retry = true")
        self.worker.commit(dead.to_retry(self.db))
        self.assertEqual(self.applied(), [1])

    def test_key_goes_on_if_another_program_removes_the_first(self) -> None:
        """A worker of 0.13.0 does that, and so may an operator."""
        self.failing[1] = RetryLater()
        self.send(keyed(1), keyed(2, 1), keyed(3, 2))
        self.sql("DELETE FROM postbag_postponed WHERE attempts > 0")
        self.retry(60)
        self.send(keyed(4))
        self.assertEqual(self.applied(), [2, 3, 4])
        prune.tidy(self.db)
        self.assertEqual(self.count("lane"), 0)

    def test_many_failing_keys_share_their_transactions(self) -> None:
        self.failing = dict.fromkeys(range(1, 201), RetryLater())
        with mock.patch.object(self.db, "transaction",
                               wraps=self.db.transaction) as begun:
            self.send(*(keyed(n, key=str(n // 2)) for n in self.failing))
        self.assertLess(begun.call_count, 25)
        self.assertEqual(self.calls, [1, *range(2, 201, 2)])

    def test_long_line_is_neither_reread_nor_applied_singly(self) -> None:
        self.failing[1] = RetryLater()
        self.send(*map(keyed, range(1, 1001)))
        with mock.patch.object(self.db, "transaction",
                               wraps=self.db.transaction) as begun:
            self.retry(2)
            self.assertLess(begun.call_count, 10)
            self.failing.clear()
            self.retry(3)
        self.assertLess(begun.call_count, 80)
        self.assertEqual(self.applied(), [*range(1, 1001)])


class Sqlite(Rules, unittest.TestCase):
    def new_database(self) -> str:
        return os.path.join(self.enterContext(tempfile.TemporaryDirectory()),
                            "backend.db")

    def test_unconfirmed_messages_make_the_next_no_costlier(self) -> None:
        def steps(publish: Publish) -> int:
            count = mock.Mock(return_value=0)
            self.db._db.set_progress_handler(count, 10)
            self.send(publish)
            self.db._db.set_progress_handler(None, 0)
            return count.call_count

        self.send(keyed(1))
        few = steps(keyed(3, 1))
        self.send(*(keyed(seq, seq - 2) for seq in range(5, 1000, 2)))
        self.assertLess(steps(keyed(1001, 999)), 2 * few)
        self.assertEqual(self.applied()[-1], 1001)


class Postgresql(Rules, unittest.TestCase):
    def new_database(self) -> str:
        return backend.postgresql_with_tables()


if __name__ == "__main__":
    logging.disable()
    rig.main()
