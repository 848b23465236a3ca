# SPDX-License-Identifier: MIT
"""Keeps the messages that wait for a later attempt."""
from ..db.database import Database, insert_sql, json_array
from ..model import Arrival
from . import dead, lanes
from .pauses import Pauses

FIRST_DELAY_MS = 1000
LONGEST_DELAY_MS = 3600 * 1000
COLUMNS = f"consumer, {dead.COLUMNS}, attempts, due_ms"
INSERT = insert_sql("postbag_postponed", COLUMNS) + " RETURNING number"
RENEW = """UPDATE postbag_postponed SET error = value->>1,
  attempts = CAST(value->>2 AS integer), due_ms = CAST(value->>3 AS bigint)
FROM {rows} WHERE number = CAST(value->>0 AS bigint)"""


def add(db: Database, consumer: str, arrivals: list[Arrival],
        pauses: Pauses) -> None:
    """Stores messages, each with the time of its next attempt. One that was
    postponed before keeps its row, and so its place in its lane."""
    if not arrivals:
        return
    now_ms, renewed, plain, in_lanes = db.now_ms(), [], [], []
    for each in arrivals:
        attempts = each.attempts + (0 if each.is_held else 1)
        due_ms = max(now_ms + _delay_ms(each),
                     pauses.end_ms(each.message.gateway, now_ms))
        if each.postponed_number is not None:
            renewed.append((each.postponed_number, dead.error(db, each),
                            attempts, due_ms))
            continue
        row = consumer, *dead.row(db, each), attempts, due_ms
        if lane := lanes.of(each):
            (number,), = db.run(INSERT, *row)
            in_lanes.append((lane, number))
        else:
            plain.append(row)
    db.insert("postbag_postponed", COLUMNS, plain)
    lanes.add(db, consumer, in_lanes)
    if renewed:
        db.run(RENEW, json_array(renewed))


def _delay_ms(arrival: Arrival) -> int:
    if arrival.is_held:
        return arrival.least_delay_ms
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
        " AND due_ms <= {now} {skip_locked}", dead.number_rows(numbers))}


def remove(db: Database, numbers: list[int | None]) -> None:
    """Ends the retry of messages that are applied or dead."""
    db.run(f"DELETE FROM postbag_postponed WHERE {dead.NUMBERS}",
           dead.number_rows(numbers))
