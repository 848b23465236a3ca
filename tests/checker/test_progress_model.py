# SPDX-License-Identifier: MIT
"""Tests the rules of progress_model.py: each must accept a correct history,
and reject that history after one change."""
import unittest

import progress_model as model
from history import Trail
from progress_model import LIMITS, Span


class Controls(unittest.TestCase):
    def test_each_second_is_excused_at_most_once(self):
        wait = Span(10, 20)
        for excuses, seconds in (
                ([], 10), ([(0, 5), (25, 30)], 10), ([(0, 30)], 0),
                ([(8, 12), (19, 22)], 7), ([(13, 16), (11, 14)], 5),
                ([(11, 18), (12, 13)], 3)):
            self.assertEqual(model.unexcused(wait, excuses), seconds, excuses)

    def test_only_a_stall_during_a_long_wait_excuses_it(self):
        for kind, limit in LIMITS.items():
            waits = {kind: [Span(0, limit), Span(10, 12 + limit)]}
            self.assertEqual(model.too_slow(waits, [Span(10, 13)], 0), [])
            for stalls in [], [Span(7, 10)], [Span(10, 11)]:
                violation, = model.too_slow(waits, stalls, 0)
                self.assertEqual(len(violation.examples), 1)

    def test_script_excuses_only_the_seconds_whose_gap_it_has_filled(self):
        self.assertEqual(model.filled_seconds([5.1, 5.2, 6.5, 7.9, 8.3], 100),
                         [Span(105, 106), Span(108, 109)])

    def test_rival_relays_may_delay_only_a_commit_and_only_for_10_s(self):
        def is_late(kind, seconds):
            return bool(model.too_slow({kind: [Span(0, seconds)]}, [], 0,
                                       model.RIVAL_LIMITS))
        self.assertFalse(is_late("commit", 7))
        self.assertTrue(is_late("commit", 11))
        self.assertTrue(is_late("alarm", 7))

    def test_only_a_later_connect_is_a_reconnect(self):
        trails = [Trail("gw", "main", connected_at=10)]
        self.assertEqual(model.reconnected(trails, 11), [])
        self.assertTrue(model.reconnected(trails, 9))


if __name__ == "__main__":
    unittest.main()
