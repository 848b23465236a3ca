# SPDX-License-Identifier: MIT
"""The version guard for handlers."""
import zlib
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from .db.database import Database
from .model import Error, Handler, Message

# Shared workers take their gateways in one order, but not the keys of a
# gateway. So they first lock the gateway.
ADVANCE = """
INSERT INTO postbag_key AS k(consumer, gateway, key, version)
SELECT ?, ?, ?, ? WHERE CASE WHEN ? THEN {locked} ELSE true END
ON CONFLICT (gateway, consumer, key) DO UPDATE
SET previous = k.version, version = excluded.version
WHERE excluded.version > k.version RETURNING previous"""


@dataclass
class Context:
    """What the guard and the worker exchange during a handler's call."""
    db: Database
    consumer: str
    shared: bool
    has_ignored: bool = False


current: ContextVar[Context] = ContextVar("postbag_backend")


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
        tables, gateway = context.db, context.db.storable(message.gateway)
        tables.restore_settings()
        lock = zlib.crc32(f"postbag {context.consumer} {gateway}".encode())
        rows = tables.run(ADVANCE, context.consumer, gateway,
                          tables.storable(key), version, context.shared, lock)
        if not rows:
            context.has_ignored = True
            return None
        return handler(db, message, rows[0][0])
    return guarded
