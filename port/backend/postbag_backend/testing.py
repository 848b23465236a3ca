# SPDX-License-Identifier: MIT
"""Runs a handler in a unit test, without a worker, a broker or its tables."""
from typing import Any

from . import order
from .model import Handler, Message, check_has_run

__all__ = ["deliver"]


def deliver(handler: Handler, db: Any, *messages: Message) -> None:
    """Calls `handler(db, message)` for each message, and lets its exceptions
    pass. It neither commits nor detects duplicates.

    `in_order` ignores old versions as in a worker. The versions are kept in
    memory for one call, so that no test affects another."""
    versions: dict[tuple[str, str], int] = {}

    def advance(gateway: str, key: str,
                version: int) -> tuple[bool, int | None]:
        last = versions.get((gateway, key))
        if last is not None and version <= last:
            return False, None
        versions[gateway, key] = version
        return True, last

    token = order.current.set(order.Context(advance))
    try:
        for message in messages:
            check_has_run(handler(db, message))
    finally:
        order.current.reset(token)
