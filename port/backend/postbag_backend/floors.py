# SPDX-License-Identifier: MIT
"""Notices that the database has lost messages that it had confirmed.

A gateway's floor then passes numbers that the database lacks. It also passes
expired messages, and those for other destinations. So a gap counts as a loss
only after a break, and only if the gateway has shown no gap at other times.
"""
import json
import logging
import time
from dataclasses import dataclass

from .database import Database
from .model import Range

AFTER_BREAK_S = 3600
log = logging.getLogger(__name__)


@dataclass
class Break:
    """The worker has started, or has connected to the database again."""
    time: float
    last_gateway: int  # those with higher numbers are new since then

    @classmethod
    def now(cls, db: Database) -> "Break":
        (last,), = db.run("SELECT max(number) FROM postbag_gateway")
        return cls(time.monotonic(), last or 0)


def advance(db: Database, consumer: str,
            floors: dict[tuple[int, int], int]) -> dict[tuple[int, int], int]:
    """Stores floors by gateway and stream. Returns the previous ones."""
    latest = {gateway: (gateway, stream, floor)
              for (gateway, stream), floor in floors.items()}
    rows = json.dumps(list(latest.values()))
    before = db.run(
        "SELECT gateway, stream, floor FROM {rows} CROSS JOIN postbag_floor"
        " WHERE gateway = CAST(value->>0 AS integer) AND consumer = ?",
        rows, consumer)
    db.run(
        "INSERT INTO postbag_floor AS f(consumer, gateway, stream, floor)"
        " SELECT ?, CAST(value->>0 AS integer), CAST(value->>1 AS bigint),"
        " CAST(value->>2 AS bigint) FROM {rows} WHERE true"
        " ON CONFLICT (gateway, consumer) DO UPDATE"
        " SET stream = excluded.stream, floor = excluded.floor"
        " WHERE excluded.stream <> f.stream OR excluded.floor > f.floor",
        consumer, rows)
    return {(gateway, stream): floor for gateway, stream, floor in before}


def first_missing(stored: list[Range], before: int, floor: int) -> int | None:
    """The numbers below those stored may belong to an earlier stream."""
    if not stored:
        return None
    wanted = max(before + 1, stored[0][0])
    for low, high in stored:
        if low <= wanted <= high:
            wanted = high + 1
    return wanted if wanted <= floor else None


def note_gap(db: Database, last: Break, name: str, gateway: int,
             missing: int) -> None:
    lost = (gateway <= last.last_gateway
            and time.monotonic() < last.time + AFTER_BREAK_S)
    if db.run("INSERT INTO postbag_gap(gateway, first_missing, lost)"
              " VALUES (?, ?, ?) ON CONFLICT DO NOTHING RETURNING 1",
              name, missing, lost) and lost:
        log.warning("the database lacks messages that %r no longer waits for,"
                    " from number %d; after a restore or failover, replay"
                    " them on the gateway", name, missing)
