# SPDX-License-Identifier: MIT
"""Deletes old messages and settled commands, in small steps."""
import time
from dataclasses import dataclass

from .database import Database

STEP_ROWS = 5000
PAUSE_S = 60
# For each table: when a row was created, and what lets it be deleted.
RULES = {
    "postbag_message": ("received_ms", "received_ms < ?"),
    "postbag_command": ("created_ms", "state <> 'waiting' AND settled_ms < ?")}


@dataclass
class Retention:
    """Walks a table by `number`, because no index orders it by time. A pass
    ends when a step finds only young rows."""
    table: str
    keep_s: float
    _after = 0
    _due = 0.0

    def step(self, db: Database) -> None:
        if time.monotonic() < self._due:
            return
        after, self._after = self._after, 0
        self._due = time.monotonic() + PAUSE_S
        with db.transaction():
            last = db.try_lock(self.table) and self._delete_next(db, after)
        if last:
            self._after, self._due = last, 0

    def _delete_next(self, db: Database, after: int) -> int:
        """Returns the number of the last old row that it has seen, or 0."""
        created, may_go = RULES[self.table]
        limit_ms = db.now_ms() - int(self.keep_s * 1000)
        (last,), = db.run(
            f"SELECT max(number) FROM (SELECT number, {created}"
            f" FROM {self.table} WHERE number > ? ORDER BY number"
            f" LIMIT {STEP_ROWS}) AS step WHERE {created} < ?",
            after, limit_ms)
        if last is None:
            return 0
        db.run(f"DELETE FROM {self.table} WHERE number > ? AND number <= ?"
               f" AND {may_go}", after, last, limit_ms)
        return int(last)
