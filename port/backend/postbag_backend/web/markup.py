# SPDX-License-Identifier: MIT
"""Builds HTML. Every value is escaped, unless this module has made it."""
import functools
import html
import time
from collections.abc import Sequence
from typing import TypeGuard
from urllib.parse import urlencode

from ..report import span
from ..store.words import shown

VOID = ("input", "link", "meta")
MAX_MS = 253402300799000  # the end of the year 9999


class Html(str):
    """Text that is already markup."""


def escape(value: object) -> str:
    """Spells out invisible characters, which could disguise a name."""
    if isinstance(value, Html):
        return value
    return "" if value is None else html.escape(shown(str(value)))


def join(*parts: object) -> Html:
    """Concatenates the parts, and escapes those that are not markup."""
    return Html("".join(map(escape, parts)))


def tag(element: str, /, *children: object, **attributes: object) -> Html:
    """Write class_ for class, and aria_label for aria-label."""
    start = element + "".join([
        _attribute(name, str(value))
        for name, value in attributes.items() if value is not None])
    if element in VOID:
        return Html(f"<{start}>")
    return Html(f"<{start}>{''.join(map(escape, children))}</{element}>")


@functools.lru_cache
def _attribute(name: str, value: str) -> str:
    """A form can submit the value, so it must stay exactly as it is. A browser
    would read a reference to a C1 control character as Windows-1252."""
    text = html.escape(value)
    if not text.isprintable():
        text = "".join(char if char.isprintable() or "\x80" <= char <= "\x9f"
                       else f"&#{ord(char)};" for char in text)
    return f' {name.strip("_").replace("_", "-")}="{text}"'


def url(path: str, **query: object) -> str:
    """Relative, so that a proxy can serve the page under any prefix."""
    fields = urlencode({name: value for name, value in query.items() if value})
    return f"./{path}?{fields}" if fields else f"./{path}"


def table(columns: Sequence[str], rows: Sequence[Sequence[object]]) -> Html:
    """A column is a label, optionally followed by a colon and a CSS class.
    Columns without a value are left out."""
    used = {place: column.partition(":")[::2]
            for place, column in enumerate(columns)
            if any(row[place] for row in rows)}
    head = tag("tr", *(tag("th", label, scope="col", class_=style or None)
                       for label, style in used.values()))
    return tag("table", tag("thead", head), tag("tbody", *(
        tag("tr", *(tag("td", row[place], data_label=label,
                        class_=style or None)
                    for place, (label, style) in used.items()))
        for row in rows)))


def number(value: object) -> object:
    """An integer in a short form. Any other value is returned as it is."""
    if not isinstance(value, int):
        return value
    if value < 10**6:
        return f"{value:,}"
    return f"{value / 10**6:.1f} M" if value < 10**10 else f"{value:.1e}"


def date(ms: int) -> str:
    """A time in milliseconds since 1970, as a date in the worker's zone."""
    return time.strftime("%F %T %Z", time.localtime(ms // 1000))


def relative_time(ms: object, now_ms: int) -> Html | None:
    """The distance from now, with the exact time as its tooltip."""
    if not _is_time(ms):
        return None
    seconds = int((now_ms - ms) / 1000)
    return tag("span", f"{span(seconds)} ago" if seconds >= 0
               else f"in {span(-seconds)}", title=date(ms), class_="time")


def exact_time(ms: object) -> Html | None:
    """The date with its zone."""
    return tag("span", date(ms), class_="time") if _is_time(ms) else None


def both_times(ms: object, now_ms: int) -> Html | None:
    """The date, and its distance from now."""
    if not _is_time(ms):
        return None
    return join(exact_time(ms), " ",
                tag("small", "(", relative_time(ms, now_ms), ")"))


def shell(command: str) -> Html:
    """A command whose lines do not break after the dashes of an option."""
    return Html(" ".join(
        tag("span", word, class_="word") if word.startswith("-")
        else escape(word) for word in command.split(" ")))


@functools.lru_cache
def prose(text: str) -> Html:
    """One of our own texts, in which backticks enclose code."""
    return join(*(tag("code", shell(part)) if place % 2 else part
                  for place, part in enumerate(text.split("`"))))


def _is_time(ms: object) -> TypeGuard[int]:
    return isinstance(ms, int) and 0 <= ms <= MAX_MS
