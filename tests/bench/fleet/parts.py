# SPDX-License-Identifier: MIT
"""The processes of a fleet, and the network between them."""
import collections
import contextlib
import json
import os
import re
import resource
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

import faultproxy
import mqttwire
import pages
import psycopg
import real_brokers
import rig
import services
from postbag_backend.model import Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics

GUIDE = "docs/guides/production.md"
TLS_SETTINGS = ("listener", "cafile", "certfile", "keyfile",
                "require_certificate", "use_identity_as_username")
QUEUE_SETTINGS = ("max_queued_messages", "max_inflight_messages")
SYSTEMD_FILES = 1024
# Unlike the flag, this also suits the workers of other releases.
SHARED = {"POSTBAG_BACKEND_SHARED": "1"}
WORKER_USERS = [f"backend{n}" for n in range(16)]
CROWD_USERS = [f"crowd{n}" for n in range(500)]  # one for each connection
READING_BYTES = 100
COMMITTED = "date_part('epoch', pg_xact_commit_timestamp(xmin)) AS time"
HANDLED = f"""
CREATE TABLE arrival(gateway text, kind text, value float);
CREATE VIEW committed AS SELECT *, {COMMITTED} FROM arrival"""
STORED = f"""
CREATE VIEW committed AS SELECT gateway, split_part(topic, '/', 3) AS kind,
  encode(payload, 'escape')::float AS value, {COMMITTED} FROM postbag_message;
CREATE VIEW arrival AS SELECT gateway, kind, value FROM committed"""


def cpu_s(pid):
    """The CPU seconds of a process and its children, running or ended."""
    ticks = 0
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            fields = (path / "stat").read_text().rpartition(")")[2].split()
            if str(pid) in (path.name, fields[1]):
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


class Mosquitto(rig.Broker):
    """The guide's broker, with logins in place of certificates."""

    def __init__(self, folder, has_default_queue=False, lines=()):
        guide = pages.read(GUIDE)
        conf, acl = pages.blocks(guide, "text")[:2]
        gateways, _, worker = acl.partition("user backend")
        Path(folder, "acl").write_text(gateways + "".join(
            f"user {name}{worker}" for name in WORKER_USERS + CROWD_USERS))
        omitted = TLS_SETTINGS + QUEUE_SETTINGS * has_default_queue
        super().__init__(folder, lines=[
            *(line.replace("acl_file ", f"acl_file {folder}/")
              for line in conf.splitlines() if not line.startswith(omitted)),
            *lines])
        files = re.search(r"LimitNOFILE=(\d+)", guide)
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.prlimit(self.pid, resource.RLIMIT_NOFILE, (
            min(int(files[1]) if files else SYSTEMD_FILES, most), most))

    def _settings(self, lines):
        return ["allow_anonymous true", *lines]

    def login(self, name):
        return ["--username", name]


class RabbitMQ(real_brokers.RabbitMQ):
    settings = ""

    def login(self, _name):
        path = Path(self.folder, "password")
        path.touch(0o600)
        path.write_text(self.PASSWORD)
        return ["--username", self.USER, "--password-file", path]


class Network(faultproxy.Proxy):
    """The gateways' way to the broker. `sent` and `received` count their
    messages by the topic's level after the gateway's name. A batch or a bundle
    counts as its readings."""

    def __init__(self, broker, round_trip_ms):
        self.broker = broker
        self.sent, self.received = collections.Counter(), collections.Counter()
        self.readings = collections.Counter()  # sent, by gateway
        self.bytes = self.bundles = 0
        super().__init__(broker.port,
                         faultproxy.Faults(delay_ms=round_trip_ms / 2))

    def from_client(self, link, first, body):
        self._count(self.sent, first, body)

    def from_broker(self, link, first, body):
        self._count(self.received, first, body)

    def _count(self, counter, first, body):
        self.bytes += 1 + len(mqttwire.varint(len(body))) + len(body)
        if first >> 4 == mqttwire.PUBLISH:
            topic, _, _, payload = mqttwire.Reader(body).publish(first)
            _, gateway, kind, *_ = topic.split("/")
            count = 1
            if kind in ("data", "bundle") and len(payload) != READING_BYTES:
                self.bundles += kind == "bundle"
                kind, count = "data", len(
                    wire.decode(Topics(), Publish(topic, payload, {})))
            counter[kind] += count
            self.readings[gateway] += count * (kind == "data")

    def fail(self):
        self.to_port = rig.refusing_port()
        self.cut()

    def recover(self):
        """Also starts the counts again."""
        self.sent.clear()
        self.readings.clear()
        self.received.clear()
        self.bytes = self.bundles = 0
        self.to_port = self.broker.port


class Gateway:
    """A relay with the file from `setup --remote`. It echoes commands."""

    def __init__(self, stack, folder, command, network, options, flags):
        folder.mkdir()
        self.stack, self.folder, self.command = stack, folder, command
        self.name = folder.name
        self.ini, self.db = folder / "gateway.ini", folder / "gateway.db"
        self.call("setup", network.uri("mqtt"), "--offline", "--remote",
                  "--name", self.name, "--db", self.db, *flags,
                  *network.broker.login(self.name))
        options = {"run_dir": folder, **options}
        text = "".join(line for line in self.ini.read_text().splitlines(True)
                       if line.partition(" ")[0] not in options)
        for section, added in (("[postbag]\n", options),
                               ("[consumer commands]\n", {"exec": "cat"})):
            text = text.replace(section, section + "".join(
                f"{name} = {value}\n" for name, value in added.items()))
        self.ini.write_text(text)

    def call(self, *words):
        done = subprocess.run([self.command, *words, "--config", self.ini],
                              text=True, capture_output=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def start(self):
        self.relay = rig.Process(self.folder, "relay", [
            self.command, "relay", "--config", self.ini])
        self.stack.callback(self.relay.clean_up)

    def put(self, kind, values, priority=0, ttl_ms=None):
        with contextlib.closing(sqlite3.connect(
                self.db, timeout=60)) as db, db:
            db.executemany(
                "INSERT INTO outbox(topic, payload, priority, ttl_ms)"
                " VALUES (?, ?, ?, ?)",
                ((f"gw/{self.name}/{kind}", f"{value:<{READING_BYTES}}",
                  priority, ttl_ms) for value in values))

    def status(self):
        return json.loads(self.call("status", "-o", "json"))["destinations"][0]

    def is_confirmed(self):
        """A delivered message is pending until the relay has saved that."""
        status = self.status()
        return not status["pending"] + status["unconfirmed"]


class Server:
    """PostgreSQL and the workers. Each commits `rate` readings a second.
    With a rate of 0, they have no handler, and store the messages."""

    def __init__(self, stack, folder, broker, package, rate, is_shared):
        self.stack, self.folder, self.broker = stack, folder, broker
        self.is_shared, self.workers, self.starts = is_shared, [], 0
        self.postgresql = services.Postgresql(
            stack, "--track_commit_timestamp=on", "--fsync=off")
        self.url = self.postgresql.url()
        self.db = stack.enter_context(
            psycopg.connect(self.url, autocommit=True))
        self.env = {"READINGS_PER_S": str(rate),
                    "PYTHONPATH": ":".join([str(package), *sys.path])}
        self.handler = ["--handler=fleet_handler:handle",
                        "--handler-timeout=10m"] if rate else []
        subprocess.run(
            [sys.executable, "-B", "-m", "postbag_backend", "init", "--db",
             self.url], env=os.environ | self.env, check=True)
        self.db.execute(HANDLED if rate else STORED)

    def add_worker(self):
        self.starts += 1
        worker = rig.Process(self.folder, f"worker{self.starts}", [
            sys.executable, "-B", "-m", "postbag_backend", "run",
            self.broker.uri(), "--db", self.url, *self.handler,
            *self.broker.login(WORKER_USERS[len(self.workers)]),
            *([] if self.is_shared else ["--alone"])],
            self.env | SHARED, cwd=self.folder)
        self.stack.callback(worker.clean_up)
        self.workers.append(worker)
        return worker

    def stop_workers(self):
        while self.workers:
            self.workers.pop().end()

    def column(self, sql, *values):
        return [value for value, in self.db.execute(sql, values)]

    def count(self, source, *values):
        return self.column(f"SELECT count(*) FROM {source}", *values)[0]

    def is_behind(self):
        """Whether `status` warns. Older releases lack these tables."""
        return any(
            self.count("pg_class WHERE relname = %s", table)
            and self.count(f"{table} WHERE {test}") for table, test in (
                ("postbag_behind", "overloaded"),
                ("postbag_pacing", f"until_ms > {time.time() * 1000}")))

    def send(self, gateway, value):
        """Each command has its own key, so that none waits for another."""
        self.db.execute(
            "INSERT INTO postbag_command(gateway, name, key, payload)"
            " VALUES (%s, 'echo', %s, %s)",
            (gateway.name, str(value), str(value).encode()))
