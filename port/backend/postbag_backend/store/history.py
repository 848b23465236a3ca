# SPDX-License-Identifier: MIT
"""Pages through messages and commands, the newest first, without payloads.

Few of these searches have an index, because each would slow the intake. So a
search reads its table in steps, and stops when its time is over. It then says
where to go on. Call each function inside a transaction.
"""
import json
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import NamedTuple

from ..db.database import Database, Row, json_array
from ..model import DEFAULT_CONSUMER, Message
from . import message_index, messages
from .commands.listing import STATES
from .overview import Record
from .words import Words, fold, shown

SEARCH_S = 0.12
# A step reads this many rows of a table, if it can skip most by their gateway.
STEP_NUMBERS = 250_000
STEP_ROWS = 10_000  # if it must examine each
BATCH_ROWS = 100
# SQL cannot judge a topic or name that is not ASCII. So a search remembers up
# to this many that do not match, and lets SQL skip their other rows.
MAX_MISSES = 1000
MISSES = "(SELECT value->>0 FROM {rows})"
DEFAULT_FILTER = "gw/+/#"
NEWEST = 2**63 - 1
LAST_MS = 253402300799000  # the end of the year 9999
# Rows commit out of order, so numbers follow the time only this closely.
DISORDER_MS = 600_000
# A gateway's clock may be this far ahead of the arrival.
AHEAD_MS = 86_400_000
MAX_ATTRIBUTES = 8192
# The attributes are read as text, because PostgreSQL's operators for JSON fail
# on an escape that its encoding lacks.
TEXT = "CAST(attributes AS text)"
TIME = '%"time": "{}%'
OWN_TIME = TIME.format('____-__-__T__:__:__.___Z"')  # as Postbag writes it
MESSAGE = ("number", "gateway", "topic", "bytes", "attributes", "received_ms",
           "consumer", "error", "retry", "attempts", "due_ms")
HEAD = (f"number, gateway, topic, length(payload), CASE WHEN length({TEXT})"
        f" <= {MAX_ATTRIBUTES} THEN {TEXT} END")
COMMAND = ("number", "id", "gateway", "name", "key", "state", "detail",
           "sends", "created_ms", "expires_ms", "first_sent_ms",
           "last_sent_ms", "settled_ms", "has_reply")
COMMAND_COLUMNS = ", ".join(COMMAND[:-1]) + ", reply IS NOT NULL"


class Place(NamedTuple):
    """A table of messages."""
    state: str
    table: str
    arrival: str  # the column, or NULL
    rest: str  # the values of MESSAGE after the time of arrival


PLACES = {
    "postponed": Place("postponed", "postbag_postponed", "NULL",
                       "consumer, error, NULL, attempts, due_ms"),
    "dead": Place("dead", "postbag_dead", "received_ms",
                  "NULL, error, retry, NULL, NULL"),
    "named": Place("dead", "postbag_consumer_dead", "received_ms",
                   "consumer, error, retry, NULL, NULL"),
    "stored": Place("stored", "postbag_message", "received_ms",
                    "NULL, NULL, NULL, NULL, NULL")}


@dataclass(frozen=True)
class Filter:
    """Which rows are wanted. The period includes both of its ends."""
    gateway: str | None = None
    words: Words = field(default_factory=lambda: Words(""))
    state: str = ""
    from_ms: int = 0
    until_ms: int = LAST_MS
    by_arrival: bool = False
    hides_replies: bool = False
    key: tuple[str, str] | None = None  # a stored message's source and id
    before: int = NEWEST

    @property
    def has_period(self) -> bool:
        """Whether the time is narrowed."""
        return (self.from_ms, self.until_ms) != (0, LAST_MS)


class Found(NamedTuple):
    """A page of rows."""
    rows: list[Record]
    before: int | None = None  # for the next page, unless this is the last
    # If the time was over before the page was full: how far the search got.
    is_cut: bool = False
    reached_ms: int | None = None


# From a number, this returns some rows below it, and where the next step
# begins.
Step = Callable[[int], tuple[list[Record], int | None]]


def of_messages(db: Database, place: Place, wanted: Filter,
                limit: int) -> Found:
    """One gateway's messages in this table. The words must be in the part of
    the topic that follows the gateway's prefix."""
    assert wanted.gateway is not None
    if not db.run(f"SELECT 1 FROM {place.table} LIMIT 1"):
        return Found([])  # Most of these tables are usually empty.
    gateway = db.storable(wanted.gateway)
    prefixes = _prefixes(db, gateway) if wanted.words else []
    wanted = replace(wanted, words=_without_prefix(wanted.words, prefixes))
    condition, values = _message_condition(place, wanted, prefixes)
    misses: set[str] = set()
    select = (f"SELECT {HEAD}, {place.arrival}, {place.rest}"
              f" FROM {place.table} WHERE {condition} AND")
    least, before = 0, wanted.before
    if place.arrival != "NULL":
        least, before = _numbers(
            db, place.table, place.arrival, before,
            *((wanted.from_ms, wanted.until_ms) if wanted.by_arrival
              else (wanted.from_ms - AHEAD_MS, LAST_MS)))
    is_indexed = place.state == "stored" and message_index.exists(db)

    def step(before: int) -> tuple[list[Record], int | None]:
        if is_indexed:
            low = _next_of_gateway(db, gateway, least, before)
            own, given = message_index.between(db, gateway, low or least,
                                               before)
        else:
            low = _next_window(db, place.table, least, before, STEP_NUMBERS)
            own = ("gateway = ? AND number >= ? AND number < ?"
                   " ORDER BY number DESC")
            given = gateway, low or least, before
        if misses:
            own = f"topic NOT IN {MISSES} AND {own}"
            given = json_array([each] for each in misses), *given
        return [_message(place, row) for row in db.run(
            f"{select} {own} LIMIT {BATCH_ROWS}", *values, *given)], low

    def is_wanted(row: Record) -> bool:
        topic = str(row["topic"])
        if wanted.words.match(_subtopic(topic, prefixes)):
            return _is_wanted(row, wanted)
        if len(misses) < MAX_MISSES:
            misses.add(topic)
        return False

    return _with_reach(db, place.table, place.arrival, _walk(
        step, is_wanted, before, limit, is_unique=wanted.key is not None))


def message(db: Database, trace: Record) -> Record | None:
    """The message to which a record of `messages.trace` points, if any."""
    assert set(messages.PLACE) <= trace.keys()
    is_named = (trace["state"] == "dead"
                and trace["consumer"] != DEFAULT_CONSUMER)
    if not (place := PLACES.get("named" if is_named else trace["state"])):
        return None
    return next((_message(place, row) for row in db.run(
        f"SELECT {HEAD}, {place.arrival}, {place.rest} FROM {place.table}"
        " WHERE number = ?", trace["number"])), None)


def of_commands(db: Database, wanted: Filter, limit: int) -> Found:
    """The commands of one gateway or of all, by the time of their creation."""
    condition, values = "true", list[object]()
    misses: set[str] = set()
    if wanted.gateway is not None:
        condition, values = "gateway = ?", [db.storable(wanted.gateway)]
    if wanted.state:  # Only a literal lets SQLite use a partial index.
        assert wanted.state in STATES
        condition += f" AND state = '{wanted.state}'"
    if wanted.has_period:
        condition += " AND created_ms BETWEEN ? AND ?"
        values += wanted.from_ms, wanted.until_ms
    least, before = _numbers(db, "postbag_command", "created_ms",
                             wanted.before, wanted.from_ms, wanted.until_ms)
    is_indexed = wanted.state in ("waiting", "unknown")
    # `+ 0` prevents a plan that reads the whole table by its primary key.
    number = "number + 0" if is_indexed else "number"

    def step(before: int) -> tuple[list[Record], int | None]:
        low = None if is_indexed else _next_window(
            db, "postbag_command", least, before,
            STEP_ROWS if wanted.gateway is None else STEP_NUMBERS)
        name = f"CASE WHEN name IN {MISSES} THEN '' ELSE name END"
        matches, given = (
            wanted.words.candidates(f"({name} || ' ' || id)",
                                    json_array([each] for each in misses))
            if misses else wanted.words.candidates("(name || ' ' || id)"))
        return commands(
            db, f"{condition} AND {matches} AND {number} >= ? AND {number} < ?"
            f" ORDER BY {number} DESC LIMIT {BATCH_ROWS}", *values, *given,
            low or least, before), low

    def is_wanted(row: Record) -> bool:
        name = str(row["name"])
        if wanted.words.match(f"{name} {row['id']}"):
            return True
        if len(misses) < MAX_MISSES and not wanted.words.match_partly(name):
            misses.add(name)
        return False

    return _with_reach(db, "postbag_command", "created_ms",
                       _walk(step, is_wanted, before, limit))


def commands(db: Database, condition: str, *values: object) -> list[Record]:
    """Records with the keys COMMAND."""
    return [dict(zip(COMMAND, row)) for row in db.run(
        f"SELECT {COMMAND_COLUMNS} FROM postbag_command WHERE {condition}",
        *values)]


def _walk(step: Step, is_wanted: Callable[[Record], bool], before: int,
          limit: int, is_unique: bool = False) -> Found:
    end = time.monotonic() + SEARCH_S
    found: list[Record] = []
    while True:
        rows, low = step(before)
        found += filter(is_wanted, rows)
        if found and is_unique:
            return Found(found[:1])
        if len(found) > limit:
            return Found(found[:limit], found[limit - 1]["number"])
        if len(rows) == BATCH_ROWS:
            low = rows[-1]["number"]
        if low is None or time.monotonic() > end:
            return Found(found, low, is_cut=low is not None)
        before = low


def _with_reach(db: Database, table: str, column: str, found: Found) -> Found:
    if not found.is_cut:
        return found
    return found._replace(reached_ms=next((ms for ms, in db.run(
        f"SELECT {column} FROM {table} WHERE number >= ? ORDER BY number"
        " LIMIT 1", found.before)), None))


def _next_of_gateway(db: Database, gateway: str, least: int,
                     before: int) -> int | None:
    """As `_next_window`, for a gateway's stored messages with their index."""
    own, values = message_index.between(db, gateway, least, before)
    return next((number for number, in db.run(
        f"SELECT number FROM postbag_message WHERE {own}"
        f" LIMIT 1 OFFSET {STEP_ROWS}", *values)), None)


def _next_window(db: Database, table: str, least: int, before: int,
                 size: int) -> int | None:
    """The lowest number of the next step, or None if that is the last."""
    (first, last), = db.run(
        f"SELECT (SELECT min(number) FROM {table} WHERE number >= ?),"
        f" (SELECT max(number) FROM {table} WHERE number < ?)", least, before)
    if first is None or last is None or last - size <= first:
        return None
    return int(last - size)


def _numbers(db: Database, table: str, column: str, before: int, from_ms: int,
             until_ms: int) -> tuple[int, int]:
    """The numbers between which a large table has the rows of this period."""
    least = 0
    if from_ms > 0:
        least = _bisect(db, table, column, from_ms - DISORDER_MS)[0]
    if until_ms < LAST_MS:
        before = min(before,
                     _bisect(db, table, column, until_ms + DISORDER_MS)[1])
    return least, before


def _bisect(db: Database, table: str, column: str,
            time_ms: int) -> tuple[int, int]:
    """Two numbers, between which the table's rows pass this time."""
    (low, high), = db.run(
        f"SELECT coalesce((SELECT min(number) FROM {table}), 0),"
        f" coalesce((SELECT max(number) FROM {table}), 0) + 1")
    while high - low > STEP_ROWS:
        middle = (low + high) // 2
        if any(is_earlier for is_earlier, in db.run(
                f"SELECT {column} < ? FROM {table} WHERE number >= ?"
                " ORDER BY number LIMIT 1", time_ms, middle)):
            low = middle
        else:
            high = middle
    return low, high


def _prefixes(db: Database, gateway: str) -> list[str]:
    """What the gateway's topics begin with, up to the slash before their
    subtopic. The longest comes first."""
    filters = {DEFAULT_FILTER, *(each for each, in db.run(
        "SELECT topic_filter FROM postbag_setup"))}
    return sorted((each.removesuffix("/#").replace("+", gateway)
                   for each in filters if "+" in each), key=len, reverse=True)


def _subtopic(topic: str, prefixes: list[str]) -> str:
    return next((topic.removeprefix(each) for each in prefixes
                 if topic.startswith(each)), topic)


def _without_prefix(words: Words, prefixes: list[str]) -> Words:
    """Someone may paste a whole topic, or begin at any of its levels."""
    for prefix in *prefixes, *map(shown, prefixes):
        start = fold(prefix)
        while start:
            if words.folded.startswith(f"{start}/"):
                return Words(words.folded.removeprefix(start))
            start = start.partition("/")[2]
    return words


def _message_condition(place: Place, wanted: Filter,
                       prefixes: list[str]) -> tuple[str, Row]:
    """It saves `_is_wanted` most of the work."""
    if wanted.key:
        return "source = ? AND id = ?", wanted.key
    cuts = "WHEN {find}(topic, ?) = 1 THEN substr(topic, length(?) + 1) "
    condition, values = wanted.words.candidates(
        f"(CASE {cuts * len(prefixes)}ELSE topic END)" if prefixes
        else "topic",
        *(each for prefix in prefixes for each in (prefix, prefix)))
    if wanted.has_period and place.arrival != "NULL":
        period = f"{place.arrival} BETWEEN ? AND ?"
        values = *values, wanted.from_ms, wanted.until_ms
        if not wanted.by_arrival:
            start = os.path.commonprefix(
                [_iso(wanted.from_ms), _iso(wanted.until_ms)])
            period += f" OR {TEXT} LIKE ? OR {TEXT} NOT LIKE ?"
            values = *values, TIME.format(start), OWN_TIME
        condition += f" AND ({period})"
    return condition, values


def _iso(time_ms: int) -> str:
    time_ms = min(max(time_ms, 0), LAST_MS)
    return f"{datetime.fromtimestamp(time_ms // 1000, UTC):%FT%T}"


def _is_wanted(row: Record, wanted: Filter) -> bool:
    """A message whose own time is missing or doubtful also counts at its
    arrival. One without any time is never hidden."""
    if wanted.hides_replies and row["command"]:
        return False
    times = [row["received_ms"]]
    if row["time_ms"] is not None and not (wanted.by_arrival and times[0]):
        times = [row["time_ms"], *times * row["is_doubtful"]]
    return any(
        not isinstance(ms, int) or wanted.from_ms <= ms <= wanted.until_ms
        for ms in times)


def _message(place: Place, row: Row) -> Record:
    record = dict(zip(MESSAGE, row))
    given = Message("", "", _attributes(record.pop("attributes")), b"")
    made = given.time
    return record | {
        "state": place.state, "id": given.id, "source": given.source,
        "command": given.attributes.get("causationid"),
        "time_ms": made and round(made.timestamp() * 1000),
        "is_doubtful": given.time_quality not in (None, "server")}


def _attributes(text: str | None) -> dict[str, str]:
    """An application can have changed the row."""
    try:
        return {name: value for name, value in json.loads(text or "{}").items()
                if isinstance(value, str)}
    except (ValueError, AttributeError, RecursionError):
        return {}
