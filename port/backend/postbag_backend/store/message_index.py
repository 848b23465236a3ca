# SPDX-License-Identifier: MIT
"""Adds the index of each gateway's messages to a database that lacks it.

Only readers use the index, so a worker goes on if it cannot be built.
"""
import contextlib
import logging
import threading
import time
import zlib

from ..db.database import Database
from ..db.sqlite import Sqlite
from ..model import Error, printable

NAME = "postbag_message_by_gateway"
DEFINITION = f"{NAME} ON postbag_message(gateway, number)"
IS_VALID = f"""SELECT indisvalid FROM pg_index
    WHERE indexrelid = to_regclass('{NAME}')
    AND indrelid = to_regclass('postbag_message')"""
LOCK = zlib.crc32(NAME.encode())
POLL_S = 1
log = logging.getLogger(__name__)


def exists(db: Database) -> bool:
    """Whether the index is complete. Call this inside a transaction."""
    return any(is_valid for is_valid, in db.run(
        "SELECT 1 FROM pragma_index_list('postbag_message')"
        f" WHERE name = '{NAME}'" if isinstance(db, Sqlite) else IS_VALID))


def start(db: Database) -> None:
    """As `build`, but in the background if the worker can write meanwhile."""
    if isinstance(db, Sqlite):
        build(db)
    elif _is_missing(db):
        threading.Thread(target=build, args=[db], daemon=True).start()


def build(db: Database) -> None:
    """Builds a missing index on a connection of its own, or logs why not."""
    try:
        with contextlib.closing(db.twin()) as own:
            if _is_missing(own):
                _build(own)
    except Error as error:
        log.warning("cannot index the stored messages: %s; `postbag-backend"
                    " init` tries again", printable(str(error)))


def _is_missing(db: Database) -> bool:
    with db.transaction(write=False):
        return not exists(db)


def _build(db: Database) -> None:
    began = time.monotonic()
    log.info("indexing the stored messages by gateway")
    if isinstance(db, Sqlite):
        with db.transaction():
            db.run(f"CREATE INDEX IF NOT EXISTS {DEFINITION}")
    else:
        with db.translate_errors():
            _build_concurrently(db)
    log.info("indexed the stored messages in %.1f s", time.monotonic() - began)


def _build_concurrently(db: Database) -> None:
    """Runs outside a transaction. The server goes on with the build of a
    killed worker, whose session keeps the lock until then."""
    if db.is_pooled():
        raise Error("that needs a connection without a pooler")
    db.run("SET statement_timeout = 0; SET lock_timeout = 0;"
           " SET max_parallel_maintenance_workers = 0")
    # A build waits for older statements, so waiting in one would deadlock.
    while not db.run("SELECT pg_try_advisory_lock(?)", LOCK)[0][0]:
        time.sleep(POLL_S)
    if db.run(IS_VALID) == [(False,)]:  # a build was interrupted
        db.run(f"DROP INDEX CONCURRENTLY {NAME}")
    if not exists(db):
        db.run(f"CREATE INDEX CONCURRENTLY {DEFINITION}")
