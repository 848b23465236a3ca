# SPDX-License-Identifier: MIT
"""Gives each gateway whose messages fail a backoff of its own.

Such a gateway is *held*. The fleet's requests skip its messages, and it gets
*turns* with only its own, until it has caught up. Each turn begins with its
oldest message, the *head*.

No status code proves that the head is bad: a wrong deployment answers 400 to
everything. So its failures count towards a dead letter only if the endpoint
accepts other messages. After some failures, a turn also *probes* with later
messages of the gateway. If one is accepted, the head is postponed, so that the
gateway can go on.

A head that belongs to a lane is never postponed, because its successors must
wait for it. The gateway's other messages *bypass* it instead, and once one has
passed, new ones do not wait for the head's backoff. If the head keeps failing,
a *sweep* posts its successors in order. Once one is accepted, those before it
in its lane must never be posted again, and so become dead letters.
While the endpoint accepts nothing, a slow sweep takes in the other lanes too,
since each may wait behind a bad message of its own.
"""
import heapq
import itertools
import math
import random
import time
from dataclasses import dataclass, field

from . import queue
from .bypass import Bypass
from .channel import (FIRST_WAIT_S, FREE_FAILURES, REPEATS, Channel, Streak,
                      backoff_s)
from .client import Failure
from .postponed import next_wait_s
from .queue import Entry
from .size import Size

LONGEST_GAP_S = 8  # between two turns, while nothing is accepted
LIMITED_GAP_S = 1  # after a turn that has used up a rate limit
# The head is suspected after this many failures in a row. Probing begins
# sooner for a while after a bad message, and is rare if it looks like an
# outage.
SUSPECT_AFTER, PROBE_SOON_AFTER, SOON_S = 5, 2, 60
OUTAGE_PROBE_EVERY = 8
PROBES = 4  # in a row, each up to REACH_FACTOR times farther than the last
REACH_FACTOR = 4
POSTPONED_PER_PROBE = 32  # limits the harm if the endpoint fails right then
# A sweep follows after this time, of which the first is for a verdict. Sweeps
# get little time, because an outage that ends during one causes dead letters.
SHORT_PATIENCE_S, LONG_PATIENCE_S, SWEEP_SHARE = 15, 600, 0.01
# Without a rate limit, a verdict that has ended the gateway's last head needs
# only so many attempts, with no waits, and then a quick sweep. Otherwise a key
# with many bad messages would never catch up.
QUICK_ATTEMPTS = 8
RATE_LIMIT_WAITS_S = 1, 2  # before a sweep posts a successor again
NAMED = 5  # gateways in a warning


@dataclass
class Head:
    """The failures of a gateway's oldest message."""
    number: int
    reason: str
    accepted: int  # Channel.accepted at its first or last counted failure
    bypass: Bypass
    since: float  # its first failure, for any reason
    swept: int  # Channel.accepted at that failure, or before the last sweep
    sweep_length: int = 1
    failures: int = 1  # for this reason
    limited: int = 0  # answers in a row that may be from a rate limit
    is_dead: bool = False
    due: float = 0  # of its next attempt
    # Accepted probes may delay that attempt until this time. They cannot run
    # during the pause after a slow failure, and so get as long again.
    latest: float = 0
    counted: int = 0
    count_at: float = 0  # an earlier failure does not count


@dataclass
class Hold:
    """The state of a held gateway."""
    gateway: str
    head: Head
    start: int  # none of its messages waits before this number
    last: int  # it stays held until the messages up to this one are gone
    size: Size
    # Holds that began between the same two accepted requests may stem from
    # one outage. It is None once an outage cannot explain the failures.
    streak: int | None
    accepted: int  # Channel.accepted at the first of its failures
    failures: int = 1  # in a row
    fails_alone: bool = False  # others were accepted between those failures
    due: float = 0
    is_slow: bool = False  # its last failure
    has_waited: bool = False  # its last turn's last answer meant "later"
    probes: int = 0  # to make before the head is posted again
    reach: int = 1  # of the next probe
    credit: int = 0  # heads that may be postponed for the last accepted probe
    verdict: str | None = None  # that has ended its last head
    # Channel.accepted when a quick sweep got that verdict, by message number.
    refused: dict[int, int] = field(default_factory=dict)

    @property
    def is_bypassed(self) -> bool:
        """Whether the head must stay, and other messages have passed it."""
        bypass = self.head.bypass
        return (self.head.number == self.start and bypass.has_passed
                and bypass.lane is not None)

    @property
    def shares_pause(self) -> bool:
        """Whether any slow failure delays its turn. A rate limit with
        Retry-After renews that pause for as long as the fleet has a backlog,
        so the first such answers are exempt."""
        return self.is_slow and not (self.has_waited
                                     and self.failures < REPEATS)

    def was_overtaken(self, entry: Entry) -> bool:
        """Whether an accepted probe allows this entry to be postponed."""
        return self.credit > 0 and entry.number < self.last and not entry.lane


def _patience_s(failure: Failure) -> float:
    return SHORT_PATIENCE_S if failure.is_verdict else LONG_PATIENCE_S


class Holds:
    """The held gateways."""

    def __init__(self, channel: Channel, batch: int) -> None:
        self._channel, self._batch = channel, batch
        self.gateways: dict[str, Hold] = {}
        self._due = math.inf  # no hold is due before
        self._streak = Streak(channel)  # of turns
        self._gap = 0.0, 0.0  # when it began, and its length
        self._turns = 0
        self._seen = 0  # the newest number that `wake` has read
        self._soon_until = 0.0
        self._sweep_at = 0.0  # of any gateway
        self._rest = 0, 0.0  # a later time, while Channel.accepted is this

    def add(self, entries: list[Entry], failure: Failure) -> None:
        """Holds the gateway of the first entry of a failed request."""
        first, accepted = entries[0], self._channel.accepted
        gateway = first.message.gateway
        last = max(each.number for each in entries
                   if each.message.gateway == gateway)
        hold = self.gateways[gateway] = Hold(
            gateway, self._new_head(first, failure),
            first.number, last, Size(self._batch, len(entries)),
            streak=accepted, accepted=accepted)
        if failure.is_timeout and len(entries) > 1:
            hold.size.note_refused(len(entries))
        self._wait(hold, 0 if self._is_soon(failure) else backoff_s(1))

    def _new_head(self, entry: Entry, failure: Failure) -> Head:
        accepted = self._channel.accepted
        return Head(entry.number, failure.reason, accepted,
                    Bypass(self._channel, entry, failure.reason, self._batch),
                    time.monotonic(), accepted)

    def describe(self) -> str | None:
        """Names the gateways that keep failing while others are accepted, the
        worst first."""
        failing = [each for each in self.gateways.values() if each.fails_alone
                   and (each.failures >= REPEATS or each.is_slow)]
        names = ", ".join(
            f"gateway {each.gateway[:100]!r} ({each.head.reason})" for each
            in heapq.nlargest(NAMED, failing, lambda each: each.failures))
        if len(failing) > NAMED:
            names += f" and {len(failing) - NAMED:,} more"
        return names or None

    def wake(self) -> None:
        """Gives a turn to the gateways whose new messages can bypass the
        head."""
        if not self.gateways:
            return
        added = self._channel.process.transact(False, queue.added_after,
                                               self._seen)
        now = time.monotonic()
        for number, gateway in added:
            self._seen = max(self._seen, number)
            hold = self.gateways.get(gateway)
            if (hold and not hold.probes and hold.head.due > now
                    and hold.is_bypassed):
                hold.probes = PROBES
                hold.due = self._due = 0

    def next_due(self, must_have_waited: bool) -> Hold | None:
        """The gateway whose turn it is. The turns alternate between the one
        that is most likely to pass, and the one that is closest to a probe."""
        now, (began, gap_s) = time.monotonic(), self._gap
        if not self._streak.count:
            gap_s = min(gap_s, FIRST_WAIT_S)
        if now < max(self._due, began + gap_s):
            return None
        times = [(max(each.due, each.shares_pause * self._channel.slow_until),
                  each) for each in self.gateways.values()]
        self._due = min((due for due, _ in times), default=math.inf)
        ready = [each for due, each in times
                 if due <= now and (each.has_waited or not must_have_waited)]
        if not ready:
            return None
        self._turns += 1
        sign = 1 if self._turns % 2 else -1
        return min(ready, key=lambda each: (sign * each.failures, each.due))

    def take_turn(self, hold: Hold, end: int) -> tuple[list[Hold], bool]:
        """Posts the gateway's oldest messages before the number `end`. Returns
        the holds that have ended, and whether an outage had caused them."""
        hold.has_waited = False
        if hold.probes:
            self._note_failed_turn(hold, self._probe(hold))
            return [], False
        entries = self._channel.process.transact(
            False, queue.oldest_of, hold.gateway, hold.start,
            max(end, hold.last + 1), hold.size.count)
        if not entries:
            return [self.gateways.pop(hold.gateway)], False
        hold.start = entries[0].number
        is_retry = hold.failures > 0 or hold.was_overtaken(entries[0])
        if failure := self._post_head(hold, entries, is_retry):
            self._note_failed_turn(hold, self._handle(hold, entries, failure))
        elif hold.streak is not None and entries[-1].number >= hold.last:
            return self._end_outage(hold), True
        else:
            hold.size.note_accepted(len(entries))
            self._note_progress(hold)
            hold.reach, hold.credit = 1, 0
        return [], False

    def _post_head(self, hold: Hold, entries: list[Entry],
                   is_retry: bool = True) -> Failure | None:
        """Posts the gateway's oldest messages. If a head that has failed is
        accepted, a refusal proves little, and so quick attempts end."""
        failure = self._channel.post(entries, is_retry)
        if not failure and entries[0].number == hold.head.number:
            hold.verdict = None
        return failure

    def _end_outage(self, hold: Hold) -> list[Hold]:
        """The request for which this gateway was held has passed. The others
        of its streak get a turn, since one may be bad. If they are too many
        for that, their holds end too."""
        ended = [each for each in self.gateways.values()
                 if each.streak == hold.streak]
        if len(ended) <= FREE_FAILURES:
            for each in ended:
                each.due = self._due = 0
            ended = [hold]
        for each in ended:
            del self.gateways[each.gateway]
        return ended

    def _handle(self, hold: Hold, entries: list[Entry],
                failure: Failure) -> Failure | None:
        """Follows up a failure. Returns the turn's last one, or None if the
        gateway has made progress."""
        if not hold.failures:
            hold.accepted = self._channel.accepted
        hold.fails_alone = self._channel.accepted > hold.accepted
        hold.failures += 1
        first, count = entries[0], len(entries)
        if count > 1:
            if not failure.means_later:
                hold.size.note_refused(count)
                self._wait(hold, 0)
                return failure
            if hold.failures < REPEATS:
                self._wait(hold, backoff_s(hold.failures))
                return failure
            # A rate limit or an outage would refuse this request too.
            if not (alone := self._post_head(hold, [first])):
                hold.size.note_refused(count)
                self._note_progress(hold)
                return None
            failure = alone
        hold.size.forget_limit()
        hold.last = max(hold.last, first.number)
        if hold.was_overtaken(first) and failure.reason == hold.head.reason:
            self._postpone(hold, first, failure)
            return None
        # A rate limit must not erase the failures for which a lane waits.
        head = hold.head
        if first.lane and first.number == head.number:
            head.limited = self._channel.suspect_limit(
                failure, head.reason) * (head.limited + 1)
            if 0 < head.limited <= REPEATS:
                self._wait(hold, backoff_s(head.limited))
                return failure
        return self._handle_head(hold, first, failure)

    def _handle_head(self, hold: Hold, entry: Entry,
                     failure: Failure) -> Failure | None:
        is_soon = self._is_soon(failure)
        wait_s = min(self._count(hold, entry, failure),
                     backoff_s(hold.failures))
        head = hold.head
        if head.bypass.lane and not head.is_dead:
            # Quick attempts would use up a rate limit.
            is_known = (failure.reason == hold.verdict
                        and not self._channel.pause_s
                        and time.monotonic() > self._channel.later_at + SOON_S)
            # It was refused before and after the endpoint accepted another.
            if is_known and self._channel.accepted > hold.refused.get(
                    entry.number, math.inf) and self._settle(hold, entry):
                self._note_progress(hold)
                return None
            if is_known and head.failures < QUICK_ATTEMPTS:
                hold.failures = 1  # these attempts do not lengthen the backoff
                self._wait(hold, 0)
                return failure
            if self._sweep(hold, entry, failure,
                           is_known and head.failures == QUICK_ATTEMPTS):
                self._note_progress(hold)
                return None
        head.bypass.rewind()
        if hold.is_bypassed:
            hold.probes, hold.size.count = PROBES, 1
        elif failure.is_outage:
            hold.probes = PROBES * (hold.failures % OUTAGE_PROBE_EVERY == 0)
        else:
            hold.probes = PROBES * (hold.failures >= (
                PROBE_SOON_AFTER if is_soon else SUSPECT_AFTER))
        self._wait(hold, 0 if is_soon and not hold.probes else wait_s)
        head.due, head.latest = hold.due, hold.due + self._channel.pause_s
        # The first probe directly follows a quick failure of the head. So an
        # endpoint that returns almost always does so during a wait, and gets
        # the oldest message first.
        if hold.probes and not hold.is_slow:
            return self._probe(hold, failure)
        return failure

    def _count(self, hold: Hold, entry: Entry, failure: Failure) -> float:
        """Counts the head's failure if it is suspected, and gives up after
        the last. Returns the time until a further failure counts."""
        channel, head, now = self._channel, hold.head, time.monotonic()
        if (entry.number, failure.reason) != (head.number, head.reason):
            hold.head = new = self._new_head(entry, failure)
            if entry.number == head.number:
                new.since, new.sweep_length = head.since, head.sweep_length
                new.swept = head.swept
            new.bypass.has_passed = head.is_dead and head.bypass.has_passed
            return math.inf
        head.failures += 1
        others_pass = channel.accepted > head.accepted and not channel.trouble
        if hold.failures < SUSPECT_AFTER or now < head.count_at or not (
                others_pass or head.counted and failure.is_verdict):
            return math.inf
        head.counted, head.accepted = head.counted + 1, channel.accepted
        if wait_s := next_wait_s(head.counted, failure):
            head.count_at = now + wait_s
            return wait_s if failure.is_verdict else math.inf
        self._give_up(hold, entry, failure)
        return FIRST_WAIT_S

    def _settle(self, hold: Hold, entry: Entry) -> bool:
        """Makes the head's remaining quick attempts, since a recovering
        endpoint refuses some requests. Returns whether the head is gone."""
        for attempt in range(2, QUICK_ATTEMPTS + 1):
            if not (failure := self._post_head(hold, [entry])):
                break
            if failure.reason != hold.verdict or self._channel.pause_s:
                return False
            if attempt == QUICK_ATTEMPTS:
                self._give_up(hold, entry, failure)
        return True

    def _give_up(self, hold: Hold, entry: Entry, failure: Failure) -> None:
        self._channel.dead_letter(entry, failure.reason)
        hold.streak = None
        hold.head.is_dead |= entry.number == hold.head.number
        hold.verdict = failure.reason if failure.is_verdict else None

    def _sweep(self, hold: Hold, entry: Entry, failure: Failure,
               is_quick: bool) -> bool:
        """Sweeps if that is due. Returns whether the head is gone."""
        head, channel, began = hold.head, self._channel, time.monotonic()

        def has_lasted(failure: Failure) -> bool:
            return is_quick and failure.is_verdict or began - head.since > max(
                _patience_s(failure), channel.spent_s / SWEEP_SHARE)

        if not has_lasted(failure) or not (is_quick or self._may_sweep()):
            return False
        length = POSTPONED_PER_PROBE if is_quick else head.sweep_length
        refused, posts = [(entry, failure)], 0
        # While others are accepted, the head's own failures will count.
        is_stalled = not is_quick and channel.accepted == head.swept
        successors = head.bypass.successors(of_any_lane=is_stalled)
        head.swept = channel.accepted
        for posts, later in enumerate(itertools.islice(successors, length), 1):
            if posts == 1 and not is_quick:
                # A returning endpoint may fail only its first request.
                if not self._post_head(hold, [entry]):
                    return True
                began = time.monotonic()
            if not (again := self._post_successor(later, failure) if is_stalled
                    else channel.post([later], is_retry=True)):
                for each, cause in refused:
                    if each.lane == later.lane:
                        self._give_up(hold, each, cause)
                break
            if not has_lasted(again):
                break
            if channel.suspect_limit(again, failure.reason):
                if not is_stalled:
                    break
                # A rate limit would now give the head the same answer.
                if not (retried := self._post_head(hold, [entry])):
                    return True
                if retried.reason == again.reason:
                    break
            refused.append((later, again))
        if len(refused) > length:
            head.sweep_length = 2 * length
        if is_quick and not head.is_dead:
            hold.refused = {
                number: accepted for number, accepted in hold.refused.items()
                if number > entry.number} | {
                each.number: channel.accepted for each, _ in refused}
        now = time.monotonic()
        self._sweep_at = now + min(posts, 1) * _patience_s(failure)
        self._rest = channel.accepted, 0 if head.is_dead else now + max(
            posts * _patience_s(failure), (now - began) / SWEEP_SHARE)
        return head.is_dead

    def _may_sweep(self) -> bool:
        """The long rest after a long sweep ends with the outage."""
        now, (accepted, until) = time.monotonic(), self._rest
        return now >= self._sweep_at and (
            now >= until or self._channel.accepted > accepted)

    def _post_successor(self, entry: Entry, cause: Failure) -> Failure | None:
        """Waits a little for a rate limit, which delays all gateways."""
        for wait_s in RATE_LIMIT_WAITS_S:
            failure = self._channel.post([entry], is_retry=True)
            if not (failure
                    and self._channel.suspect_limit(failure, cause.reason)):
                return failure
            self._channel.process.wait(wait_s, failure.reason)
        return self._channel.post([entry], is_retry=True)

    def _probe(self, hold: Hold,
               failure: Failure | None = None) -> Failure | None:
        """Returns None if a probe is accepted, or else the last failure."""
        channel, transact = self._channel, self._channel.process.transact
        probes, hold.probes = hold.probes, 0
        if hold.head.bypass.lane:
            return self._bypass(hold, probes, failure)
        for _ in range(probes):
            distance = random.randint(hold.reach // REACH_FACTOR + 1,
                                      hold.reach)
            later = transact(False, queue.oldest_of, hold.gateway,
                             hold.start + distance, queue.END, 1)
            is_last = not later
            later = later or transact(False, queue.newest_of, hold.gateway,
                                      hold.start)
            if not later:
                hold.reach = 1
                break
            if later[0].lane:
                return self._bypass(hold, probes, failure)
            if not (failure := channel.post(later, is_retry=True)):
                self._note_overtaken(hold, later[0])
                return None
            hold.reach = 1 if is_last else REACH_FACTOR * max(
                hold.reach, later[0].number - hold.start)
            if channel.pause_s:
                self._wait(hold, backoff_s(hold.failures))
            if is_last or failure.is_outage or channel.pause_s:
                break
        return failure

    def _bypass(self, hold: Hold, probes: int,
                failure: Failure | None) -> Failure | None:
        """Probes without changing the order of a lane. If the head must stay,
        another probe follows each accepted one, and each refused array, until
        it is the head's turn."""
        head, channel = hold.head, self._channel
        for left in reversed(range(probes)):
            if not (entries := head.bypass.pick()):
                break
            if (failure := head.bypass.post(entries)) and len(entries) == 1:
                if failure.is_outage or channel.pause_s:
                    self._pause_probes(hold, left)
                    break
            elif head.bypass.lane or failure:
                hold.probes = PROBES * (time.monotonic() < head.latest)
                self._soon_until = time.monotonic() + SOON_S
                self._wait(hold, 0)
                return failure
            else:
                self._note_overtaken(hold, entries[-1])
                return None
        if not hold.probes:
            hold.due = max(hold.due, head.due)
        return failure

    def _pause_probes(self, hold: Hold, left: int) -> None:
        """Keeps the remaining probes for the next turn, unless other messages
        compete for a rate limit."""
        head, channel = hold.head, self._channel
        if not channel.is_limited:
            hold.probes = left + (head.bypass.repeats > 0)
        self._wait(hold, backoff_s(max(head.bypass.repeats, 1)))
        if channel.pause_s:
            head.latest = max(head.latest, head.due + channel.spent_s
                              + 2 * channel.pause_s)

    def _note_overtaken(self, hold: Hold, probe: Entry) -> None:
        self._note_progress(hold)
        hold.last = max(hold.last, probe.number)
        hold.credit = POSTPONED_PER_PROBE

    def _postpone(self, hold: Hold, entry: Entry, failure: Failure) -> None:
        entry.failures, entry.error = 1, failure.reason
        self._channel.process.transact(True, queue.postpone, entry, 1)
        hold.credit -= 1
        hold.size.count = 1
        self._soon_until = time.monotonic() + SOON_S
        self._note_progress(hold)

    def _is_soon(self, failure: Failure) -> bool:
        return time.monotonic() < self._soon_until and not failure.is_outage

    def _note_progress(self, hold: Hold) -> None:
        hold.failures, hold.streak = 0, None
        self._wait(hold, 0)

    def _wait(self, hold: Hold, seconds: float) -> None:
        """Sets the next turn. Call this right after the gateway's request."""
        pause_s = self._channel.pause_s
        hold.is_slow = pause_s > 0
        hold.due = time.monotonic() + max(seconds, pause_s)
        self._due = min(self._due, hold.due)

    def _note_failed_turn(self, hold: Hold, failure: Failure | None) -> None:
        """Paces the turns of all gateways together."""
        if failure:
            hold.has_waited = failure.means_later
            free = 0 if failure.means_later else FREE_FAILURES
            gap_s = backoff_s(self._streak.add() - free, LONGEST_GAP_S)
            if self._channel.is_limited and not failure.means_later:
                gap_s = max(gap_s, LIMITED_GAP_S)
            self._gap = time.monotonic(), gap_s
