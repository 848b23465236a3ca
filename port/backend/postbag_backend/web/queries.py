# SPDX-License-Identifier: MIT
"""Reads what the page shows. Results are bounded, and have no payloads."""
from ..database import Database
from ..report import FLEET, Record

ROWS = 50
# No index finds a gateway's settled commands, so only the newest are searched.
RECENT_COMMANDS = 500_000
# Each total has a condition that selects its gateways, and an amount to sum.
TOTALS = {
    "all": ("true", "1"),
    "critical": ("severity = 2", "1"),
    "warning": ("severity = 1", "1"),
    "away": ("NOT online", "1"),
    "backlog": ("backlog > 0", "CAST(backlog AS double precision)"),
    "commands": ("waiting_commands > 0", "waiting_commands"),
    "dead": ("dead_letters > 0", "dead_letters")}
MATCHES = "lower(gateway || ' ' || problems) LIKE lower(?) ESCAPE '!'"
WORST_FIRST = ("severity DESC, online, coalesce(backlog, 0) DESC,"
               " waiting_commands DESC, coalesce(contact_ms, 0), gateway")
WORKER = ("id", "consumer", "host", "version", "started_ms", "heartbeat_ms",
          "stalled_reason", "foreign_answer_ms", "state")
COMMAND = ("number", "name", "id", "state", "sends", "created_ms",
           "settled_ms", "expires_ms", "detail")
DEAD = ("number", "received_ms", "topic", "error", "retry", "consumer")


def _select(db: Database, columns: tuple[str, ...], source: str,
            *values: object) -> list[Record]:
    return [dict(zip(columns, row)) for row in db.run(
        f"SELECT {', '.join(columns)} FROM {source}", *values)]


def fleet(db: Database, limit: int, offset: int = 0, show: str = "all",
          search: str = "") -> tuple[dict[str, int], list[Record]]:
    """Returns the totals of all gateways, and the worst ones that match.

    One statement reads both, because the view is slow for a large fleet."""
    sums = ", ".join(f"sum({amount}) FILTER (WHERE {condition})"
                     for condition, amount in TOTALS.values())
    pattern = "".join(f"!{char}" if char in "!%_" else char for char in search)
    rows = db.run(f"""
        WITH fleet AS MATERIALIZED (
          SELECT {", ".join(FLEET)} FROM postbag_status),
        matching AS (
          SELECT * FROM fleet WHERE {TOTALS[show][0]} AND {MATCHES}
          ORDER BY {WORST_FIRST} LIMIT ? OFFSET ?),
        listed AS (SELECT *, row_number() OVER () AS place FROM matching)
        SELECT * FROM (SELECT {sums} FROM fleet) AS totals
        LEFT JOIN listed ON true ORDER BY place""",
                  f"%{pattern}%", limit, offset)
    return ({name: int(total or 0) for name, total in zip(TOTALS, rows[0])},
            [dict(zip(FLEET, row[len(TOTALS):])) for row in rows if row[-1]])


def gateway(db: Database, name: str) -> list[Record]:
    return _select(db, (*FLEET, "health"), "postbag_status WHERE gateway = ?",
                   name)


def commands(db: Database, name: str) -> list[Record]:
    """Those that need attention come first."""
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
    columns = ", ".join(DEAD[:-1])
    return _select(db, DEAD, f"""(
        SELECT {columns}, '' AS consumer FROM postbag_dead WHERE gateway = ?
        UNION ALL
        SELECT {columns}, consumer FROM postbag_consumer_dead WHERE gateway = ?
        ) AS dead ORDER BY received_ms DESC, number DESC LIMIT {ROWS}""",
                   name, name)


def workers(db: Database) -> list[Record]:
    return _select(
        db, WORKER, "postbag_worker_state ORDER BY CASE state WHEN 'stalled'"
        " THEN 0 WHEN 'running' THEN 1 ELSE 2 END, consumer, started_ms DESC"
        f" LIMIT {ROWS}")


def unserved(db: Database) -> list[str]:
    """The consumers without a running worker."""
    return [name for name, in db.run(
        "SELECT name FROM postbag_consumer WHERE name NOT IN (SELECT consumer"
        " FROM postbag_worker_state WHERE state = 'running') ORDER BY name"
        f" LIMIT {ROWS}")]
