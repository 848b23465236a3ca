# SPDX-License-Identifier: MIT
"""Decides what to post next: the fleet's oldest messages, the messages of a
held gateway, or postponed ones.

If a request of the fleet fails, the sender narrows it down to one gateway and
holds that. If the failures go on, there is an outage or there are many bad
gateways. The sender then slows down, and after each failure it *tests* the
endpoint with the gateway that is most likely to pass.
"""
import contextlib
import math
import time
from collections import Counter

from . import queue
from .channel import (FREE_FAILURES, PAUSE_FACTOR, REPEATS, Channel, NotSent,
                      Process, Streak, backoff_s)
from .client import Failure
from .holds import Holds
from .postponed import Postponed
from .queue import Entry
from .size import Size

POLL_S = 0.2
RESCAN_S = 1
RESCAN_SHARE = 0.1  # of the time, at most
MISLED_S = 60
LONGEST_GAP_S = 3  # between the fleet's requests, so that good ones go on


class Sender:
    """Its state is only a guide. After a restart, it is found again."""

    def __init__(self, process: Process, batch: int) -> None:
        self._process = process
        self._channel = channel = Channel(process)
        self._holds = Holds(channel, batch)
        self._postponed = Postponed(channel)
        self._size = Size(batch, batch)
        # The search starts here, to skip the rows of held gateways and the
        # deleted rows in PostgreSQL's index. It returns to 0 often, since a
        # lower number can commit later.
        self._start = 0
        self._rescan_at = 0.0
        self._turn_at = 0.0  # of a held gateway, while the fleet has messages
        self._has_waited = False  # the fleet, for a rate limit
        self._streak = Streak(channel)
        self._repeats = 0  # answers that mean "later" to the same request
        # If such answers may concern single messages, so many of them count as
        # a refusal. One is enough unless a rate limit has recently misled.
        self._doubt_after: int | None = None
        self._misled_until = 0.0
        self._alone_until = 0  # the last number of an array that has timed out
        self._passed: dict[str, int] = {}  # Channel.accepted, by gateway
        self._tested: set[str] = set()  # in vain, although they are not held

    def step(self) -> None:
        """Makes a few requests, or waits."""
        with contextlib.suppress(NotSent):
            self._postponed.step()
            self._holds.wake()
            has_posted = self._take_turn()
            if not self._post_oldest():
                self._turn_at = 0
                if not has_posted:
                    self._process.wait(POLL_S, self._channel.trouble
                                       if self._holds.gateways else None)

    def refusals(self) -> str | None:
        """Names the gateways whose messages keep failing, with the reasons."""
        return self._holds.describe()

    def _take_turn(self) -> bool:
        """Held gateways get at most half of the time, unless the others have
        nothing to post. If the others have waited behind a rate limit, only
        a gateway that has waited too goes before them."""
        began = time.monotonic()
        if (began < self._turn_at
                or not (hold := self._holds.next_due(self._has_waited))):
            return False
        ended, was_outage = self._holds.take_turn(hold, self._start)
        self._start = min([self._start, *(each.start for each in ended)])
        if was_outage:
            self._size.reset()
            if self._doubt_after:
                self._misled_until = began + MISLED_S
            self._doubt_after, self._alone_until, self._repeats = None, 0, 0
        self._turn_at = 2 * time.monotonic() - began
        return True

    def _post_oldest(self) -> bool:
        """Returns False if only held gateways have messages."""
        self._has_waited = False
        if not (entries := self._oldest()):
            return False
        if failure := self._post(entries):
            self._repeats = self._repeats + 1 if failure.means_later else 0
            if self._streak.add() > FREE_FAILURES and failure.means_later:
                self._doubt_after = REPEATS
            if 0 < self._repeats < (self._doubt_after or math.inf):
                self._handle_later(entries, failure)
            else:
                self._handle_refusal(entries, failure)
        else:
            self._size.note_accepted(len(entries))
            self._tested.clear()
            if not self._holds.gateways and self._size.is_full:
                self._doubt_after = None
        return True

    def _oldest(self) -> list[Entry]:
        transact, began = self._process.transact, time.monotonic()
        if is_rescan := began >= self._rescan_at:
            if numbers := transact(False, queue.retries):
                transact(True, queue.requeue, numbers)
            self._start = 0
        entries, self._start = transact(
            False, queue.oldest, self._start,
            1 if self._alone_until else self._size.count,
            list(self._holds.gateways))
        if not entries or entries[0].number >= self._alone_until:
            self._alone_until = 0
        if is_rescan:
            self._rescan_at = began + max(
                RESCAN_S, (time.monotonic() - began) / RESCAN_SHARE)
        return entries

    def _post(self, entries: list[Entry]) -> Failure | None:
        if not (failure := self._channel.post(entries)):
            self._repeats = 0
            for each in entries:
                self._passed[each.message.gateway] = self._channel.accepted
        return failure

    def _handle_refusal(self, entries: list[Entry], failure: Failure) -> None:
        """The cause may be a message or the array's size."""
        if failure.is_too_large:
            self._size.note_too_large(len(entries))
        if len(entries) == 1:
            self._holds.add(entries, failure)
            self._size.forget_limit()
        else:
            self._size.note_refused(len(entries))
            if failure.is_timeout and _has_one_gateway(entries):
                self._holds.add(entries, failure)
            elif failure.is_timeout:  # halving would repeat the timeout
                self._alone_until = entries[-1].number
        excess = self._streak.count - FREE_FAILURES
        if excess <= 0:
            self._repeats = 0
        elif failure.means_later:
            self._size.forget_limit()
        if excess > 0 or self._channel.pause_s and self._streak.count > 1:
            if not self._test(failure):
                self._process.wait(backoff_s(excess, LONGEST_GAP_S),
                                   failure.reason)

    def _handle_later(self, entries: list[Entry], failure: Failure) -> None:
        """The cause is probably a rate limit or an outage, so the array keeps
        its size. Either would also refuse a test that follows directly."""
        self._alone_until, self._has_waited = 0, self._repeats < REPEATS
        if self._repeats >= REPEATS:
            if (_has_one_gateway(entries)
                    or entries[0].message.gateway in self._tested):
                self._holds.add(entries, failure)
            if self._test(failure):
                return
        self._process.wait(max(backoff_s(self._repeats, LONGEST_GAP_S)
                               - failure.retry_after_s, 0), failure.reason)

    def _test(self, cause: Failure) -> bool:
        """Returns whether the endpoint accepts a message. After a slow
        failure, it goes on for about as long while they are accepted."""
        end = time.monotonic() + self._channel.pause_s / PAUSE_FACTOR
        has_passed = False
        while entries := self._most_promising():
            if failure := self._post(entries):
                gateway = entries[0].message.gateway
                self._passed.pop(gateway, None)
                if failure.means_later:
                    self._tested.add(gateway)
                else:
                    self._holds.add(entries, failure)
                break
            has_passed = True
            if time.monotonic() >= end:
                break
        if has_passed and cause.means_later:
            is_misled = time.monotonic() < self._misled_until
            self._doubt_after = REPEATS if is_misled else 1
        return has_passed

    def _most_promising(self) -> list[Entry]:
        """The oldest message of a gateway that has just sent one. It prefers
        the last to have passed, and then the one with the least backlog."""
        transact = self._process.transact
        skipped = self._tested.union(self._holds.gateways)
        counts = Counter(each for each in transact(False, queue.last_gateways)
                         if each not in skipped)
        if not counts:
            return transact(False, queue.oldest, self._start, 1,
                            list(skipped))[0]
        best = max(counts, key=lambda each: (self._passed.get(each, 0),
                                             -counts[each]))
        return transact(False, queue.oldest_of, best, self._start, queue.END,
                        1)


def _has_one_gateway(entries: list[Entry]) -> bool:
    return len({each.message.gateway for each in entries}) == 1
