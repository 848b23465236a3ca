# SPDX-License-Identifier: MIT
"""The first page: totals, workers, and the gateways with the worst first."""
import re
from collections.abc import Iterator

from ..database import Database
from ..report import Record
from . import queries
from .layout import (badge, document, error_text, foreign, notice, section,
                     severity)
from .markup import Html, join, number, relative_time, tag, url
from .server import Query, Response

# For each total: its label, its colour unless it is 0, and the list's title.
TILES = {
    "all": ("Gateways", "", "Gateways"),
    "critical": ("Critical", "critical", "Critical gateways"),
    "warning": ("Warning", "warning", "Gateways with a warning"),
    "away": ("Away", "warning", "Gateways that are away"),
    "backlog": ("Backlog", "", "Gateways with a backlog"),
    "commands": ("Commands", "", "Gateways with waiting commands"),
    "dead": ("Dead letters", "warning", "Gateways with dead letters")}
WORKERS = ("Host", "State:state", "Consumer", "Version", "Started",
           "Heartbeat", "Reason:wide")
RECENT_MS = 3600_000
GATEWAYS = ("Gateway", "State:state", "Problems:wide", "Last contact",
            "Backlog:number", "Commands:number", "Dead letters:number")


def render(db: Database, query: Query) -> Response:
    show, search = query.get("show", "all"), query.get("q", "").strip()
    page = query.get("page", "1")
    if show not in TILES or not re.fullmatch("[1-9][0-9]{0,5}", page):
        return notice("No such page", "Check the address.", 404)
    now_ms = db.now_ms()
    totals, found = queries.fleet(  # an extra row shows that a page follows
        db, queries.ROWS + 1, queries.ROWS * (int(page) - 1), show, search)
    gateways = _gateways(found, show, search, int(page), now_ms)
    if search:
        return document("Search", now_ms, tag("h1", "Search"), gateways,
                        search=search)
    workers = queries.workers(db)
    return document(
        "Fleet", now_ms, tag("h1", "Fleet"),
        *(tag("p", text, class_="alarm")
          for text in _alarms(workers, queries.unserved(db), now_ms)),
        _tiles(totals, show),
        section("Workers", None, WORKERS,
                [_worker(each, now_ms) for each in workers],
                "No worker has registered.")
        if (show, page) == ("all", "1") else None, gateways)


def _alarms(workers: list[Record], unserved: list[str],
            now_ms: int) -> Iterator[str]:
    if all(each["state"] != "running" for each in workers):
        yield "No worker is running, so gateways can seem to be away."
    else:
        for name in unserved:
            yield (f"The consumer {name or '(default)'} has no running"
                   " worker, so receipts wait.")
    if any((each["foreign_answer_ms"] or 0) > now_ms - RECENT_MS
           for each in workers):
        yield "Another back end answers receipts, so messages can be lost."


def _worker(row: Record, now_ms: int) -> tuple[object, ...]:
    return (foreign(row["host"]),
            badge(row["state"],
                  "ok" if row["state"] == "running" else "critical"),
            foreign(row["consumer"] or None), foreign(row["version"]),
            relative_time(row["started_ms"], now_ms),
            relative_time(row["heartbeat_ms"], now_ms),
            row["stalled_reason"] and error_text(row["stalled_reason"]))


def _tiles(totals: dict[str, int], show: str) -> Html:
    return tag("nav", *(
        tag("a", tag("b", number(totals[name])), tag("span", label),
            href=url("", show=name != "all" and name), title=title,
            class_=f"tile {tone}" if totals[name] else "tile",
            aria_current="page" if name == show else None)
        for name, (label, tone, title) in TILES.items()),
        class_="tiles", aria_label="Totals")


def _gateways(found: list[Record], show: str, search: str, page: int,
              now_ms: int) -> Html:
    rows = [_gateway(each, now_ms) for each in found[:queries.ROWS]]
    before = queries.ROWS * (page - 1)
    links = [tag("a", label, href=url("", show=show, q=search, page=other))
             for label, other, exists in (
                 ("Previous", page - 1, page > 1),
                 ("Next", page + 1, len(found) > len(rows))) if exists]
    return join(
        section(TILES[show][2], f"{before + 1:,} to {before + len(rows):,},"
                " the worst first" if rows else None, GATEWAYS, rows,
                "No gateway matches." if search or before or show != "all"
                else "No gateway has sent anything yet."),
        tag("nav", *links, class_="pages", aria_label="Pages")
        if links else None)


def _gateway(row: Record, now_ms: int) -> tuple[object, ...]:
    return (
        tag("a", foreign(row["gateway"] or "(no name)"),
            href=url("gateway", name=row["gateway"])),
        severity(row["severity"]),
        join(*map(badge, dict.fromkeys(row["problems"].split()))),
        relative_time(row["contact_ms"], now_ms) or "never",
        *(number(row[name] or None)
          for name in ("backlog", "waiting_commands", "dead_letters")))
