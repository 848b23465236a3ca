#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A consumer that applies each message once, with paho-mqtt and SQLite.

    consumer_sqlite.py HOST PORT CLIENT_ID TOPIC_FILTER DATABASE [MQTT_VERSION]

MQTT_VERSION is 5, which is the default, or 3.1.1.

It unpacks batches of up to 1 MiB, and ignores health reports. A malformed
message is logged and acknowledged, but gets no receipt. One with an unexpected
keyversion is logged and applied.
"""
import json
import os
import sqlite3
import sys
from collections.abc import Callable

import postbag_events
from postbag_wire import Event, Question

TABLES = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
CREATE TABLE IF NOT EXISTS seen(
  source TEXT NOT NULL, id TEXT NOT NULL,
  at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
  PRIMARY KEY (source, id)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS seen_at ON seen(at);
CREATE TABLE IF NOT EXISTS got(
  source TEXT NOT NULL, stream TEXT NOT NULL, seq INTEGER NOT NULL,
  at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
  PRIMARY KEY (source, stream, seq)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS got_at ON got(at);
CREATE TABLE IF NOT EXISTS key_version(
  source TEXT NOT NULL, key TEXT NOT NULL, version INTEGER NOT NULL,
  PRIMARY KEY (source, key)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS reading(key TEXT, payload BLOB NOT NULL, time TEXT);
"""
# Keep `seen` for longer than a gateway may be offline. Deleting from `got`
# can only cause a re-send.
PRUNE = """
DELETE FROM seen WHERE (source, id) IN (SELECT source, id FROM seen
  WHERE at < datetime('now', '-90 days') LIMIT 5000);
DELETE FROM got WHERE (source, stream, seq) IN (SELECT source, stream, seq
  FROM got WHERE at < datetime('now', '-7 days') LIMIT 5000);
"""


def effect(db: sqlite3.Connection, event: Event) -> None:
    """Replace this. Whatever it writes to db happens once."""
    db.execute("INSERT INTO reading(key, payload, time) VALUES (?, ?, ?)",
               (event.key, event.payload, event.time))


def version_remark(event: Event, last: int) -> str | None:
    if event.version == last + 1:
        return None
    if event.version is None:
        what = "unversioned"
    elif event.version > last:
        what = "gap"
    else:
        what = "repeat" if event.version == last else "back"
    came = "none" if event.version is None else event.version
    return f"{what} {event.source} {event.key}: after {last} came {came}"


def note_version(db: sqlite3.Connection, event: Event) -> str | None:
    """Records the highest version of each key."""
    if event.key is None:
        return None
    row = db.execute("SELECT version FROM key_version"
                     " WHERE source = ? AND key = ?",
                     (event.source, event.key)).fetchone()
    if event.version is not None:
        db.execute("INSERT INTO key_version VALUES (?, ?, ?) ON CONFLICT"
                   " DO UPDATE SET version = max(version, excluded.version)",
                   (event.source, event.key, event.version))
    return None if row is None else version_remark(event, row[0])


class SqliteStore:
    def __init__(self, path: str,
                 apply: Callable[[sqlite3.Connection, Event], None]) -> None:
        self.apply = apply
        # Other users must not read the data.
        os.umask(os.umask(0o077) | 0o027)
        self.db = sqlite3.connect(path, timeout=30, isolation_level=None)
        self.db.executescript(TABLES)
        # The last commit of a killed process may not be on the disk yet. Sync
        # it before a duplicate is acknowledged or a question is answered.
        self.db.execute("PRAGMA wal_checkpoint(PASSIVE)")

    def take(self, event: Event) -> str | None:
        db = self.db
        db.execute("BEGIN IMMEDIATE")
        with db:  # commits, or rolls back on an exception
            if event.stream is not None:
                db.execute("INSERT INTO got(source, stream, seq)"
                           " VALUES (?, ?, ?) ON CONFLICT DO NOTHING",
                           (event.source, event.stream, event.seq))
            # The constraint detects a duplicate; a SELECT first would race.
            if not db.execute("INSERT INTO seen(source, id) VALUES (?, ?)"
                              " ON CONFLICT DO NOTHING",
                              (event.source, event.id)).rowcount:
                return f"duplicate {event.id}"
            self.apply(db, event)
            return note_version(db, event)

    def answer(self, question: Question) -> list[int]:
        stream = (question.source, question.stream)
        rows = self.db.execute(
            "SELECT seq FROM got WHERE source = ? AND stream = ?"
            " AND seq IN (SELECT value FROM json_each(?))",
            (*stream, json.dumps(question.numbers))).fetchall()
        self.db.execute(
            "DELETE FROM got WHERE source = ? AND stream = ? AND seq <= ?",
            (*stream, question.floor))
        return [seq for seq, in rows]

    def prune(self) -> None:
        self.db.executescript(PRUNE)


def main(host: str, port: str, client_id: str, topic_filter: str,
         path: str, mqtt_version: str = "5") -> None:
    postbag_events.run(SqliteStore(path, effect), host, int(port), client_id,
                       topic_filter, mqtt_version)


if __name__ == "__main__":
    if len(sys.argv) not in (6, 7):
        sys.exit(__doc__)
    main(*sys.argv[1:])
