# SPDX-License-Identifier: MIT
"""Finds the messages that have arrived without their predecessor.

Such a message leaves no trace. It therefore gets no receipt, and its gateway
sends it again, after the predecessor.
"""
from ..db.database import Database
from ..model import Arrival, Place
from ..protocol import sequence
from . import ids, receipts
from .gateways import Known

NEW_MS = 10 * 60 * 1000  # a consumer has subscribed by this age


def sift(db: Database, known: Known, group: list[Arrival],
         consumer: str) -> list[Arrival]:
    """The group without those messages. A duplicate always stays, because the
    number of its predecessor may have been deleted since."""
    named = [sequence.predecessor(each.message, each.place) for each in group]
    if not any(named):
        return group
    places = [each.place for each in group]
    earlier = _not_before(named, places)
    received = {None, *receipts.find(db, known, earlier, consumer)}
    if earlier <= received:
        return group
    is_stored = ids.are_stored(db, group, consumer)
    kept = []
    for arrival, needed, place, is_duplicate in zip(group, named, places,
                                                    is_stored):
        if needed in received or is_duplicate or _predates(db, arrival,
                                                           consumer):
            received.add(place)
            kept.append(arrival)
    return kept


def _predates(db: Database, arrival: Arrival, consumer: str) -> bool:
    """Whether this is a retained value from before the consumer began. Its
    predecessor has gone to others, and nobody will resend either. Without
    a true time, that is assumed only while the consumer is new."""
    if arrival.live:
        return False
    time = arrival.message.time
    is_true = arrival.message.time_quality in (None, "server")
    return bool(db.run(
        "SELECT 1 FROM postbag_consumer WHERE name = ? AND started_ms > ?",
        consumer, int(time.timestamp() * 1000) if time and is_true
        else db.now_ms() - NEW_MS))


def _not_before(named: list[Place | None],
                places: list[Place | None]) -> set[Place]:
    """The predecessors that do not precede their message in the group."""
    missing, seen = set(), set()
    for needed, place in zip(named, places):
        if needed and needed not in seen:
            missing.add(needed)
        seen.add(place)
    return missing
