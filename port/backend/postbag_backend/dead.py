# SPDX-License-Identifier: MIT
"""Keeps the messages that could not be applied."""
import json
from collections.abc import Iterable

from .database import Database, Row
from .model import DEFAULT_CONSUMER, Arrival, Message, printable

RETRY_STEP = 50
# As `row` writes them, and as `message` reads them.
COLUMNS = "gateway, topic, attributes, payload, error, malformed"
MESSAGE = "gateway, topic, CAST(attributes AS text), CAST(payload AS {bytes})"


def place(consumer: str) -> tuple[str, str, Row]:
    """The consumer's table, and a condition for its rows with the values.

    A worker of release 0.4.0 would retry any row of postbag_dead."""
    if consumer == DEFAULT_CONSUMER:
        return "postbag_dead", "true", ()
    return "postbag_consumer_dead", "consumer = ?", (consumer,)


def owners(db: Database) -> list[str]:
    """The consumers that have dead letters, retired ones too."""
    rows = db.run("SELECT 1 FROM postbag_dead LIMIT 1")
    names = [DEFAULT_CONSUMER] if rows else []
    if db.has_table("postbag_consumer_dead"):
        names += [name for name, in db.run(
            "SELECT DISTINCT consumer FROM postbag_consumer_dead ORDER BY 1")]
    return names


def row(arrival: Arrival) -> Row:
    kept = arrival.message
    return (kept.gateway, kept.topic, json.dumps(kept.attributes),
            kept.payload, printable(arrival.error or ""), arrival.malformed)


def message(gateway: str, topic: str, attributes: str,
            payload: bytes) -> Message:
    return Message(gateway, topic, json.loads(attributes), payload)


def add(db: Database, consumer: str, arrivals: Iterable[Arrival]) -> None:
    table, _, owner = place(consumer)
    db.insert(table, "consumer, " * len(owner) + COLUMNS,
              [(*owner, *row(arrival)) for arrival in arrivals])


def to_retry(db: Database, consumer: str = DEFAULT_CONSUMER) -> list[Arrival]:
    table, own, values = place(consumer)
    with db.transaction(write=False):
        rows = db.run(
            f"SELECT number, malformed, {MESSAGE} FROM {table}"
            f" WHERE retry AND {own} ORDER BY number LIMIT ?",
            *values, RETRY_STEP)
    return [Arrival(message(*parts), live=False, dead_number=number,
                    malformed=bool(malformed))
            for number, malformed, *parts in rows]


def take(db: Database, consumer: str, arrival: Arrival) -> bool:
    """Ends a retry. False if it stays dead, or another worker was faster."""
    table = place(consumer)[0]
    if arrival.error and not arrival.postpone:
        db.run(f"UPDATE {table} SET retry = false, error = ? WHERE number = ?",
               printable(arrival.error), arrival.dead_number)
        return False
    return bool(db.run(f"DELETE FROM {table} WHERE number = ? AND retry"
                       " RETURNING 1", arrival.dead_number))
