# SPDX-License-Identifier: MIT
"""Lets a gateway's messages pass a failing one, without changing the order
within a key and priority."""
from collections.abc import Iterator

from ..protocol.sequence import Lane
from . import queue
from .channel import REPEATS, Channel
from .client import Failure
from .queue import Entry
from .size import Size

PAGE_FACTOR, LARGEST_PAGE = 8, 512


class Bypass:
    """Goes through the messages after the head, oldest first. It skips the
    head's lane, and each lane in which a message has failed."""

    def __init__(self, channel: Channel, head: Entry, reason: str,
                 batch: int) -> None:
        self._channel, self._reason = channel, reason
        self._gateway, self._start = head.message.gateway, head.number + 1
        self.lane = head.lane
        self.has_passed = False  # a message
        self._next = self._start
        self._has_ended = False
        self._failed: set[Lane | None] = set()
        self._size = Size(batch, 1)
        # Answers in a row that mean "later", since it last moved on.
        self.repeats = 0

    def pick(self) -> list[Entry]:
        """The messages of the next request, if any."""
        for entry in self._read(self._next):
            if self._may_pass(entry):
                return list(filter(self._may_pass, self._page(
                    entry.number, self._size.count)))
            self._next = entry.number + 1
        self._has_ended = True
        return []

    def rewind(self) -> None:
        """Gives the failed lanes another chance, once all others had one."""
        if self._has_ended and self._failed:
            self._next, self._failed = self._start, set()
            self._size.count = 1  # an array with them would fail again
        self._has_ended = False

    def post(self, entries: list[Entry]) -> Failure | None:
        """Posts what `pick` has returned. A refused array is halved, and a
        refused message ends its lane, unless a rate limit is the likely cause.
        """
        failure = self._channel.post(entries, is_retry=True)
        is_later = failure and failure.means_later
        self.repeats = self.repeats + 1 if is_later else 0
        is_repeated = 0 < self.repeats <= REPEATS
        if failure and len(entries) > 1:
            if not is_repeated:
                self._size.note_refused(len(entries))
            if failure.is_timeout:  # halving would repeat the timeout
                self._size.count = 1
            return failure
        if (failure and self._channel.suspect_limit(failure, self._reason)
                and is_repeated):
            return failure
        self._next, self.repeats = entries[-1].number + 1, 0
        if failure:
            self._failed.add(entries[0].lane)
            self._size.forget_limit()
        else:
            self.has_passed = True
            self._size.note_accepted(self._size.count)
        return failure

    def successors(self, of_any_lane: bool) -> Iterator[Entry]:
        """The later messages of the head's lane or of any, oldest first."""
        assert self.lane
        return (each for each in self._read(self._start)
                if each.lane == self.lane or of_any_lane and each.lane)

    def _may_pass(self, entry: Entry) -> bool:
        lane = entry.lane
        return not lane or lane != self.lane and lane not in self._failed

    def _read(self, start: int) -> Iterator[Entry]:
        page = 1
        while entries := self._page(start, page):
            yield from entries
            start = entries[-1].number + 1
            page = min(page * PAGE_FACTOR, LARGEST_PAGE)

    def _page(self, start: int, limit: int) -> list[Entry]:
        return self._channel.process.transact(
            False, queue.oldest_of, self._gateway, start, queue.END, limit)
