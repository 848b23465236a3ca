# SPDX-License-Identifier: MIT
"""Queue the new rows of another program's database, which is only read."""
import base64
import contextlib
import hashlib
import sqlite3
import sys
import time
from pathlib import Path
from typing import Any

import postbag

# Leave large columns out: without WAL mode, a long read delays the program.
TABLE, COLUMNS = "reading", "at, sensor, celsius"
CURSOR = f"queued_{TABLE}"
BATCH = 100
Row = dict[str, Any]


def text(data: bytes) -> str | bytes:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data


def read(source: Path, first: int) -> list[Row]:
    """The program's database is locked only during this one SELECT."""
    with contextlib.closing(sqlite3.connect(
            source.as_uri() + "?mode=ro", uri=True, timeout=1)) as db:
        db.row_factory, db.text_factory = sqlite3.Row, text
        rows = db.execute(
            f"SELECT rowid AS rowid, {COLUMNS} FROM {TABLE} WHERE rowid >= ?"
            " ORDER BY rowid LIMIT ?", (first, BATCH + 1)).fetchall()
    return [{name: {"base64": base64.b64encode(value).decode()}
             if isinstance(value, bytes) else value
             for name, value in dict(row).items()} for row in rows]


def digest(row: Row) -> bytes:
    return hashlib.sha256(ascii(row).encode()).digest()[:8]


def queue_batch(db: sqlite3.Connection, source: Path, prefix: str) -> int:
    def report(rowid: int, problem: str) -> None:
        postbag.put(db, f"{prefix}/problem",
                    {"table": TABLE, "rowid": rowid, "problem": problem})
        print(f"{TABLE}, row {rowid}: {problem}", file=sys.stderr)

    # Continue after the newest queued row that is still there, unchanged.
    queued = db.execute(f"SELECT * FROM {CURSOR} ORDER BY id DESC").fetchall()
    gone = []
    for rowid, known in queued:
        rows = read(source, rowid)
        if rows and digest(rows.pop(0)) == known:
            break
        gone.append((rowid,))
    else:
        rows = read(source, -2**63)
    if gone:
        report(queued[0][0], "gone or changed: rows may be missed or repeated")
        db.executemany(f"DELETE FROM {CURSOR} WHERE id = ?", gone)
    for row in rows:
        try:
            postbag.put(db, f"{prefix}/{TABLE}", row)
        except postbag.OutboxFull:
            raise
        except (postbag.Error, TypeError) as error:
            report(row["rowid"], f"skipped: {error}")
        db.execute(f"INSERT INTO {CURSOR} VALUES (?, ?)",
                   (row["rowid"], digest(row)))
        db.execute(f"DELETE FROM {CURSOR} WHERE id <= (SELECT id FROM {CURSOR}"
                   " ORDER BY id DESC LIMIT 1 OFFSET ?)", (BATCH,))
    return len(rows)


def main(config: str, source: Path) -> int:
    name, path = postbag.read_config(config)
    db = postbag.connect(path)
    db.execute(f"CREATE TABLE IF NOT EXISTS {CURSOR}"
               "(id INTEGER PRIMARY KEY, digest BLOB NOT NULL)")
    while True:
        with postbag.transaction(db):  # the messages and the cursor
            try:
                if queue_batch(db, source, f"gw/{name}/evt") < BATCH:
                    return 0
            except postbag.OutboxFull as error:  # commit the rows that fit
                print(error, file=sys.stderr)
                return 75
        time.sleep(0.11)  # SQLite retries a lock every 100 ms


if len(sys.argv) != 3:
    print("usage: new_rows.py CONFIG DATABASE", file=sys.stderr)
    sys.exit(2)
try:
    sys.exit(main(sys.argv[1], Path(sys.argv[2]).absolute()))
except (postbag.Error, sqlite3.Error) as error:
    print(f"cannot queue from {sys.argv[2]}: {error}", file=sys.stderr)
    sys.exit(75 if "is locked" in str(error) else 1)
