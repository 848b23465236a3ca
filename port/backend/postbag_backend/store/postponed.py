# SPDX-License-Identifier: MIT
"""Keeps the messages that wait for a later attempt."""
from ..db.database import Database
from ..model import Arrival
from . import dead
from .pauses import Pauses

FIRST_DELAY_MS = 1000
LONGEST_DELAY_MS = 3600 * 1000


def add(db: Database, consumer: str, arrivals: list[Arrival],
        pauses: Pauses) -> None:
    """Stores messages, each with the time of its next attempt."""
    if not arrivals:
        return
    now_ms, rows = db.now_ms(), []
    for each in arrivals:
        due_ms = max(now_ms + _delay_ms(each),
                     pauses.end_ms(each.message.gateway, now_ms))
        rows.append((consumer, *dead.row(db, each),
                     each.attempts + (0 if each.is_held else 1), due_ms))
    db.insert("postbag_postponed",
              f"consumer, {dead.COLUMNS}, attempts, due_ms", rows)


def _delay_ms(arrival: Arrival) -> int:
    if arrival.is_held:
        return 0
    backoff = FIRST_DELAY_MS << min(arrival.attempts, 20)
    return max(min(backoff, LONGEST_DELAY_MS), arrival.least_delay_ms)


def due(db: Database, consumer: str) -> list[Arrival]:
    """The next messages whose time has come. Untried ones win a tie."""
    rows = dead.read_step(
        db, "number, malformed, attempts", "postbag_postponed",
        "consumer = ? AND due_ms <= {now}", "due_ms, attempts, number",
        consumer)
    return [Arrival(dead.message(*parts), live=False, postponed_number=number,
                    malformed=bool(malformed), attempts=attempts)
            for number, malformed, attempts, *parts in rows]


def lock(db: Database, numbers: list[int | None]) -> set[int]:
    """Begins a retry. Omits the rows for which another worker was faster."""
    return {number for number, in db.run(
        f"SELECT number FROM postbag_postponed WHERE {dead.NUMBERS}"
        " {skip_locked}", dead.number_rows(numbers))}


def remove(db: Database, numbers: list[int | None]) -> None:
    """Ends a retry. A message that has failed again gets a new row."""
    db.run(f"DELETE FROM postbag_postponed WHERE {dead.NUMBERS}",
           dead.number_rows(numbers))
