# SPDX-License-Identifier: MIT
"""The first page: totals, the gateways with the worst first, and workers."""
import re

from ..db.database import Database
from ..push import state
from ..report import span
from ..store import consumers, overview, recovery
from ..store.overview import Record
from .layout import (badge, document, error_text, foreign, notice, section,
                     severity)
from .markup import Html, join, number, relative_time, tag, url
from .problems import alarm_remedy, code_name, meaning, remedy
from .queries import ROWS
from .server import Query, Response

ALL = "gateways"
MAX_ALARMS = 5
# For each total: its label, its colour unless it is 0, and the list's title.
TILES = {
    ALL: ("Gateways", "", "Gateways"),
    "critical": ("Critical", "critical", "Critical gateways"),
    "warning": ("Warning", "warning", "Gateways with a warning"),
    "losing": ("Losing messages", "warning",
               "Gateways with lost, dead or refused messages"),
    "away": ("Away", "warning", "Gateways that are away"),
    "backlog": ("Backlog", "", "Gateways with a backlog"),
    "waiting_commands": ("Commands waiting", "",
                         "Gateways with waiting commands"),
    "dead_letters": ("Dead letters", "warning",
                     "Gateways with dead letters on the server"),
    "settings_differ": ("Settings differ", "warning",
                        "Gateways whose settings differ"),
    "certificates_expiring": ("Certificates expiring", "warning",
                              "Gateways whose certificate expires")}
HIDDEN_IF_ZERO = ("losing", "settings_differ", "certificates_expiring")
WORKERS = ("Host", "State:state", "Consumer", "Version", "Started",
           "Heartbeat", "Reason:wide")
PUSH = ("Host", "State:state", "Waiting", "Oldest", "Heartbeat", "Reason:wide")
NO_MATCH = join("No gateway matches. To find a message, run ",
                tag("code", "postbag-backend messages NAME ID"), ".")
REMEDIES = ("Problem:wide", "Remedy:wide", "Name")
GATEWAYS = ("Gateway", "State:state", "Problems:wide", "Last contact",
            "Last message", "Report", "Backlog:number", "Commands:number",
            "Dead letters:number")


def render(db: Database, query: Query) -> Response:
    """The page for the query's `show`, `q` and `page`."""
    show, search = query.get("show", ALL), query.get("q", "").strip()
    page = query.get("page", "1")
    if show not in TILES or not re.fullmatch("[1-9][0-9]{0,5}", page):
        return notice("No such page", "Check the address.", 404)
    with db.transaction(write=False):
        now_ms = db.now_ms()
    totals, found = overview.read(  # an extra row shows that a page follows
        db, ROWS + 1, ROWS * (int(page) - 1), show, search)
    gateways = _gateways(found, show, search, int(page), now_ms)
    if search:
        return document("Search", now_ms, tag("h1", "Search"), gateways,
                        search=search)
    workers = consumers.workers(db)[:ROWS]
    push = state.read(db)
    problems = (consumers.problems(db)[:MAX_ALARMS] + recovery.problems(db)
                + state.problems(db, push))
    return document(
        "Fleet", now_ms, tag("h1", "Fleet"),
        *(tag("p", error_text(each.text[0].upper() + each.text[1:]), ". ",
              alarm_remedy(each), class_="alarm") for each in problems),
        _tiles(totals, show), gateways,
        section("Workers", None, WORKERS,
                [_worker(each, now_ms) for each in workers],
                "No worker has registered.")
        if (show, page) == (ALL, "1") else None,
        _push(push, now_ms) if push and (show, page) == (ALL, "1") else None)


def _push(row: Record, now_ms: int) -> Html:
    host, health, *_, heartbeat, reason = _worker(row, now_ms)
    return section("Push", None, PUSH, [(
        host, health, number(row["waiting"]),
        span(row["oldest_age_s"]) if row["waiting"] else None, heartbeat,
        reason)], "")


def _worker(row: Record, now_ms: int) -> tuple[object, ...]:
    return (foreign(row["host"] or "none"),
            badge(row["state"],
                  "ok" if row["state"] == "running" else "critical"),
            foreign(row["consumer"]), foreign(row["version"]),
            relative_time(row["started_ms"], now_ms),
            relative_time(row["heartbeat_ms"], now_ms),
            row["reason"] and error_text(row["reason"]))


def _tiles(totals: dict[str, int], show: str) -> Html:
    return tag("nav", *(
        tag("a", tag("b", number(totals[name])), tag("span", label),
            href=url("", show=name != ALL and name), title=title,
            class_=f"tile {tone}" if totals[name] else "tile",
            aria_current="page" if name == show else None)
        for name, (label, tone, title) in TILES.items()
        if totals[name] or name not in HIDDEN_IF_ZERO),
        class_="tiles", aria_label="Totals")


def _gateways(found: list[Record], show: str, search: str, page: int,
              now_ms: int) -> Html:
    rows = [_gateway(each, now_ms) for each in found[:ROWS]]
    before = ROWS * (page - 1)
    links = [tag("a", label, href=url("", show=show, q=search, page=other))
             for label, other, exists in (
                 ("Previous", page - 1, page > 1),
                 ("Next", page + 1, len(found) > len(rows))) if exists]
    return join(
        section(TILES[show][2], f"{before + 1:,} to {before + len(rows):,},"
                " the worst first" if rows else None, GATEWAYS, rows,
                NO_MATCH if search
                else "No gateway matches." if before or show != ALL
                else "No gateway has sent anything yet."),
        tag("nav", *links, class_="pages", aria_label="Pages")
        if links else None, _remedies(found[:ROWS], now_ms))


def _remedies(gateways: list[Record], now_ms: int) -> Html | None:
    """One row for each kind of problem among these gateways."""
    names = dict.fromkeys(name for each in gateways
                          for name in each["problems"])
    rows = [(meaning(name, {}, now_ms), remedy(name), code_name(name))
            for name in list(names)[:ROWS]]
    return section("What to do", None, REMEDIES, rows, "") if rows else None


def _gateway(row: Record, now_ms: int) -> tuple[object, ...]:
    return (
        tag("a", foreign(row["gateway"] or "(no name)"),
            href=url("gateway", name=row["gateway"])),
        severity(row["severity"]),
        join(*(tag("div", meaning(name, row, now_ms), title=name)
               for name in dict.fromkeys(row["problems"]))),
        relative_time(row["contact_ms"], now_ms) or "never",
        relative_time(row["message_ms"], now_ms) or "never",
        relative_time(row["reported_ms"], now_ms),
        *(number(row[name] or None)
          for name in ("backlog", "waiting_commands", "dead_letters")))
