# SPDX-License-Identifier: MIT
"""Fills a database with an invented fleet of any size."""
import json

REPORT = json.dumps({
    "state": "online", "dest": "main", "time": "2026-01-01T00:00:00.000Z",
    "interval_s": 300, "paused": False, "stalled": "", "held": 0, "dead": 0,
    "pending": 0, "pending_bytes": 0, "oldest_age_s": 0, "delivered": 482113,
    "dropped": 0, "unconfirmed": 4})
COUNT = ("WITH RECURSIVE each(n) AS (SELECT 1 UNION ALL"
         " SELECT n + 1 FROM each WHERE n < ?) ")
NAME = "'gw-' || (100000 + n)"


def add(db, gateways):
    """Adds `gateways` invented gateways to the back end's database. One in 100
    has been silent for two hours, and one in ten has a dead letter. Each has
    one waiting and two answered commands."""
    with db.transaction():
        db.run(f"{COUNT} INSERT INTO postbag_gateway(name, contact_ms, health,"
               f" away_after_ms, backlog, problems) SELECT {NAME}, {{now}} -"
               " CASE WHEN n / 100 * 100 = n THEN 7200000 ELSE n END, ?,"
               " 900000, n - n / 7 * 7, '' FROM each", gateways, REPORT)
        for state in "answered", "answered", "waiting":
            db.run(f"{COUNT} INSERT INTO postbag_command(gateway, name, state)"
                   f" SELECT {NAME}, 'valve', ? FROM each", gateways, state)
        db.run(f"{COUNT} INSERT INTO postbag_dead(gateway, topic, attributes,"
               f" payload, error, malformed) SELECT {NAME}, 'gw/x/data', ?,"
               " ?, 'KeyError: level', false FROM each",
               gateways // 10, "{}", b"x" * 256)
