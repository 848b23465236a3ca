#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Mirror tables of another program's SQLite database, which is only read.

Run this from cron or a timer.  It exits with 75 if rows must wait for room in
the outbox, and with 1 if a table or row cannot be mirrored.
"""
# Postbag's database has a hash of each row that was put.  A row whose hash
# differs is put again, and its hash is stored in the same transaction.  When
# the hashes cannot be trusted, as after a restore, the table starts a new
# *series* without any.  The server lets a series replace the earlier ones.
# backend/mirror_handler.py describes the messages.
import argparse
import base64
import collections
import contextlib
import fcntl
import hashlib
import json
import math
import os
import re
import sqlite3
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import postbag

PAGE = 256  # rows in one read
PAUSE_S = 0.002  # between reads, which can delay the program's commits
MESSAGE_BYTES = 16_000  # unless one row needs more
BACKLOG_BYTES = 2_000_000  # at which all but the newest rows wait
NOT_PLAIN = re.compile("[\0\udc80-\udcff]")  # NUL, or bytes that are not UTF-8
SCHEMA = """
CREATE TABLE IF NOT EXISTS mirror_table(
    id INTEGER PRIMARY KEY, name TEXT UNIQUE, arguments TEXT, key TEXT,
    series TEXT, number INTEGER, version INTEGER, slots INTEGER,
    swept_s INTEGER, reported_day INTEGER, problem TEXT, place TEXT) STRICT;
CREATE TABLE IF NOT EXISTS mirror_row(
    table_id INTEGER, key TEXT, slot INTEGER, hash BLOB,
    PRIMARY KEY (table_id, key)) STRICT, WITHOUT ROWID"""
Row = tuple[Any, ...]
to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


class Problem(Exception):
    """A table cannot be mirrored.  The script reports this to the server."""


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def tagged(value: object) -> object:
    """Wraps the values that JSON or PostgreSQL would refuse."""
    if isinstance(value, bytes):
        return {"base64": base64.b64encode(value).decode()}
    if isinstance(value, str) and NOT_PLAIN.search(value):
        data = value.encode(errors="surrogateescape")
        return {"text_base64": base64.b64encode(data).decode()}
    if isinstance(value, float) and math.isinf(value):
        return {"real": str(value)}
    return value


def open_source(path: Path, own: str) -> sqlite3.Connection:
    """As another user, we could create WAL files that lock the program out.
    Postbag's `own` database is already open, and a close would end its locks.
    """
    try:
        owner = path.stat().st_uid
        if os.geteuid() not in (0, owner) and not path.samefile(own):
            with path.open("rb") as file:
                if file.read(19)[18:] == b"\2":
                    raise Problem(f"{path} is in WAL mode, so run the script"
                                  " as its owner")
        db = sqlite3.connect(path.as_uri() + "?mode=ro", uri=True)
    except (OSError, sqlite3.Error) as error:
        raise Problem(f"cannot open {path}: {error}") from error
    db.text_factory = lambda data: data.decode(errors="surrogateescape")
    return db


class Source:
    """One table of the program.  It is locked only during a query."""

    def __init__(self, db: sqlite3.Connection, table: str, key: list[str],
                 omitted: list[str], max_payload: int) -> None:
        self.db = db
        # In another case, the name would escape its stored --omit.
        kind = self.query("SELECT wr FROM pragma_table_list(?)"
                          " WHERE name = ? AND type <> 'view'", table, table)
        if not kind:
            raise Problem("no such table (case matters)")
        columns = self.query("SELECT name, pk FROM pragma_table_xinfo(?)"
                             " WHERE hidden <> 1 ORDER BY pk", table)
        names = [name for name, _ in columns]
        rowid = [name for name in ("rowid", "_rowid_", "oid")
                 if name not in map(str.lower, names)][:1]
        # A misspelled or renamed column must not leak.
        if unknown := {*key} - {*names, *rowid} | {*omitted} - {*names}:
            raise Problem(f"no such column: {min(unknown)}")
        self.key = key or [name for name, pk in columns if pk] or rowid
        if {*self.key} & {*omitted}:
            raise Problem("a column of the key cannot be omitted")
        self.columns = [*self.key, *sorted({*names} - {*self.key, *omitted})]
        # Pages follow the order of storage, which is unique and indexed.
        self.order = [(name, "BINARY", False) for name in rowid]
        if kind == [(1,)]:  # WITHOUT ROWID
            self.order = self.query(
                'SELECT c.name, c.coll, c."desc" FROM pragma_index_list(?) i,'
                " pragma_index_xinfo(i.name) c WHERE i.origin = 'pk' AND c.key"
                " ORDER BY c.seqno", table)
        if not self.order:
            raise Problem("columns hide all three names of the rowid")
        # A huge value cannot be sent, so it is not loaded either.
        values = [f"iif(length(t.{name}) > {max_payload},"
                  f" zeroblob({max_payload}), t.{name})"
                  for name in map(quoted, self.columns)]
        values += [f"t.{quoted(name)}" for name, _, _ in self.order]
        self.select = f"SELECT {', '.join(values)} FROM {quoted(table)} AS t"

    def query(self, sql: str, *values: object) -> list[Row]:
        try:
            return self.db.execute(sql, values).fetchall()
        except (sqlite3.Error, UnicodeError) as error:
            raise Problem(f"cannot read: {error}") from error

    def read_before(self, place: Row, count: int) -> list[Row]:
        """Reads the rows that differ from `place` first in its last value."""
        conditions, ordering, values = ["1"], [], []
        for index, (name, collation, is_descending) in enumerate(self.order):
            column = f"t.{quoted(name)} COLLATE {quoted(collation)}"
            if index >= len(place) - 1:
                ordering.append(column + ("" if is_descending else " DESC"))
            if index < len(place):
                value, mark = place[index], "?"
                if isinstance(value, str) and re.search("[\udc80-\udcff]",
                                                        value):
                    value = value.encode(errors="surrogateescape")
                    mark = "(? || '')"  # binds the bytes as text
                sign = ("=" if index < len(place) - 1
                        else ">" if is_descending else "<")
                conditions.append(f"{column} {sign} {mark}")
                values.append(value)
        return self.query(f"{self.select} WHERE {' AND '.join(conditions)}"
                          f" ORDER BY {', '.join(ordering)} LIMIT {count}",
                          *values)

    def pages(self, start: str | None) -> Iterator[tuple[list[Row], str]]:
        """Yields the rows from the last to the first, and with each page its
        place.  A later call can go on from there, with that as `start`."""
        width = len(self.columns)
        place = json.loads(start or "[]", object_hook=lambda blob:
                           bytes.fromhex(blob["hex"]))[:len(self.order)]
        while True:
            page: list[Row] = []
            for depth in range(len(place), 0, -1) or [0]:
                page += self.read_before(place[:depth], PAGE - len(page))
            if page:
                place = page[-1][width:]
                yield ([row[:width] for row in page], json.dumps(
                    place, default=lambda blob: {"hex": blob.hex()}))
            if len(page) < PAGE:
                return
            time.sleep(PAUSE_S)

    def key_of(self, row: Row) -> str:
        return to_json([tagged(value) for value in row[:len(self.key)]])

    def hash_of(self, row: Row) -> bytes:
        """Ignores NULLs, so that a new column resends nothing."""
        pairs = [pair for pair in zip(self.columns, row, strict=True)
                 if pair[1] is not None]
        return hashlib.blake2b(ascii(pairs).encode(), digest_size=8).digest()

    def members(self, rows: list[Row]) -> dict[str, object]:
        """A message leaves out the columns that are NULL in all its rows."""
        used = [index for index in range(len(self.columns))
                if any(row[index] is not None for row in rows)]
        return {"columns": [self.columns[index] for index in used],
                "rows": [[tagged(row[index]) for index in used]
                         for row in rows]}


class Outbox:
    """Postbag's database, and the file DB-mirror.  That file is the lock of a
    run, and holds the newest version, so that it reveals a restore."""

    def __init__(self, name: str, path: str) -> None:
        self.topic, self.path = f"gw/{name}/mirror", path
        self.db = postbag.connect(path)
        self.witness = os.open(os.path.realpath(path) + "-mirror",
                               os.O_RDWR | os.O_CREAT, 0o660)
        fcntl.flock(self.witness, fcntl.LOCK_EX)
        for statement in SCHEMA.split(";"):
            self.db.execute(statement)
        self.options = dict(
            self.db.execute("SELECT key, value FROM outbox_meta"))
        self.max_payload: int = self.options["max_payload"]
        self.room = 0.0
        self.version = self.stored_version()
        text = os.pread(self.witness, 20, 0)
        self.noted = int(text) if text.isdigit() else -1
        if not 0 <= self.noted <= self.version:
            with self.transaction():
                self.db.execute("UPDATE mirror_table SET key = NULL")
        self.note_version()  # A kill can have left the file behind.

    def stored_version(self) -> int:
        return int(self.db.execute(
            "SELECT ifnull(max(version), 0) FROM mirror_table").fetchone()[0])

    def note_version(self) -> None:
        if self.version > self.noted:
            os.pwrite(self.witness, b"%020d" % self.version, 0)
            os.fdatasync(self.witness)
            self.noted = self.version

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        with postbag.transaction(self.db):
            if self.stored_version() != self.version:
                raise postbag.Error("the database was restored during the run")
            yield
            version = self.stored_version()
        self.version = version
        self.note_version()

    def void_series(self, command: postbag.Command) -> str:
        """The server asks for this after a restore that we have missed."""
        match command.arguments():
            case {"series": str(series)}:
                self.db.execute("UPDATE mirror_table SET key = NULL"
                                " WHERE substr(series, 1, 12) = ?", (series,))
                return ""
        raise postbag.Reject("the command names no series")

    def check_options(self) -> None:
        """The hashes would hide the loss of a message, or a restore."""
        if self.options["schema_version"] < 2:
            raise Problem("receipts are off: start the relay with them")
        if self.options.get("overflow") == "drop_oldest":
            raise Problem("messages can be dropped: set overflow = reject")
        if not any("mirror" in json.loads(value)
                   for key, value in self.options.items()
                   if key.startswith("consumers/")):
            raise Problem("start the relay with the section [consumer mirror]")

    def check_room(self) -> None:
        """Keeps a backfill from crowding out other messages."""
        if self.room <= 0:
            waiting, = self.db.execute(
                "SELECT total(length(payload)) FROM outbox WHERE topic = ? AND"
                " seq > (SELECT min(acked) FROM outbox_cursor WHERE lane = 0)",
                (self.topic,)).fetchone()
            limit = self.options.get("max_bytes") or math.inf
            self.room = min(BACKLOG_BYTES, limit / 4) - waiting
        if self.room <= 0:
            raise postbag.OutboxFull("the other rows wait for the relay")

    def put(self, payload: str) -> None:
        postbag.put(self.db, self.topic, payload,
                    content_type="application/json")
        self.room -= len(payload)


class State(NamedTuple):
    """A row of mirror_table."""
    id: int
    name: str
    arguments: str = ""  # the source, --key and --omit that were accepted
    key: str | None = None  # with the topic, or None if the hashes are void
    series: str = ""  # its id, followed by those of the series before it
    number: int = 0  # of the last message in the series
    version: int = 0
    slots: int = 0  # the number of slots that rows have got
    swept_s: int | None = None  # None makes a sweep due
    reported_day: int | None = None
    problem: str | None = None
    place: str | None = None  # where an interrupted backfill goes on


class Seen:
    """The rows that a scan has met, as one bit for each row's slot."""

    def __init__(self) -> None:
        self.words: dict[int, int] = collections.defaultdict(int)

    def add(self, slot: int) -> None:
        self.words[slot // 1024] |= 1 << slot % 1024

    def __contains__(self, slot: int) -> bool:
        return bool(self.words.get(slot // 1024, 0) >> slot % 1024 & 1)

    def __len__(self) -> int:
        return sum(word.bit_count() for word in self.words.values())


class Change(NamedTuple):
    """A row to send.  A deleted one has neither hash nor values."""
    key: str
    slot: int
    hash: bytes = b""
    row: Row = ()


class Series:
    """Writes one table's messages, hashes and state."""

    def __init__(self, outbox: Outbox, name: str) -> None:
        self.outbox, self.db = outbox, outbox.db
        states = {row[1]: State(*row)
                  for row in self.db.execute("SELECT * FROM mirror_table")}
        self.state = states.get(name) or State(len(states), name)

    def save(self, payload: str = "", changes: Sequence[Change] = (),
             **fields: Any) -> None:
        """Commits a message, its rows' hashes and new fields of the state."""
        state = self.state._replace(**fields)
        if state == self.state:
            return
        with self.outbox.transaction():
            if payload:
                self.outbox.put(payload)
            self.db.executemany(
                "REPLACE INTO mirror_row VALUES (?, ?, ?, ?)",
                [(state.id, *each[:3]) for each in changes if each.row])
            self.db.executemany(
                "DELETE FROM mirror_row WHERE table_id = ? AND key = ?",
                [(state.id, each.key) for each in changes if not each.row])
            self.db.execute("REPLACE INTO mirror_table VALUES"
                            f" ({', '.join('?' * len(state))})", state)
        self.state = state

    def restart(self) -> None:
        """Forgets the hashes, in short transactions, and takes a new id."""
        self.save(key=None)
        while self.db.execute(
                "DELETE FROM mirror_row WHERE table_id = ? AND key IN (SELECT"
                " key FROM mirror_row WHERE table_id = ? LIMIT 4096)",
                (self.state.id, self.state.id)).rowcount:
            time.sleep(PAUSE_S)
        ids = [os.urandom(6).hex(), *self.state.series.split()[:3]]
        self.save(key="", series=" ".join(ids), number=0, slots=0,
                  swept_s=None, reported_day=None, problem=None, place=None)

    def accept(self, arguments: str, may_change: bool) -> None:
        """A run by hand that forgets an option must not leak a column."""
        if self.state.arguments == arguments:
            return
        if self.state.arguments and not may_change:
            raise Problem("the source, --key or --omit differs: add --change,"
                          " or --prefix for a second source. They were "
                          + self.state.arguments)
        self.save(arguments=arguments, swept_s=None, place=None)

    def put(self, members: dict[str, object], changes: Sequence[Change] = (),
            **fields: Any) -> bool:
        """Puts the next message, unless it is too large."""
        number = self.state.number + 1
        # The clock helps the server to notice a restore of DB-mirror too.
        version = max(self.outbox.noted + 1, int(time.time() * 1000))
        payload = to_json({
            "table": self.state.name, "series": self.state.series.split(),
            "number": number, "version": version, **members})
        size = len(payload.encode())
        if size > self.outbox.max_payload or (
                size > MESSAGE_BYTES and len(changes) > 1):
            return False
        slots = max([self.state.slots, *(each.slot + 1 for each in changes)])
        self.save(payload, changes, number=number, version=version,
                  slots=slots, **fields)
        return True

    def report(self, problem: str | None, swept_s: int | None,
               is_swept: bool = False) -> None:
        """Tells the server when the problem changes, and of a sweep a day."""
        day = self.state.reported_day
        if is_swept:
            day = int(time.time() // 86400)
        if (problem, day) != (self.state.problem, self.state.reported_day):
            self.put({"problem": problem, "swept": is_swept}, problem=problem,
                     reported_day=day, swept_s=swept_s)
        self.save(swept_s=swept_s)

    def hashes(self, keys: list[str]) -> dict[str, tuple[int, bytes]]:
        return {key: (slot, digest) for key, slot, digest in self.db.execute(
            "SELECT key, slot, hash FROM mirror_row WHERE table_id = ? AND key"
            f" IN ({', '.join('?' * len(keys))})", (self.state.id, *keys))}

    def count(self) -> int:
        return int(self.db.execute(
            "SELECT count(*) FROM mirror_row WHERE table_id = ?",
            (self.state.id,)).fetchone()[0])

    def pages(self) -> Iterator[list[tuple[str, int]]]:
        """Yields the keys and slots of all rows that were put."""
        after = ""
        while page := self.db.execute(
                "SELECT key, slot FROM mirror_row WHERE table_id = ? AND"
                " key > ? ORDER BY key LIMIT ?",
                (self.state.id, after, PAGE)).fetchall():
            yield page
            after = page[-1][0]


class Mirror:
    """Compares a table with its hashes, and sends the differences."""

    def __init__(self, source: Source, series: Series) -> None:
        self.source, self.series = source, series
        self.problem: str | None = None  # the first row that cannot be sent

    def skip(self, key: str, why: str) -> None:
        self.problem = self.problem or f"the row {key:.100} {why}"

    def send(self, changes: list[Change], **fields: Any) -> list[Change]:
        """Returns the changes that fit into messages."""
        members = (self.source.members([each.row for each in changes])
                   if changes[0].row else
                   {"deleted": [json.loads(each.key) for each in changes]})
        if self.series.put({"key": self.source.key, **members}, changes,
                           **fields):
            return changes
        if half := len(changes) // 2:
            return (self.send(changes[:half], **fields)
                    + self.send(changes[half:], **fields))
        self.skip(changes[0].key, "exceeds max_payload")
        return []

    def compare(self, page: list[Row], seen: Seen) -> list[Change]:
        """Of rows with the same key, only the last in the table counts."""
        keys = [self.source.key_of(row) for row in page]
        known = self.series.hashes(keys)
        changes: dict[str, Change] = {}
        for key, row in zip(keys, page, strict=True):
            slot, old = known.get(
                key, (self.series.state.slots + len(changes), None))
            if key in changes or slot in seen:
                self.skip(key, "shares its key with another")
                continue
            if old:
                seen.add(slot)
            if (new := self.source.hash_of(row)) != old:
                changes[key] = Change(key, slot, new, row)
        return list(changes.values())

    def scan(self, is_sweep: bool, start: str | None = None) -> Seen | None:
        """A look stops after a page whose oldest row is unchanged, and then
        returns None.  Otherwise this returns the rows that it has met."""
        seen = Seen()
        for number, (page, place) in enumerate(self.source.pages(start)):
            changes = self.compare(page, seen)
            new = [each for each in changes
                   if each.slot >= self.series.state.slots]
            if start:  # A known key may belong to a row that was skipped.
                changes = new
            is_last = len(page) < PAGE
            goes_on = is_sweep or (changes and changes[-1].row is page[-1])
            if changes:
                if number > 0 or start:
                    self.series.outbox.check_room()
                # If this run is interrupted, the next must sweep.
                fields: dict[str, object] = {}
                if goes_on and not is_last:
                    fields["swept_s"] = None
                    if is_sweep and new:
                        fields["place"] = place
                for change in self.send(changes, **fields):
                    seen.add(change.slot)
            if not (goes_on or is_last):
                return None
        if is_sweep:
            self.series.save(place=None)
        return seen

    def send_deletions(self, seen: Seen) -> None:
        """A scan can miss a row that moves meanwhile, as by REPLACE.  So a row
        counts as deleted only if a second scan misses it too."""
        if len(seen) == self.series.count():
            return
        self.series.outbox.check_room()
        again = self.scan(is_sweep=True)
        assert again is not None
        for page in self.series.pages():
            if gone := [Change(key, slot) for key, slot in page
                        if slot not in seen and slot not in again]:
                self.series.outbox.check_room()
                self.send(gone)

    def run(self, sweep_s: int) -> None:
        series = self.series  # Under another name, the server has no rows.
        key = to_json([series.outbox.topic, *self.source.key])
        if series.state.key not in ("", key):
            series.restart()
        series.save(key=key)
        if series.state.place:  # The sweep below follows the backfill's end.
            self.scan(is_sweep=False)
            self.scan(is_sweep=True, start=series.state.place)
        swept_s, now_s = series.state.swept_s, int(time.time())
        is_sweep = swept_s is None or not 0 <= now_s - swept_s < sweep_s
        seen = self.scan(is_sweep)
        if seen is None:  # The rows that it has not read keep their problem.
            self.problem = self.problem or series.state.problem
        else:
            self.send_deletions(seen)
        series.report(self.problem, now_s if is_sweep else swept_s, is_sweep)


def mirror(outbox: Outbox, table: str, args: argparse.Namespace) -> str | None:
    """Mirrors one table, and returns its problem."""
    series = Series(outbox, args.prefix + table)
    if series.state.key is None:
        series.restart()
    key, omitted = ([column for words in option if words[0] == table
                     for column in words[1:]]
                    for option in (args.key, args.omit))
    try:
        outbox.check_options()
        with contextlib.closing(open_source(args.source, outbox.path)) as db:
            source = Source(db, table, key, omitted, outbox.max_payload)
            series.accept(to_json([str(args.source), key, sorted(omitted)]),
                          args.change)
            if args.resend:
                series.restart()
            Mirror(source, series).run(args.sweep)
    except Problem as problem:
        series.report(f"{problem!s:.300}", swept_s=None)
        return str(problem)
    return series.state.problem


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("config", help="the relay's configuration file")
    add("source", type=lambda text: Path(os.path.abspath(text)),
        help="the program's database")
    add("tables", nargs="+", metavar="table")
    for flag, text in (("--key", "the columns that identify a row, instead of"
                        " the primary key or rowid"),
                       ("--omit", "columns that are never sent")):
        add(flag, nargs="+", action="append", default=[],
            metavar=("TABLE COLUMN", "COLUMN"), help=text)
    add("--sweep", type=int, default=3600, metavar="SECONDS",
        help="how often to compare all rows (default: 3600)")
    add("--prefix", default="", help="precedes the tables' names in messages,"
        " if two sources have tables of the same name")
    add("--change", action="store_true", help="accept another source, --key"
        " or --omit than in the earlier runs")
    add("--resend", action="store_true", help="forget the tables' hashes, so"
        " that this run and the next ones send all rows again")
    args = parser.parse_args()
    for table, *columns in args.key + args.omit:
        if table not in args.tables or not columns:
            parser.error("--key and --omit take one of the tables and then"
                         f" its columns, not: {' '.join([table, *columns])}")
    return args


def main() -> int:
    args, codes = arguments(), {0}
    outbox = Outbox(*postbag.read_config(args.config))
    inbox = postbag.Inbox(outbox.db).on("mirror", outbox.void_series)
    while inbox.step():
        pass
    for table in args.tables:
        try:
            if problem := mirror(outbox, table, args):
                print(f"{table}: {problem}", file=sys.stderr)
                codes.add(1)
        except postbag.OutboxFull as error:
            print(f"{table}: {error}", file=sys.stderr)
            codes.add(os.EX_TEMPFAIL)
    return 1 if 1 in codes else max(codes)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (postbag.Error, sqlite3.Error, OSError, UnicodeError) as failure:
        sys.exit(f"mirror.py: {failure}")
