# SPDX-License-Identifier: MIT
"""Handlers that use every public name of postbag_backend, and a function for
--transaction."""
import contextlib
import datetime
import json
import os
import sqlite3

from postbag_backend import Handler, Message, RetryLater, in_order


def _insert(db, table, *values):
    mark = "?" if isinstance(db, sqlite3.Connection) else "%s"
    db.execute(f"INSERT INTO {table} VALUES ({mark})", [json.dumps(values)])


def record(db, message: Message) -> None:
    assert isinstance(message.time, datetime.datetime), message.time_quality
    _insert(db, "handled", message.gateway, message.topic, message.source,
            message.id, message.attributes["type"], message.payload.decode())


def refuse(db, message: Message) -> None:
    raise ValueError("on purpose")


def _audit(db, message: Message, last) -> None:
    _insert(db, "audited", message.payload.decode(), last)


def _by(message: Message):
    version = message.attributes.get("keyversion")
    return version and (message.attributes["partitionkey"], int(version))


audit: Handler = in_order(_audit, by=_by)


def audit_some(db, message: Message) -> None:
    """The consumer `audit` ran this when the database was made."""
    if message.payload == b"later":
        raise RetryLater("not yet", attempts=100)
    if message.payload == b"refused":
        refuse(db, message)
    in_order(_audit)(db, message)


@contextlib.contextmanager
def begin():
    place = os.environ["POSTBAG_BACKEND_DB"]
    if place.startswith("postgresql://"):
        import psycopg
        with psycopg.connect(place) as db, db.transaction():
            yield db, db
    else:
        with contextlib.closing(sqlite3.connect(place, timeout=30)) as db, db:
            db.execute("BEGIN IMMEDIATE")
            yield db, db
