# SPDX-License-Identifier: MIT
"""The values that the modules exchange."""
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

Range = tuple[int, int]  # inclusive
DEFAULT_CONSUMER = "default"
MAX_ERROR_LENGTH = 1000


class Error(Exception):
    """A failure that the operator must correct."""


class RetryLater(Exception):
    """A handler raises this to get its message again later. The message is a
    dead letter once it has had `attempts` attempts."""

    def __init__(self, reason: object = "", attempts: int = 20) -> None:
        super().__init__(reason)
        self.attempts = int(attempts)


def printable(error: str) -> str:
    """One line, although an error may quote any payload."""
    return "".join(char if char.isprintable() else " "
                   for char in error[:MAX_ERROR_LENGTH])


@dataclass(slots=True)
class Publish:
    """An MQTT message. Content Type and Response Topic are among the
    properties, as `datacontenttype` and `responsetopic`."""
    topic: str
    payload: bytes
    properties: dict[str, str] = field(default_factory=dict)
    retained: bool = False
    expires: float | None = field(default=None, compare=False)  # monotonic


@dataclass(slots=True)
class Message:
    """What a gateway has put. `attributes` are those of CloudEvents, such as
    `time`, `type` and `partitionkey`, and the message's headers."""
    gateway: str
    topic: str
    attributes: dict[str, str]
    payload: bytes

    @property
    def id(self) -> str | None:
        """None if the message is unprotected: it may be a duplicate."""
        return self.attributes.get("id") or None

    @property
    def source(self) -> str:
        return self.attributes.get("source", "")


# The first argument is a connection of sqlite3 or psycopg, in a transaction,
# or the object that the function of --transaction yields.
Handler = Callable[[Any, Message], object]


@dataclass(slots=True)
class Question:
    source: str
    stream: str
    nonce: str
    floor: int
    ask: list[Range]


@dataclass(slots=True)
class Health:
    online: bool
    interval_s: int = 0
    backlog: int | None = None
    problems: dict[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class Arrival:
    """A message on its way into the database."""
    message: Message
    control: Question | Health | None = None  # if not for the application
    error: str | None = None  # makes it a dead letter, unless `postpone`
    live: bool = True  # shows that the gateway is connected
    mqtt5: bool | None = None  # the gateway's protocol, if this reveals it
    dead_number: int | None = None  # the dead letter that this retries
    malformed: bool = False
    postpone: bool = False
    least_delay_ms: int = 0  # if `postpone`
    postponed_number: int | None = None  # the postponed row that this retries
    attempts: int = 0  # after which it was postponed
