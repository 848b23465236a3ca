# SPDX-License-Identifier: MIT
"""Lets a gateway's messages pass a failing one, without changing the order
within a key and priority."""
from collections.abc import Iterator

from ..protocol.sequence import Lane
from . import queue
from .channel import Channel
from .client import Failure
from .queue import Entry

PAGE_FACTOR, LARGEST_PAGE = 8, 512


class Bypass:
    """Goes through the messages after the head, oldest first. It skips the
    head's lane, and each lane in which a message has failed."""

    def __init__(self, channel: Channel, head: Entry) -> None:
        self._channel = channel
        self._gateway, self._start = head.message.gateway, head.number + 1
        self.lane = head.lane
        self.has_passed = False  # a message
        self._next = self._start
        self._failed: set[Lane | None] = set()

    def pick(self) -> Entry | None:
        """The next message to post. After the last one, the failed lanes get
        another chance."""
        for entry in self._read(self._next):
            self._next, lane = entry.number + 1, entry.lane
            if not lane or lane != self.lane and lane not in self._failed:
                return entry
        if self._failed:
            self._next, self._failed = self._start, set()
        return None

    def post(self, entry: Entry) -> Failure | None:
        """Posts what `pick` has returned."""
        self._failed.add(entry.lane)  # the request may raise NotSent
        if not (failure := self._channel.post([entry], is_retry=True)):
            self._failed.remove(entry.lane)
            self.has_passed = True
        return failure

    def successors(self, of_any_lane: bool) -> Iterator[Entry]:
        """The later messages of the head's lane or of any, oldest first."""
        assert self.lane
        return (each for each in self._read(self._start)
                if each.lane == self.lane or of_any_lane and each.lane)

    def _read(self, start: int) -> Iterator[Entry]:
        page = 1
        while entries := self._channel.process.transact(
                False, queue.oldest_of, self._gateway, start, queue.END, page):
            yield from entries
            start = entries[-1].number + 1
            page = min(page * PAGE_FACTOR, LARGEST_PAGE)
