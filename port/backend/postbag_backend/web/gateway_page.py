# SPDX-License-Identifier: MIT
"""The page of one gateway: its problems, and its newest commands, messages and
report, and its settings."""
from dataclasses import replace

from ..db.database import Database
from ..model import Message
from ..report import plural, span
from ..settings import verbs as settings
from ..store import history, messages
from ..store.commands import command_facts
from ..store.overview import Record
from . import absence, frame, layout, lists, problems, queries
from .layout import badge, facts, foreign, links, section, titled
from .markup import Html, both_times, exact_time, join, number, tag, url
from .server import Query, Response

REPORTED = {"pending": "Backlog", "oldest_age_s": "Oldest message",
            "unconfirmed": "Unconfirmed", "held": "Held",
            "dead": "Dead on the gateway",
            "dropped": "Dropped", "delivered": "Delivered",
            "interval_s": "Report interval"}
NEWEST = 10


def render(db: Database, query: Query) -> Response:
    """The page for the query's `name`."""
    name, now = query.get("name", ""), frame.read(db)
    with db.transaction(write=False):
        if not (row := queries.gateway(db, name, now)):
            return _unknown(name, now)
        stored = _messages(db, row, now)
    return frame.document(
        now, name, tag("h1", layout.name(name), problems.state(row, now)),
        layout.tabs(name, "Overview"), _presence(row, now),
        _problems(row, now), _commands(db, row, now), stored,
        _report(row, now.now_ms), _settings(db, row["gateway"]), reloads=True)


def _unknown(name: str, now: frame.Situation) -> Response:
    return frame.notice(now, "No such gateway", join(
        "The server does not know a gateway ", layout.name(name),
        ". Check the spelling, or ",
        layout.search_link(name, "search for the name"),
        ". If it was removed, its ",
        tag("a", "messages", href=url("messages", gateway=name)), " and ",
        tag("a", "commands", href=url("commands", gateway=name)),
        " may still be there."), 404)


def _presence(row: Record, now: frame.Situation) -> Html:
    if row["contact_ms"] is None and row["reported_ms"] is None:
        connection = "never seen"
    elif not (now.is_listening or row.get("has_left")):
        connection = "not known, because no worker listens"
    elif now.may_have_missed(row):
        connection = problems.NOT_KNOWN
    else:
        connection = "online when last heard" if row["online"] else "away"
    return facts({
        "Connection": connection,
        "Last contact": both_times(row["contact_ms"], now.now_ms) or "never",
        "Last message": both_times(row["message_ms"], now.now_ms) or "never"},
        "broad")


def _problems(row: Record, now: frame.Situation) -> Html:
    present, past = problems.lines(row, now)
    reported = exact_time(row["reported_ms"])
    note = reported and join(" Its last report arrived at ", reported, ".")
    doubt = problems.doubt(row, now)
    dropped = queries.reported_count(row, "dropped")
    return join(
        section("Problems", None, problems.COLUMNS, present,
                join("No present problem is known.", note)
                if now.is_listening and not doubt
                else "The server cannot tell now whether it has any.",
                lead=doubt),
        tag("p", f"Its last report counts {plural(dropped, 'dropped message')}"
            " in all. ", absence.DROPPED, class_="card") if dropped else None,
        section("Past events", None, ("Event:wide", *problems.COLUMNS[1:]),
                past, "") if past else None)


def _commands(db: Database, row: Record, now: frame.Situation) -> Html:
    """Those that need attention come first."""
    own = history.Filter(row["gateway"])
    with db.transaction(write=False):
        waiting, unknown, newest = (
            history.of_commands(db, replace(own, state=state), NEWEST)
            for state in ("waiting", "unknown", ""))
    rows = {each["number"]: each
            for each in (*waiting.rows, *unknown.rows, *newest.rows)}
    has_more = waiting.before or unknown.before or newest.before
    return lists.commands(
        "Commands", f"{row['waiting_commands']:,} waiting; the open ones first"
        if waiting.rows or unknown.rows else None,
        command_facts.read(db, list(rows.values())), now,
        "It has no open or recent commands.",
        links(("Older commands", url("commands", gateway=row["gateway"])))
        if has_more else None)


def _messages(db: Database, row: Record, now: frame.Situation) -> Html:
    """Replies are left out, since they stand with their commands."""
    gateway = row["gateway"]
    wanted = history.Filter(gateway, hides_replies=True)
    parts = []
    for key, place in history.PLACES.items():
        found = history.of_messages(db, place, wanted, NEWEST)
        older = ("Older messages", url(
            "messages", gateway=gateway, replies="hide", list=key,
            before=found.before)) if found.before else None
        if key == "stored":
            parts.append(lists.messages(
                key, found.rows, f"{messages.NOT_STORED.capitalize()}."
                if messages.only_handlers(db) else "None was found.",
                links(older, ("Find a message", url(
                    "messages", gateway=gateway))), lead=lists.lag(row, now)))
        elif found.rows:
            parts.append(lists.messages(key, found.rows, "", links(older)))
    return join(*parts)


def _report(row: Record, now_ms: int) -> Html:
    if not row["health"]:
        return section("Last health report", None, (), [], "It has sent none.")
    figures: dict[str, object] = {
        "Release": problems.reported_text(row, "release")}
    for key, label in REPORTED.items():
        if (value := queries.reported_count(row, key)) is not None:
            figures[label] = (span if key.endswith("_s") else number)(value)
    # The broker can hand over a retained report long after it was made.
    made = Message("", "", {"time": str(row["health"].get("time"))}, b"").time
    return titled(
        "Last health report", both_times(row["reported_ms"], now_ms),
        facts(figures), tag(
            "p", "These are the figures of that report, and not of now.",
            made and join(" By its own clock, the gateway made it at ",
                          exact_time(int(made.timestamp() * 1000)), "."),
            class_="note"))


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
