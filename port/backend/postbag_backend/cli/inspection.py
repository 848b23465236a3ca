# SPDX-License-Identifier: MIT
"""Shows a gateway's reply to `inspect`, which may contain anything."""
from collections.abc import Iterator
from typing import Any

from ..protocol import control, remote
from ..report import date, safe

COUNTS = {"Messages": ("pending", "held", "dead", "dropped", "unconfirmed"),
          "Commands": ("due_commands", "dead_commands")}
# Each list's title, and what the operator can do.
LISTS = {"dead": ("Dead messages", "; `requeue` all, or `discard` one"),
         "blocked": ("Blocked messages", "; fix the cause, or `discard` one"),
         "dead_commands": ("Dead commands", "; `dismiss` deletes them"),
         "due_commands": ("Commands that are due", ""),
         "losses": ("Losses", "")}
FIELDS = ("id", "topic", "state", "reason", "messages", "attempts", "time_ms")
MAX_ENTRIES = 10
MAX_LENGTH = 300


def text(reply: bytes) -> str:
    """The counts, and a paragraph for each list that has entries."""
    given = control.members(reply)
    counts = _members(given.get("counts"))
    lines = [f"{title}: " + ", ".join(
        f"{_value(counts.get(name))} {name.partition('_')[0]}"
        for name in names) for title, names in COUNTS.items()]
    for name, (title, remedy) in LISTS.items():
        if isinstance(entries := given.get(name), list) and entries:
            entries, total = entries[:MAX_ENTRIES], counts.get(name)
            if isinstance(total, int) and total > len(entries):
                title += f" ({len(entries)} of {_value(total)})"
            lines += ["", f"{title}{remedy}:"]
            for entry in entries:
                lines += _entry(_members(entry))
    return "\n".join(lines)


def _members(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _value(value: object) -> str:
    if not isinstance(value, str | int):
        return "?"
    return safe(str(value)[:MAX_LENGTH])


def _entry(entry: dict[str, Any]) -> Iterator[str]:
    bullet = "-"
    for name in FIELDS:
        if (value := entry.get(name)) is None or value == "":
            continue
        is_date = name == "time_ms" and remote.is_time(value)
        yield (f"{bullet} {name.removesuffix('_ms') + ':':9} "
               + (date(value) if is_date else _value(value)))
        bullet = " "
