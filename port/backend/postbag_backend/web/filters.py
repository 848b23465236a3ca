# SPDX-License-Identifier: MIT
"""The form that narrows a list of messages or commands, and its query."""
import re
import time
from collections.abc import Mapping
from datetime import datetime

from ..store import history
from ..store.words import Words, readings
from .frame import BadAddress
from .markup import Html, join, tag, url
from .server import Query

FIELDS = ("gateway", "text", "state", "by", "from", "until", "replies")
TIME = re.compile(r"(19[7-9]|[2-8]\d\d)\d-\d\d-\d\d([T ]\d\d:\d\d(:\d\d)?)?",
                  re.ASCII)
# By the length of a time as it is written, how long the time lasts.
SPANS_MS = {10: 86_400_000, 16: 60_000, 19: 1000}
TIMES = {"": "Event", "arrival": "Arrival"}
REPLIES = {"": "Show", "hide": "Hide"}


class BadField(Exception):
    """Someone has filled in the form wrongly. The text says how."""


def parse(query: Query, states: Mapping[str, str]) -> history.Filter:
    """Raises BadField or BadAddress."""
    if (query.get("state", "") not in states
            or query.get("by", "") not in TIMES):
        raise BadAddress("Check the address.")
    wanted = history.Filter(
        query.get("gateway"), Words(readings(query.get("text", ""))[-1]),
        query.get("state", ""), _time_ms(query.get("from", ""), False),
        _time_ms(query.get("until", ""), True), query.get("by") == "arrival",
        query.get("replies") == "hide", before=before(query))
    if wanted.from_ms > wanted.until_ms:
        raise BadField("The period ends before it begins.")
    return wanted


def before(query: Query) -> int:
    """The number below which the query's rows begin."""
    if not re.fullmatch("[0-9]{0,18}", given := query.get("before", "")):
        raise BadAddress("Check the address.")
    return int(given or history.NEWEST)


def is_narrowed(query: Query) -> bool:
    """Whether the query asks for anything but the newest rows."""
    return any(map(query.get, (*FIELDS[1:], "before")))


def address(path: str, query: Query, **more: object) -> str:
    """The address of another page of the same search."""
    return url(path, **{name: query.get(name) for name in FIELDS} | more)


def form(path: str, query: Query, states: Mapping[str, str],
         now_ms: int) -> Html:
    """The form for the path `messages` or `commands`."""
    zone = time.localtime(now_ms // 1000).tm_zone
    has_messages = path == "messages"

    def field(label: str, name: str, kind: str) -> Html:
        return tag("label", tag("span", label), tag(
            "input", type=kind, name=name, value=query.get(name, ""),
            autocapitalize="none", dir="auto"), class_=kind)

    def choice(label: str, name: str, options: Mapping[str, str]) -> Html:
        return tag("label", tag("span", label), tag("select", *(
            tag("option", text, value=value,
                selected="" if value == query.get(name) else None)
            for value, text in options.items()), name=name))

    return tag(
        "form", tag("input", type="hidden", name="gateway",
                    value=query["gateway"]) if "gateway" in query else None,
        field("Topic, or a whole id" if has_messages else "Name or id", "text",
              "search"), choice("State", "state", states),
        join(choice("Replies", "replies", REPLIES),
             choice("Time of", "by", TIMES)) if has_messages else None,
        field(f"From ({zone})", "from", "datetime-local"),
        field(f"Until ({zone})", "until", "datetime-local"),
        tag("button", "Show"),
        tag("a", "Clear", href=url(path, gateway=query.get("gateway")))
        if is_narrowed(query) else None,
        action=url(path), class_="card filter")


def _time_ms(text: str, is_end: bool) -> int:
    """An end includes all of its minute or day. If the clocks were put back
    at that time, the period has both hours."""
    if not (text := text.strip()):
        return history.LAST_MS if is_end else 0
    try:
        if not TIME.fullmatch(text):
            raise ValueError(text)
        given = datetime.fromisoformat(text)
    except ValueError:
        raise BadField("Write a time like 2026-03-14 09:30.") from None
    if is_end and len(text) == min(SPANS_MS):  # A day can have 25 hours.
        return _time_ms(f"{text} 23:59", True)
    start_ms = int(given.replace(fold=is_end).timestamp()) * 1000
    return start_ms + SPANS_MS[len(text)] - 1 if is_end else start_ms
