# SPDX-License-Identifier: MIT
"""Keeps the last applied version of each key, for `in_order`."""
import zlib

from ..db.database import Database

# Shared workers take their gateways in one order, but not the keys of a
# gateway. So they first lock the gateway.
ADVANCE = """
INSERT INTO postbag_key AS k(consumer, gateway, key, version)
SELECT ?, ?, ?, ? WHERE CASE WHEN ? THEN {locked} ELSE true END
ON CONFLICT (gateway, consumer, key) DO UPDATE
SET previous = k.version, version = excluded.version
WHERE excluded.version > k.version RETURNING previous"""


def advance(db: Database, consumer: str, shared: bool, gateway: str, key: str,
            version: int) -> tuple[bool, int | None]:
    """Stores the version if it is above the key's last. Returns whether it
    is, and in that case the last one. Call this while a handler runs."""
    gateway = db.storable(gateway)
    db.restore_settings()
    lock = zlib.crc32(f"postbag {consumer} {gateway}".encode())
    rows = db.run(ADVANCE, consumer, gateway, db.storable(key), version,
                  shared, lock)
    return (True, rows[0][0]) if rows else (False, None)
