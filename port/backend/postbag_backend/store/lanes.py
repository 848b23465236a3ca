# SPDX-License-Identifier: MIT
"""Keeps a message from overtaking a postponed one of its key and priority.

The later message is a *follower*. It is postponed too, without an attempt, and
the numbers of postbag_postponed give the order. A follower is woken when those
before it have left. Its own due time matters only if something else removes
them, such as an operator or a worker of release 0.13.0.
"""
import json
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from ..db.database import Database
from ..model import Arrival
from ..protocol import sequence
from ..protocol.sequence import Lane
from . import ids

FOLLOWS = "it waits for an earlier message of its key"
LEAST_WAIT_MS = 30_000  # so the first retries do not disturb the followers
END = 2**63 - 1  # the number of a message that is not stored yet
IS_EMPTY = "SELECT min(lane) IS NULL FROM postbag_lane"
# The index answers this, however many messages a lane has.
LAST_BEFORE = """(SELECT postponed FROM postbag_lane
  WHERE lane = CAST(value->>0 AS bigint)
    AND postponed < CAST(value->>1 AS bigint)
    AND (SELECT true FROM postbag_postponed WHERE number = postponed)
  ORDER BY postponed DESC LIMIT 1)"""
AHEAD = f"""SELECT CAST(value->>0 AS bigint), CAST(value->>1 AS bigint), ahead,
  (SELECT due_ms - {{now}} FROM postbag_postponed WHERE number = ahead)
FROM (SELECT value, {LAST_BEFORE} AS ahead FROM {{rows}}) AS asked
WHERE ahead IS NOT NULL"""
WAKE = """UPDATE postbag_postponed SET due_ms = 0 WHERE number IN (
  SELECT postponed FROM postbag_lane WHERE lane = ?
    AND (SELECT true FROM postbag_postponed WHERE number = postponed)
  ORDER BY postponed LIMIT ?)"""


def of(arrival: Arrival) -> Lane | None:
    """None if it takes no part. A dead letter has lost its place."""
    if arrival.malformed or arrival.dead_number is not None:
        return None
    return sequence.lane(arrival.message)


def follower(arrival: Arrival, ahead_ms: int = 0) -> Arrival:
    """A copy that waits for a message that is due after this time."""
    return replace(arrival, error=FOLLOWS, postpone=True, is_held=True,
                   least_delay_ms=max(ahead_ms + 1, LEAST_WAIT_MS))


def hold(db: Database, consumer: str, arrivals: list[Arrival]
         ) -> list[Arrival]:
    """The same arrivals, but those that must wait are followers."""
    if not any(map(of, arrivals)) or (
            db.run(IS_EMPTY)[0][0]
            and not any(each.postpone for each in arrivals)):
        return arrivals
    lanes = [of(each) for each in arrivals]
    keys = {lane: _key(consumer, lane) for lane in set(lanes) if lane}
    spots = [(keys[lane], each.postponed_number or END) if lane else None
             for each, lane in zip(arrivals, lanes)]
    ahead = {(key, number): rest for key, number, *rest in db.run(
        AHEAD, json.dumps(list(set(spots) - {None})))}
    leaving: set[int | None] = {None}
    blocked: dict[int, int] = {}  # with the wait of the lane's last arrival
    result = []
    for each, spot in zip(arrivals, spots):
        if spot:
            key, own = spot
            number, wait_ms = ahead.get(spot, (None, 0))
            # Stored messages come in any order, so only their numbers count.
            must_wait = number not in leaving or own == END and key in blocked
            if must_wait and each.needs_handler:
                each = follower(each, max(wait_ms, blocked.get(key, 0)))
            if must_wait or each.postpone:
                blocked[key] = each.least_delay_ms
            else:
                leaving.add(each.postponed_number)
        result.append(each)
    return result


def add(db: Database, consumer: str, stored: list[tuple[Lane, int]]) -> None:
    """Records the lanes of these numbers of postbag_postponed."""
    db.insert("postbag_lane", "lane, postponed",
              [(_key(consumer, lane), number) for lane, number in stored])


def advance(db: Database, consumer: str, left: Iterable[Arrival],
            staying: Iterable[Arrival]) -> None:
    """Call this after a retry. It wakes twice as many followers as have left
    their lane, so that a lane that fails again wastes little work."""
    rows = [(_key(consumer, lane), each.postponed_number)
            for each in left if (lane := of(each))]
    if not rows:
        return
    db.run("DELETE FROM postbag_lane WHERE (lane, postponed) IN ("
           "SELECT CAST(value->>0 AS bigint), CAST(value->>1 AS bigint)"
           " FROM {rows})", json.dumps(rows))
    failing = {_key(consumer, lane) for each in staying
               if not each.is_held and (lane := of(each))}
    for key, count in Counter(key for key, _ in rows).items():
        if key not in failing:
            db.run(WAKE, key, 2 * count)


def prune(db: Database) -> None:
    """Deletes the rows whose message something else has removed."""
    db.run("DELETE FROM postbag_lane WHERE NOT EXISTS"
           " (SELECT 1 FROM postbag_postponed WHERE number = postponed)")


def _key(consumer: str, lane: Lane) -> int:
    return ids.number(json.dumps((consumer, *lane)))
