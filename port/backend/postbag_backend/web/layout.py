# SPDX-License-Identifier: MIT
"""The parts that both pages use."""
import re
from collections.abc import Sequence

from ..report import SEVERITIES
from .markup import Html, escape, join, table, tag, url, utc
from .server import Response

MAX_TEXT = 300
REFRESH_S = 30


def document(title: str, now_ms: int | None, *content: object,
             search: str = "", status: int = 200) -> Response:
    """A whole page, with the header and the search form. It also reloads
    itself after an error, so that an open page outlasts an outage."""
    head = tag(
        "head", tag("meta", charset="utf-8"),
        tag("meta", name="viewport",
            content="width=device-width, initial-scale=1"),
        tag("meta", http_equiv="refresh", content=REFRESH_S),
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
        now_ms and tag("footer", f"As of {utc(now_ms)}. The page reloads"
                       f" every {REFRESH_S} seconds."))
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


def severity(level: int) -> Html:
    """The badge of a severity from 0 to 2."""
    return badge(SEVERITIES[level], SEVERITIES[level].lower())


def foreign(value: object) -> Html | None:
    """Text of any length and writing direction."""
    if value is None:
        return None
    text = str(value)
    return tag("bdi", text[:MAX_TEXT], "…" * (len(text) > MAX_TEXT))


def advice(text: object) -> Html:
    """Shows the last words in backticks as code. Earlier ones may be names."""
    return Html(re.sub("`([a-z -]+)`(?=[^`]*$)", r"<code>\1</code>",
                       escape(text)))


def error_text(error: object) -> Html | None:
    """PostgreSQL's detail can quote a whole row, and so a payload."""
    return foreign(re.split(r"\s(?:DETAIL|CONTEXT): ", str(error))[0])
