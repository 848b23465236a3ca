# SPDX-License-Identifier: MIT
"""Detects duplicates by consumer, gateway, source and id."""
import hashlib
import json

from ..db.database import Database
from ..model import DEFAULT_CONSUMER, Arrival, Message
from .gateways import Known

ADOPTED_AT_ONCE = 2000
CLAIM = ("INSERT INTO postbag_id(digest, gateway, day)"
         " SELECT (value->>0){as_digest}, CAST(value->1 AS integer),"
         " CAST(value->2 AS integer) FROM {rows} WHERE true"
         " ON CONFLICT DO NOTHING")


def scope(consumer: str) -> str:
    """Ends a hashed name. The default consumer has the keys of 0.4.0."""
    return "" if consumer == DEFAULT_CONSUMER else f"\0{consumer}"


def digest(message: Message, ending: str) -> str | None:
    """128 bits, so that every id takes the same space. No part has a NUL."""
    if (given := message.id) is None:
        return None
    name = f"{message.gateway}\0{message.source}\0{given}{ending}"
    return hashlib.sha256(name.encode()).hexdigest()[:32]


def number(name: str) -> int:
    """A hash that fits a column of the type bigint."""
    return int.from_bytes(hashlib.sha256(name.encode()).digest()[:8], "big",
                          signed=True)


def are_stored(db: Database, arrivals: list[Arrival],
               consumer: str) -> list[bool]:
    """Whether each one is a duplicate. Unlike `claim`, it stores nothing."""
    keys = [digest(each.message, scope(consumer)) for each in arrivals]
    stored = {key for key, in db.run(
        "SELECT value->>0 FROM {rows} WHERE (SELECT true FROM postbag_id"
        " WHERE digest = (value->>0){as_digest})",
        json.dumps([[key] for key in keys if key]))}
    return [key in stored for key in keys]


def release(db: Database, arrivals: list[Arrival], consumer: str) -> None:
    """Undoes `claim`, in the same transaction."""
    keys = (digest(each.message, scope(consumer)) for each in arrivals)
    db.run("DELETE FROM postbag_id WHERE digest IN"
           " (SELECT (value->>0){as_digest} FROM {rows})",
           json.dumps([[key] for key in keys if key]))


def adopt_stored(db: Database, consumer: str) -> None:
    """Gives a new consumer the ids of the rows in postbag_message, so that it
    does not store again what another has stored and a gateway resends."""
    last, ending = 0, scope(consumer)
    while True:
        with db.transaction(write=False):
            rows = db.run(
                "SELECT m.number, gateway, source, id, g.number, day"
                " FROM postbag_message AS m JOIN postbag_gateway AS g"
                " ON name = gateway WHERE m.number > ? AND id <> ''"
                " ORDER BY m.number LIMIT ?", last, ADOPTED_AT_ONCE)
        if not rows:
            return
        last = rows[-1][0]
        keyed = json.dumps([
            (digest(Message(gateway, "", {"source": source, "id": id_}, b""),
                    ending), *known)
            for _, gateway, source, id_, *known in rows])
        with db.transaction():
            db.run(CLAIM, keyed)


def claim(db: Database, known: Known, arrivals: list[Arrival],
          consumer: str) -> list[Arrival]:
    """Stores the ids, and returns the arrivals that are not duplicates.

    A worker with the same id waits until this transaction ends. The ids are
    sorted, so that two workers cannot wait for each other."""
    if not arrivals:
        return []
    ending = scope(consumer)
    keyed = [(digest(each.message, ending), each) for each in arrivals]
    rows = sorted((key, *known[arrival.message.gateway])
                  for key, arrival in keyed if key)
    claimed = {key.replace("-", "") for key in db.returning(
        CLAIM, "CAST(digest AS text)", json.dumps(rows))}
    new = []
    for key, arrival in keyed:
        if key is None or key in claimed:
            claimed.discard(key)
            new.append(arrival)
    return new
