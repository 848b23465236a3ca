#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Run mosquitto, PostgreSQL, workers and gateways on this machine.

Each gateway sends a backlog. The exit code is 0 if every message had exactly
one effect and was confirmed. All files are temporary.
"""
import argparse
import contextlib
import ctypes
import glob
import json
import os
import pwd
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
PATIENCE_S = 120
WINDOW = 500
PR_SET_PDEATHSIG = 1
GATEWAY_CONFIG = """\
[postbag]
db = {name}.db
run_dir = .
source = /gateways/{name}
receipt_topic = gw/{name}/receipt
receipt_window = {window}
# The defaults suit a modem; on loopback, react sooner.
receipt_s = 2
reconnect_base_ms = 200
reconnect_cap_ms = 2000
{options}
[mqtt]
uri = tcp://127.0.0.1:{port}
client_id = {name}
mqtt_version = {version}
"""


class Failure(Exception):
    """The fleet cannot continue."""


def find(program: str) -> str:
    """Debian keeps servers outside a normal user's PATH."""
    folders = sorted(glob.glob("/usr/lib/postgresql/*/bin"), reverse=True)
    path = shutil.which(program, path=os.pathsep.join(
        [*folders, *os.get_exec_path(), "/usr/sbin"]))
    if path is None:
        raise Failure(f"{program} is not installed")
    return path


def find_python() -> str:
    for python in (sys.executable, "/usr/bin/python3"):
        if subprocess.call([python, "-c", "import paho.mqtt, psycopg2"],
                           stderr=subprocess.DEVNULL) == 0:
            return python
    raise Failure("python3-paho-mqtt or python3-psycopg2 is not installed")


class Service:
    """A child process that can be restarted and never outlives its parent."""

    def __init__(self, folder: Path, name: str, command: Sequence[str],
                 stop_signal: int = signal.SIGKILL, **options: Any) -> None:
        self.name = name
        self.log = folder / f"{name}.log"
        self.command = command
        self.stop_signal = stop_signal
        self.options = options
        self.start()

    def start(self) -> None:
        prctl = ctypes.CDLL(None).prctl
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.log.parent, stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL, stderr=log, start_new_session=True,
                preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, self.stop_signal),
                **self.options)

    def stop(self) -> None:
        self.process.send_signal(self.stop_signal)
        self.process.wait()

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def check(self) -> None:
        if self.process.poll() is not None:
            raise Failure(f"{self.name} has ended:\n{self.output()[-2000:]}")

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            self.check()
            if time.monotonic() > deadline:
                raise Failure(f"timed out waiting until {what}")
            time.sleep(0.05)


def temporary_folder(stack: contextlib.ExitStack) -> Path:
    return Path(stack.enter_context(
        tempfile.TemporaryDirectory(prefix="postbag-fleet-")))


def start_postgresql(stack: contextlib.ExitStack, *settings: str) -> str:
    """Starts a cluster that lasts as long as the stack, and returns its
    connection string. It listens only on a socket in its private folder."""
    folder = temporary_folder(stack)
    owner: dict[str, Any] = {}
    if os.geteuid() == 0:  # PostgreSQL refuses to run as root
        user = pwd.getpwnam("nobody")
        os.chown(folder, user.pw_uid, user.pw_gid)
        owner = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
    subprocess.run(
        [find("initdb"), "--pgdata=data", "--username=app", "--auth=trust",
         "--no-sync", "--encoding=UTF8", "--locale=C"],
        check=True, cwd=folder, stdout=subprocess.DEVNULL, **owner)
    server = Service(
        folder, "postgres",
        [find("postgres"), "-D", "data", "-k", str(folder), "-h", "", "-p",
         "5432", "--dynamic_shared_memory_type=mmap", *settings],
        signal.SIGQUIT, **owner)
    stack.callback(server.stop)
    server.wait_for("PostgreSQL starts",
                    lambda: "ready to accept connections" in server.output())
    return f"host={folder} port=5432 user=app dbname=postgres"


class Fleet:
    """The stack stops the processes and removes the files."""

    def __init__(self, stack: contextlib.ExitStack, postbag: str,
                 database: str) -> None:
        self.stack = stack
        self.postbag = os.path.abspath(find(postbag))
        self.database = database
        self.folder = temporary_folder(stack)
        self.services: list[Service] = []
        self.workers: list[Service] = []
        self.gateways: list[Service] = []
        self.queued = 0
        self.sql((HERE / "consumer_postgresql.sql").read_text())

    def sql(self, text: str) -> str:
        return subprocess.check_output(
            [find("psql"), "-qAtX", "-v", "ON_ERROR_STOP=1", self.database],
            input="SET client_min_messages = warning;" + text, text=True)

    def start(self, name: str, *command: str) -> Service:
        # An HTTP proxy must not carry the loopback connections.
        service = Service(self.folder, name, command, env={
            key: value for key, value in os.environ.items()
            if not key.lower().endswith("_proxy")})
        self.stack.callback(service.stop)
        self.services.append(service)
        return service

    def start_broker(self, queue: int) -> None:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        (self.folder / "broker.conf").write_text(
            f"listener {self.port} 127.0.0.1\nallow_anonymous true\n"
            f"max_queued_messages {queue}\nset_tcp_nodelay true\n"
            "log_type error\nlog_type information\nlog_type subscribe\n"
            # Changing the user would cancel the parent-death signal.
            "user root\n")
        self.broker = self.start("broker", find("mosquitto"), "-c",
                                 "broker.conf")
        self.broker.wait_for("mosquitto starts",
                             lambda: " running" in self.broker.output())

    def start_worker(self) -> None:
        name = f"worker{len(self.workers) + 1}"
        worker = self.start(
            name, find_python(), "-B", str(HERE / "consumer_postgresql.py"),
            "127.0.0.1", str(self.port), name, "$share/backend/gw/#",
            self.database)
        self.workers.append(worker)
        worker.wait_for(f"{name} subscribes",
                        lambda: f" {name} 1 " in self.broker.output())

    def start_gateway(self, messages: int, version: str = "5",
                      window: int = WINDOW, options: str = "") -> None:
        name = f"gw{len(self.gateways) + 1}"
        (self.folder / f"{name}.ini").write_text(GATEWAY_CONFIG.format(
            name=name, port=self.port, version=version, window=window,
            options=options))
        subprocess.run([self.postbag, "init", f"{name}.db"], check=True,
                       cwd=self.folder, stdout=subprocess.DEVNULL)
        with contextlib.closing(
                sqlite3.connect(self.folder / f"{name}.db")) as db, db:
            db.executemany(
                "INSERT INTO outbox(topic, payload) VALUES (?, ?)",
                ((f"gw/{name}/reading", f'{{"from":"{name}","n":{n}}}')
                 for n in range(messages)))
        self.queued += messages
        self.gateways.append(
            self.start(name, self.postbag, "relay", "--config", f"{name}.ini"))

    def check(self) -> None:
        for service in self.services:
            service.check()

    def effects(self) -> int:
        return int(self.sql("SELECT count(*) FROM reading"))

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
        effects, changed = 0, time.monotonic()
        while waiting:
            time.sleep(1)
            self.check()
            while waiting and self.is_confirmed(waiting[-1]):
                waiting.pop()
            before, effects = effects, self.effects()
            if effects != before:
                changed = time.monotonic()
                print(f"{effects} of {self.queued} committed", flush=True)
            elif time.monotonic() - changed > PATIENCE_S:
                raise Failure(f"no progress for {PATIENCE_S} s")

    def lost_and_doubled(self) -> tuple[int, int]:
        distinct = int(self.sql("SELECT count(DISTINCT payload) FROM reading"))
        return self.queued - distinct, self.effects() - distinct

    def print_costs(self) -> None:
        """Includes starting the processes, so use many messages."""
        pids = {
            "workers": [worker.process.pid for worker in self.workers],
            "PostgreSQL": list(map(int, self.sql(
                "SELECT pid FROM pg_stat_activity").split())),
            "broker": [self.broker.process.pid]}
        for name, group in pids.items():
            ms = 1000 * sum(map(cpu_seconds, group)) / self.queued
            print(f"{name}: {ms:.2f} ms of CPU per message")
        size = int(self.sql("SELECT pg_total_relation_size('seen')"))
        print(f"table seen: {size // self.queued} bytes per message")


def cpu_seconds(pid: int) -> float:
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:  # it has ended
        return 0
    user, system = stat.rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def run(stack: contextlib.ExitStack, args: argparse.Namespace) -> int:
    fleet = Fleet(stack, args.postbag, start_postgresql(stack))
    fleet.start_broker(queue=2 * args.gateways * WINDOW)
    print(f"broker:   tcp://127.0.0.1:{fleet.port}\n"
          f"database: psql '{fleet.database}'\n"
          f"gateways and logs: {fleet.folder}", flush=True)
    for _ in range(args.workers):
        fleet.start_worker()
    for number in range(args.gateways):
        fleet.start_gateway(args.messages, "3.1.1" if number % 2 else "5")
    fleet.wait_until_confirmed()
    fleet.print_costs()
    lost, doubled = fleet.lost_and_doubled()
    print(f"all confirmed: {lost} lost, {doubled} doubled", flush=True)
    if args.stay:
        print("Press Ctrl-C to stop.", flush=True)
    while args.stay:
        fleet.check()
        time.sleep(1)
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
                        help="PostgreSQL consumers")
    parser.add_argument("--messages", type=count, default=1000,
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
