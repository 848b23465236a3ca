# SPDX-License-Identifier: MIT
"""What a worker has done since its start."""
import time
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from .model import Message


@dataclass
class Counters:
    messages: int = 0  # applied
    duplicates: int = 0
    dead_letters: int = 0
    postponed: int = 0
    errors: int = 0  # failed transactions and connections
    last_commit: float | None = None  # seconds since 1970
    # From put to commit, for the messages with a `time` in the past.
    delay_sum_s: float = 0
    delay_count: int = 0

    def note_commit(self, applied: Iterable[Message]) -> None:
        now = self.last_commit = time.time()
        for message in applied:
            self.messages += 1
            try:
                put = datetime.fromisoformat(message.attributes["time"])
            except (KeyError, ValueError):
                continue
            if put.tzinfo and (delay := now - put.timestamp()) >= 0:
                self.delay_sum_s += delay
                self.delay_count += 1
