# SPDX-License-Identifier: MIT
"""Shows the fleet and the dead letters as tables or Prometheus metrics."""
from collections.abc import Iterator
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from . import dead
from .database import Database
from .model import DEFAULT_CONSUMER, Error

Record = dict[str, Any]

FLEET = ("gateway", "severity", "online", "contact_ms", "backlog",
         "waiting_commands", "unknown_commands", "dead_letters", "problems")
DEAD = ("number", "received_ms", "gateway", "topic", "error")
SEVERITIES = ("OK", "WARNING", "CRITICAL")
GAUGES = {
    "severity": "0 is OK, 1 a warning, 2 critical.",
    "online": "1 unless the gateway is away.",
    "last_contact_timestamp_seconds": "When the gateway was last heard.",
    "backlog": "Pending messages in the last health report.",
    "waiting_commands": "Commands that wait to be sent or answered.",
    "unknown_commands": "Commands that may or may not have run.",
    "dead_letters": "Messages that the back end could not apply."}


def fleet(db: Database, limit: int) -> list[Record]:
    with db.transaction(write=False):
        view = ("postbag_status" if db.has_table("postbag_status")
                else "postbag_fleet")
    return [record | {"gateway": str(record["gateway"]),  # bytes in SQLite
                      "online": bool(record["online"]),
                      "problems": record["problems"].split()}
            for record in _select(db, FLEET, view, limit)]


def dead_letters(db: Database, limit: int,
                 consumer: str = DEFAULT_CONSUMER) -> list[Record]:
    table, own, values = dead.place(consumer)
    return _select(db, DEAD, f"{table} WHERE {own} ORDER BY number", limit,
                   *values)


def _select(db: Database, columns: tuple[str, ...], source: str, limit: int,
            *values: object) -> list[Record]:
    with db.transaction(write=False):
        return [dict(zip(columns, row)) for row in db.run(
            f"SELECT {', '.join(columns)} FROM {source} LIMIT ?",
            *values, limit)]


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


def metrics(db: Database, limit: int) -> str:
    records = fleet(db, limit)
    for record in records:
        record["last_contact_timestamp_seconds"] = (
            record["contact_ms"] and record["contact_ms"] // 1000)
    lines: list[str] = []
    for name, meaning in GAUGES.items():
        lines += _gauge(name, meaning, (
            (_label(record), record[name])
            for record in records if record[name] is not None))
    lines += _gauge("problem", "1 for each problem of the gateway.", (
        (f'{_label(record)},problem="{problem}"', 1) for record in records
        for problem in dict.fromkeys(record["problems"])))
    return "".join(lines)


def _gauge(name: str, meaning: str,
           samples: Iterator[tuple[str, int]]) -> Iterator[str]:
    name = f"postbag_backend_{name}"
    yield f"# HELP {name} {meaning}\n# TYPE {name} gauge\n"
    for labels, value in samples:
        yield f"{name}{{{labels}}} {value:d}\n"


def _label(record: Record) -> str:
    escapes = {ord("\\"): r"\\", ord('"'): r"\"", ord("\n"): r"\n"}
    return f'gateway="{record["gateway"].translate(escapes)}"'


def serve_metrics(db: Database, limit: int, address: tuple[str, int]) -> None:
    class Scrape(BaseHTTPRequestHandler):
        timeout = 10

        def do_GET(self) -> None:
            try:
                body = metrics(db, limit).encode()
            except Error as error:
                self.log_error("%s", error)
                self.send_error(503, "The database is unavailable")
                return
            self.send_response_only(200)
            self.send_header("Content-Type",
                             "text/plain; version=0.0.4; charset=utf-8")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    HTTPServer(address, Scrape).serve_forever()
