# SPDX-License-Identifier: MIT
"""Divides the uncommitted arrivals into groups, one for each transaction."""
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from ..model import GROUP_BYTES, Arrival, size_of


@dataclass
class Backlog:
    """Uncommitted arrivals. Those that are present when no group is left form
    the next round. A round begins as one group, unless that would be too
    large, and failures split it."""
    arrivals: list[Arrival] = field(default_factory=list)
    groups: deque[int] = field(default_factory=deque)  # the next sizes
    faults: int = 0  # that the first arrival may have caused
    size: int = field(init=False)  # of all arrivals since it was last empty
    _is_sorted: bool = False
    _committed: int = 0  # in this round, if it is sorted

    def __post_init__(self) -> None:
        self.size = sum(size_of(each.message) for each in self.arrivals)

    @property
    def group(self) -> list[Arrival]:
        """The arrivals of the next transaction."""
        return self.arrivals[:self.groups[0]]

    @property
    def unsettled(self) -> int:
        """How many of the latest arrivals must not be acknowledged yet."""
        return len(self.arrivals) + self._committed

    def add(self, arrivals: list[Arrival]) -> None:
        """They wait for the next round."""
        self.arrivals += arrivals
        for arrival in arrivals:
            self.size += size_of(arrival.message)

    def begin_round(self, by_gateway: bool) -> None:
        """Sorting by gateway keeps the order of each gateway's messages."""
        assert self.arrivals and not self.groups
        self._is_sorted = by_gateway
        if by_gateway:
            self.arrivals.sort(key=lambda each: each.message.gateway)
        if self.size < GROUP_BYTES:
            self.groups.append(len(self.arrivals))
            return
        size = GROUP_BYTES
        for arrival in self.arrivals:
            if size >= GROUP_BYTES:
                self.groups.append(0)
                size = 0
            self.groups[-1] += 1
            size += size_of(arrival.message)

    def remove(self, count: int) -> None:
        """Removes committed arrivals from the start of the next group."""
        assert 0 < count <= self.groups[0]
        del self.arrivals[:count]
        if not self.arrivals:
            self.size = 0
        self.faults = 0
        self.groups[0] -= count
        if not self.groups[0]:
            self.groups.popleft()
        self._committed = (self._committed + count
                           if self._is_sorted and self.groups else 0)

    def limit(self, size: int) -> None:
        """Splits the next group if it has more arrivals than this."""
        assert size > 0
        if self.groups[0] > size:
            self.groups[0] -= size
            self.groups.appendleft(size)

    def isolate(self, is_wanted: Callable[[Arrival], object]) -> None:
        """Lets the next group contain such an arrival only if it is alone."""
        for index, arrival in enumerate(self.group):
            if is_wanted(arrival):
                self.limit(max(index, 1))
                return

    def separate(self) -> None:
        """Gives each arrival of the next group a transaction of its own."""
        self.groups.extendleft([1] * self.groups.popleft())
