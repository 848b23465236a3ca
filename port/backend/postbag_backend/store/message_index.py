# SPDX-License-Identifier: MIT
"""Defines and builds the index of each gateway's stored messages.

Only readers use the index, so a worker goes on if it cannot be built.
"""
import contextlib
import logging
import threading
import time
import zlib

from ..db.database import Database, Row
from ..db.sqlite import Sqlite
from ..model import Error, printable

NAME = "postbag_message_by_gateway"
# SQLite writes each changed page at a commit, so an index that begins with the
# gateway would cost a page for each message. Its index begins with a block of
# 8,192 numbers instead, and a search visits each block.
BLOCK = "number >> 13"
BLOCKS = f"""WITH RECURSIVE block(n) AS (
  SELECT {BLOCK} FROM (
    SELECT min(number) AS number FROM postbag_message WHERE number > ?)
  UNION ALL SELECT n + 1 FROM block WHERE n < (
    SELECT {BLOCK} FROM postbag_message ORDER BY number DESC LIMIT 1))
SELECT n FROM block"""
IS_VALID = f"""SELECT indisvalid FROM pg_index
    WHERE indexrelid = to_regclass('{NAME}')
    AND indrelid = to_regclass('postbag_message')"""
IS_PARTITIONED = """SELECT 1 FROM pg_partitioned_table
    WHERE partrelid = to_regclass('postbag_message')"""
LOCK = zlib.crc32(NAME.encode())
POLL_S = 1
log = logging.getLogger(__name__)


def definition(db: Database) -> str:
    """What follows CREATE INDEX."""
    key = f"{BLOCK}, gateway" if isinstance(db, Sqlite) else "gateway, number"
    return f"{NAME} ON postbag_message({key})"


def newest_first(db: Database, gateway: str,
                 after: int = 0) -> tuple[str, Row]:
    """A condition with ORDER BY for a gateway's messages above this number,
    and its values. Call this inside a transaction."""
    own, is_indexed = "gateway = ? AND number > ?", exists(db)
    if is_indexed and isinstance(db, Sqlite):
        return (f"{own} AND {BLOCK} IN ({BLOCKS}) ORDER BY {BLOCK} DESC,"
                " number DESC", (gateway, after, after))
    if is_indexed and not after:
        # With `=`, PostgreSQL may walk the primary key through all messages
        # that have come since a busy gateway fell silent.
        return ("gateway BETWEEN ? AND ? ORDER BY gateway DESC, number DESC",
                (gateway, gateway))
    return f"{own} ORDER BY number DESC", (gateway, after)


def between(db: Database, gateway: str, least: int,
            before: int) -> tuple[str, Row]:
    """As `newest_first`, for the numbers from `least` and below `before`. The
    index must exist."""
    if isinstance(db, Sqlite):
        return (f"gateway = ? AND number >= ? AND number < ? AND {BLOCK} IN"
                f" ({BLOCKS} WHERE n <= ? >> 13) ORDER BY {BLOCK} DESC,"
                " number DESC", (gateway, least, before, least - 1, before))
    # No other index can serve the pairs, which also begin and end the scan.
    # BETWEEN shows the planner how few rows they select.
    return ("(gateway, number) >= (?, ?) AND (gateway, number) < (?, ?) AND"
            " gateway BETWEEN ? AND ? ORDER BY gateway DESC, number DESC",
            (gateway, least, gateway, before, gateway, gateway))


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
            db.run(f"CREATE INDEX IF NOT EXISTS {definition(db)}")
    else:
        with db.translate_errors():
            if db.run(IS_PARTITIONED):
                log.warning(
                    "cannot index the stored messages in the background,"
                    " because their table is partitioned; run `DROP INDEX IF"
                    " EXISTS %s; CREATE INDEX %s`, which pauses the intake",
                    NAME, definition(db))
                return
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
        db.run(f"CREATE INDEX CONCURRENTLY {definition(db)}")
