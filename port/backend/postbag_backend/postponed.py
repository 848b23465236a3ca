# SPDX-License-Identifier: MIT
"""Keeps the messages that wait for a later attempt."""
from . import dead
from .database import Database
from .model import Arrival

FIRST_DELAY_MS = 1000
LONGEST_DELAY_MS = 3600 * 1000


def add(db: Database, consumer: str, arrival: Arrival) -> None:
    delay = min(FIRST_DELAY_MS << min(arrival.attempts, 20), LONGEST_DELAY_MS)
    db.run(f"INSERT INTO postbag_postponed(consumer, {dead.COLUMNS}, attempts,"
           " due_ms) VALUES (?, ?, ?, ?, ?, ?, ?, ?, {now} + ?)",
           consumer, *dead.row(arrival), arrival.attempts + 1,
           max(delay, arrival.least_delay_ms))


def due(db: Database, consumer: str) -> list[Arrival]:
    with db.transaction(write=False):
        rows = db.run(
            f"SELECT number, malformed, attempts, {dead.MESSAGE}"
            " FROM postbag_postponed WHERE consumer = ? AND due_ms <= {now}"
            " ORDER BY due_ms, number LIMIT ?", consumer, dead.RETRY_STEP)
    return [Arrival(dead.message(*parts), live=False, postponed_number=number,
                    malformed=bool(malformed), attempts=attempts)
            for number, malformed, attempts, *parts in rows]


def take(db: Database, arrival: Arrival) -> bool:
    """False if another worker was faster."""
    return bool(db.run("DELETE FROM postbag_postponed WHERE number = ?"
                       " RETURNING 1", arrival.postponed_number))
