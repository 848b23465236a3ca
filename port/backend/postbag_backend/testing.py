# SPDX-License-Identifier: MIT
"""Runs a handler in a unit test, without a worker, a broker or its tables."""
import time
from typing import Any

from . import order
from .model import Command, Handler, Message, check_has_run

__all__ = ["Command", "deliver"]


def deliver(handler: Handler, db: Any, *messages: Message) -> list[Command]:
    """Calls `handler(db, message)` for each message, and lets its exceptions
    pass. It neither commits nor detects duplicates.

    It returns the commands of `send_command`, which it does not store.

    `in_order` ignores old versions as in a worker. The versions are kept in
    memory for one call, so that no test affects another. Give a `Message` its
    `id` and `time` as attributes:

        sale = Message("gw1", "gw/gw1/evt/sale", {"id": "1"}, b"450")
        deliver(handle, db, sale)
    """
    versions: dict[tuple[str, str], int] = {}
    commands: dict[str, Command] = {}

    def advance(gateway: str, key: str,
                version: int) -> tuple[bool, int | None]:
        last = versions.get((gateway, key))
        if last is not None and version <= last:
            return False, None
        versions[gateway, key] = version
        return True, last

    def add_command(new: Command) -> bool:
        old = commands.setdefault(new.id, new)
        return ((old.gateway, old.name, old.payload)
                == (new.gateway, new.name, new.payload))

    token = order.current.set(order.Context(
        advance, add_command, lambda: time.time_ns() // 1_000_000))
    try:
        for message in messages:
            check_has_run(handler(db, message))
    finally:
        order.current.reset(token)
    return list(commands.values())
