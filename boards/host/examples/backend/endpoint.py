#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""An endpoint for `postbag-backend push` that applies each event once.

    PUSH_TOKEN=... endpoint.py PORT DATABASE

It listens on 127.0.0.1. For other machines, put a proxy with TLS before it.
"""
import contextlib
import hmac
import json
import math
import os
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

MAX_BYTES = 16 * 1024 * 1024
TABLES = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS seen(
  gateway TEXT NOT NULL, source TEXT NOT NULL, id TEXT NOT NULL,
  PRIMARY KEY (gateway, source, id)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS reading(
  gateway TEXT NOT NULL, time TEXT, received TEXT NOT NULL,
  celsius REAL NOT NULL);
-- The last commit of a killed process may not be on the disk yet.
PRAGMA wal_checkpoint(PASSIVE);
"""


def effect(db: sqlite3.Connection, event: dict[str, Any]) -> None:
    """Replace this. Whatever it writes to db happens once."""
    if event["topic"].endswith("/data/temperature"):
        celsius = event["data"]["celsius"]
        if not math.isfinite(celsius):
            raise ValueError("celsius is not a finite number")
        # An event has no time if its gateway's clock was unset.
        db.execute("INSERT INTO reading VALUES (?, ?, ?, ?)",
                   (event["gateway"], event.get("time"), event["receivedtime"],
                    float(celsius)))


def apply(path: str, events: list[dict[str, Any]]) -> None:
    """Commits the events' ids together with their effects, or nothing."""
    with contextlib.closing(sqlite3.connect(path)) as db, db:
        db.execute("PRAGMA synchronous = FULL")
        for event in events:
            if db.execute(
                    "INSERT INTO seen VALUES (?, ?, ?) ON CONFLICT DO NOTHING",
                    (event["gateway"], event["source"], event["id"])).rowcount:
                effect(db, event)


class Handler(BaseHTTPRequestHandler):
    """Answers 204 only after the commit."""
    timeout = 30
    token = path_of_db = ""

    def do_POST(self) -> None:
        self.send_response(self.take())
        self.end_headers()

    def take(self) -> int:
        """Returns the status of the answer."""
        if not hmac.compare_digest(
                self.headers.get("Authorization", "").encode(),
                f"Bearer {self.token}".encode()):
            return 401
        try:
            size = int(self.headers.get("Content-Length", ""))
            if not 0 <= size <= MAX_BYTES:
                return 413
            body = json.loads(self.rfile.read(size))
            apply(self.path_of_db, body if isinstance(body, list) else [body])
        except sqlite3.OperationalError as error:  # such as a full disk
            self.log_error("%r", error)
            return 503
        except Exception as error:
            self.log_error("%r", error)
            return 422
        return 204


def main(port: str, path: str) -> None:
    os.umask(os.umask(0o077) | 0o027)  # Other users must not read the data.
    Handler.token, Handler.path_of_db = os.environ["PUSH_TOKEN"], path
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript(TABLES)
        ThreadingHTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()


if __name__ == "__main__":
    if len(sys.argv) != 3 or not os.environ.get("PUSH_TOKEN"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
