#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Run mosquitto, PostgreSQL, postbag-backend and gateways on this machine.

Each gateway sends a backlog and handles commands. The exit code is 0 if each
message and command had exactly one effect. All files are temporary.
"""
import argparse
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from gateway_app import GatewayApp
from services import (PATIENCE_S, Failure, Postgresql, Service, find,
                      find_python, temporary_folder)

PACKAGE = Path(__file__).resolve().parent / "../../../../port/backend"
WINDOW = 500
READINGS = "postbag_message WHERE topic LIKE '%/data'"
GATEWAY_CONFIG = """\
[postbag]
db = {name}.db
run_dir = .
source = /gateways/{name}
receipt_topic = gw/{name}/receipt
receipt_window = {window}
health_topic = gw/{name}/health
reply_topics = gw/{name}/res/#
reply_dead = 1
# The defaults suit a modem; on loopback, react sooner.
health_interval_s = 10
receipt_s = 2
reconnect_base_ms = 200
reconnect_cap_ms = 2000
{options}
[mqtt]
uri = tcp://127.0.0.1:{port}
client_id = {name}
mqtt_version = {version}
[consumer commands]
filter = gw/{name}/cmd/#
"""


class Fleet:
    """The stack stops the processes and removes the files."""

    def __init__(self, stack: contextlib.ExitStack, postbag: str,
                 database: Postgresql) -> None:
        self.stack = stack
        self.postbag = os.path.abspath(find(postbag))
        self.python = find_python()
        self.database = database
        self.sql = database.sql
        self.folder = temporary_folder(stack)
        self.services: list[Service] = [database]
        self.workers: list[Service] = []
        self.gateways: list[Service] = []
        self.apps: list[GatewayApp] = []
        self.queued = 0
        self.commands_each = 0

    def start(self, name: str, *command: str, ready: str = "") -> Service:
        # An HTTP proxy must not carry the loopback connections.
        env = {key: value for key, value in os.environ.items()
               if not key.lower().endswith("_proxy")}
        service = Service(self.folder, name, command, ready,
                          env=env | {"PYTHONPATH": str(PACKAGE)})
        self.stack.callback(service.stop)
        self.services.append(service)
        return service

    def start_broker(self, queue: int) -> None:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        (self.folder / "broker.conf").write_text(
            f"listener {self.port} 127.0.0.1\nallow_anonymous true\n"
            f"max_queued_messages {queue}\nset_tcp_nodelay true\n"
            "log_type error\nlog_type information\n"
            # Changing the user would cancel the parent-death signal.
            "user root\n")
        self.broker = self.start("broker", find("mosquitto"), "-c",
                                 "broker.conf", ready=" running")

    def start_worker(self) -> None:
        """Creates the back end's tables before the first worker."""
        if not self.workers:
            subprocess.run([self.python, "-B", "-m", "postbag_backend", "init",
                            "--db", self.database.url()], cwd=PACKAGE,
                           check=True)
        self.workers.append(self.start(
            f"worker{len(self.workers) + 1}", self.python, "-B", "-m",
            "postbag_backend", "run", f"mqtt://127.0.0.1:{self.port}",
            "--shared", "--db", self.database.url(), ready="subscribed"))

    def start_gateway(self, messages: int, version: str = "5",
                      window: int = WINDOW, options: str = "") -> None:
        name = f"gw{len(self.gateways) + 1}"
        (self.folder / f"{name}.ini").write_text(GATEWAY_CONFIG.format(
            name=name, port=self.port, version=version, window=window,
            options=options))
        subprocess.run([self.postbag, "init", f"{name}.db"], check=True,
                       cwd=self.folder, stdout=subprocess.DEVNULL)
        app = GatewayApp(self.folder / f"{name}.db")
        self.stack.callback(app.db.close)
        self.apps.append(app)
        app.put(messages)
        self.queued += messages
        self.gateways.append(
            self.start(name, self.postbag, "relay", "--config", f"{name}.ini"))

    def command_each_gateway(self) -> None:
        self.sql("INSERT INTO postbag_command(id, gateway, name)"
                 f" SELECT 'gw' || n || '-{self.commands_each}', 'gw' || n,"
                 f" 'count' FROM generate_series(1, {len(self.apps)}) AS n"
                 " ON CONFLICT (id) DO NOTHING")
        self.commands_each += 1

    def step(self) -> None:
        time.sleep(0.3)
        for service in self.services:
            service.check()
        for app in self.apps:
            app.handle_commands()

    def progress(self) -> tuple[int, int]:
        """Committed messages, and commands with the right answer."""
        effects, answers = self.sql(
            f"SELECT count(*) FROM {READINGS};"
            "SELECT count(*) FROM postbag_command WHERE state = 'answered'"
            " AND reply = convert_to(id, 'UTF8')").split()
        return int(effects), int(answers)

    def status(self, gateway: Service) -> dict[str, Any]:
        status: dict[str, Any] = json.loads(subprocess.check_output(
            [self.postbag, "status", f"{gateway.name}.db", "--run-dir", ".",
             "-o", "json"], cwd=self.folder))["destinations"][0]
        return status

    def is_confirmed(self, gateway: Service) -> bool:
        status = self.status(gateway)
        if status["dead"]:
            raise Failure(f"{gateway.name} has dead messages:\n"
                          + gateway.output()[-2000:])
        return not (status["pending"] or status["unconfirmed"])

    def wait_until_confirmed(self) -> None:
        """Prints the progress, and gives up only if there is none."""
        waiting = list(self.gateways)
        commands = self.commands_each * len(waiting)
        done, changed = (0, 0), time.monotonic()
        while waiting:
            self.step()
            while (waiting and done[1] == commands
                   and self.is_confirmed(waiting[-1])):
                waiting.pop()
            before, done = done, self.progress()
            if done != before:
                changed = time.monotonic()
                print(f"{done[0]} of {self.queued} committed,"
                      f" {done[1]} of {commands} answered", flush=True)
            elif time.monotonic() - changed > PATIENCE_S:
                raise Failure(f"no progress for {PATIENCE_S} s")

    def lost_and_doubled(self) -> tuple[int, int]:
        distinct = int(self.sql(
            f"SELECT count(DISTINCT payload) FROM {READINGS}"))
        return self.queued - distinct, self.progress()[0] - distinct

    def check_commands(self) -> None:
        for app in self.apps:
            if app.effects() != [f"{app.name}-{n}"
                                 for n in range(self.commands_each)]:
                raise Failure("commands did not run once and in order:"
                              f" {app.effects()}")


def run(stack: contextlib.ExitStack, args: argparse.Namespace) -> int:
    fleet = Fleet(stack, args.postbag, Postgresql(stack))
    fleet.start_broker(queue=2 * args.gateways * WINDOW)
    print(f"broker:   tcp://127.0.0.1:{fleet.port}\n"
          f"database: psql '{fleet.database.url()}'\n"
          f"gateways and logs: {fleet.folder}", flush=True)
    for _ in range(args.workers):
        fleet.start_worker()
    for number in range(args.gateways):
        fleet.start_gateway(args.messages, "3.1.1" if number % 2 else "5")
    for _ in range(args.commands):
        fleet.command_each_gateway()
    fleet.wait_until_confirmed()
    fleet.check_commands()
    lost, doubled = fleet.lost_and_doubled()
    print(f"all confirmed: {lost} lost, {doubled} doubled", flush=True)
    if args.stay:
        print("Press Ctrl-C to stop.", flush=True)
    while args.stay:
        fleet.step()
    return 1 if lost or doubled else 0


def count(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--gateways", type=count, default=4,
                        help="every second one uses MQTT 3.1.1")
    parser.add_argument("--workers", type=count, default=3,
                        help="they share a subscription")
    parser.add_argument("--messages", type=count, default=1000,
                        help="per gateway")
    parser.add_argument("--commands", type=count, default=3,
                        help="per gateway")
    parser.add_argument("--stay", action="store_true",
                        help="keep everything running until Ctrl-C")
    parser.add_argument("--postbag", default="postbag", help="the command")
    args = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        with contextlib.ExitStack() as stack:
            code = run(stack, args)
    except (Failure, subprocess.CalledProcessError) as error:
        print(f"fleet: {error}", file=sys.stderr)
        return 1
    return code


if __name__ == "__main__":
    sys.exit(main())
