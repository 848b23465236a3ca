# SPDX-License-Identifier: MIT
"""Decides what to post next, and distinguishes a bad message from an outage.

No status code proves that a message is bad: a wrong deployment answers 400 to
everything. So the pusher waits at the oldest message, and after some failures
it *probes* with later ones. Only if the endpoint accepts one of those, and
then refuses the oldest as before, is that message postponed. It is a dead
letter if its next attempts fail too.
"""
import logging
import random
import time
from collections.abc import Callable
from typing import Concatenate, ParamSpec, Protocol, TypeVar

from ..db.database import Database
from . import queue
from .client import Failure
from .queue import Entry

POLL_S = 0.2
RESCAN_S = 1
FIRST_WAIT_S, LONGEST_WAIT_S = 0.25, 30
# Probing begins after this many failures in a row, or sooner for a while after
# a bad message. For an outage, there is only one probe per so many failures.
PROBE_AFTER, PROBE_SOON_AFTER, SOON_S = 5, 2, 60
OUTAGE_PROBE_EVERY = 8
PROBES = 4  # in a row, each up to REACH_FACTOR times farther than the last
REACH_FACTOR = 4
POSTPONED_PER_PROBE = 32  # limits the harm if the endpoint fails right then
# A postponed message is dead after this many failures, with waits of 1, 2, 4 s
# and so on. It gets more if its failure looks like an outage.
FAILURES, OUTAGE_FAILURES = 4, 10
P = ParamSpec("P")
T = TypeVar("T")
log = logging.getLogger(__name__)


class Process(Protocol):
    """What a Sender needs from its process."""

    def post(self, entries: list[Entry]) -> Failure | None:
        """Makes one request, and removes the entries after a 2xx."""

    def transact(self, write: bool,
                 work: Callable[Concatenate[Database, P], T],
                 *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls `work` in a transaction, once the database is available."""

    def wait(self, seconds: float, reason: str | None = None) -> None:
        """Waits. A reason marks the pusher as stalled until the next 2xx."""


class Sender:
    """Its state is only a guide. After a restart, it is found again."""

    def __init__(self, process: Process, batch: int) -> None:
        self._process, self._batch = process, batch
        self._size = batch  # of the next request
        # The search starts here, to skip the deleted rows in PostgreSQL's
        # index. It returns to 0 often, since a lower number can commit later.
        self._start = 0
        self._rescan_at = self._soon_until = 0.0
        self._failures = 0  # of the oldest message, in a row
        self._reach = 1  # of the next probe
        # The last accepted probe, the oldest message's failure before it, and
        # how many more messages may be postponed because of it.
        self._probe, self._refusal, self._credit = 0, "", 0
        self._was_accepted = False  # the last request

    def step(self) -> None:
        """Posts the oldest messages, and deals with the outcome."""
        process = self._process
        if time.monotonic() >= self._rescan_at:
            self._retry_failed()
            self._start, self._rescan_at = 0, time.monotonic() + RESCAN_S
        entries = process.transact(False, queue.oldest, self._start,
                                   self._size)
        if not entries:
            self._start = self._failures = 0
            process.wait(POLL_S)
            return
        self._start = entries[0].number
        if not (failure := self._post(entries)):
            self._size = min(2 * self._size, self._batch)
            self._failures, self._reach, self._credit = 0, 1, 0
            return
        self._size = max(len(entries) // 2, 1)
        if len(entries) == 1:
            self._handle(entries[0], failure)
        elif failure.is_outage:
            self._failures += 1
            self._back_off(failure)

    def _post(self, entries: list[Entry]) -> Failure | None:
        failure = self._process.post(entries)
        self._was_accepted = not failure
        if failure and failure.retry_after_s:
            self._process.wait(failure.retry_after_s,
                               f"{failure.reason}, with Retry-After")
        return failure

    def _handle(self, head: Entry, failure: Failure) -> None:
        """The oldest message has failed alone."""
        if (self._credit and head.number < self._probe
                and failure.reason == self._refusal):
            self._credit -= 1
            self._soon_until = time.monotonic() + SOON_S
            head.failures, head.error = 1, failure.reason
            self._process.transact(True, queue.postpone, head, 1)
            return
        self._failures += 1
        is_soon = time.monotonic() < self._soon_until and not failure.is_outage
        if failure.is_outage:
            probes = int(self._failures % OUTAGE_PROBE_EVERY == 0)
        else:
            probes = PROBES * (self._failures >= (
                PROBE_SOON_AFTER if is_soon else PROBE_AFTER))
        if accepted := self._try_later(head, probes):
            self._probe, self._refusal = accepted, failure.reason
            self._failures, self._credit = 0, POSTPONED_PER_PROBE
        elif probes or not is_soon:
            self._back_off(failure)

    def _try_later(self, head: Entry, probes: int) -> int | None:
        """Returns the number of an accepted message. The probes directly
        follow a failure of the oldest message. So an endpoint that returns
        almost always does so during a wait, and gets the oldest first."""
        transact = self._process.transact
        for _ in range(probes):
            distance = random.randint(self._reach // REACH_FACTOR + 1,
                                      self._reach)
            later = transact(False, queue.oldest, head.number + distance, 1)
            is_last = not later
            later = later or transact(False, queue.newest, head.number)
            failure = self._post(later) if later else None
            if later and not failure:
                return later[0].number
            self._reach = 1 if is_last else self._reach * REACH_FACTOR
            if is_last or failure and failure.is_outage:
                break
        return None

    def _back_off(self, failure: Failure) -> None:
        seconds = random.uniform(0.75, 1) * min(
            FIRST_WAIT_S * 2**min(self._failures - 1, 20), LONGEST_WAIT_S)
        if seconds > failure.retry_after_s:
            self._process.wait(seconds - failure.retry_after_s, failure.reason)

    def _retry_failed(self) -> None:
        """Requeues dead letters on request, and posts postponed messages."""
        transact, end = self._process.transact, time.monotonic() + RESCAN_S
        if numbers := transact(False, queue.retries):
            transact(True, queue.requeue, numbers)
        while time.monotonic() < end and (due := transact(False, queue.due)):
            entry, was_working = due[0], self._was_accepted
            if not (failure := self._post(due)):
                continue
            is_outage = (failure.reason != entry.error and not was_working
                         or failure.is_outage and self._failures > 0)
            if is_outage:
                transact(True, queue.postpone, entry, LONGEST_WAIT_S)
                return
            entry.failures += 1
            if entry.failures < (OUTAGE_FAILURES if failure.is_outage
                                 else FAILURES):
                transact(True, queue.postpone, entry, 2**(entry.failures - 1))
            else:
                transact(True, queue.dead_letter, entry, failure.reason)
                log.warning("dead letter on %.200r: %s; see `dead list"
                            " --consumer push`", entry.message.topic,
                            failure.reason)
