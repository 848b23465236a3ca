# SPDX-License-Identifier: MIT
"""What the other modules need from SQLite and PostgreSQL.

Statements are written once, with ? for parameters and these macros:

    {now}          the database's clock, in milliseconds since 1970
    {rows}         a table with a row `value` for each element of a JSON array
    {among}        tests whether a text is in a JSON array
    {row_id}       the address of a row
    {as_digest}    converts 32 hex digits to the type {digest}
    {skip_locked}  locks the selected rows, and omits those already locked
"""
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import Any

from .model import Error, Handler, Message

Row = tuple[Any, ...]


class Unavailable(Error):
    """The database has failed in a way that waiting may resolve."""


class Database(ABC):
    @abstractmethod
    def transaction(self, write: bool = True) -> AbstractContextManager[None]:
        """Connects if necessary. Raises Unavailable for temporary errors."""

    @abstractmethod
    def run(self, sql: str, *values: object) -> list[Row]:
        """Runs one statement and returns its rows."""

    @abstractmethod
    def insert(self, table: str, columns: str, rows: Sequence[Row]) -> None:
        """Inserts many rows quickly."""

    @abstractmethod
    def call(self, handler: Handler, messages: Sequence[Message]) -> None:
        """Runs the handler, which must not end the transaction."""

    @abstractmethod
    def try_lock(self, name: str) -> bool:
        """Takes a lock among the workers, until the transaction ends."""

    @abstractmethod
    def has_table(self, name: str) -> bool:
        """Whether a statement would find this table."""

    @abstractmethod
    def close(self) -> None:
        """The next transaction connects again."""

    def now_ms(self) -> int:
        return int(self.run("SELECT {now}")[0][0])
