# SPDX-License-Identifier: MIT
"""Reads single facts about a gateway. Call these inside a transaction."""
from ..db.database import Database, Row, json_array
from ..protocol import control
from ..store import status_view
from ..store.overview import COLUMNS, JOIN_SETTINGS, SETTINGS, Record
from ..store.restores import losses
from .frame import Situation

ROWS = 50
PRESENCE = ("online", "contact_ms", "message_ms", "reported_ms", "health",
            "backlog", "problems")


def gateway(db: Database, name: str, now: Situation) -> Record | None:
    """The gateway's record as from `overview.read`, and from `suspect`."""
    columns = *COLUMNS, *SETTINGS
    for values in db.run(
            f"SELECT {', '.join(columns)} FROM ({status_view.gateways(db)})"
            f" AS matching {JOIN_SETTINGS} WHERE gateway = ?",
            db.storable(name)):
        row = dict(zip(columns, values))
        return (presence(db, name, now) or _record(name, ())) | row | {
            "problems": row["problems"].split(), "losses": _losses(db, name)}
    return None


def presence(db: Database, name: str, now: Situation) -> Record | None:
    """A record with PRESENCE. `health` has the members of the last report,
    and `problems` only `away` and those of that report. This is much quicker
    than `gateway`."""
    for values in db.run(
            f"SELECT {', '.join(PRESENCE)} FROM postbag_presence LEFT JOIN"
            " postbag_report ON gateway = number WHERE name = ?",
            db.storable(name)):
        row = _record(name, values)
        row["problems"] = (["away"] * (not row["online"])
                           + (row["problems"] or "").split())
        note_departures(db, [row], now)
        return row
    return None


def is_known(db: Database, name: str) -> bool:
    """Whether `presence` has a record."""
    return bool(db.run("SELECT 1 FROM postbag_gateway WHERE name = ?",
                       db.storable(name)))


def suspect(db: Database, name: str, now: Situation) -> Record | None:
    """As `presence`, with the gateway's `losses`, and with each problem that
    can explain a missing message."""
    if not (row := presence(db, name, now)):
        return None
    if db.run("SELECT 1 FROM postbag_silence LIMIT 1") and db.run(
            "SELECT 1 FROM postbag_activity WHERE gateway = ? AND no_messages",
            db.storable(name)):
        row["problems"].append("no_messages")
    if lost := _losses(db, name):
        is_certain = any(each.is_certain for each in lost)
        row["problems"].append("lost_confirmed" if is_certain else "may_lack")
    return row | {"losses": lost}


def note_departures(db: Database, rows: list[Record], now: Situation) -> None:
    """While no worker listens, this sets `has_left` in the records of the
    gateways that went away before."""
    if not now.is_listening:
        left = {name for name, in db.run(
            "SELECT name FROM postbag_presence WHERE name {among}"
            f" AND {now.has_left}",
            json_array(db.storable(row["gateway"]) for row in rows))}
        for row in rows:
            row["has_left"] = db.storable(row["gateway"]) in left


def _record(name: str, values: Row) -> Record:
    row: Record = dict.fromkeys(PRESENCE) | dict(zip(PRESENCE, values))
    return row | {"gateway": name,
                  "health": control.members((row["health"] or "").encode())}


def _losses(db: Database, name: str) -> list[losses.Loss]:
    return [each for each in losses.read(db)
            if each.gateway == db.storable(name)]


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
