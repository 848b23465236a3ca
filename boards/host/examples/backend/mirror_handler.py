#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Keeps the copies of the tables that gateways send with mirror.py.

    mirror_handler.py TABLE COPY   prints the SQL that creates a table's copy
    postbag-backend run ... --consumer mirror --handler mirror_handler:handle

A message is a JSON object on gw/NAME/mirror.  It has `table`, `series` (its
id, and then those that it replaces), its `number` within the series, a growing
`version`, and one of these:

- `key` and `columns`, which are lists of names, and the values in `rows`;
- `key`, and the keys' values in `deleted`;
- `problem`, and `swept`, which says that all rows have been sent.

The command `mirror` names a `series` that cannot keep the copy right. If that
is the gateway's present series, it starts a new one, with all rows.

Nothing from a gateway becomes a part of an SQL statement.
"""
import hashlib
import json
import re
import sqlite3
import sys
import time
from typing import Any

from postbag_backend import Message

# A stored version has its series' rank above the gateway's version, so a new
# series replaces the old ones whatever the gateway's clock says.
VERSION_BITS = 44
LONGEST_KEY = 500  # PostgreSQL cannot index long texts, so they are hashed.
SCHEMA = """BEGIN;
CREATE TABLE IF NOT EXISTS mirror_copy(
    name text PRIMARY KEY, copy text NOT NULL);
CREATE TABLE IF NOT EXISTS mirror_series(
    gateway text, name text, id text, rank bigint NOT NULL,
    newest bigint NOT NULL DEFAULT 0,
    highest bigint NOT NULL DEFAULT 0, received bigint NOT NULL DEFAULT 0,
    reported bigint NOT NULL DEFAULT 0, problem text, swept_ms bigint,
    is_complete boolean NOT NULL DEFAULT false,
    PRIMARY KEY (gateway, name, id));
CREATE TABLE IF NOT EXISTS mirror_status(
    gateway text, name text, problem text, missing bigint, swept_ms bigint,
    PRIMARY KEY (gateway, name));
CREATE TABLE "{copy}"(
    gateway text, key text, data json, version bigint NOT NULL,
    deleted_version bigint NOT NULL,
    deleted boolean GENERATED ALWAYS AS (deleted_version > version) STORED,
    PRIMARY KEY (gateway, key));
INSERT INTO mirror_copy VALUES ('{name}', '{copy}');
COMMIT;"""
SERIES = "gateway = ? AND name = ? AND id = ?"


def run(db: Any, sql: str, *values: object) -> Any:
    """Runs a statement on SQLite or PostgreSQL."""
    is_sqlite = isinstance(db, sqlite3.Connection)
    return db.execute(sql if is_sqlite else sql.replace("?", "%s"), values)


def to_json(names: list[str], values: list[object]) -> str:
    text = json.dumps(dict(zip(names, values, strict=True)), allow_nan=False,
                      ensure_ascii=False, separators=(",", ":"))
    if r"\u0000" in text.replace(r"\\", ""):  # It would fail later queries.
        raise ValueError("a text has a NUL")
    return text


def key_text(names: list[str], values: list[object]) -> str:
    data = to_json(names, values).encode()
    return (data.decode() if len(data) <= LONGEST_KEY
            else hashlib.sha256(data).hexdigest())


def ask_to_replace(db: Any, gateway: str, series: str) -> None:
    key, payload = f"mirror {series}", to_json(["series"], [series]).encode()
    run(db, "INSERT INTO postbag_command(gateway, name, key, payload)"
        " SELECT ?, 'mirror', ?, ? WHERE NOT EXISTS (SELECT 1 FROM"
        " postbag_command WHERE gateway = ? AND key = ? AND"
        " state = 'waiting')", gateway, key, payload, gateway, key)


def rank_series(db: Any, gateway: str, name: str,
                ids: list[str]) -> tuple[int, int]:
    """Returns the rank of the series `ids[0]`, and the highest rank of a
    complete series.  An unknown series counts as the newest.  It may only be
    late, so the gateway must replace an outranked one if it still uses it."""
    known = run(db, "SELECT id, rank, is_complete FROM mirror_series WHERE"
                " gateway = ? AND name = ? ORDER BY rank", gateway,
                name).fetchall()
    ranks = {row[0]: row[1] for row in known}
    top = known[-1][0] if known else ids[0]
    if ids[0] in ranks and ids[0] != top:
        ask_to_replace(db, gateway, ids[0])
    elif top not in ids:
        ask_to_replace(db, gateway, top)
    for each in [] if ids[0] in ranks else reversed(ids[:4]):
        if each not in ranks:
            ranks[each] = len(ranks) + 1
            run(db, "INSERT INTO mirror_series(gateway, name, id, rank)"
                " VALUES (?, ?, ?, ?)", gateway, name, each, ranks[each])
    return ranks[ids[0]], max([0, *(row[1] for row in known if row[2])])


def count(db: Any, series: tuple[str, str, str], number: int,
          version: int) -> None:
    """A series has each number once, and its versions grow with its numbers.
    Otherwise the gateway was restored unnoticed, as from a disk image."""
    received, highest, newest = run(
        db, "SELECT received, highest, newest FROM mirror_series"
        f" WHERE {SERIES}", *series).fetchone()
    if (number <= highest <= received or number == highest
            or (number > highest) != (version > newest)):
        ask_to_replace(db, series[0], series[2])
    run(db, "UPDATE mirror_series SET received = ?, highest = ?, newest = ?"
        f" WHERE {SERIES}", received + 1, max(highest, number),
        max(newest, version), *series)


def write_rows(db: Any, copy: str, gateway: str, body: dict[str, Any],
               version: int, floor: int) -> None:
    """Values and deletions have their own versions, so order is irrelevant."""
    rows, key = [], body["key"]
    for values in body.get("rows", ()):
        row = dict(zip(body["columns"], values, strict=True))
        used = [name for name in row if row[name] is not None]
        rows.append((key_text(key, [row.get(name) for name in key]),
                     to_json(used, [row[name] for name in used]), version,
                     floor))
    deletions = [(key_text(key, values), None, 0, version)
                 for values in body.get("deleted", ())]
    for changes, update, column in (
            (rows, "data = excluded.data,", "version"),
            (deletions, "", "deleted_version")):
        if changes:
            run(db, f'INSERT INTO "{copy}" AS kept(gateway, key, data,'
                " version, deleted_version) VALUES"
                + ",".join([" (?, ?, ?, ?, ?)"] * len(changes))
                + f" ON CONFLICT (gateway, key) DO UPDATE SET {update}"
                f" {column} = excluded.{column}"
                f" WHERE excluded.{column} > kept.{column}",
                *(value for row in changes for value in (gateway, *row)))


def handle(db: Any, message: Message) -> None:
    """Ignores other topics.  Your own handler can call this too."""
    if message.topic != f"gw/{message.gateway}/mirror":
        return
    gateway, body = message.gateway, json.loads(message.payload)
    name, number, version = body["table"], body["number"], body["version"]
    if not (type(number) is type(version) is int
            and 0 < number <= version < 1 << VERSION_BITS):
        raise ValueError("the number or version is out of range")
    if not all(re.fullmatch("[0-9a-f]{12}", each) for each in body["series"]):
        raise ValueError("a series' id is malformed")
    found = run(db, "SELECT copy FROM mirror_copy WHERE name = ?",
                name).fetchone()
    if not found:
        raise LookupError(f"the table {name!r} has no copy: create one with"
                          " mirror_handler.py, and run `dead retry`")
    if not isinstance(db, sqlite3.Connection):  # Shared workers take turns.
        run(db, "SELECT pg_advisory_xact_lock(hashtextextended(?, 0))",
            f"mirror {gateway}")
    rank, complete_rank = rank_series(db, gateway, name, body["series"])
    series = gateway, name, body["series"][0]
    if "key" in body:
        write_rows(db, found[0], gateway, body, rank << VERSION_BITS | version,
                   complete_rank << VERSION_BITS)
    else:
        run(db, "UPDATE mirror_series SET problem = ?, reported = ?"
            f" WHERE {SERIES} AND reported < ?", body["problem"], version,
            *series, version)
        run(db, f"UPDATE mirror_series SET swept_ms = ? WHERE {SERIES} AND ?",
            int(time.time() * 1000), *series, bool(body["swept"]))
    count(db, series, number, version)
    # Once a series has brought all rows, those of earlier ones are gone.
    if run(db, f"UPDATE mirror_series SET is_complete = true WHERE {SERIES}"
           " AND NOT is_complete AND swept_ms IS NOT NULL"
           " AND received >= highest", *series).rowcount:
        floor = rank << VERSION_BITS
        run(db, f'UPDATE "{found[0]}" SET deleted_version = ? WHERE'
            " gateway = ? AND version < ? AND deleted_version < ?", floor,
            gateway, floor, floor)
    run(db, "INSERT INTO mirror_status SELECT gateway, name, problem,"
        " highest - received, swept_ms FROM mirror_series WHERE gateway = ?"
        " AND name = ? ORDER BY rank DESC LIMIT 1 ON CONFLICT (gateway, name)"
        " DO UPDATE SET problem = excluded.problem,"
        " missing = excluded.missing, swept_ms = excluded.swept_ms",
        gateway, name)


def schema(name: str, copy: str) -> str:
    """The SQL fails if the table has a copy, or the copy's name is taken."""
    if not re.fullmatch("[a-z][a-z0-9_]{0,62}", copy):
        raise ValueError("COPY must be a letter and up to 62 more letters,"
                         " digits or _, in lower case")
    return SCHEMA.format(name=name.replace("'", "''"), copy=copy)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: mirror_handler.py TABLE COPY")
    try:
        print(schema(*sys.argv[1:]))
    except ValueError as error:
        sys.exit(str(error))
