# SPDX-License-Identifier: MIT
"""The page of one gateway: its problems, messages, settings and commands."""
from typing import Any

from ..db.database import Database
from ..protocol import control
from ..report import loss, span
from ..settings import verbs as settings
from ..store import deadlines, losses, message_index, messages
from ..store.overview import Record
from . import queries
from .layout import (advice, badge, document, error_text, foreign, notice,
                     section, severity)
from .markup import Html, join, number, relative_time, tag
from .problems import code_name, meaning, remedy
from .server import Query, Response

REPORTED = {"pending": "Backlog", "oldest_age_s": "Oldest message",
            "unconfirmed": "Unconfirmed", "held": "Held",
            "dead": "Dead on the gateway",
            "dropped": "Dropped", "delivered": "Delivered",
            "interval_s": "Report interval"}
MESSAGES = 10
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
        row["message_ms"] = messages.last_ms(db, name)
        row["losses"] = [each for each in losses.read(db)
                         if each.gateway == name]
        stored = _messages(db, name, now_ms)
    known = deadlines.read(db, (each["id"] for each in commands))
    health = control.members((row["health"] or "").encode())
    return document(
        name, now_ms,
        tag("h1", foreign(name or "(no name)"), severity(row["severity"])),
        _facts(row, health, now_ms), _problems(row, health, now_ms),
        stored, _settings(db, name),
        section("Commands", f"{row['waiting_commands']:,} waiting,"
                f" {row['unknown_commands']:,} unknown",
                ("Command", "State:state", "Id", "Created", "Expires",
                 "Settled", "Sends:number", "Detail:wide"),
                [_command(each, known, now_ms) for each in commands],
                "It has no open or recent commands."),
        section("Dead letters on the server", f"the newest {len(dead)} of"
                f" {row['dead_letters']:,}"
                if row["dead_letters"] > len(dead) else None,
                ("Topic", "Number", "Consumer", "Received", "Error:wide"),
                [_dead_letter(each, now_ms) for each in dead],
                "The server has no dead letters from it."))


def _facts(row: Record, health: dict[str, Any], now_ms: int) -> Html:
    facts: dict[str, object] = {
        "Connection": "online" if row["online"] else "away",
        "Last contact": relative_time(row["contact_ms"], now_ms) or "never",
        "Last message": relative_time(row["message_ms"], now_ms) or "never"}
    if release := _reported_text(health, "release"):
        facts["Release"] = release
    if row["reported_ms"]:
        facts["Health report"] = relative_time(row["reported_ms"], now_ms)
    for key, label in REPORTED.items():
        value = health.get(key)
        if type(value) is int and 0 <= value <= control.MAX_INTEGER:
            facts[label] = span(value) if key.endswith("_s") else number(value)
    return tag("dl", *(tag("div", tag("dt", label), tag("dd", value))
                       for label, value in facts.items()))


def _problems(row: Record, health: dict[str, Any], now_ms: int) -> Html:
    grades = (health.get("problems") or {}) | {"lost_confirmed": "CRITICAL"}
    levels = {name: 2 if grades.get(name) == "CRITICAL" else 1
              for name in row["problems"].split()}
    topic = _reported_text(health, "refused_topic")
    details = {"refused": topic and tag("div", "Most refused topic: ", topic)}
    details["lost_confirmed"] = details["may_lack"] = join(*(
        tag("div", f"Period: {loss(each)}.") for each in row["losses"]))
    return section(
        "Problems", None,
        ("Problem", "State:state", "Meaning:wide", "Remedy:wide"),
        [(code_name(name), severity(levels[name]),
          join(meaning(name, row, now_ms), details.get(name)),
          remedy(name, row["gateway"]))
         for name in sorted(levels, key=lambda name: -levels[name])],
        "It has no problems.")


def _reported_text(health: dict[str, Any], key: str) -> Html | None:
    value = health.get(key)
    return foreign(value) if value and isinstance(value, str) else None


def _messages(db: Database, name: str, now_ms: int) -> Html:
    note = (messages.NOT_STORED if messages.only_handlers(db)
            else None if message_index.exists(db) else messages.UNINDEXED)
    return section(
        "Newest messages", advice(note),
        ("Topic", "Received", "Bytes:number", "Id"),
        [(foreign(each["topic"]), relative_time(each["received_ms"], now_ms),
          number(each["bytes"]), foreign(each["id"]))
         for each in messages.newest(db, name, MESSAGES)],
        "No stored message was found.")


def _settings(db: Database, name: str) -> Html:
    with db.transaction(write=False):
        has_reported = queries.has_reported_settings(db, name)
        records = settings.of_gateway(db, name) if has_reported else []
    records.sort(key=lambda each: each["problem"] is None)
    return section(
        "Settings", f"{queries.ROWS} of {len(records):,}"
        if len(records) > queries.ROWS else None,
        ("Setting", "State:state", "Set for", "Problem:wide"),
        [_setting(each) for each in records[:queries.ROWS]],
        "It has no settings." if has_reported else
        "It has not reported its settings, and gets none until it does.")


def _setting(row: Record) -> tuple[object, ...]:
    """Omits the values, which may be passwords. The page has no login."""
    state = (badge("differs", "warning") if row["problem"] is not None
             else badge("matches", "ok") if row["origin"]
             else badge("not set"))
    return foreign(row["name"]), state, row["origin"], foreign(row["problem"])


def _command(row: Record, known: dict[str, int | None],
             now_ms: int) -> tuple[object, ...]:
    expires: object = None
    if row["state"] == "waiting" and not row["sends"]:
        expires = relative_time(row["expires_ms"], now_ms)
    elif row["state"] in ("waiting", "unknown"):
        expires = ("not known" if row["id"] not in known
                   else relative_time(known[row["id"]], now_ms) or "never")
    return (foreign(row["name"]),
            badge(row["state"], TONES.get(row["state"], "")),
            foreign(row["id"]), relative_time(row["created_ms"], now_ms),
            expires, relative_time(row["settled_ms"], now_ms),
            number(row["sends"]), foreign(row["detail"]))


def _dead_letter(row: Record, now_ms: int) -> tuple[object, ...]:
    return (foreign(row["topic"]), row["number"],
            foreign(row["consumer"] or None),
            relative_time(row["received_ms"], now_ms),
            tag("span", badge("retrying") if row["retry"] else None,
                error_text(row["error"])))
