# SPDX-License-Identifier: MIT
"""Judges whether the worker is behind, without seeing the broker's queue.

The measure is the share of time in which the worker is busy while the broker
may have more for it. Being busy alone proves nothing: with slow commits, a few
messages keep a worker busy, although larger groups would take no longer.
"""
import math
from dataclasses import dataclass

BUSY_SHARE = 0.85
# The time constants of two averages. A worker that is always busy takes each
# above BUSY_SHARE in about twice that time.
BEHIND_S, OVERLOADED_S = 0.5, 15
# The broker does not announce its window of unacknowledged messages, so the
# most that it has sent stands for it. RabbitMQ's default is the smallest.
LEAST_WINDOW = 10
FULL_WINDOW = 0.75


@dataclass
class Turn:
    """The worker has gathered a group, and has run one transaction."""
    seconds: float
    waited_s: float  # for the broker
    unacknowledged: int  # messages, before the transaction
    # The wait that ended the group. None if the group reached a limit, or if
    # the transaction left a part of it.
    silence_s: float | None


class Load:
    """The load on one connection."""

    def __init__(self) -> None:
        self._window = LEAST_WINDOW
        self._last = self._short = self._long = 0.0

    @property
    def was_saturated(self) -> bool:
        """Whether messages may have queued at the broker in the last turn."""
        return self._last > BUSY_SHARE

    @property
    def is_behind(self) -> bool:
        """This begins after about a second, and ends at the first rest."""
        return self._short > BUSY_SHARE

    @property
    def is_overloaded(self) -> bool:
        """Whether the worker has been behind for about half a minute."""
        return self._long > BUSY_SHARE

    def note(self, turn: Turn) -> None:
        """Adds a turn to the averages."""
        self._window = max(self._window, turn.unacknowledged)
        self._last = share = self._busy_s(turn) / max(turn.seconds, 1e-6)
        self._short = _average(self._short, share, turn.seconds / BEHIND_S)
        self._long = _average(self._long, share, turn.seconds / OVERLOADED_S)

    def _busy_s(self, turn: Turn) -> float:
        if turn.silence_s is None:
            return turn.seconds - turn.waited_s
        if turn.unacknowledged >= FULL_WINDOW * self._window:
            # The broker was silent because it was waiting for the worker.
            return turn.seconds - turn.waited_s + turn.silence_s
        return 0


def _average(before: float, share: float, time_constants: float) -> float:
    return share + (before - share) * math.exp(-time_constants)
