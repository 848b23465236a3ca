# SPDX-License-Identifier: MIT
"""Reads a gateway's rows, in bounded numbers and without payloads."""
from ..db.database import Database
from ..store import status_view
from ..store.overview import COLUMNS, JOIN_SETTINGS, REPORTED, SETTINGS, Record

ROWS = 50
# No index finds a gateway's settled commands, so only the newest are searched.
RECENT_COMMANDS = 500_000
COMMAND = ("number", "name", "id", "state", "sends", "created_ms",
           "settled_ms", "expires_ms", "detail")
DEAD = ("number", "received_ms", "topic", "error", "retry", "consumer")


def _select(db: Database, columns: tuple[str, ...], source: str,
            *values: object) -> list[Record]:
    return [dict(zip(columns, row)) for row in db.run(
        f"SELECT {', '.join(columns)} FROM {source}", *values)]


def gateway(db: Database, name: str) -> list[Record]:
    """The gateway's record, in a list that is empty if it is unknown."""
    return _select(db, (*COLUMNS, *SETTINGS, "health", "reported_ms"),
                   f"(SELECT *, {REPORTED} AS reported_ms"
                   f" FROM ({status_view.gateways(db)}) AS matching"
                   f" {JOIN_SETTINGS} WHERE gateway = ?) AS found", name)


def has_reported_settings(db: Database, name: str) -> bool:
    """Whether the gateway takes settings from the server."""
    return bool(db.run("SELECT 1 FROM postbag_setting_state WHERE gateway = ?",
                       name))


def commands(db: Database, name: str) -> list[Record]:
    """Those that need attention come first. `+ 0` prevents a plan that
    reads the whole table in the order of its primary key."""
    source = "postbag_command WHERE gateway = ? AND"
    return [
        *_select(db, COMMAND, f"{source} state = 'waiting'"
                 f" ORDER BY number + 0 LIMIT {ROWS}", name),
        *_select(db, COMMAND, f"{source} state = 'unknown'"
                 f" ORDER BY number + 0 DESC LIMIT {ROWS}", name),
        *_select(db, COMMAND, f"{source} state NOT IN ('waiting', 'unknown')"
                 " AND number > (SELECT max(number) FROM postbag_command)"
                 f" - {RECENT_COMMANDS} ORDER BY number DESC LIMIT {ROWS}",
                 name)]


def dead_letters(db: Database, name: str) -> list[Record]:
    """The gateway's newest dead letters, of all consumers."""
    columns = ", ".join(DEAD[:-1])
    return _select(db, DEAD, f"""(
        SELECT {columns}, '' AS consumer FROM postbag_dead WHERE gateway = ?
        UNION ALL
        SELECT {columns}, consumer FROM postbag_consumer_dead WHERE gateway = ?
        ) AS dead ORDER BY received_ms DESC, number DESC LIMIT {ROWS}""",
                   name, name)
