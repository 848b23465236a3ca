# SPDX-License-Identifier: MIT
"""Tests what `postbag-backend push` posts next, and when it gives up."""
import contextlib
import itertools
import json
import logging
import random
import tempfile
import unittest
from unittest import mock

import backend  # noqa: F401
import rig
from postbag_backend.db import sqlite
from postbag_backend.push import lease, queue, sender
from postbag_backend.push.client import Failure
from postbag_backend.store import schema

REFUSED = Failure("HTTP 400", is_verdict=True)
TOO_LARGE = Failure("HTTP 413", is_verdict=True, is_too_large=True)
BROKEN = Failure("HTTP 500")
BUSY = Failure("HTTP 503", is_outage=True)
TIMEOUT = Failure("no answer", is_outage=True, is_timeout=True)
DOWN = Failure("Connection refused", is_outage=True, is_unsent=True)
TIMEOUT_S = 30
GOOD = 1_000_000  # the first number of the gateway "good"


def among(count):
    """Gives the numbers in turn to so many gateways."""
    return lambda number: f"gw{number % count}"


class Case(unittest.TestCase):
    """Runs a Sender on SQLite, with a mock process and a simulated clock.
    Each payload is a number. `judge` plays the endpoint: it gets the numbers
    of one request, and returns a Failure to refuse them."""

    def setUp(self):
        # The seal is a file, even for a database in memory.
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.chdir(folder))
        self.db, self.now = sqlite.Sqlite(":memory:"), 0.0
        self.addCleanup(self.db.close)
        self.enterContext(mock.patch("time.monotonic", lambda: self.now))
        random.seed(rig.SEED)
        self.enterContext(mock.patch.dict(sqlite.MACROS, now="0"))
        logging.disable(logging.WARNING)
        self.addCleanup(logging.disable, logging.NOTSET)
        schema.create(self.db)
        # With the time in its text, SQLite would compile each statement anew.
        self.step_ms = 0
        self.db._db.create_function("step_ms", 0, lambda: self.step_ms,
                                    deterministic=True)
        sqlite.MACROS["now"] = "step_ms()"
        lease.turn_on(self.db)
        self.sender = sender.Sender(self, 1)
        self.accepted, self.calls, self.ids = [], [], {}
        self.stored_at, self.delays = {}, {}
        self.judge = lambda numbers: None

    def post(self, entries):
        numbers = [int(each.message.payload) for each in entries]
        for number, each in zip(numbers, entries):
            self.ids.setdefault(number, set()).add(each.message.id)
        self.calls.append(self.now)
        self.wait(0.001)
        if not (failure := self.judge(numbers)):
            self.accepted += numbers
            self.delays.update((each, self.now - self.stored_at[each])
                               for each in numbers)
            queue.remove(self.db, entries)
        elif failure is TIMEOUT:
            self.wait(TIMEOUT_S)
        return failure

    def transact(self, _write, work, *args):
        return work(self.db, *args)

    def wait(self, seconds, reason=None):
        self.now += seconds

    def store(self, numbers, gateway=lambda number: "a",
              attributes=lambda number: {}):
        self.stored_at.update(dict.fromkeys(numbers, self.now))
        self.db.insert(
            "postbag_message",
            "gateway, topic, source, unprotected, attributes, payload",
            [(gateway(each), "t", "", True, json.dumps(attributes(each)),
              b"%d" % each) for each in numbers])

    def run_for(self, seconds, poll_s=sender.POLL_S):
        end = self.now + seconds
        with mock.patch.object(sender, "POLL_S", poll_s):
            while self.now < end:
                self.step_ms = int(self.now * 1000)
                self.sender.step()

    def refuse(self, bad, failure=REFUSED):
        self.judge = lambda numbers: (
            failure if any(each in bad for each in numbers) else None)

    def dead(self):
        return sorted(int(payload) for payload, in self.db.run(
            "SELECT payload FROM postbag_consumer_dead"))

    def restart(self, batch):
        """Begins again with an empty queue."""
        self.db.run("DELETE FROM postbag_push")
        self.db.run("DELETE FROM postbag_consumer_dead")
        self.sender = sender.Sender(self, batch)
        self.accepted, self.calls, self.delays = [], [], {}

    def cases(self, *failures, batches=(1, 500)):
        for failure in failures:
            for batch in batches:
                self.restart(batch)
                yield failure, self.subTest(failure.reason, batch=batch)

    def good_delay(self, seconds):
        """Stores a message of the gateway "good" each second, and returns the
        longest delay."""
        numbers, began = range(GOOD, GOOD + seconds), self.now
        for second, number in enumerate(numbers):
            self.store([number], lambda _: "good")
            self.stored_at[number] = began + second
            self.run_for(began + second + 1 - self.now)
        self.run_for(5)
        self.assertEqual([each for each in self.accepted if each >= GOOD],
                         list(numbers))
        return max(self.delays[each] for each in numbers)

    def limit_rate(self, period_s, failure=BUSY):
        """Like nginx without `burst`, admits one request in each period."""
        judge, opens = self.judge, 0

        def limited(numbers):
            nonlocal opens
            if self.now < opens:
                return failure
            opens = self.now + period_s
            return judge(numbers)
        self.judge = limited


class OneGateway(Case):
    def test_outage_loses_nothing_and_keeps_the_order(self):
        for failure in REFUSED, BUSY:
            for batch in 1, 20:
                self.sender = sender.Sender(self, batch)
                self.accepted, self.calls = [], []
                self.store(range(100))
                self.refuse(range(100), failure)
                self.run_for(3600, poll_s=5)
                self.assertLess(len(self.calls), 800)
                self.refuse([])
                self.run_for(31)
                self.assertEqual(self.accepted, list(range(100)))
        self.assertEqual(self.dead(), [])

    def test_refused_messages_become_dead_and_keep_their_ids_on_retry(self):
        for batch in 1, 50:
            bad = range(batch * 1000, batch * 1000 + 300, 20)
            self.sender, self.accepted = sender.Sender(self, batch), []
            self.store(every := range(bad.start, bad.stop))
            self.refuse(bad)
            self.run_for(6)
            self.assertEqual(self.accepted,
                             [each for each in every if each not in bad])
            self.run_for(12)
            self.assertEqual(self.dead(), list(bad))
            self.refuse([])
            self.db.run("UPDATE postbag_consumer_dead SET retry = true")
            self.run_for(2)
            self.assertCountEqual(self.accepted, every)
            self.assertEqual(self.dead(), [])
        self.assertEqual({len(each) for each in self.ids.values()}, {1})
        self.assertEqual(len(set.union(*self.ids.values())), len(self.ids))

    def test_long_run_of_bad_messages_does_not_stop_the_rest(self):
        self.store(range(600))
        self.refuse(range(500))
        self.run_for(60)
        self.assertCountEqual(self.accepted, range(500, 600))
        self.assertEqual(self.dead(), list(range(500)))

    def test_one_accepted_message_causes_at_most_32_dead_letters(self):
        self.store(range(61))
        self.refuse(range(60))
        self.run_for(60)
        self.assertEqual((self.accepted, self.dead()), ([60], list(range(32))))
        self.store([61])
        self.run_for(60)
        self.assertEqual((self.accepted, self.dead()),
                         ([60, 61], list(range(60))))

    def test_lone_bad_message_waits_until_a_later_one_is_accepted(self):
        self.store([0])
        self.refuse([0])
        self.run_for(3600, poll_s=5)
        self.assertEqual(self.dead(), [])
        self.store([1])
        self.run_for(45)
        self.assertEqual((self.accepted, self.dead()), ([1], [0]))

    def test_message_that_looks_like_an_outage_does_not_stop_the_rest(self):
        self.store(range(5))
        self.refuse([0], BUSY)
        self.run_for(50)
        self.assertEqual((self.accepted, self.dead()), ([1, 2, 3, 4], []))
        self.run_for(600)
        self.assertEqual(self.dead(), [0])

    def test_one_success_during_an_outage_causes_no_dead_letter(self):
        self.store(range(50))
        self.judge = lambda numbers: (
            BUSY if numbers == [0] or self.accepted else None)
        self.run_for(3600, poll_s=5)
        self.assertEqual((len(self.accepted), self.dead()), (1, []))

    def test_one_broken_replica_of_two_causes_no_dead_letter(self):
        chance = random.Random(1)
        self.judge = lambda _: chance.random() < 0.5 and BUSY
        self.store(range(3000))
        while len(self.accepted) < 3000 and self.now < 20000:
            self.run_for(100)
        self.assertCountEqual(self.accepted, range(3000))

    def test_outage_does_not_count_against_a_postponed_message(self):
        self.store(range(3))
        self.refuse([0])
        while len(self.accepted) < 2:
            self.run_for(0.001)
        self.refuse([0], BUSY)
        self.run_for(200)
        self.refuse([])
        self.run_for(32)
        self.assertEqual((self.accepted, self.dead()), ([1, 2, 0], []))

    def test_flaky_endpoint_causes_no_dead_letter(self):
        chance = random.Random(1)
        self.judge = lambda _: chance.random() < 0.3 and REFUSED
        self.store(range(500))
        self.run_for(200)
        self.assertCountEqual(self.accepted, range(500))

    def test_next_request_waits_as_long_as_the_retry_after_header_says(self):
        self.store(range(50))
        self.refuse(range(50), Failure("HTTP 429", True, 100))
        self.run_for(3000)
        self.assertGreaterEqual(min(
            b - a for a, b in zip(self.calls, self.calls[1:])), 100)

    def test_batch_that_the_endpoint_finds_too_large_is_split(self):
        self.sender = sender.Sender(self, 100)
        self.judge = lambda numbers: len(numbers) > 10 and Failure("HTTP 413")
        self.store(range(300))
        self.run_for(1)
        self.assertEqual(self.accepted, list(range(300)))

    def test_any_5xx_gets_the_long_series_of_attempts(self):
        self.store(range(120))
        self.refuse(set(range(120)) - set(range(3, 120, 4)), BROKEN)
        for step in range(40):
            self.assertTrue(self.now > 500 or not self.dead())
            self.store([120 + step])
            self.run_for(20)
        self.assertGreater(len(self.dead()), 60)


class Fleet(Case):
    def test_refused_backlog_of_one_gateway_does_not_delay_another(self):
        for failure, case in self.cases(REFUSED, BROKEN, BUSY):
            with case:
                self.store(range(3000))
                self.refuse(range(GOOD), failure)
                self.assertLess(self.good_delay(60), 2)
                self.assertLess(len(self.calls), 200)

    def test_backlog_that_is_partly_refused_does_not_delay_another(self):
        for failure, case in self.cases(REFUSED, BUSY):
            with case:
                self.store(range(600))
                self.refuse(range(0, 600, 2), failure)
                self.assertLess(self.good_delay(60), 2)

    def test_many_refused_gateways_do_not_delay_another(self):
        for failure, case in self.cases(REFUSED, BUSY):
            with case:
                self.store(range(1500), among(300))
                self.refuse(range(GOOD), failure)
                self.assertLess(self.good_delay(40), 5)

    def test_message_between_two_refused_backlogs_is_found(self):
        for failure, case in self.cases(REFUSED, BUSY):
            with case:
                self.store(range(1200), among(3))
                self.store([GOOD], lambda _: "good")
                self.store(range(1200, 2400), among(3))
                self.refuse(range(GOOD), failure)
                self.run_for(10)
                self.assertEqual(self.accepted, [GOOD])

    def test_timeouts_delay_the_others_once_for_each_backoff(self):
        for failure, case in self.cases(TIMEOUT):
            with case:
                self.store(range(600))
                self.refuse(range(GOOD), failure)
                self.assertLess(self.good_delay(600), TIMEOUT_S + 1)
                self.assertGreater(
                    sum(each < 1 for each in self.delays.values()), 200)

    def test_timeout_of_an_array_needs_one_more_to_find_its_gateway(self):
        self.restart(500)
        self.store(range(500), among(500))
        self.refuse([300], TIMEOUT)
        self.run_for(2 * TIMEOUT_S + 2)
        self.assertEqual(len(self.accepted), 499)

    def test_gateway_that_is_refused_for_a_while_keeps_its_order(self):
        for failure, case in self.cases(BROKEN, BUSY):
            with case:
                self.store(range(200))
                self.refuse(range(GOOD), failure)
                self.good_delay(120)
                self.refuse([])
                self.run_for(32)
                self.assertEqual(self.accepted[120:], list(range(200)))
                self.assertEqual(self.sender.refusals(), None)

    def test_only_message_of_a_gateway_dies_while_others_are_accepted(self):
        for failure, least_s, most_s in (REFUSED, 5, 15), (BROKEN, 500, 150):
            self.restart(1)
            self.store([0])
            self.refuse([0], failure)
            self.good_delay(least_s - 4)
            self.assertEqual(self.dead(), [])
            self.assertIn(f"'a' ({failure.reason})", self.sender.refusals())
            self.run_for(most_s)
            self.assertEqual(self.dead(), [0])

    def test_outage_causes_few_requests_and_no_dead_letter(self):
        for failure, case in self.cases(REFUSED, BUSY, TIMEOUT, DOWN):
            with case:
                self.store(range(600), among(300))
                self.refuse(range(GOOD), failure)
                self.run_for(200)
                self.assertLess(len(self.calls), 250)
                self.refuse([])
                self.run_for(40)
                self.assertCountEqual(self.accepted, range(600))

    def test_outage_names_no_gateway_even_while_it_ends(self):
        for failure, case in self.cases(REFUSED, BROKEN, BUSY, TIMEOUT):
            with case:
                self.store(range(6), among(3))
                self.refuse(range(GOOD), failure)
                self.run_for(100)
                self.refuse([])
                while len(self.accepted) < 6:
                    self.assertIsNone(self.sender.refusals())
                    self.run_for(0.001)

    def test_arrays_are_full_again_after_an_outage(self):
        for failure, case in self.cases(REFUSED, BUSY, batches=[500]):
            with case:
                self.store(range(5000), among(1000))
                self.refuse(range(GOOD), failure)
                self.run_for(100)
                self.refuse([])
                self.limit_rate(0.5)
                self.run_for(30)
                self.assertCountEqual(self.accepted, range(5000))

    def test_one_success_during_an_outage_causes_no_dead_letter(self):
        self.store(range(50), among(10))
        self.refuse(range(GOOD), BROKEN)
        self.run_for(100)
        self.good_delay(1)
        self.run_for(3600, poll_s=5)
        self.assertEqual(self.dead(), [])

    def test_fleet_goes_on_if_each_gateway_begins_with_a_bad_message(self):
        self.store(range(400), among(200))
        self.refuse(range(200))
        self.run_for(600)
        self.assertCountEqual(self.accepted, range(200, 400))

    def test_flaky_endpoint_causes_no_dead_letter(self):
        chance = random.Random(1)
        for failure, case in self.cases(BROKEN, BUSY):
            with case:
                self.judge = lambda _: chance.random() < 0.3 and failure
                self.store(range(1000), among(100))
                self.run_for(300)
                self.assertCountEqual(self.accepted, range(1000))

    def test_held_gateway_gets_its_share_of_a_rate_limit(self):
        for failure in BUSY, Failure("HTTP 429", True, 1):
            with self.subTest(failure.reason):
                self.restart(1)
                failures = [BROKEN]
                self.judge = lambda _: failures and failures.pop()
                self.limit_rate(0.1, failure)
                self.store(range(5))
                self.store(range(GOOD, GOOD + 500), among(50))
                self.run_for(60)
                self.assertEqual([n for n in self.accepted if n < GOOD],
                                 list(range(5)))

    def test_retry_after_pauses_every_gateway(self):
        self.store(range(50), among(10))
        self.refuse(range(0, 50, 10), Failure("HTTP 429", True, 100))
        self.run_for(1)
        self.assertEqual((len(self.calls), self.now // 100), (1, 1))
        self.run_for(300)
        self.assertEqual(len(self.accepted), 45)


class Keys(Case):
    """The last digit of a number gives its lane: 0 to 3 are the priorities of
    one key, 4 to 7 those of another, and 8 and 9 have no order."""

    def store_keyed(self, numbers, gateway=lambda number: "a"):
        self.store(numbers, gateway, lambda n: {} if n % 10 > 7 else {
            "partitionkey": f"key{n % 10 // 4}",
            "sequenceafter": f"0/{n % 10 % 4}"})

    def assert_in_order(self):
        for digit in range(8):
            lane = [each for each in self.accepted if each % 10 == digit]
            self.assertEqual(lane, sorted(lane))

    def test_only_its_own_key_and_priority_wait_for_a_failing_message(self):
        for failure, case in self.cases(BROKEN, BUSY):
            with case:
                self.store_keyed(range(200))
                self.refuse([0], failure)
                self.run_for(60)
                self.store_keyed([200, 201])
                self.run_for(31)
                self.assertCountEqual(self.accepted,
                                      [n for n in range(202) if n % 10])
                self.refuse([])
                self.run_for(31)
                self.assertCountEqual(self.accepted, range(202))
                self.assert_in_order()

    def test_other_keys_do_not_wait_for_the_retries_of_a_failing_one(self):
        for bad in [0], range(0, 600, 10), [0, 1]:
            for failure, case in self.cases(REFUSED, BROKEN, batches=[100]):
                with case, self.subTest(bad=bad):
                    self.refuse(bad, failure)
                    for number in range(0, 600, 10):
                        self.store_keyed([number, number + 1, number + 4])
                        self.run_for(1)
                    # The first ones wait until the endpoint is probed.
                    self.assertLess(max(self.delays.get(each, 99)
                                        for each in range(204, 600, 10)), 1)
                    self.assertLess(len(self.calls), 1000)
                    self.assert_in_order()

    def test_other_keys_pass_a_failing_message_in_arrays(self):
        for failure, case in self.cases(BROKEN, BUSY, batches=[100]):
            with case:
                self.store_keyed(range(2000))
                self.refuse([0, 1004], failure)
                self.run_for(120, poll_s=1)
                self.assertCountEqual(self.accepted, [
                    n for n in range(2000)
                    if n % 10 and (n < 1004 or n % 10 != 4)])
                self.assertLess(len(self.calls), 150)
                self.assert_in_order()

    def test_rate_limit_does_not_shrink_the_arrays_that_pass(self):
        self.restart(100)
        self.store_keyed(range(2000))
        self.refuse([0], BROKEN)
        while len(self.accepted) < 100:
            self.run_for(0.001)
        self.limit_rate(0.5)
        self.run_for(30)
        self.assertEqual(len(self.accepted), 1800)

    def test_other_keys_pass_a_message_that_times_out(self):
        self.store_keyed(range(200))
        self.refuse([0], TIMEOUT)
        self.run_for(600)
        self.assertCountEqual(self.accepted, [n for n in range(200) if n % 10])

    def stream(self, seconds, digits, period_s=1):
        """Stores a message for each of these last digits in each period."""
        began, count, stored = self.now, round(seconds / period_s), 0
        while stored < count:
            while stored < count and (
                    due := began + stored * period_s) <= self.now:
                stored += 1
                self.store_keyed(numbers := [
                    10 * stored + each for each in digits])
                self.stored_at.update(dict.fromkeys(numbers, due))
            self.run_for(0.0001, poll_s=0.25)

    def test_second_failing_key_is_not_searched_for_after_each_retry(self):
        # Each of the two timeouts is followed by a pause of the same length.
        for failure, most_s in (BUSY, 10), (TIMEOUT, 4 * TIMEOUT_S + 5):
            with self.subTest(failure.reason):
                self.restart(500)
                self.refuse([0, 1], failure)
                self.store_keyed([0, 4, 1])
                while not self.accepted:
                    self.run_for(1, poll_s=1)
                self.stream(500, [0, 1, 4])
                self.assertLess(max(self.delays.get(each, 999)
                                    for each in range(1504, 3500, 10)), most_s)
                self.assert_in_order()

    def test_array_that_times_out_behind_a_failing_message_is_not_halved(self):
        self.restart(500)
        self.store_keyed([0])
        self.refuse([0], BROKEN)
        self.stream(30, [4])
        judge = self.judge
        self.judge = lambda numbers: (
            TIMEOUT if 1001 in numbers else judge(numbers))
        self.store_keyed([*range(1001, 3000, 10), 3004])
        self.run_for(4 * TIMEOUT_S + 5, poll_s=1)
        self.assertIn(3004, self.accepted)

    def test_failing_message_is_retried_while_another_key_keeps_arriving(self):
        for failure, case in self.cases(BROKEN, REFUSED):
            with case:
                ends = self.now + (20 if failure is BROKEN else 999)

                def judge(numbers):
                    self.wait(0.2)
                    return 0 in numbers and self.now < ends and failure
                self.judge = judge
                self.store_keyed([0, 10])
                self.stream(45, [4], period_s=0.1)
                self.assertIn(10, self.accepted)
                self.assertEqual(self.dead(), [0] * (failure is REFUSED))
                self.assert_in_order()

    def test_key_goes_on_after_a_dead_letter(self):
        for numbers in range(0, 100, 10), range(100):
            for failure, case in self.cases(REFUSED, BROKEN):
                with case:
                    self.store_keyed(numbers)
                    self.refuse([20], failure)
                    self.run_for(5 if failure is REFUSED else 500)
                    self.assertEqual(self.dead(), [])
                    self.run_for(30 if failure is REFUSED else 200)
                    self.assertEqual(self.dead(), [20])
                    self.assertEqual(len(self.accepted), len(numbers) - 1)
                    self.assert_in_order()

    def test_only_key_goes_on_after_a_run_of_bad_messages(self):
        numbers = range(0, 100, 10)
        for failure, count, seconds in (
                (REFUSED, 5, 300), (BROKEN, 2, 1300), (BUSY, 1, 700),
                (TIMEOUT, 1, 3200), (TIMEOUT, 2, 6400)):
            with self.subTest(failure.reason, count=count):
                self.restart(1)
                self.store_keyed(numbers)
                self.refuse(numbers[:count], failure)
                self.run_for(seconds, poll_s=5)
                self.assertEqual(self.dead(), list(numbers[:count]))
                self.assertEqual(self.accepted, list(numbers[count:]))

    def test_key_goes_on_behind_another_key_that_is_refused_entirely(self):
        for bad, good in (([0, 4], [14, 24]), ([0, 4, 10, 20], [14, 24]),
                          ([0, 4, 5], [14, 15])):
            for failure, seconds in (REFUSED, 200), (BROKEN, 9000):
                with self.subTest(failure.reason, bad=bad):
                    self.restart(1)
                    self.store_keyed(sorted(bad + good))
                    self.refuse(bad, failure)
                    self.run_for(seconds, poll_s=5)
                    self.assertEqual(self.accepted, good)
                    self.assertIn(4, self.dead())

    def test_key_goes_on_after_a_message_whose_failure_keeps_changing(self):
        failures = itertools.cycle((BROKEN, BUSY))
        self.judge = lambda numbers: numbers == [0] and next(failures)
        self.store_keyed([0, 10, 20])
        self.run_for(700, poll_s=5)
        self.assertEqual((self.dead(), self.accepted), ([0], [10, 20]))

    def test_only_key_goes_on_after_a_refusal_and_a_lasting_503(self):
        self.judge = lambda numbers: {0: REFUSED, 10: BUSY}.get(numbers[0])
        self.store_keyed([0, 10, 20])
        self.run_for(2000, poll_s=5)
        self.assertEqual((self.dead(), self.accepted), ([0, 10], [20]))

    def test_refused_messages_of_a_key_do_not_each_take_seconds(self):
        numbers = range(0, 2000, 10)
        bad = [each for each in numbers if each % 50 in (10, 20)]
        for failure, case in self.cases(REFUSED):
            with case:
                self.store_keyed(numbers)
                self.refuse(bad, failure)
                self.run_for(90)
                self.assertEqual(self.dead(), bad)
                self.assertEqual(self.accepted,
                                 [n for n in numbers if n not in bad])

    def test_refusal_of_everything_after_a_dead_letter_makes_no_other(self):
        self.store_keyed(numbers := range(0, 1000, 10))
        self.refuse({0, *numbers[2:]})
        self.run_for(1800, poll_s=5)
        self.assertLess(len(self.calls), 300)
        self.refuse([])
        self.run_for(40)
        self.assertEqual((self.dead(), self.accepted),
                         ([0], list(numbers[1:])))

    def test_end_of_a_retry_after_is_not_taken_for_a_bad_message(self):
        self.judge = lambda _: self.now < 1500 and Failure(
            "HTTP 429", True, 1500 - self.now if self.now > 700 else 30)
        self.store_keyed([0, 10, 20])
        self.run_for(1600, poll_s=5)
        self.assertEqual((self.dead(), self.accepted), ([], [0, 10, 20]))

    def test_long_outage_does_not_delay_the_next_dead_letter(self):
        self.store_keyed(range(0, 1000, 10))
        self.refuse(range(GOOD), BUSY)
        self.run_for(5000, poll_s=5)
        self.refuse([5000])
        self.run_for(600, poll_s=5)
        self.store_keyed([5000, 5010])
        self.run_for(40)
        self.assertEqual((self.dead(), self.accepted[-1]), ([5000], 5010))

    def test_one_failure_of_a_returning_endpoint_makes_no_dead_letter(self):
        failures = [BROKEN, BROKEN]
        self.judge = lambda _: failures and (
            DOWN if len(failures) == 1 and self.now < 1200 else failures.pop())
        self.store_keyed([0, 10, 20])
        self.run_for(1300, poll_s=5)
        self.assertEqual((self.dead(), self.accepted), ([], [0, 10, 20]))

    def test_gradual_repair_after_a_bad_message_makes_no_dead_letter(self):
        """Once a bad message has died, a broken deployment refuses everything.
        Its replicas are then repaired one by one."""
        numbers, requests = range(0, 400, 10), itertools.count()
        self.store_keyed(numbers)
        self.judge = lambda each: REFUSED if each != [10] else None
        while not self.accepted:
            self.run_for(1)
        self.run_for(10)
        self.judge = lambda _: REFUSED if next(requests) % 2 else None
        self.store([GOOD], lambda _: "good")
        self.run_for(120, poll_s=1)
        self.assertEqual(self.dead(), [0])
        self.assertCountEqual(self.accepted, [*numbers[1:], GOOD])

    def test_rate_limit_makes_no_dead_letter_behind_a_bad_message(self):
        numbers = range(0, 100, 10)
        for period_s, failure in (2, BUSY), (1, Failure("HTTP 429", True, 1)):
            with self.subTest(failure.reason):
                self.restart(1)
                self.store_keyed(numbers)
                self.refuse([0])
                self.limit_rate(period_s, failure)
                self.run_for(1000, poll_s=1)
                self.assertEqual((self.dead(), self.accepted),
                                 ([0], list(numbers[1:])))

    def test_slow_rate_limit_makes_no_dead_letter_of_a_good_message(self):
        for period_s in 5, 10:
            with self.subTest(period_s=period_s):
                self.restart(1)
                self.store_keyed(numbers := range(0, 100, 10))
                self.refuse([0])
                self.limit_rate(period_s)
                self.run_for(2000, poll_s=5)
                self.refuse([0])
                self.run_for(400, poll_s=5)
                self.assertEqual((self.dead(), self.accepted),
                                 ([0], list(numbers[1:])))

    def test_refusal_that_has_not_lasted_ends_the_quick_attempts(self):
        first_at = {}

        def judge(numbers):
            age_s = self.now - first_at.setdefault(numbers[0], self.now)
            lasts_s = {0: 999, 20: 0.0001, 30: 3}.get(numbers[0], 0)
            return age_s < lasts_s and REFUSED
        self.judge = judge
        self.store_keyed(range(0, 50, 10))
        self.run_for(60)
        self.assertEqual((self.dead(), self.accepted), ([0], [10, 20, 30, 40]))

    def test_head_that_passes_a_repeated_attempt_ends_the_quick_attempts(self):
        """After a dead letter, everything is refused for a while. Then 20
        passes at some attempt, and 30 is refused for three more seconds."""
        def judge(numbers):
            number = numbers[0]
            if 20 in self.accepted:
                age_s = self.now - self.stored_at[20] - self.delays[20]
                return number == 30 and age_s < 3 and REFUSED
            if number == 20:
                return next(attempts) < passes_at and REFUSED
            return number not in (10, GOOD) and REFUSED
        self.judge = judge
        for has_other, passes_at in itertools.product((False, True),
                                                      range(9, 17)):
            with self.subTest(has_other=has_other, passes_at=passes_at):
                self.restart(1)
                attempts = itertools.count(1)
                self.store_keyed(range(0, 50, 10))
                while not self.accepted:
                    self.run_for(0.0001)
                self.run_for(0.1)
                self.store([GOOD] * has_other, lambda _: "good")
                self.run_for(120, poll_s=1)
                self.assertEqual(self.dead(), [0])
                self.assertEqual(self.accepted[-3:], [20, 30, 40])

    def test_gateway_that_always_gets_503_is_not_taken_for_a_rate_limit(self):
        self.store([GOOD], lambda _: "busy")
        self.refuse([GOOD], BUSY)
        self.run_for(100, poll_s=1)
        bad, good = self.store_mostly_bad_key()
        refuse = self.judge
        self.judge = lambda each: BUSY if GOOD in each else refuse(each)
        self.store_keyed([600])
        self.run_for(90)
        self.assertEqual((self.dead(), self.accepted), (bad, [*good, 600]))

    def test_other_key_does_not_wait_again_for_the_next_bad_message(self):
        self.store_keyed([0, 10])
        self.refuse([0, 10], BROKEN)
        self.stream(800, [4], period_s=10)
        self.assertEqual(self.dead(), [0])
        self.assertLess(max(self.delays.get(each, 99)
                            for each in range(54, 800, 10)), 1)

    def store_mostly_bad_key(self):
        """Returns the bad numbers and the good ones."""
        self.store_keyed(numbers := range(0, 600, 10))
        self.refuse(bad := sorted(random.Random(1).sample(numbers, 41)))
        return bad, [each for each in numbers if each not in bad]

    def test_mostly_bad_key_leaves_a_rate_limit_to_other_gateways(self):
        for _, case in self.cases(REFUSED):
            with case:
                bad, _ = self.store_mostly_bad_key()
                self.limit_rate(0.1)
                self.assertLess(self.good_delay(120), 2)
                self.assertLessEqual(set(self.dead()), set(bad))

    def test_mostly_bad_key_goes_on_behind_a_rate_limit(self):
        bad, good = self.store_mostly_bad_key()
        self.limit_rate(1)
        self.store_keyed([600])
        self.run_for(9000, poll_s=5)
        self.assertEqual((self.dead(), self.accepted), (bad, [*good, 600]))

    def test_other_key_passes_a_failing_message_behind_a_rate_limit(self):
        self.store_keyed([0])
        self.refuse([0], BROKEN)
        self.limit_rate(0.1)
        self.stream(120, [4], period_s=2)
        self.assertLess(max(self.delays.get(each, 99)
                            for each in range(204, 600, 10)), 2)

    def test_good_key_is_found_behind_keys_that_look_like_an_outage(self):
        for failure, seconds in (BUSY, 90), (TIMEOUT, 800):
            with self.subTest(failure.reason):
                self.restart(1)
                self.store_keyed(range(5))
                self.refuse(range(4), failure)
                self.run_for(seconds, poll_s=1)
                self.assertEqual((self.accepted, self.dead()), ([4], []))

    def test_failing_message_is_retried_while_later_ones_time_out(self):
        self.store_keyed([0])
        self.refuse([0], BROKEN)
        self.stream(30, [4])
        self.judge = lambda numbers: numbers[0] % 10 == 8 and TIMEOUT
        for number in range(1008, 2008, 10):
            self.store_keyed([number])
            self.run_for(0.001, poll_s=10)
        self.assertIn(0, self.accepted)

    def test_failing_message_is_retried_while_every_other_one_times_out(self):
        self.store_keyed([0])
        self.refuse([0], BROKEN)
        self.stream(30, [4])
        self.judge = lambda numbers: numbers[0] % 10 == 8 and TIMEOUT
        self.store_keyed([n for n in range(1000, 1500) if n % 10 > 7])
        self.run_for(300, poll_s=1)
        self.assertIn(0, self.accepted)

    def test_key_that_is_refused_entirely_builds_no_backlog(self):
        for failure, case in self.cases(REFUSED):
            with case:
                self.refuse(bad := range(0, 2000, 10), failure)
                for number in bad:
                    self.store_keyed([number, number + 4])
                    self.run_for(1, poll_s=0.25)
                self.store_keyed([2000])
                self.run_for(60)
                self.assertEqual(self.dead(), list(bad))
                self.assertCountEqual(self.accepted,
                                      [*range(4, 2000, 10), 2000])
                self.assert_in_order()

    def test_outage_makes_no_dead_letter_of_a_keyed_message(self):
        for failure, case in self.cases(REFUSED, BROKEN, BUSY, TIMEOUT, DOWN):
            with case:
                self.store_keyed(range(100))
                self.refuse(range(GOOD), failure)
                self.run_for(1800, poll_s=5)
                self.assertLess(len(self.calls), 500)
                self.refuse([])
                self.run_for(100)
                self.assertCountEqual(self.accepted, range(100))
                self.assert_in_order()

    def test_order_holds_while_random_messages_fail_for_a_while(self):
        for failure, case in self.cases(BROKEN, BUSY, TIMEOUT, DOWN):
            with case:
                ends = {each: self.now + random.uniform(0, 300)
                        for each in random.sample(range(600), 40)}
                self.judge = lambda numbers: any(
                    self.now < ends.get(each, 0) for each in numbers
                ) and failure
                self.store_keyed(range(600), lambda n: f"gw{n % 10 // 5}")
                self.run_for(500)
                self.assertCountEqual(self.accepted, range(600))
                self.assert_in_order()


class Limits(Case):
    def test_rate_limit_does_not_shrink_the_arrays(self):
        for gateways in 1, 3, 1000:
            for period_s, failure in (0.5, BUSY), (2, BUSY), (
                    1, Failure("HTTP 429", True, 1)):
                with self.subTest(gateways=gateways, period_s=period_s):
                    self.restart(100)
                    self.refuse([])
                    self.limit_rate(period_s, failure)
                    self.store(range(2000), among(gateways))
                    self.run_for(20 * 2 * period_s)
                    self.assertCountEqual(self.accepted, range(2000))

    def test_size_limit_is_remembered_behind_a_rate_limit(self):
        for gateways in 1, 3, 1000:
            with self.subTest(gateways=gateways):
                self.restart(500)
                self.refuse([])
                self.limit_rate(1)
                limited, hits = self.judge, []
                self.judge = lambda numbers: len(numbers) > 100 and (
                    hits.append(1) or TOO_LARGE) or limited(numbers)
                self.store(range(6000), among(gateways))
                self.run_for(200)
                self.assertCountEqual(self.accepted, range(6000))
                self.assertLess(len(hits), 10)

    def test_refused_gateway_is_found_behind_a_rate_limit(self):
        for failure, case in self.cases(REFUSED, BUSY, batches=[500]):
            with case:
                self.store(range(2500), among(250))
                self.refuse(range(77, 2500, 250), failure)
                self.limit_rate(0.5)
                self.run_for(30 if failure is REFUSED else 90)
                self.assertEqual(len(self.accepted), 2490)

    def test_size_limit_is_rarely_hit_and_is_forgotten_once_it_is_lifted(self):
        for failure, case in self.cases(REFUSED, TOO_LARGE, BROKEN, TIMEOUT,
                                        batches=[40]):
            with case:
                hits = []
                self.judge = lambda numbers: len(numbers) > 15 and (
                    hits.append(1) or failure)
                self.store(range(3000), among(7))
                self.run_for(400)
                self.assertCountEqual(self.accepted, range(3000))
                self.assertLess(len(hits), 10)
                self.refuse([])
                self.calls = []
                self.store(range(4000), among(7))
                self.run_for(1)
                self.assertLess(len(self.calls), 170)


class Queue(Case):
    def test_row_that_an_application_has_written_is_pushed(self):
        self.db.insert("postbag_push", queue.COPIED, [
            (0, "a", "t", attributes, "1")
            for attributes in ('{"id": 7, "a": null, "b": [1]}', "[]", "x")])
        self.assertEqual(
            [each.message.attributes for each in
             queue.oldest(self.db, 0, 9)[0]],
            [{"id": "7", "b": "[1]"}, {"id": "0-2"}, {"id": "0-3"}])

    def test_request_has_about_a_mebibyte_of_payloads(self):
        self.db.insert("postbag_push", queue.COPIED,
                       [(0, "a", "t", "{}", bytes(400_000))] * 5)
        self.assertEqual(len(queue.oldest(self.db, 0, 100)[0]), 3)

    def test_attributes_count_towards_the_size_of_a_request(self):
        self.db.insert("postbag_push", queue.COPIED, 50 * [
            (0, "a", "t", '{"a": "%s"}' % ("x" * 60_000), "")])
        self.assertEqual(len(queue.oldest(self.db, 0, 100)[0]), 18)

    def test_backlog_is_counted_beyond_the_rows_that_are_read(self):
        self.store(range(30))
        self.step_ms = 7000
        with mock.patch.object(queue, "COUNTED", 10):
            self.assertEqual(queue.backlog(self.db), (30, 7))


if __name__ == "__main__":
    rig.main()
