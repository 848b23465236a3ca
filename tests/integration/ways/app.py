# SPDX-License-Identifier: MIT
"""app.py client|sql: handles the commands of the consumer `app`, as bench.py
describes.  It uses the Python client, or commands.sql and replies.sql."""
import json
import os
import signal
import sqlite3
import sys
import time
import uuid
from pathlib import Path

import postbag

EXAMPLES = Path(__file__).resolve().parents[3] / "boards/host/examples"
MAX_ATTEMPTS = 12


def act(id_: str, name: str) -> str:
    with Path("ran", id_).open("ab") as log:
        log.write(b"x")
        runs = log.tell()
    verb, _, times = name.partition("-")
    if runs <= int(times or 0):
        if verb == "crash":
            os.kill(os.getpid(), signal.SIGKILL)
        raise RuntimeError("jammed")
    if verb == "reject":
        raise postbag.Reject("expired card")
    return "ok"


class PlainSql:
    """Follows the steps of docs/database-format.md."""

    def __init__(self) -> None:
        self.db = sqlite3.connect("gw.db", timeout=30, isolation_level=None)
        self.db.row_factory = sqlite3.Row
        self.boot = uuid.UUID(Path("/proc/sys/kernel/random/boot_id")
                              .read_text("ascii").strip()).bytes
        self.statements = dict(
            part.split("\n", 1) for name in ("commands.sql", "replies.sql")
            for part in (EXAMPLES / name).read_text("utf-8")
            .split("\n\n-- ")[1:])

    def run(self, name: str, **values: object) -> list[sqlite3.Row]:
        return self.db.execute(self.statements[name], {
            "boot": self.boot, "now_ms": int(time.time() * 1000),
            "mono_ms": int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000),
            **values}).fetchall()

    def end(self, name: str, **values: object) -> None:
        self.db.execute("BEGIN IMMEDIATE")
        for statement in "create", "keep", name:
            self.run(statement, **values)
        self.db.execute("COMMIT")

    def give_up(self, arrival: int, status: str, error: str,
                **headers: str) -> None:
        self.end("dead", arrival=arrival, status=status, answer="",
                 error=error, tried=status != "expired",
                 reply=json.dumps({"headers": json.dumps(headers)}))

    def handle(self, row: sqlite3.Row) -> None:
        arrival = row["arrival"]
        if row["expired"]:
            self.give_up(arrival, "expired", "expired: it was valid for a"
                         " shorter time than it waited")
            return
        try:
            answer = act(row["id"], row["topic"].rpartition("/")[2])
        except postbag.Reject as why:
            self.give_up(arrival, "rejected", str(why), reason=str(why))
        except RuntimeError as why:
            if row["attempts"] + 1 < MAX_ATTEMPTS:
                self.run("put off", arrival=arrival, delay_ms=1,
                         error=str(why))
            else:
                self.give_up(arrival, "failed", str(why))
        else:
            self.end("done", arrival=arrival, status=None, answer=answer,
                     reply=json.dumps({"id": str(uuid.uuid4())}))

    def pull(self) -> None:
        while True:
            for row in self.run("next", consumer="app"):
                self.handle(row)
                break
            else:
                time.sleep(0.01)


if sys.argv[1] == "sql":
    PlainSql().pull()
else:
    postbag.Inbox(postbag.connect("gw.db")).on(
        "app", lambda command: act(str(command.id), command.name),
        retry_base_ms=10, retry_cap_ms=10).run()
