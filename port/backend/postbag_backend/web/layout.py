# SPDX-License-Identifier: MIT
"""The parts that both pages use."""
import re
from collections.abc import Sequence

from ..report import SEVERITIES
from ..store.overview import Record
from .markup import Html, join, relative_time, table, tag, url, utc
from .server import Response

MAX_TEXT = 300
MEANINGS = {
    "away": "It is disconnected or silent, so its commands wait.",
    "dead_letters": "The back end could not apply some of its messages.",
    "unknown_commands": "Some commands were sent but not answered in time.",
    "no_receipts": "It asks for no receipts, so shared workers can lose its"
    " messages.",
    "unprotected": "It sends messages without an id, which can be applied"
    " twice.",
    "postponed": "A handler has asked to try some of its messages later.",
    "lost_confirmed": "The database may have lost messages that it confirmed.",
    "age": "A message has waited too long on the gateway.",
    "command_age": "A command has waited too long on the gateway.",
    "connection": "Its relay has trouble with the connection to the broker.",
    "database": "Its database cannot be read, or is damaged.",
    "dead": "The gateway has given up on some messages.",
    "error": "It cannot read its backlog.",
    "inbound": "It is not subscribed, so no commands arrive.",
    "inbox": "The gateway has given up on some commands.",
    "lease": "Its relay has crashed, hung or lost power.",
    "paused": "An operator has paused its sending.",
    "pressure": "Its outbox or disk is nearly full.",
    "ram": "Its database is in RAM, so a power cut loses its messages.",
    "refused": "The broker refuses some of its messages.",
    "replies": "Some of its replies wait, because they cannot be queued.",
    "room": "Its disk has too little free space.",
    "stalled": "Its relay cannot continue.",
    "unconfirmed": "A delivered message has waited too long for its receipt.",
    "wal": "Its database's write-ahead log has grown large."}


def document(title: str, now_ms: int | None, *content: object,
             search: str = "", status: int = 200) -> Response:
    """A whole page, with the header and the search form."""
    head = tag(
        "head", tag("meta", charset="utf-8"),
        tag("meta", name="viewport",
            content="width=device-width, initial-scale=1"),
        tag("title", f"{title} · Postbag"),
        tag("link", rel="icon", href="data:,"),
        tag("link", rel="stylesheet", href=url("style.css")))
    form = tag(
        "form", tag("input", type="search", name="q", value=search,
                    placeholder="Gateway or problem", aria_label="Search",
                    maxlength=255, autocapitalize="none"),
        tag("button", "Search"), action=url(""), role="search")
    body = tag(
        "body",
        tag("header", tag("div", tag("a", "Postbag", href=url("")), form)),
        tag("main", *content),
        now_ms and tag("footer", f"As of {utc(now_ms)}. Reload to update."))
    return Response("<!DOCTYPE html>" + tag("html", head, body, lang="en"),
                    status, "text/html")


def notice(title: str, text: object, status: int) -> Response:
    """A page with only a title and one sentence."""
    return document(title, None, tag("h1", title),
                    tag("p", text, class_="empty"), status=status)


def section(title: str, note: object, columns: Sequence[str],
            rows: Sequence[Sequence[object]], empty: str) -> Html:
    """A heading and a table, or the sentence `empty` if there are no rows."""
    return tag("section",
               tag("h2", title, note and join(" ", tag("small", note))),
               table(columns, rows) if rows
               else tag("p", empty, class_="empty"))


def badge(text: object, tone: str = "") -> Html:
    """A short label. `tone` is the CSS class of its colour."""
    return tag("span", text, class_=f"badge {tone}".strip())


def meaning(problem: str) -> str:
    """A gateway's problem as a sentence."""
    return MEANINGS.get(problem, f"The gateway reports the problem {problem}."
                        " Run postbag check there.")


def explanation(problem: str, row: Record, now_ms: int) -> object:
    """As `meaning`, with the details of this gateway's settings."""
    if problem != "settings_differ" or not row["settings_cause"]:
        return meaning(problem)
    return join("Its settings began to differ ",
                relative_time(row["settings_differ_ms"], now_ms),
                f" ({row['settings_cause']}): ",
                foreign(row["settings_reason"]))


def severity(level: int) -> Html:
    """The badge of a severity from 0 to 2."""
    return badge(SEVERITIES[level], SEVERITIES[level].lower())


def foreign(value: object) -> Html | None:
    """Text of any length and writing direction."""
    if value is None:
        return None
    text = str(value)
    return tag("bdi", text[:MAX_TEXT], "…" * (len(text) > MAX_TEXT))


def error_text(error: object) -> Html | None:
    """PostgreSQL's detail can quote a whole row, and so a payload."""
    return foreign(re.split(r"\s(?:DETAIL|CONTEXT): ", str(error))[0])
