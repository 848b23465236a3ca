# SPDX-License-Identifier: MIT
"""Reads the fleet's totals and its worst gateways."""
from typing import Any

from ..db.database import Database
from .status_view import WITH_LOSSES

Record = dict[str, Any]

COLUMNS = ("gateway", "severity", "online", "contact_ms", "backlog",
           "waiting_commands", "unknown_commands", "dead_letters", "problems")
SETTINGS = ("settings_differ_ms", "settings_cause", "settings_reason")
# psycopg would take the percent signs of LIKE for parameters. The first two
# tests only save time.
HAS_PROBLEM = ("problems <> '' AND problems <> replace(problems, '{0}', '')"
               " AND ' ' || problems || ' ' <>"
               " replace(' ' || problems || ' ', ' {0} ', '')")
LOSSES = ("limit_drops", "dead", "refused", "recreated", "replies_dropped")
# A resend meets expired messages, although the server may have them. The
# gateway then reports receipts_expired for a day, and an hour is for the
# resend itself.
HAS_RESENT = """EXISTS (SELECT 1 FROM postbag_request AS q
  JOIN postbag_gateway AS g ON g.name = q.gateway
  JOIN postbag_report AS r ON r.gateway = g.number
  WHERE q.gateway = fleet.gateway AND q.name = 'resend' AND sends > 0
  AND state <> 'rejected'
  AND coalesce(settled_ms, first_sent_ms) > reported_ms - 25 * 3600000)"""
# Each total has a condition that selects its gateways, and an amount to sum.
# `read` replaces {losing}.
TOTALS = {
    "gateways": ("true", "1"),
    "critical": ("severity = 2", "1"),
    "warning": ("severity = 1", "1"),
    "away": ("NOT online", "1"),
    "backlog": ("backlog > 0", "CAST(backlog AS double precision)"),
    "waiting_commands": ("waiting_commands > 0", "waiting_commands"),
    "dead_letters": ("dead_letters > 0", "dead_letters"),
    "settings_differ": ("settings_differ_ms IS NOT NULL", "1"),
    "losing": ("{losing}", "1"),
    "no_messages": (HAS_PROBLEM.format("no_messages"), "1"),
    "certificates_expiring": (HAS_PROBLEM.format("certificate"), "1")}
MATCHES = "lower(gateway || ' ' || problems) LIKE lower(?) ESCAPE '!'"
# When the last health report of a gateway in `matching` arrived.
REPORTED = """(SELECT reported_ms FROM postbag_gateway AS g JOIN postbag_report
  AS r ON r.gateway = g.number WHERE g.name = matching.gateway)"""
LAST_MESSAGE = """(SELECT message_ms FROM postbag_gateway
  WHERE name = matching.gateway)"""
# Select the sort keys before the other columns. PostgreSQL sorts several times
# more slowly if a text or a NULL comes before the keys in a row.
SORT_KEYS = """severity AS by_severity, {losing} AS by_loss,
  online AS by_online, coalesce(backlog, 0) AS by_backlog,
  waiting_commands AS by_commands, coalesce(contact_ms, 0) AS by_contact"""
WORST_FIRST = ("by_severity DESC, by_loss DESC, by_online, by_backlog DESC,"
               " by_commands DESC, by_contact, gateway")


def source(db: Database) -> str:
    """A subquery for the gateways, with `health`, COLUMNS and SETTINGS. Older
    workers share the views, so the newer problems are added here."""
    if not db.has_table("postbag_setting"):
        view = ("postbag_judged" if db.has_table("postbag_judged")
                else "postbag_fleet")  # in a database of release 0.4.0
        return f"""(SELECT *, CAST(NULL AS bigint) AS settings_differ_ms,
          NULL AS settings_cause, NULL AS settings_reason FROM {view})"""
    silent, activity = "false", ""
    if db.has_table("postbag_activity") and db.run(
            "SELECT 1 FROM postbag_silence"):
        silent = "a.gateway IS NOT NULL"
        activity = ("LEFT JOIN postbag_activity AS a"
                    " ON a.gateway = j.gateway AND no_messages")
    judged = "postbag_judged"
    if db.has_table("postbag_loss") and db.run(
            "SELECT 1 FROM postbag_loss UNION ALL"
            " SELECT 1 FROM postbag_gap WHERE lost LIMIT 1"):
        judged = f"({WITH_LOSSES})"
    return f"""(SELECT j.gateway, online, contact_ms, backlog,
      waiting_commands, unknown_commands, dead_letters, health,
      CASE WHEN severity = 0 AND (differs_ms IS NOT NULL OR {silent})
        THEN 1 ELSE severity END AS severity,
      CASE WHEN differs_ms IS NULL THEN problems
        ELSE problems || ' settings_differ' END ||
      CASE WHEN {silent} THEN ' no_messages' ELSE '' END AS problems,
      differs_ms AS settings_differ_ms, cause AS settings_cause,
      reason AS settings_reason
    FROM {judged} AS j LEFT JOIN postbag_setting_state AS s
      ON s.gateway = j.gateway AND differs_ms IS NOT NULL
    {activity})"""


def _is_losing(db: Database) -> str:
    """A condition for a row of `fleet`. An old database or a limited role may
    not show the resends."""
    has_resent = "false"
    with db.attempt():
        db.run("SELECT 1 FROM postbag_request LIMIT 0")
        has_resent = HAS_RESENT
    return f"""CASE WHEN severity = 0 OR problems = 'away' THEN false
      WHEN {" OR ".join(map(HAS_PROBLEM.format, LOSSES))} THEN true
      WHEN {HAS_PROBLEM.format("receipts_expired")} THEN NOT {has_resent}
      ELSE false END"""


def read(db: Database, limit: int, offset: int = 0, show: str = "gateways",
         search: str = "") -> tuple[dict[str, int], list[Record]]:
    """Returns the totals of all gateways, and the worst ones that match.

    One statement reads both, so that the view is computed only once."""
    sums = ", ".join(f"sum({amount}) FILTER (WHERE {condition}) AS n_{name}"
                     for name, (condition, amount) in TOTALS.items())
    pattern = "".join(f"!{char}" if char in "!%_" else char for char in search)
    # The healthy gateways need no sorting if the others fill the page.
    least = "0" if search or show != "gateways" else (
        "(SELECT CAST(coalesce(n_critical, 0) + coalesce(n_warning, 0)"
        f" >= {limit + offset:d} AS integer) FROM totals)")
    with db.transaction(write=False):
        is_losing = _is_losing(db)
        reported = REPORTED if db.has_table("postbag_judged") else "NULL"
        rows = db.run(f"""
            WITH fleet AS MATERIALIZED (
              SELECT {", ".join(COLUMNS + SETTINGS)} FROM {source(db)} AS j),
            totals AS MATERIALIZED (SELECT {sums} FROM fleet),
            matching AS (
              SELECT {SORT_KEYS}, * FROM fleet WHERE {TOTALS[show][0]}
              AND severity >= {least}
              AND (? OR {MATCHES}) ORDER BY {WORST_FIRST} LIMIT ? OFFSET ?)
            SELECT *, {reported}, {LAST_MESSAGE}, by_loss
            FROM totals
            LEFT JOIN matching ON true ORDER BY {WORST_FIRST}
            """.replace("{losing}", is_losing),
                      not search, f"%{pattern}%", limit, offset)
    names = (*COLUMNS, *SETTINGS, "reported_ms", "message_ms", "losing")
    found = (dict(zip(names, row[-len(names):])) for row in rows)
    return ({name: int(total or 0) for name, total in zip(TOTALS, rows[0])},
            [each | {"gateway": str(each["gateway"]),  # bytes in SQLite
                     "online": bool(each["online"]),
                     "losing": bool(each["losing"]),
                     "problems": each["problems"].split()}
             for each in found if each["gateway"] is not None])
