# SPDX-License-Identifier: MIT
"""A service that uses postbag-backend's tables, with SQL that works from any
language. It sends a command, reads a gateway's status, and changes a setting.
It needs psycopg, and the role `shop` from docs/guides/fleet.md.

    PGPASSWORD=$(cat shop.password) python3 shop.py gw1 order-17

The deadline counts from now. If an order can be inserted again after a
restore, count from the order's own time, or an expired one can still run.
"""
import hashlib
import json
import sys
import time

import psycopg

gateway, order = sys.argv[1:]
# A repeat has the same id, so it does not dose again.
command = hashlib.sha1(f"{gateway}/dose/{order}".encode()).hexdigest()

with psycopg.connect("host=db.example.com dbname=fleet user=shop"
                     " sslmode=require channel_binding=require",
                     autocommit=True) as db:
    db.execute(
        "INSERT INTO postbag_command(id, gateway, name, key, payload,"
        " expires_ms) VALUES (%s, %s, 'dose', 'dose', %s, %s)"
        " ON CONFLICT (id) DO NOTHING",
        (command, gateway, b'{"litres":5}', int(time.time() + 600) * 1000))
    for _ in range(60):
        (state, detail, reply), = db.execute(
            "SELECT state, detail, reply FROM postbag_command WHERE id = %s",
            (command,)).fetchall()
        if state != "waiting":
            break
        time.sleep(0.5)
    # A command that still waits may run until it expires.
    print(state, detail or reply)

    print(db.execute(
        "SELECT online, problems, message_ms FROM postbag_status"
        " JOIN postbag_activity USING (gateway) WHERE gateway = %s",
        (gateway,)).fetchone())

    db.execute(
        "INSERT INTO postbag_setting(gateway, name, value)"
        " VALUES (%s, 'interval_s', %s)"
        " ON CONFLICT (gateway, name) DO UPDATE SET value = excluded.value",
        (gateway, json.dumps(60)))
