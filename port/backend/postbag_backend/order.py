# SPDX-License-Identifier: MIT
"""The version guard for handlers."""
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from .model import Command, Error, Handler, Message


@dataclass
class Context:
    """What `in_order` and `send_command` exchange with the worker during a
    handler's call."""
    # Takes a gateway, a key and a version, as in store/keys.py.
    advance: Callable[[str, str, int], tuple[bool, int | None]]
    # Returns whether the id is new, or belongs to an equal command.
    add_command: Callable[[Command], bool]
    now_ms: Callable[[], int]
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

    Use it only for current values, and never for events such as sales. It
    discards a resent, retried or recovered message that a newer one has
    overtaken. The metric `worker_ignored_total` counts those.

    `by` returns a message's key and version, or None to let it pass."""
    def guarded(db: Any, message: Message) -> object:
        found = by(message)
        if found is None:
            return handler(db, message, None)
        key, version = found
        if not isinstance(key, str) or not isinstance(version, int):
            raise Error("in_order needs a text key and an integer version")
        if (context := current.get(None)) is None:
            raise Error("in_order works only in the worker's thread; in a"
                        " test, use postbag_backend.testing.deliver")
        is_newer, last = context.advance(message.gateway, key, version)
        if not is_newer:
            context.has_ignored = True
            return None
        return handler(db, message, last)
    return guarded
