# SPDX-License-Identifier: MIT
"""The page of one gateway: its problems, commands and dead letters."""
from typing import Any

from ..db.database import Database
from ..protocol import control
from ..report import span
from ..store.overview import Record
from . import queries
from .layout import (badge, document, error_text, explanation, foreign, notice,
                     section, severity)
from .markup import Html, number, relative_time, tag
from .server import Query, Response

REPORTED = {"pending": "Backlog", "oldest_age_s": "Oldest message",
            "unconfirmed": "Unconfirmed", "held": "Held", "dead": "Dead",
            "dropped": "Dropped", "delivered": "Delivered",
            "interval_s": "Report interval"}
TONES = {"answered": "ok", "unknown": "warning", "rejected": "critical"}


def render(db: Database, query: Query) -> Response:
    """The page for the query's `name`."""
    name = query.get("name", "")
    with db.transaction(write=False):
        found = queries.gateway(db, name)
        if not found:
            return notice("No such gateway", foreign(name), 404)
        row, now_ms = found[0], db.now_ms()
        commands = queries.commands(db, name)
        dead = queries.dead_letters(db, name)
    health = control.members((row["health"] or "").encode())
    return document(
        name, now_ms,
        tag("h1", foreign(name or "(no name)"), severity(row["severity"])),
        _facts(row, health, now_ms), _problems(row, health, now_ms),
        section("Commands", f"{row['waiting_commands']:,} waiting,"
                f" {row['unknown_commands']:,} unknown",
                ("Command", "State:state", "Id", "Created", "Expires",
                 "Settled", "Sends:number", "Detail:wide"),
                [_command(each, now_ms) for each in commands],
                "It has no open or recent commands."),
        section("Dead letters", f"the newest {len(dead)} of"
                f" {row['dead_letters']:,}"
                if row["dead_letters"] > len(dead) else None,
                ("Topic", "Number", "Consumer", "Received", "Error:wide"),
                [_dead_letter(each, now_ms) for each in dead],
                "It has no dead letters."))


def _facts(row: Record, health: dict[str, Any], now_ms: int) -> Html:
    facts: dict[str, object] = {
        "Connection": "online" if row["online"] else "away",
        "Last contact": relative_time(row["contact_ms"], now_ms) or "never"}
    if row["reported_ms"]:
        facts["Health report"] = relative_time(row["reported_ms"], now_ms)
    for key, label in REPORTED.items():
        value = health.get(key)
        if type(value) is int and 0 <= value <= control.MAX_INTEGER:
            facts[label] = span(value) if key.endswith("_s") else number(value)
    return tag("dl", *(tag("div", tag("dt", label), tag("dd", value))
                       for label, value in facts.items()))


def _problems(row: Record, health: dict[str, Any], now_ms: int) -> Html:
    grades = health.get("problems") or {}
    levels = {name: 2 if grades.get(name) == "CRITICAL" else 1
              for name in row["problems"].split()}
    return section(
        "Problems", None, ("Problem", "State:state", "Meaning:wide"),
        [(foreign(name), severity(levels[name]),
          explanation(name, row, now_ms))
         for name in sorted(levels, key=lambda name: -levels[name])],
        "It has no problems.")


def _command(row: Record, now_ms: int) -> tuple[object, ...]:
    waits = row["state"] == "waiting"
    return (foreign(row["name"]),
            badge(row["state"], TONES.get(row["state"], "")),
            foreign(row["id"]), relative_time(row["created_ms"], now_ms),
            relative_time(row["expires_ms"], now_ms) if waits else None,
            relative_time(row["settled_ms"], now_ms), number(row["sends"]),
            foreign(row["detail"]))


def _dead_letter(row: Record, now_ms: int) -> tuple[object, ...]:
    return (foreign(row["topic"]), row["number"],
            foreign(row["consumer"] or None),
            relative_time(row["received_ms"], now_ms),
            tag("span", badge("retrying") if row["retry"] else None,
                error_text(row["error"])))
