# SPDX-License-Identifier: MIT
"""Finds gateways by a part of their name, and messages and commands by their
id. Call each function inside a transaction.

No index has the ids of messages. But postbag_id has a digest of each id with
its gateway and source, even if a handler has taken the message. So a search
tries each gateway with its default source. For other sources, and for ids that
are spelled differently, it reads the newest rows.
"""
import json
import uuid
from typing import NamedTuple

from ..db.database import Database, Row, json_array
from ..db.sqlite import Sqlite
from ..model import DEFAULT_CONSUMER, Message
from . import history, ids, messages
from .commands.listing import FLEET_MARK
from .messages import SOURCE
from .overview import Record
from .words import Words, escaped, fold, is_unusual, readings

NEWEST_ROWS = 20_000
STEP_GATEWAYS = 2000
MOST = 50
FEW_NAMES = 11
MAY_BE_ENCODED = """name COLLATE "C" ~ '[^A-Za-z0-9._-]'"""
# The sources of status_view.GATEWAYS, each with its column for the name.
REGISTERED = ("name FROM postbag_gateway WHERE",)
MENTIONED = ("gateway FROM postbag_command WHERE state = 'waiting' AND",
             "gateway FROM postbag_command WHERE state = 'unknown' AND",
             "gateway FROM postbag_dead WHERE",
             "gateway FROM postbag_consumer_dead WHERE",
             "gateway FROM postbag_postponed WHERE")
# This is ids.digest for each gateway. PostgreSQL sorts the array, and so reads
# each page of the index at most once.
PROBE = f"""SELECT name FROM postbag_gateway WHERE number IN (
  SELECT gateway FROM postbag_id WHERE digest = ANY(ARRAY(
    SELECT CAST(encode(substr(sha256(name || ? || name || ?), 1, 16), 'hex')
      AS uuid)
    FROM (SELECT convert_to(name, 'UTF8') AS name FROM postbag_gateway
      LIMIT ?) AS names))) LIMIT {MOST}"""


class Names(NamedTuple):
    """The gateways whose name matches."""
    found: int  # counts at most to FEW_NAMES for each source
    condition: str  # for a column `gateway`
    values: Row
    exact: str | None


class Key(NamedTuple):
    """What identifies a message."""
    gateway: str
    source: str
    id: str


def names(db: Database, words: Words, sources: tuple[str, ...]) -> Names:
    """It counts only the names in these sources, such as REGISTERED."""
    unusual: list[str] = []
    shortest: list[str] = []
    for each in sources:
        column = each.split()[0]
        unusual += dict.fromkeys(words.select(_unusual_names(db, each)))
        condition, values = words.in_ascii(column)
        shortest += [name for name, in db.run(
            f"SELECT {each} {condition} ORDER BY length({column})"
            f" LIMIT {FEW_NAMES}", *values)]
    condition, values = words.in_ascii("gateway")
    found = shortest + unusual
    if len(found) < FEW_NAMES:  # SQLite moves no subquery into a view.
        condition = f"({condition}{' OR gateway = ?' * len(unusual)})"
        values = *values, *unusual
    elif unusual:
        condition = f"({condition} OR gateway {{among_many}})"
        values = *values, json_array(unusual)
    exact = words.typed if words.typed in found else next(
        (name for name in sorted(found, key=len)[:FEW_NAMES]
         if fold(str(name)) == words.folded), None)
    return Names(len(found), condition, values, exact)


def _unusual_names(db: Database, source: str) -> list[str]:
    """One array is much quicker to fetch than a row for each name."""
    column = source.split()[0]
    (array,), = db.run(
        f"SELECT CAST({{json_agg}}(CAST({column} AS text)) AS text)"
        f" FROM (SELECT {source} {is_unusual(column)}) AS names")
    if isinstance(array, bytes):  # SQLite can hold text that is not UTF-8.
        array = array.decode(errors="replace")
    return list(json.loads(array or "[]"))


def is_reported(db: Database, problem: str) -> bool:
    """Whether the problems in some gateway's last report have this text."""
    return bool(db.run("SELECT 1 FROM postbag_gateway"
                       " WHERE {find}(problems, ?) > 0 LIMIT 1", problem))


def is_uuid(typed: str) -> bool:
    """Whether this can be an id that Postbag has given to a message."""
    return _as_uuid(typed) is not None


def is_same_id(typed: str, id_: object) -> bool:
    """Letter case and signs matter, except in a UUID."""
    return typed == id_ or (is_uuid(typed)
                            and _as_uuid(typed) == _as_uuid(str(id_)))


def _as_uuid(typed: str) -> str | None:
    return messages.usual_spelling("".join(readings(fold(typed))[-1].split()))


def spellings(typed: str) -> list[str]:
    """The ids that someone who has typed this most likely means."""
    usual = _as_uuid(typed)
    return list(dict.fromkeys(filter(None, (
        usual, *(form for each in readings(typed)
                 for form in (each, fold(each), each.upper())),
        usual and uuid.UUID(usual).hex))))


def commands(db: Database, typed: str) -> list[Record]:
    """The commands with one of the id's likely spellings."""
    found = history.commands(
        db, "id {among}", json_array(map(db.storable, spellings(typed))))
    return [each for each in found if each["id"] == typed] or found


def similar_commands(db: Database, typed: str,
                     is_thorough: bool) -> list[Record]:
    """The commands with any spelling of the id, and those that the fleet has
    got under it."""
    folded = fold(typed)
    start = escaped(folded) if folded.isascii() else ""
    return [each for each in history.commands(
        db, f"{_newest('postbag_command', is_thorough)}"
        " AND (id {like} ? ESCAPE '!' OR id {like} ? ESCAPE '!'"
        f" OR {is_unusual('id')}) ORDER BY number + 0 DESC"
        f" LIMIT {STEP_GATEWAYS}", start, f"{start}{FLEET_MARK}%")
        if folded in (fold(str(each["id"])),
                      fold(str(each["id"])).rpartition(FLEET_MARK)[0])]


def command_names(db: Database) -> list[str]:
    """Some names that the fleet's newest commands have."""
    return [str(name) for name, in db.run(
        "SELECT DISTINCT name FROM postbag_command"
        f" WHERE {_newest('postbag_command', False)} LIMIT {STEP_GATEWAYS}")]


def fleet_messages(db: Database, typed: str, is_thorough: bool) -> list[Key]:
    """The messages with this id. Unless `is_thorough`, only a UUID is worth
    asking for each gateway of a large fleet."""
    if found := _in_tables(db, typed, False):
        return found
    is_usual = is_uuid(typed)
    most = history.NEWEST if is_usual or is_thorough else STEP_GATEWAYS
    for id_ in spellings(typed)[:1 if is_usual else 2]:
        for consumer in _consumers(db, is_thorough):
            if found := _probe(db, id_, ids.scope(consumer), most):
                return found
    return _in_tables(db, typed, True) if is_thorough else []


def gateway_message(db: Database, gateway: str, typed: str,
                    source: str | None = None) -> Key | None:
    """Finds the source and the spelling of a message that this gateway has
    sent, if the server remembers its id."""
    sources = [source] if source is not None else [
        *messages.default_sources(gateway), "",
        *(last["source"] for last in messages.newest(db, gateway, 1))]
    scopes = list(map(ids.scope, _consumers(db, True)))
    return next(iter(_known(db, [
        (Key(gateway, each, id_), scope) for id_ in spellings(typed)
        for each in sources for scope in scopes])), None)


def is_small(db: Database) -> bool:
    """Whether a search that is not thorough has covered everything."""
    tables = {"postbag_command": NEWEST_ROWS, "postbag_gateway": STEP_GATEWAYS,
              **{each.table: NEWEST_ROWS for each in history.PLACES.values()}}
    return not any(db.run(
        f"SELECT 1 WHERE (SELECT max(number) FROM {table})"
        f" - (SELECT min(number) FROM {table}) >= {most}")
        for table, most in tables.items())


def _newest(table: str, is_thorough: bool) -> str:
    return "true" if is_thorough else (
        f"number BETWEEN (SELECT max(number) - {NEWEST_ROWS} FROM {table})"
        f" AND (SELECT max(number) FROM {table})")


def _consumers(db: Database, is_thorough: bool) -> list[str]:
    """Each consumer gets every message, so the one that has run the longest
    knows the most ids."""
    found = [name for name, in db.run(
        "SELECT name FROM postbag_consumer ORDER BY started_ms, name")]
    if is_thorough or is_small(db):
        return list(dict.fromkeys([*found, DEFAULT_CONSUMER, *(
            name for name, in db.run("SELECT consumer FROM postbag_setup"))]))
    return found[:1] or [DEFAULT_CONSUMER]


def _in_tables(db: Database, typed: str, is_thorough: bool) -> list[Key]:
    wanted = {fold(each) for each in spellings(typed)}
    id_ = spellings(typed)[0]
    found = []
    for place in history.PLACES.values():
        rows = f"{place.table} WHERE {_newest(place.table, is_thorough)}"
        if place.state == "stored":
            found += [Key(*row) for row in db.run(
                f"SELECT gateway, source, id FROM {rows} AND id {{like}} ?"
                f" ESCAPE '!' LIMIT {MOST}", escaped(db.storable(id_)))]
            continue
        member = escaped(json.dumps({"id": id_})[1:-1])
        for gateway, text in db.run(
                f"SELECT gateway, {history.TEXT} FROM {rows} AND"
                f" {history.TEXT} {{like}} ? ESCAPE '!' AND length("
                f"{history.TEXT}) <= {history.MAX_ATTRIBUTES} LIMIT {MOST}",
                f"%{member}%"):
            given = Message(gateway, "", json.loads(text), b"")
            found.append(Key(gateway, given.source, given.id or ""))
    return [key for key in dict.fromkeys(found) if fold(key.id) in wanted]


def _probe(db: Database, id_: str, ending: str, most: int) -> list[Key]:
    """The gateways that have sent this id with their default source."""
    rest, first = "true", 0
    if not isinstance(db, Sqlite):
        if found := [Key(name, SOURCE + name, id_) for name, in db.run(
                PROBE, f"\0{SOURCE}".encode(), f"\0{id_}{ending}".encode(),
                most)]:
            return found
        rest, first = MAY_BE_ENCODED, 1  # Only the encoded source is left.
    rows = db.run(f"SELECT name FROM postbag_gateway WHERE {rest} LIMIT ?",
                  most)
    for start in range(0, len(rows), STEP_GATEWAYS):
        if found := _known(db, [
                (Key(name, source, id_), ending)
                for name, in rows[start:start + STEP_GATEWAYS]
                for source in messages.default_sources(str(name))[first:]]):
            return found[:MOST]
    return []


def _known(db: Database, scoped: list[tuple[Key, str]]) -> list[Key]:
    """The keys whose id is remembered. Each comes with a consumer's scope."""
    keys = {ids.digest(Message(key.gateway, "", {
        "source": key.source, "id": key.id}, b""), ending): key
        for key, ending in scoped}
    return [keys[digest] for digest, in db.run(
        "SELECT value->>0 FROM {rows} WHERE (SELECT true FROM postbag_id"
        " WHERE digest = (value->>0){as_digest})",
        json_array([each] for each in keys))]
