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

from ..db.database import Database
from ..model import Range
from .schema import RELEASED_NAME

AFTER_BREAK_S = 3600
AFTER_RESEND_S = 86400
log = logging.getLogger(__name__)


@dataclass
class Break:
    """The worker has started, or has connected to the database again."""
    time: float
    judged: set[int]  # the gateways that had a floor before

    @classmethod
    def now(cls, db: Database, consumer: str) -> "Break":
        """Release 0.4.0 has recorded no gaps, so after an upgrade from it,
        each gateway first gets the time to show its usual ones."""
        is_upgrade = db.run(
            "SELECT 1 FROM postbag_name AS n, postbag_consumer AS c"
            " WHERE n.name = ? AND c.name = ? AND started_ms > {now} - ?",
            RELEASED_NAME, consumer, AFTER_BREAK_S * 1000)
        rows = [] if is_upgrade else db.run(
            "SELECT gateway FROM postbag_floor WHERE consumer = ?", consumer)
        return cls(time.monotonic(), {gateway for gateway, in rows})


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
    """Records a gateway's first gap, and warns if it looks like a loss. A
    resend has gaps of its own, such as the messages that have expired."""
    if db.run("SELECT 1 FROM postbag_request WHERE gateway = ? AND name ="
              " 'resend' AND state = 'answered' AND settled_ms > {now} - ?",
              db.storable(name), AFTER_RESEND_S * 1000):
        return
    lost = (gateway in last.judged
            and time.monotonic() < last.time + AFTER_BREAK_S)
    if db.run("INSERT INTO postbag_gap(gateway, first_missing, lost)"
              " VALUES (?, ?, ?) ON CONFLICT DO NOTHING RETURNING 1",
              db.storable(name), missing, lost) and lost:
        log.warning("the database lacks messages that %r no longer waits for,"
                    " from number %d; if it was restored or has failed over,"
                    " get them back with `resend`", name, missing)
