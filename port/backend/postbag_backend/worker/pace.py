# SPDX-License-Identifier: MIT
"""Tells the gateways to pause their bulk while the worker is behind.

Each worker paces the gateways that it answers. It cannot tell which of them
obey: a gateway without a backlog ignores a pause unless the queue is long.
"""
import math
import time

from ..model import Publish

# The pauses end this many messages of work apart. A gateway then sends four,
# and more only if the worker is no longer behind.
SLOT_MESSAGES = 20
MAX_SLOT_S = 0.2  # so that one slow transaction causes no long pauses
MAX_PAUSE_S = 600
DECAY = 0.8  # of the measured work, in each turn
# Even a pause of 0 makes a gateway start slowly after its next connect. So a
# small fleet gets none unless the worker was recently behind.
LARGE_FLEET = 100
RECENT_S = 600
LASTING_S = 30
IDLE_S = 3
IS_LARGE_FLEET = f"""(SELECT count(*) = {LARGE_FLEET}
  FROM (SELECT 1 FROM postbag_gateway LIMIT {LARGE_FLEET}) AS g)"""


class Pace:
    """Gives each gateway its turn."""

    def __init__(self) -> None:
        self._ends: dict[str, float] = {}  # of the pauses, by topic
        self._began = self._last_end = -math.inf
        self.latest_end = 0.0  # A pause cannot be recalled.
        self._seconds = self._messages = 0.0
        self._idle_s = 0.0  # since the last pause was given
        self._is_large_fleet = False

    @property
    def is_lasting(self) -> bool:
        """Whether some gateways have been paused for half a minute. The worker
        then has no long queue, but the fleet does."""
        return self._began + LASTING_S < time.monotonic() < self._last_end

    def note_fleet(self, is_large: bool) -> None:
        """Takes the result of IS_LARGE_FLEET."""
        self._is_large_fleet = is_large

    def note_work(self, messages: int, seconds: float) -> None:
        """Measures the worker's speed from a turn in which it was busy."""
        self._messages = self._messages * DECAY + messages
        self._seconds = self._seconds * DECAY + seconds

    def note_wait(self, seconds: float) -> None:
        """If the worker is idle, the paused gateways have little to send. The
        next pauses then need not end after theirs."""
        self._idle_s += seconds
        if self._idle_s > IDLE_S:
            self._last_end = min(self._last_end, time.monotonic())

    def mark(self, answer: Publish, is_behind: bool) -> None:
        """Adds `pause_ms` at the front, because `by` must stay last."""
        now = time.monotonic()
        pause_s = self._turn(answer.topic, now) - now if is_behind else 0
        if self._is_large_fleet or now < self._last_end + RECENT_S:
            answer.payload = b'{"pause_ms":%d,%b' % (
                math.ceil(pause_s * 1000), answer.payload[1:])

    def _turn(self, topic: str, now: float) -> float:
        """A gateway that asks again keeps its turn."""
        self._idle_s = 0
        if now > self._last_end:
            self._ends.clear()
            self._began = self._last_end = now
        if self._ends.get(topic, now) <= now:
            slot_s = SLOT_MESSAGES * self._seconds / max(self._messages, 1)
            self._ends[topic] = self._last_end = min(
                self._last_end + min(slot_s, MAX_SLOT_S), now + MAX_PAUSE_S)
            self.latest_end = max(self.latest_end, self._last_end)
        return self._ends[topic]
