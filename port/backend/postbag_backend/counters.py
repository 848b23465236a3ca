# SPDX-License-Identifier: MIT
"""What a worker has done since its start."""
import time
from bisect import bisect_left
from collections.abc import Iterable
from dataclasses import dataclass, field

from .model import Message

DELAY_BOUNDS_S = (0.1, 0.3, 1, 3, 10, 30, 60, 300, 900, 3600, 21600, 86400)


@dataclass
class Counters:
    """The values of the worker's own metrics."""
    messages: int = 0  # applied
    duplicates: int = 0
    ignored: int = 0  # by the version guard
    dead_letters: int = 0
    postponed: int = 0
    errors: int = 0  # failed transactions and connections
    last_commit: float | None = None  # seconds since 1970
    # From put to commit, for the messages with a `time` in the past.
    delay_sum_s: float = 0
    delays: list[int] = field(  # a count for each bound, and for the rest
        default_factory=lambda: [0] * (len(DELAY_BOUNDS_S) + 1))

    def note_commit(self, applied: Iterable[Message]) -> None:
        """Counts the applied messages, and their delays."""
        now = self.last_commit = time.time()
        for message in applied:
            self.messages += 1
            put = message.time
            if put and (delay := now - put.timestamp()) >= 0:
                self.delay_sum_s += delay
                self.delays[bisect_left(DELAY_BOUNDS_S, delay)] += 1
