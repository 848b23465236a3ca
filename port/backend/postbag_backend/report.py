# SPDX-License-Identifier: MIT
"""Shows the fleet and the dead letters as tables."""
from datetime import UTC, datetime
from typing import Any

from . import dead, overview
from .database import Database
from .model import DEFAULT_CONSUMER
from .overview import Record

DEAD = ("number", "received_ms", "gateway", "topic", "error")
SEVERITIES = ("OK", "WARNING", "CRITICAL")


def fleet(db: Database, limit: int) -> list[Record]:
    return overview.read(db, limit)[1]


def dead_letters(db: Database, limit: int,
                 consumer: str = DEFAULT_CONSUMER) -> list[Record]:
    table, own, values = dead.place(consumer)
    with db.transaction(write=False):
        return [dict(zip(DEAD, row)) for row in db.run(
            f"SELECT {', '.join(DEAD)} FROM {table} WHERE {own}"
            " ORDER BY number LIMIT ?", *values, limit)]


def table(columns: tuple[str, ...], records: list[Record]) -> str:
    rows = [[name.partition("_")[0].upper() for name in columns]]
    rows += [[_cell(name, record[name]) for name in columns]
             for record in records]
    widths = [min(max(map(len, column)), 60) for column in zip(*rows)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip()
                     for row in rows)


def _cell(name: str, value: Any) -> str:
    if value is None or value == []:
        return "-"
    if name.endswith("_ms"):
        return f"{datetime.fromtimestamp(value / 1000, UTC):%FT%TZ}"
    if name == "severity":
        return SEVERITIES[int(value)]
    if isinstance(value, bool):
        return "yes" if value else "no"
    text = ",".join(value) if isinstance(value, list) else str(value)
    return text if text.isprintable() else ascii(text)
