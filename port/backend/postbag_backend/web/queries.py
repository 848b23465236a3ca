# SPDX-License-Identifier: MIT
"""Reads single facts about a gateway. Call these inside a transaction."""
from ..db.database import Database
from ..protocol import control
from ..store import messages, status_view
from ..store.overview import COLUMNS, JOIN_SETTINGS, REPORTED, SETTINGS, Record

ROWS = 50


def gateway(db: Database, name: str) -> Record | None:
    """The gateway's record as from `overview.read`, with the members of its
    last report as `health`. None if it is unknown."""
    name = db.storable(name)
    columns = *COLUMNS, *SETTINGS, "health", "reported_ms"
    for values in db.run(
            f"SELECT {', '.join(columns)} FROM (SELECT *, {REPORTED} AS"
            f" reported_ms FROM ({status_view.gateways(db)}) AS matching"
            f" {JOIN_SETTINGS} WHERE gateway = ?) AS found", name):
        row = dict(zip(columns, values))
        return row | {
            "problems": row["problems"].split(),
            "health": control.members((row["health"] or "").encode()),
            "message_ms": messages.last_ms(db, name)}
    return None


def reported_count(row: Record, member: str) -> int | None:
    """A count in the gateway's last report, if it is valid."""
    value = row["health"].get(member)
    is_valid = type(value) is int and 0 <= value <= control.MAX_INTEGER
    return int(value) if is_valid else None


def has_reported_settings(db: Database, name: str) -> bool:
    """Whether the gateway takes settings from the server."""
    return bool(db.run("SELECT 1 FROM postbag_setting_state WHERE gateway = ?",
                       name))


def oldest_message(db: Database) -> tuple[int, int] | None:
    """The number and the arrival of the fleet's oldest stored message."""
    return next(((number, ms) for number, ms in db.run(
        "SELECT number, received_ms FROM postbag_message ORDER BY number"
        " LIMIT 1")), None)


def last_break_ms(db: Database) -> int | None:
    """When the workers last noticed a possible restore, or a recovery began."""
    return next(ms for ms, in db.run(
        "SELECT max(ms) FROM (SELECT noted_ms AS ms FROM postbag_break"
        " UNION ALL SELECT started_ms FROM postbag_recovery) AS events"))
