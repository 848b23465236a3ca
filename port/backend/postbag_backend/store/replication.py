# SPDX-License-Identifier: MIT
"""Suits the tables to PostgreSQL's logical replication.

A published table needs a replica identity, or it refuses each UPDATE and
DELETE. The default identity is the primary key, which some tables lack.
"""
import logging

from ..db.database import Database, json_array
from ..db.sqlite import Sqlite
from ..model import Error, printable

# This locks none of the tables.
KEYLESS = """SELECT relname FROM pg_class AS c WHERE relname {among}
  AND pg_table_is_visible(oid) AND relkind = 'r' AND relreplident = 'd'
  AND NOT EXISTS (SELECT 1 FROM pg_index WHERE indrelid = c.oid
    AND indisprimary) ORDER BY relname"""
# Other workers queue behind this wait, and give up after 2 s. Autovacuum
# yields after 1 s.
LOCK_MS = 1500
log = logging.getLogger(__name__)


def identify_rows(db: Database, tables: list[str]) -> None:
    """Gives these tables an identity if they have none. Neither a lock nor a
    missing right may stop a worker. Each table has its own transaction, so
    that this holds no lock while it waits for another."""
    if isinstance(db, Sqlite):
        return
    with db.transaction(write=False):
        keyless = db.run(KEYLESS, json_array(tables))
    for table, in keyless:
        try:
            with db.transaction():
                db.run(f"SET LOCAL lock_timeout = {LOCK_MS};"
                       f" ALTER TABLE {table} REPLICA IDENTITY FULL")
        except Error as error:
            log.warning("a publication must not include %s until its owner"
                        " runs `init`: %s", table, printable(str(error)))
            return
