# SPDX-License-Identifier: MIT
"""The version guard for handlers."""
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from .database import Database
from .model import Error, Handler, Message

# The database and the consumer, while the worker calls a handler.
current: ContextVar[tuple[Database, str]] = ContextVar("postbag_backend")

ADVANCE = """
INSERT INTO postbag_key AS k(consumer, gateway, key, version)
VALUES (?, ?, ?, ?) ON CONFLICT (gateway, consumer, key) DO UPDATE
SET previous = k.version, version = excluded.version
WHERE excluded.version > k.version RETURNING previous"""


def _key_and_version(message: Message) -> tuple[str, int] | None:
    given = message.attributes
    if "keyversion" not in given:
        return None
    return given.get("partitionkey", message.topic), int(given["keyversion"])


def in_order(
    handler: Callable[[Any, Message, int | None], object],
    by: Callable[[Message], tuple[str, int] | None] = _key_and_version,
) -> Handler:
    """Calls `handler(db, message, last)`, unless the same or a higher version
    of the gateway's key has been applied. `last` is the key's last applied
    version, or None.

    `by` returns a message's key and version, or None to let it pass."""
    def guarded(db: Any, message: Message) -> object:
        found = by(message)
        if found is None:
            return handler(db, message, None)
        key, version = found
        if not isinstance(key, str) or not isinstance(version, int):
            raise Error("in_order needs a text key and an integer version")
        if (context := current.get(None)) is None:
            raise Error("in_order works only in the worker's thread")
        tables, consumer = context
        tables.restore_settings()
        rows = tables.run(ADVANCE, consumer, message.gateway, key, version)
        return handler(db, message, rows[0][0]) if rows else None
    return guarded
