# SPDX-License-Identifier: MIT
"""Reads single facts about a gateway. Call these inside a transaction."""
from ..db.database import Database
from ..protocol import control
from ..store import status_view
from ..store.overview import COLUMNS, JOIN_SETTINGS, SETTINGS, Record
from ..store.restores import losses

ROWS = 50
PRESENCE = ("online", "contact_ms", "message_ms", "reported_ms", "health")


def gateway(db: Database, name: str) -> Record | None:
    """The gateway's record as from `overview.read`, and from `presence`."""
    columns = *COLUMNS, *SETTINGS
    for values in db.run(
            f"SELECT {', '.join(columns)} FROM ({status_view.gateways(db)})"
            f" AS matching {JOIN_SETTINGS} WHERE gateway = ?",
            db.storable(name)):
        row = dict(zip(columns, values))
        return row | {"problems": row["problems"].split()} | (
            presence(db, name) or _with_details(db, name, {}))
    return None


def presence(db: Database, name: str) -> Record | None:
    """PRESENCE and the gateway's `losses`. `health` has the members of its
    last report. This is much quicker than `gateway`."""
    for values in db.run(
            f"SELECT {', '.join(PRESENCE)} FROM postbag_presence LEFT JOIN"
            " postbag_report ON gateway = number WHERE name = ?",
            db.storable(name)):
        return _with_details(db, name, dict(zip(PRESENCE, values)))
    return None


def _with_details(db: Database, name: str, row: Record) -> Record:
    return dict.fromkeys(PRESENCE) | row | {
        "health": control.members((row.get("health") or "").encode()),
        "losses": [each for each in losses.read(db) if each.gateway == name]}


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
    """When a possible restore was last noticed, or a recovery began."""
    (last_ms,), = db.run(
        "SELECT max(ms) FROM (SELECT noted_ms AS ms FROM postbag_break"
        " UNION ALL SELECT started_ms FROM postbag_recovery) AS events")
    return int(last_ms) if last_ms else None
