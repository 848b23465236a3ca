#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Store a reading and queue its message in one transaction.

    readings.py CONFIG SENSOR CELSIUS

CONFIG is the relay's file, which names the device and its database.
Exit code 1: refused; 2: wrong arguments; 75: try again later.
"""
import sqlite3
import sys

import postbag


def record(config: str, sensor: str, celsius: float) -> None:
    name, path = postbag.read_config(config)
    db = postbag.connect(path)
    db.execute("""CREATE TABLE IF NOT EXISTS reading(
        sensor TEXT NOT NULL,
        celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60))""")
    with postbag.transaction(db):
        postbag.put(db, f"gw/{name}/evt/{sensor}",
                    {"sensor": sensor, "celsius": celsius},
                    key=sensor, type="com.example.reading")
        db.execute("INSERT INTO reading VALUES (?, ?)", (sensor, celsius))


if len(sys.argv) != 4:
    print("usage: readings.py CONFIG SENSOR CELSIUS", file=sys.stderr)
    sys.exit(2)
try:
    record(sys.argv[1], sys.argv[2], float(sys.argv[3]))
except (postbag.OutboxFull, sqlite3.OperationalError) as error:
    print(f"later: {error}", file=sys.stderr)
    sys.exit(75)
except (postbag.Error, sqlite3.IntegrityError, TypeError, ValueError) as error:
    sys.exit(f"refused: {error}")
