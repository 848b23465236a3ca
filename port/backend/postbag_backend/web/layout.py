# SPDX-License-Identifier: MIT
"""The parts that several pages use."""
import re
from collections.abc import Mapping, Sequence

from ..report import SEVERITIES
from ..store.lookup import is_same_id
from ..store.words import pieces
from .markup import Html, join, table, tag, url

MAX_TEXT = 300
SHORT_NAME = 24  # Such a text is not wrapped on a wide screen.
SHORT_ID = 40


def section(title: str, note: object, columns: Sequence[str],
            rows: Sequence[Sequence[object]], empty: object,
            *after: object, lead: object = None) -> Html:
    """A heading and a table, or the text `empty` if there are no rows."""
    return titled(title, note, lead, table(columns, rows) if rows
                  else tag("p", empty, class_="card"), *after)


def titled(title: str, note: object, *content: object) -> Html:
    """A heading with its content."""
    heading = tag("h2", title, note and join(" ", tag("small", note)))
    return tag("section", heading, *content)


def facts(values: Mapping[str, object], style: str | None = None) -> Html:
    """Labelled values. One that is None is left out."""
    return tag("dl", *(tag("div", tag("dt", label), tag("dd", value))
                       for label, value in values.items()
                       if value is not None), class_=style)


def links(*targets: tuple[str, str] | None) -> Html | None:
    """Links to further rows, each given as its label and its address."""
    found = [tag("a", each[0], href=each[1]) for each in targets if each]
    return tag("nav", *found, class_="pages") if found else None


def tabs(gateway: str, current: str) -> Html:
    """The links between a gateway's pages."""
    return tag("nav", *(
        tag("a", label, href=address,
            aria_current="page" if label == current else None)
        for label, address in (
            ("Overview", url("gateway", name=gateway)),
            ("Messages", url("messages", gateway=gateway)),
            ("Commands", url("commands", gateway=gateway)))), class_="tabs")


def badge(text: object, tone: str = "") -> Html:
    """A short label. `tone` is the CSS class of its colour."""
    return join(" ", tag("span", text, class_=f"badge {tone}".strip()), " ")


def severity(level: int) -> Html:
    """The badge of a severity from 0 to 2."""
    return badge(SEVERITIES[level], SEVERITIES[level].lower())


def foreign(value: object, style: str | None = None) -> Html | None:
    """Text of any length and writing direction. A character that is spelled
    out is isolated, or its Latin letters would reorder the text."""
    if value is None:
        return None
    text = str(value)
    parts = (tag("bdi", each, class_="escape") if place % 2 else each
             for place, each in enumerate(pieces(text[:MAX_TEXT])))
    return tag("bdi", *parts, "…" * (len(text) > MAX_TEXT), class_=style)


def name(value: object) -> Html | None:
    """The name of a gateway, a command or a host."""
    text = str(value or "(no name)")
    return foreign(text, "name" if len(text) <= SHORT_NAME else None)


def identifier(value: object) -> Html | None:
    """An id, which stays on one line if it has a usual length."""
    return foreign(value, "id short" if len(str(value)) <= SHORT_ID else "id")


def gateway_link(gateway: object) -> Html:
    """The gateway's name, as a link to its page."""
    return tag("a", name(gateway), href=url("gateway", name=gateway))


def command_link(command: object, *label: object) -> Html:
    """A link to the page of the command with this id."""
    return tag("a", *label, href=url("command", id=command))


def search_link(typed: str, label: str) -> Html:
    """A link to the header's search."""
    return tag("a", label, href=url("", q=typed))


def other_id(typed: str, *found: object) -> Html | None:
    """Warns if none of the ids that were found is the one that was typed."""
    if not typed or any(is_same_id(typed, each) for each in found):
        return None
    return tag("p", "You have searched for ", foreign(typed, "id"), ", but the"
               " id here is ", foreign(found[0], "id"), ". Check that you mean"
               " it, because ids can differ in letter case or signs alone.",
               class_="card warning lead")


def stranger(gateway: str) -> Html:
    """Says that the server has no contact with a gateway on record."""
    return tag("p", "The server does not know a gateway ", name(gateway),
               ". Check the spelling, or ", search_link(
                   gateway, "search for the name"), ". It may also have been"
               " removed, or not have connected yet.",
               class_="card warning lead")


def error_text(error: object) -> Html | None:
    """PostgreSQL's detail can quote a whole row, and so a payload."""
    if error is None:
        return None
    return foreign(re.split(r"\s(?:DETAIL|CONTEXT): ", str(error))[0])
