# SPDX-License-Identifier: MIT
"""A put with few columns, and one with all."""
import sys
import uuid

from postbag import connect, put, transaction

GIVEN = "00000000-0000-4000-8000-000000000050"

db = connect(sys.argv[1])
db.execute("CREATE TABLE own(n INTEGER PRIMARY KEY)")
with transaction(db):
    db.execute("INSERT INTO own VALUES (4711)")
    assert uuid.UUID(put(db, "few", "columns")).version == 4
    assert put(db, "all", {"open": True}, id=GIVEN, key="door", key_version=7,
               type="door", headers={"unit": "C"}, priority=1, retain=False,
               dest="main", ttl_ms=3600000, coalesce="door") == GIVEN
    assert db.execute("SELECT last_insert_rowid()").fetchone()[0] == 4711
db.close()
