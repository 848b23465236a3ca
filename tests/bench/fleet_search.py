#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Time each kind of page and search on PostgreSQL, with 50,000 invented
gateways, five million messages and a million commands. The target for each is
at most 1.05 times the CPU time of the last release in the same run. The
figures are medians. It needs 5 GB of disk, or a tenth of that and of the rows
with SMALL=1 in the environment.

A missed target is only printed.
Exit code 1: a page lacks what it should show.
"""
import argparse
import contextlib
import hashlib
import os
import sys
import time
import uuid

import backend  # noqa: F401
import page_reader
from backend import ROOT, services
from page_reader import PACKAGE

sys.path += [str(PACKAGE), str(ROOT / "tests/integration/backend")]
import crowd
from postbag_backend.cli.verbs import open_database
from postbag_backend.store import message_index, schema

GATEWAYS, MESSAGES, COMMANDS = 50_000, 5_000_000, 1_000_000
if os.environ.get("SMALL"):
    MESSAGES, COMMANDS = 500_000, 235_000
LAST = MESSAGES // 10 - 5000  # one of BUSY's last messages
BUSY, USUAL = "gw-100001", "gw-100500"
START_S = 1_790_000_000  # The messages follow each other by a second.
# BUSY has sent the first tenth of the messages, and then fallen silent.
FILL = f"""
INSERT INTO postbag_command(gateway, name, id, state, sends, reply, created_ms)
SELECT 'gw-' || (100001 + mod(n, {GATEWAYS})), 'unlock', 'Order-' || n,
  'answered', 1, '', ({START_S} + n * 5) * 1000
FROM generate_series(CAST(1 AS bigint), {COMMANDS - 3 * GATEWAYS}) AS n;
DROP INDEX {message_index.NAME};
INSERT INTO postbag_message(received_ms, gateway, topic, source, id,
  unprotected, attributes, payload)
SELECT ({START_S} + n) * 1000, name, 'gw/' || name || CASE mod(n, 7) WHEN 0
    THEN '/evt/sale' ELSE '/data/level' END, '/gateways/' || name, id, false,
  CAST('{{"specversion": "1.0", "id": "' || id || '", "source": "/gateways/'
    || name || '", "type": "postbag.message", "time": "' || to_char(
      to_timestamp({START_S} + n) AT TIME ZONE 'UTC',
      'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') || '", "sequence": "' || repeat('9', 53)
    || '"}}' AS json), CAST(repeat('x', 64) AS bytea)
FROM (SELECT n, CAST(CAST(md5(CAST(n AS text)) AS uuid) AS text) AS id,
    CASE WHEN n <= {MESSAGES // 10} THEN '{BUSY}'
    ELSE 'gw-' || (100002 + mod(n, {GATEWAYS - 1})) END AS name
  FROM generate_series(CAST(1 AS bigint), {MESSAGES}) AS n) AS named;
CREATE INDEX {message_index.NAME} ON postbag_message(gateway, number);
DROP INDEX postbag_id_age;
ALTER TABLE postbag_id DROP CONSTRAINT postbag_id_pkey;
INSERT INTO postbag_id SELECT CAST(left(encode(sha256(
    convert_to(gateway, 'UTF8') || '\\x00' || convert_to(source, 'UTF8')
    || '\\x00' || convert_to(id, 'UTF8')), 'hex'), 32) AS uuid), g.number, 1
FROM postbag_message JOIN postbag_gateway AS g ON name = gateway;
-- Random inserts leave the pages of an index about this full.
ALTER TABLE postbag_id ADD PRIMARY KEY (digest) WITH (fillfactor = 70);
CREATE INDEX postbag_id_age ON postbag_id(gateway, day);
INSERT INTO postbag_consumer(name) VALUES ('default');
INSERT INTO postbag_setup VALUES ('default', '', 'gw/+/#')"""
# This keeps the fleet online and its worker running for the whole run.
PRESENT = """
UPDATE postbag_gateway SET away_after_ms = CASE WHEN mod(number, 100) = 0
  THEN 1 ELSE 1000000000 END, message_ms = contact_ms;
INSERT INTO postbag_worker(id, consumer, host, version, started_ms,
  heartbeat_ms) VALUES ('w', 'default', 'h', '0', 0, 9000000000000)"""


def message_id(number):
    return uuid.UUID(hashlib.md5(str(number).encode()).hexdigest())


def minute(seconds):
    return time.strftime("%Y-%m-%dT%H:%M", time.localtime(START_S + seconds))


# Each address, and a part of its page.
PAGES = {
    "/": "gw-1", "/?show=away": "gw-1", "/?page=999": "gw-1",
    "/?q=GW-123400": "gw-123400", "/?q=gw-1234": "gw-123400", "/?q=gw": "gw-1",
    "/?q=disconnected": "gw-1",
    "/?q=Order-7": "unlock",
    "/?q=nonsense": "Nothing was found",
    f"/?q={message_id(1)}": BUSY, f"/?q={message_id(MESSAGES)}": "data/level",
    f"/?q={message_id(0)}": "Nothing was found",
    f"/gateway?name={USUAL}": "data/level",
    f"/gateway?name={BUSY}": "data/level",
    f"/messages?gateway={USUAL}": "data/level",
    f"/messages?gateway={USUAL}&text=sale": "evt/sale",
    f"/messages?gateway={BUSY}&list=stored&before=1000": str(message_id(999)),
    f"/messages?gateway={BUSY}&text=nonsense": "This has searched",
    f"/messages?gateway={BUSY}&from={minute(LAST)}"
    f"&until={minute(LAST)}": str(message_id(LAST)),
    f"/messages?gateway={BUSY}&by=arrival&from={minute(600)}"
    f"&until={minute(600)}": str(message_id(600)),
    f"/message?gateway={BUSY}&id={message_id(1)}": "has arrived",
    f"/message?gateway={BUSY}&id={message_id(0)}": "No record",
    f"/commands?gateway={USUAL}": "unlock", "/commands?state=waiting": "valve",
    f"/commands?gateway={USUAL}&until={minute(3000)}": "Order-499",
    "/command?id=Order-7": "has handled"}


def fill(server):
    with contextlib.closing(open_database(server.url(), True)) as db:
        schema.create(db)
        first, rest = FILL.split(";", 1)
        with db.transaction():
            db.run_verbatim(first)
        crowd.add(db, GATEWAYS)
        with db.transaction():
            db.run_verbatim(f"SET LOCAL maintenance_work_mem = '1GB'; {rest};"
                            f" {PRESENT}")
        db.run_verbatim("VACUUM ANALYZE")


def measure(stack, url, rounds):
    readers = page_reader.start(stack, url)
    for address, text in PAGES.items():
        result = page_reader.compare(readers, address, text, rounds)
        print(f"{address}: {result}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        server = services.Postgresql(stack, "--fsync=off",
                                     "--max_wal_size=4GB", page_reader.SERIAL)
        fill(server)
        measure(stack, server.url(), args.rounds)


if __name__ == "__main__":
    main()
