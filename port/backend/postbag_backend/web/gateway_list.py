# SPDX-License-Identifier: MIT
"""A page of gateways, the worst first, with the remedies that they need."""
import re
from collections.abc import Collection

from ..db.database import Database
from ..store import overview
from ..store.overview import Record
from . import problems
from .frame import BadAddress, Situation
from .layout import badge, gateway_link, links, section
from .markup import Html, join, number, relative_time, tag, url
from .queries import ROWS, note_departures
from .server import Query

REMEDIES = ("Problem:wide", "Remedy:wide", "Name")
GATEWAYS = ("Gateway", "State:state", "Problems:wide", "Last contact",
            "Last message", "Reported backlog:number",
            "Commands waiting:number", "Dead letters:number")


def page_number(query: Query) -> int:
    """The query's `page`, from 1."""
    if not re.fullmatch("[1-9][0-9]{0,5}", page := query.get("page", "1")):
        raise BadAddress("The page's number is not valid.")
    return int(page)


def read(db: Database, page: int, show: str, now: Situation,
         search: overview.Search | None = None, totals: Collection[str] = ()
         ) -> tuple[dict[str, int], list[Record]]:
    """As `overview.read`. An extra row shows that a page follows."""
    sums, found = overview.read(db, ROWS + 1, ROWS * (page - 1), show, search,
                                now.listens_since_ms, totals)
    if not now.is_listening:
        with db.transaction(write=False):
            note_departures(db, found, now)
    return sums, found


def render(title: str, found: list[Record], page: int, now: Situation,
           **query: str) -> Html:
    """`query` is kept in the links to the other pages."""
    shown, before = found[:ROWS], ROWS * (page - 1)
    return join(
        section(title, f"{before + 1:,} to {before + len(shown):,}, the worst"
                " first" if shown else None, GATEWAYS,
                [_gateway(each, now) for each in shown], "No gateway matches.",
                links(("Previous", url("", **query, page=page - 1))
                      if page > 1 else None,
                      ("Next", url("", **query, page=page + 1))
                      if len(found) > ROWS else None)),
        _remedies(shown, now))


def _remedies(gateways: list[Record], now: Situation) -> Html | None:
    """One row for each kind of problem among these gateways."""
    kinds = dict.fromkeys((name, problems.find(name, each, now))
                          for each in gateways for name in each["problems"])
    rows: list[problems.Line] = [
        (join(badge(problems.PAST) if found.is_event else None, found.meaning),
         problems.remedy(found), problems.code_name(name))
        for name, found in sorted(kinds, key=lambda kind: kind[1].is_event)]
    if any(map(now.may_have_missed, gateways)):
        rows.insert(sum(not found.is_event for _, found in kinds),
                    (problems.MISSED, problems.AWAIT_REPORT, None))
    return section("What to do", None, REMEDIES, rows[:ROWS],
                   "") if rows else None


def _gateway(row: Record, now: Situation) -> tuple[object, ...]:
    backlog = None
    if row["backlog"] is not None:
        backlog = join(number(row["backlog"]), " ", tag(
            "small", relative_time(row["reported_ms"], now.now_ms)))
    is_past = {name: problems.find(name, row, now).is_event
               for name in row["problems"]}
    return (
        gateway_link(row["gateway"]), problems.state(row, now),
        join(tag("div", problems.MISSED) if now.may_have_missed(row) else None,
             *(tag("div", "Earlier: " * is_past[name],
                   problems.meaning(name, row, now), title=name)
               for name in sorted(is_past, key=is_past.__getitem__))),
        relative_time(row["contact_ms"], now.now_ms) or "never",
        relative_time(row["message_ms"], now.now_ms) or "never", backlog,
        *(number(row[name] or None)
          for name in ("waiting_commands", "dead_letters")))
