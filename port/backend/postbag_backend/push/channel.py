# SPDX-License-Identifier: MIT
"""Makes the sender's requests, and records what they show of the endpoint."""
import logging
import math
import random
import time
from collections.abc import Callable
from typing import Concatenate, ParamSpec, Protocol, TypeVar

from ..db.database import Database
from . import queue
from .client import Failure
from .queue import Entry

FIRST_WAIT_S, LONGEST_WAIT_S = 0.25, 30
# After a failure that took SLOW_S, slow requests pause PAUSE_FACTOR times as
# long as it took.
SLOW_S, PAUSE_FACTOR = 1, 4
FREE_FAILURES = 16  # in a row, before refusals are paced as in an outage
# After this many retryable failures of one request, such as HTTP 429 or 503,
# another gateway's message tests whether the request itself is the cause.
REPEATS = 3
LIMITED_S = 10  # held gateways give way so long after a possible rate limit
P = ParamSpec("P")
T = TypeVar("T")
log = logging.getLogger(__name__)


class Process(Protocol):
    """What the sender needs from its process."""

    def post(self, entries: list[Entry]) -> Failure | None:
        """Makes one request, and removes the entries after a 2xx."""

    def transact(self, write: bool,
                 work: Callable[Concatenate[Database, P], T],
                 *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls `work` in a transaction, once the database is available."""

    def wait(self, seconds: float, reason: str | None = None) -> None:
        """Waits. A reason marks the pusher as stalled until the next 2xx."""


class NotSent(Exception):
    """Ends the sender's step, because a request has not left the pusher."""


def backoff_s(failures: int, longest_s: float = LONGEST_WAIT_S) -> float:
    """The wait after so many failures in a row, which doubles with each."""
    if failures < 1:
        return 0
    return random.uniform(0.75, 1) * min(
        FIRST_WAIT_S * 2.0**min(failures - 1, 20), longest_s)


class Channel:
    """Handles the failures that concern all gateways: a connection that cannot
    be made, and Retry-After."""

    def __init__(self, process: Process) -> None:
        self.process = process
        self.accepted = 0  # requests
        # Why a message has failed its first attempt since the last 2xx. While
        # this is set, the endpoint may have an outage.
        self.trouble: str | None = None
        self.was_accepted = False  # the last request
        self.spent_s = 0.0  # on the last failed request, with its Retry-After
        self.pause_s = 0.0  # after the last request; 0 unless it failed slowly
        self.slow_until = 0.0  # the end of the latest such pause
        self.later_at = -math.inf  # when a rate limit may last have answered
        self._limited_until = 0.0
        self._unsent = 0  # requests in a row

    @property
    def is_limited(self) -> bool:
        """Whether a rate limit may recently have refused a first attempt."""
        return time.monotonic() < self._limited_until

    def post(self, entries: list[Entry],
             is_retry: bool = False) -> Failure | None:
        """Returns None for a 2xx. Raises NotSent if the endpoint is out of
        reach, or if an entry exceeds a limit and has become a dead letter."""
        if oversized := [each for each in entries if each.excess]:
            for entry in oversized:
                self.dead_letter(entry, entry.excess)
            raise NotSent
        began = time.monotonic()
        failure = self.process.post(entries)
        self.was_accepted, self.pause_s = not failure, 0
        if not failure:
            self.accepted += 1
            self.trouble, self._unsent = None, 0
            return None
        if failure.is_unsent or not is_retry or self.trouble:
            self.trouble = failure.reason
        if failure.is_unsent:
            self._unsent += 1
            self.process.wait(backoff_s(self._unsent), failure.reason)
            raise NotSent
        if failure.means_later and not is_retry:
            self.later_at = time.monotonic()
            self._limited_until = self.later_at + LIMITED_S
        if failure.retry_after_s:
            self.process.wait(failure.retry_after_s,
                              f"{failure.reason}, with Retry-After")
        self.spent_s = time.monotonic() - began
        if self.spent_s >= SLOW_S or failure.is_timeout:
            self.pause_s = min(PAUSE_FACTOR * self.spent_s, LONGEST_WAIT_S)
            self.slow_until = time.monotonic() + self.pause_s
        return failure

    def suspect_limit(self, failure: Failure, reason: str) -> bool:
        """Returns whether a rate limit may have answered a gateway whose head
        fails for this reason. If so, it notes the time."""
        if is_suspected := failure.means_later and failure.reason != reason:
            self.later_at = time.monotonic()
        return is_suspected

    def dead_letter(self, entry: Entry, error: str) -> None:
        """Takes the entry out of the queue, and logs that."""
        self.process.transact(True, queue.dead_letter, entry, error)
        log.warning("dead letter on %.200r: %s; see `dead list --consumer"
                    " push`", entry.message.topic, error)


class Streak:
    """Counts failures since the endpoint has last accepted any request."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._since = self._count = 0

    @property
    def count(self) -> int:
        """The failures so far."""
        return self._count if self._since == self._channel.accepted else 0

    def add(self) -> int:
        """Counts a failure, and returns the new count."""
        self._count, self._since = self.count + 1, self._channel.accepted
        return self._count
