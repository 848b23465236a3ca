# SPDX-License-Identifier: MIT
"""Spaces out the steps of a worker's periodic work."""
import math
import time
from dataclasses import dataclass


@dataclass
class Timer:
    """Remembers the last step of one kind of work. The first step is due at
    once."""
    longest_s: float = 0  # A longer step has waited, and counts only as this.
    _began: float = -math.inf
    _spent_s: float = 0

    def is_due(self, period_s: float = 0, share: float = 1) -> bool:
        """Whether `period_s` have passed since the last step began, and that
        step has taken at most `share` of the time since."""
        return (time.monotonic()
                >= self._began + max(period_s, self._spent_s / share))

    def note_step(self, began: float) -> None:
        """Call this at the end of a step that began at this monotonic time."""
        self._began = began
        self._spent_s = min(time.monotonic() - began, self.longest_s)

    def reset(self) -> None:
        """Makes the next step due at once."""
        self._began = -math.inf
