# SPDX-License-Identifier: MIT
"""Keeps the messages that could not be applied."""
import json
from collections.abc import Iterable

from .database import Database
from .model import Arrival, Message

MAX_ERROR_LENGTH = 1000
RETRY_STEP = 50


def add(db: Database, arrivals: Iterable[Arrival]) -> None:
    db.insert(
        "postbag_dead",
        "gateway, topic, attributes, payload, error, malformed",
        [(arrival.message.gateway, arrival.message.topic,
          json.dumps(arrival.message.attributes), arrival.message.payload,
          reason(arrival), arrival.malformed) for arrival in arrivals])


def reason(arrival: Arrival) -> str:
    """One printable line, although an error may quote any payload."""
    return "".join(char if char.isprintable() else " "
                   for char in (arrival.error or "")[:MAX_ERROR_LENGTH])


def to_retry(db: Database) -> list[Arrival]:
    with db.transaction(write=False):
        rows = db.run(
            "SELECT number, gateway, topic, CAST(attributes AS text),"
            " CAST(payload AS {bytes}), malformed FROM postbag_dead"
            " WHERE retry ORDER BY number LIMIT ?", RETRY_STEP)
    return [Arrival(Message(gateway, topic, json.loads(attributes), payload),
                    live=False, dead_number=number, malformed=bool(malformed))
            for number, gateway, topic, attributes, payload, malformed in rows]


def take(db: Database, arrival: Arrival) -> bool:
    """Ends a retry. False if it has failed, or another worker was faster."""
    if arrival.error:
        db.run("UPDATE postbag_dead SET retry = false, error = ?"
               " WHERE number = ?", reason(arrival), arrival.dead_number)
        return False
    return bool(db.run("DELETE FROM postbag_dead WHERE number = ? AND retry"
                       " RETURNING 1", arrival.dead_number))
