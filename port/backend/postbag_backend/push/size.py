# SPDX-License-Identifier: MIT
"""Finds the largest array that the endpoint accepts."""

FACTOR = 4
MOST_PATIENCE = 64


class Size:
    """A refused array is halved. Each refusal also makes the size wait longer
    before it grows again, so a size limit is rarely hit."""

    def __init__(self, most: int, count: int) -> None:
        self._most = most
        self.count = count  # of events in the next request
        self._refused = 0  # the count of the last refused array
        self._patience = 1  # full arrays that must pass before it grows
        self._passed = 0
        self._too_large = 0  # a count of which the endpoint has said so

    @property
    def is_full(self) -> bool:
        """Whether the next request may be as large as --batch allows."""
        return self.count == self._most

    def note_accepted(self, count: int) -> None:
        """Grows quickly, unless an array of a larger size has been refused."""
        if count >= self._too_large:
            self._too_large = 0
        if count >= self._refused:
            self.forget_limit()
        self._passed += count >= self.count
        if self._passed >= self._patience:
            self._passed = 0
            self.count = min(self.count * (2 if self._refused else FACTOR),
                             self._most)

    def note_refused(self, count: int) -> None:
        """Halves the size."""
        assert count > 1
        self.count, self._refused, self._passed = count // 2, count, 0
        self._patience = min(FACTOR * self._patience, MOST_PATIENCE)

    def note_too_large(self, count: int) -> None:
        """Notes a limit that is certain. A single message sets none."""
        self._too_large = count if count > 1 else 0

    def forget_limit(self) -> None:
        """Call this if the refusals had another cause than the size."""
        if self._too_large:
            self.count = max(self.count, self._too_large // 2)
            self._refused, self._patience = self._too_large, MOST_PATIENCE
        else:
            self._refused, self._patience = 0, 1

    def reset(self) -> None:
        """Returns to the largest size that may pass."""
        self.forget_limit()
        if not self._too_large:
            self.count = self._most
