# SPDX-License-Identifier: MIT
"""Selects, counts and lists commands or requests."""
from dataclasses import dataclass, replace

from ...db.database import Database, Row
from ..overview import Record
from .dispatch import Queue

STATES = ("waiting", "answered", "rejected", "expired", "unknown")
COLUMNS = ("gateway", "name", "state", "created_ms", "sends", "detail", "id")
# What is sent to the fleet has the id ID@N, where N differs for each gateway.
FLEET_MARK = "@"


@dataclass(frozen=True)
class Selection:
    """Some rows of a queue. Read them inside a transaction."""
    queue: Queue
    condition: str = "true"
    values: Row = ()

    def where(self, condition: str, *values: object) -> "Selection":
        """The rows that also meet this condition."""
        return replace(self, condition=f"{self.condition} AND ({condition})",
                       values=(*self.values, *values))

    def with_id(self, given: str) -> "Selection":
        """The row with this id, or those that the fleet has got under it."""
        prefix = given + FLEET_MARK
        return self.where("id = ? OR substr(id, 1, ?) = ?", given,
                          len(prefix), prefix)

    def read(self, db: Database, columns: str, ending: str = "") -> list[Row]:
        """`ending` follows the WHERE clause."""
        return db.run(f"SELECT {columns} FROM {self.queue.table}"
                      f" WHERE {self.condition} {ending}", *self.values)

    def counts(self, db: Database) -> dict[str, int]:
        """The number of rows in each state that occurs."""
        row, = self.read(db, ", ".join(
            f"count(*) FILTER (WHERE state = '{state}')" for state in STATES))
        return {state: count for state, count in zip(STATES, row) if count}

    def newest(self, db: Database, limit: int) -> list[Record]:
        """COLUMNS of the newest rows. In SQLite, a text can be bytes."""
        return [{name: str(value) if isinstance(value, bytes) else value
                 for name, value in zip(COLUMNS, row)}
                for row in self.read(db, ", ".join(COLUMNS),
                                     f"ORDER BY number DESC LIMIT {limit:d}")]

    def delete(self, db: Database) -> int:
        """Returns how many rows it has deleted."""
        return len(db.run(f"DELETE FROM {self.queue.table} WHERE"
                          f" {self.condition} RETURNING 1", *self.values))
