# SPDX-License-Identifier: MIT
"""Lets a gateway's messages pass a failing one, without changing the order
within a key and priority."""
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
        self._successor = 0  # the next number of the head's lane

    def pick(self) -> Entry | None:
        """The next message to post. After the last one, the failed lanes get
        another chance."""
        page = 1
        while entries := self._read(self._next, page):
            for entry in entries:
                self._next, lane = entry.number + 1, entry.lane
                if not lane or (lane != self.lane
                                and lane not in self._failed):
                    return entry
                if lane == self.lane and not self._successor:
                    self._successor = entry.number
            page = min(page * PAGE_FACTOR, LARGEST_PAGE)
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

    def post_successor(self) -> bool:
        """Returns whether the endpoint has accepted the next message of the
        head's lane. The head must then never be posted again."""
        entries = self._read(self._successor, 1) if self._successor else []
        return (bool(entries) and entries[0].number == self._successor
                and not self._channel.post(entries, is_retry=True))

    def _read(self, start: int, limit: int) -> list[Entry]:
        return self._channel.process.transact(
            False, queue.oldest_of, self._gateway, start, queue.END, limit)
