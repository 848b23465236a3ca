#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare the CPU times for `status` and each kind of fleet page with those
of the last release. Of 50,000 invented gateways, 2,000 are away, and one drops
readings. Both releases read the same database in turns. The figures are
medians, and the target is a ratio of at most 1.05.

A missed target is only printed.
Exit code 1: a page lacks what it should show.
"""
import argparse
import contextlib
import sys

import backend
import page_reader
from backend import ROOT, services
from page_reader import PACKAGE

sys.path += [str(PACKAGE), str(ROOT / "tests/integration/backend")]
import crowd
import scene
from postbag_backend.cli.verbs import open_database
from postbag_backend.store import schema
from samples import health, message

GATEWAYS, AWAY, LOSING = 50_000, 2000, "gw-140000"
ID = "01a2f3c4-5d6e-7f80-9a1b-2c3d4e5f6012"
# Each address, and a part of its page. All fleets are asked for the first two.
PAGES = {
    "status": LOSING, "/": LOSING, "/?show=away": "gw-1",
    "/?q=gw-1234": "gw-1",
    "/?q=disconnected": "gw-1", "/?q=nonsense": "Nothing was found",
    f"/?q={ID}": "has arrived", "/?q=order": "Has it run",
    "/gateway?name=shop": "id60", "/messages?gateway=shop": "id60",
    "/messages?gateway=shop&text=sale": ID,
    "/messages?gateway=shop&text=none": "does not mean",
    f"/message?gateway=shop&id={ID}": "has arrived",
    "/message?gateway=shop&id=none": "No record", "/commands": "unlock",
    "/commands?gateway=shop": "unlock", "/command?id=order": "Has it run",
    "/commands?gateway=shop&text=none": "Old commands"}
# Each of these adds to the fleet that the earlier ones have left.
FLEETS = {
    "plain": [],
    "with settings": ["INSERT INTO postbag_setting_state(gateway, report)"
                      " SELECT name, '' FROM postbag_gateway"],
    "all settings differ": ["UPDATE postbag_setting_state SET differs_ms = 1,"
                            " cause = 'waiting', reason = 'not answered'"],
    "also --max-silence": [
        "INSERT INTO postbag_silence VALUES ('default', 7200000)",
        "UPDATE postbag_gateway SET message_ms = {now}"],
    "also a broadcast, and 500 new boards": [
        "INSERT INTO postbag_doubt(gateway, replaced_ms) SELECT name, CASE"
        " WHEN number <= 500 THEN {now} + 60000 ELSE 0 END"
        " FROM postbag_gateway",
        "INSERT INTO postbag_command(gateway, name)"
        " SELECT name, 'reboot' FROM postbag_gateway"],
    "all boards were new a day ago": [
        "UPDATE postbag_doubt SET replaced_ms = {now} - 86400000"],
    "no gateway answers the broadcast": [
        "UPDATE postbag_gateway SET contact_ms = {now}",
        "UPDATE postbag_command SET sends = 4, first_sent_ms = {now} - 120000"
        " WHERE state = 'waiting'"],
    "all have lost their session": [
        "DELETE FROM postbag_setting_state", "DELETE FROM postbag_silence",
        "DELETE FROM postbag_command WHERE state = 'waiting'",
        "UPDATE postbag_gateway SET problems = 'sessions_lost'"
        " WHERE problems = ''"],
    "all are away": ["UPDATE postbag_gateway SET offline_ms = 1, problems = ''"
                     " WHERE problems = 'sessions_lost'"]}


def fill(place, warning):
    with contextlib.closing(open_database(place, True)) as db:
        schema.create(db)
        crowd.add(db, GATEWAYS)
        with db.transaction():
            db.run("DELETE FROM postbag_dead")
            db.run("DELETE FROM postbag_command WHERE state = 'waiting'")
            db.run("UPDATE postbag_gateway SET contact_ms = {now},"
                   " offline_ms = CASE WHEN number <= ? THEN 1 END,"
                   " problems = CASE WHEN name = ? THEN 'limit_drops'"
                   " WHEN number > ? THEN 'inbox' ELSE '' END",
                   AWAY, LOSING, GATEWAYS - warning)
        scene.listen(db)
        scene.store(db, health(gateway="shop"), message(
            1, gateway="shop", subtopic="evt/sale", id=ID), *(
                message(seq, gateway="shop") for seq in range(2, 61)))
        with db.transaction():
            db.run("INSERT INTO postbag_command(id, gateway, name, sends)"
                   " VALUES ('order', 'shop', 'unlock', 1)")


def measure(stack, name, args):
    server = (None if name == "SQLite"
              else services.Postgresql(stack, page_reader.SERIAL))
    place = (server.url() if server
             else f"{services.temporary_folder(stack)}/fleet.db")
    fill(place, args.warning)
    db = stack.enter_context(contextlib.closing(open_database(place, False)))
    readers = page_reader.start(stack, place)
    for fleet, statements in FLEETS.items():
        with db.transaction():
            for statement in statements:
                db.run(statement)
        if server:
            server.sql("VACUUM ANALYZE")
        for address in list(PAGES)[:2 if statements else None]:
            result = page_reader.compare(readers, address, PAGES[address],
                                         args.rounds)
            print(f"{name}, {fleet}, {address}: {result}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--warning", type=int, default=500,
                        help="gateways that have another warning")
    parser.add_argument("--only", choices=backend.DATABASES)
    args = parser.parse_args()
    for name in [args.only] if args.only else backend.DATABASES:
        with contextlib.ExitStack() as stack:
            measure(stack, name, args)


if __name__ == "__main__":
    main()
