#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measure a worker's intake while each of 50,000 gateways has an unknown
command: first while they are away, and then while they deliver readings and
answer the withdrawals. The gateways are stand-ins. A second worker, whose
fleet has no such command, stores the same readings in alternate rounds.

The commands are either lost on their way, or held after a break. The stand-ins
ask for no receipts, so all their doubts stay open.

Run this with a Python that has paho-mqtt 2 and psycopg. A missed target is
only printed.
Exit code 1: a reading is not stored, or a command does not become expired.
"""
import argparse
import contextlib
import itertools
import json
import socket
import threading

import backend
import large_fleet
from backend import rig, services
from large_fleet import PACKAGE, crowd

import mqttwire
from mqttwire import packet, text

# A paused worker's timers run on, so each round begins with periodic work. A
# round must therefore outlast the worker's longest rest, which is 5 s.
GATEWAYS, ROUND, TARGET = backend.SOURCES, 100_000, 0.8
CAUSES = "loss", "break"
MARK = "aaaaaa-1000000000-0"
FLEET = (f"{crowd.COUNT} INSERT INTO postbag_gateway(name, mqtt5, health,"
         f" offline_ms) SELECT {crowd.NAME}, true, '{{{{}}}}', 1 FROM each")
UNKNOWN = (
    "INSERT INTO postbag_command(id, gateway, name, state, sends)"
    " SELECT name, name, 'dose', 'unknown', 1 FROM postbag_gateway",
    "INSERT INTO postbag_withdrawal SELECT gateway, id, name,"
    f" '{MARK}', true FROM postbag_command")
REPORT = json.dumps({"inbox": MARK, "unconfirmed": 0, "rest": "x" * 300})
HELD = ("INSERT INTO postbag_command(id, gateway, name, expires_ms)"
        " SELECT name, name, 'dose', {now} + 2000 FROM postbag_gateway",
        "INSERT INTO postbag_kept_reply(gateway, id, state)"
        " SELECT name, 'old ' || name, 'answered' FROM postbag_gateway")


class StandIns:
    """Collects a reply to each request, for the next round."""

    def __init__(self, stack, port):
        self.replies = []
        self.link = stack.enter_context(
            socket.create_connection(("127.0.0.1", port)))
        self.link.sendall(
            packet(mqttwire.CONNECT, 0,
                   text("MQTT") + b"\5\2\0\0\0" + text("gateways"))
            + packet(mqttwire.SUBSCRIBE, 2,
                     b"\0\1\0" + text("gw/+/postbag/do/+") + b"\0"))
        threading.Thread(target=self.receive, daemon=True).start()

    def receive(self):
        data = bytearray()
        with contextlib.suppress(OSError):
            while more := self.link.recv(65536):
                data += more
                for first, body, _ in mqttwire.packets(data):
                    if first >> 4 == mqttwire.PUBLISH:
                        self.answer(*mqttwire.Reader(body).publish(first))

    def answer(self, topic, _, properties, __):
        name = topic.split("/")[1]
        request = dict(pair for code, pair in properties if code == 0x26)["id"]
        self.replies.append((f"gw/{name}/res/backend", {
            "specversion": "1.0", "source": f"/gateways/{name}", "id": request,
            "causationid": request}, json.dumps({"command": "withdrawn"})))

    def take_replies(self):
        count = len(self.replies)
        taken, self.replies[:count] = self.replies[:count], []
        return taken


def open_site(stack, database, statements):
    if database == "SQLite":
        place, pids = f"{services.temporary_folder(stack)}/fleet.db", []
    else:
        server = services.Postgresql(stack)
        place, pids = server.url(), [server.process.pid]
    site = large_fleet.Site(stack, place, pids)
    site.call(PACKAGE, "init")
    with site.db.transaction():
        site.db.run(FLEET, GATEWAYS)
        for statement in statements:
            site.db.run(statement)
        site.db.run("ANALYZE")
    site.stored = 0
    site.run_worker(PACKAGE)
    site.worker.pause()
    stack.callback(site.worker.resume)
    return site


def drain(site, others, readings):
    """Returns the seconds for these messages. The worker runs only then."""
    backend.publish(site.broker.port, others + readings)
    site.worker.resume()
    seconds = site.wait_stored(len(readings))
    site.worker.pause()
    return seconds


def count(site, source):
    return site.db.peek(f"SELECT count(*) FROM {source}")[0]


def cause_break(site):
    """Each gateway's command is inserted after the worker has noticed it."""
    with site.db.transaction():
        site.db.run("UPDATE postbag_gateway SET health = ?", REPORT)
        site.db.run("INSERT INTO postbag_inbox_mark SELECT name, ?"
                    " FROM postbag_gateway", MARK)
        site.db.run("DELETE FROM postbag_seal")
    site.worker.resume()
    rig.wait_for(lambda: count(site, "postbag_doubt"), "the alarm", 120, 0.2)
    with site.db.transaction():
        for statement in HELD:
            site.db.run(statement)
    site.worker.pause()


def measure(stack, database, rounds, has_break):
    """Yields each phase's name, and its ratio of the rates."""
    plain = open_site(stack, database, ())
    asking = open_site(stack, database, () if has_break else UNKNOWN)
    if has_break:
        cause_break(asking)
    stand_ins, traffic = StandIns(stack, asking.broker.port), backend.Traffic()
    fleet = [f"gw-{100001 + n}" for n in range(GATEWAYS)]
    others = [f"other-{n % 1000}" for n in range(GATEWAYS)]
    for phase, traffic.names in ("away", others), ("back", fleet):
        seconds = [0, 0]
        for _ in range(rounds):
            readings = traffic.make(ROUND)
            seconds[0] += drain(plain, [], readings)
            seconds[1] += drain(asking, stand_ins.take_replies(), readings)
        expired = count(asking, "postbag_command WHERE state = 'expired'")
        yield f"{phase}, {expired} expired", seconds[0] / seconds[1]
        if phase == "away":
            asking.worker.resume()
            rig.wait_for(lambda: count(asking, "postbag_request") == GATEWAYS,
                         "all requests are queued", 600, interval=1)
            asking.worker.pause()
    asking.worker.resume()

    def is_settled():
        backend.publish(asking.broker.port, stand_ins.take_replies())
        return not count(asking, "postbag_command WHERE state <> 'expired'")
    rig.wait_for(is_settled, "all commands are expired", 900, interval=0.5)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=backend.DATABASES)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--cause", choices=CAUSES)
    args = parser.parse_args()
    for database, cause in itertools.product(
            [args.only] if args.only else backend.DATABASES,
            [args.cause] if args.cause else CAUSES):
        with contextlib.ExitStack() as stack:
            for phase, ratio in measure(stack, database, args.rounds,
                                        cause == "break"):
                print(f"{database}, {cause}, {phase}: {ratio:.2f} of the rate,"
                      f" at least {TARGET}:"
                      f" {'met' if ratio >= TARGET else 'MISSED'}", flush=True)


if __name__ == "__main__":
    main()
