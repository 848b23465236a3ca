# SPDX-License-Identifier: MIT
"""A gateway and a server at the two ends of an emulated link, as users set
them up. The gateway is a relay with the file from `postbag setup`, or a
mosquitto bridge. The server has the limits of our mosquitto.conf, and a worker
on PostgreSQL. Each site has its own namespaces, folder and database."""
import configparser
import contextlib
import functools
import itertools
import os
import random
import re
import sqlite3
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import emulator
import ends
import psycopg
import services

ROOT = Path(__file__).resolve().parents[3]
BROKER_FILE = "port/dist/server/mosquitto.conf"
FIELDS = ("temperature humidity light co2 volts amperes watt_hours hertz"
          " pressure flow level rpm torque vibration battery rssi").split()
KEEPALIVE_S = 230  # `setup` writes this, and the bridge gets the same.
# These options decide the bill. A site with a `speed` shortens them.
PERIODS = (("mqtt", "keepalive_s"), ("postbag", "health_interval_s"),
           ("postbag", "receipt_s"), ("postbag", "batch_wait_ms"),
           ("postbag", "ack_delay_ms"))
UNITS_MS = {"s": 1000, "m": 60_000, "h": 3_600_000}


class Release(NamedTuple):
    name: str
    source: Path
    command: str

    def backend(self, *words):
        path = [str(self.source / "port/backend"), *sys.path[1:]]
        return ["env", f"PYTHONPATH={':'.join(path)}", sys.executable, "-m",
                "postbag_backend", *words]


class Message(NamedTuple):
    topic: str
    payload: str | bytes
    key: str | None = None
    priority: int = 0


@functools.cache
def fields(size):
    """The names and digits of as many values as fit `size` bytes of JSON. Each
    value has at least four digits."""
    names, spare = [], size - 1
    for turn, field in itertools.product(["", *range(2, 9)], FIELDS):
        name = f"{field}{turn}"
        if spare < len(f'"{name}":12.34,'):
            break
        names.append(name)
        spare -= len(f'"{name}":12.34,')
    return [(name, 4 + (spare + number) // len(names))
            for number, name in enumerate(names)]


def reading(dice, size):
    """JSON with fixed names. Each digit is random, so no value resembles the
    one before it."""
    text = "{" + ",".join(
        f'"{name}":{dice.uniform(10, 99.99):.{digits - 2}f}'
        for name, digits in fields(size)) + "}"
    assert len(text) == size
    return text


class Lab(contextlib.ExitStack):
    """What all sites of a run share."""

    def __init__(self, releases, keeps_files):
        super().__init__()
        self.releases = {each.name: each for each in releases}
        if keeps_files:
            self.folder = Path(tempfile.mkdtemp(prefix="postbag-"))
            print(f"The files are in {self.folder}.", flush=True)
        else:
            self.folder = services.temporary_folder(self)
        # Without this, each worker would compile its modules again.
        os.environ.setdefault("PYTHONPYCACHEPREFIX", str(self.folder / "pyc"))
        ends.make_certificates(self.folder)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.folder / "ntp.so",
                        ROOT / "tests/support/mock_adjtimex.c"], check=True)
        self.postgresql = services.Postgresql(
            self, "--track_commit_timestamp=on", "--max_connections=400")


class Site(contextlib.ExitStack):
    """It makes its folder the current one, so it needs its own process."""

    def __init__(self, lab, name, profile, seed, has_tls=False, speed=1):
        super().__init__()
        self.lab, self.name = lab, name
        self.has_tls, self.speed = has_tls, speed
        (lab.folder / name).mkdir()
        os.chdir(lab.folder / name)
        self.dice = random.Random(seed)
        self.link = emulator.Link(emulator.profile(profile), seed=seed)

    def keep(self, end):
        self.callback(end.stop)
        return end

    def wait_log(self, end, pattern):
        def is_logged():
            for each in end, self.broker:
                assert each.process.poll() is None, each.log.read_text()
            return re.search(pattern, end.log.read_text())
        if not ends.wait_for(is_logged, 300, 0.1):
            raise TimeoutError(f"{end.log} lacks {pattern!r}")

    def start_broker(self, source, receive_max):
        limits = dict(line.split() for line in (
            source / BROKER_FILE).read_text().splitlines()
            if line.startswith("max_"))
        if receive_max:
            limits["max_inflight_messages"] = receive_max
        self.broker = self.keep(ends.End())
        self.broker.run_mosquitto(self.link.server, "server", "".join(
            f"{name} {value}\n" for name, value in limits.items()
        ) + ends.TLS_LISTENER * self.has_tls)
        self.wait_log(self.broker, "running")


class BridgeSite(Site):
    """The bridge runs at its best. It speaks MQTT 3.1.1, which has the least
    overhead and no Receive Maximum. It has three round trips in flight, and
    pings as seldom as the relay."""

    def prepare(self, size):
        """The bridge queues its backlog while the server's broker is down."""
        trip = self.link.up.rate * self.link.shape.rtt_s / size
        self.bridge = self.keep(ends.Bridge(
            self.link, KEEPALIVE_S // self.speed, self.has_tls,
            "restart_timeout 2\n"
            f"max_inflight_messages {20 + int(3 * trip)}\n"))
        self.bridge.start()

    def start(self):
        self.start_broker(ROOT, None)
        self.times = []
        ends.Client(self.link.server, "gw/7/data/#",
                    lambda _: self.times.append(time.time()))
        self.wait_log(self.broker, " as gw-7 ")

    def put(self, messages):
        for each in messages:
            self.bridge.client.publish(each.topic, each.payload)

    def arrivals(self):
        """Pairs of a time and the number of readings that arrived then."""
        return [(each, 1) for each in self.times]

    def count(self):
        return len(self.times)

    def check(self):
        assert self.bridge.process.poll() is None, "the bridge has ended"


class RelaySite(Site):
    def prepare(self, release, is_metered, options, receive_max):
        """An option whose value is empty is removed from the file."""
        self.release = release
        self.start_broker(release.source, receive_max)
        self._start_worker()
        tls = ["--ca-file=../root.pem", "--cert-file=../client.pem",
               "--key-file=../client.key"]
        done = subprocess.run(
            [release.command, "setup", f"mqtts://{emulator.SERVER}:8883"
             if self.has_tls else f"mqtt://{emulator.SERVER}:1883",
             "--offline", "--remote", "--name=7", "--db=gateway.db",
             "--config=ini", *tls * self.has_tls, *["--metered"] * is_metered],
            capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        # A real relay need not yield the CPU to the server.
        self._change_file({"run_dir": os.getcwd(), "niceness": "1"} | options)
        self.outbox = self.enter_context(contextlib.closing(
            sqlite3.connect("gateway.db", timeout=60)))

    def _start_worker(self):
        self.lab.postgresql.sql(f"CREATE DATABASE {self.name}")
        url = self.lab.postgresql.url(self.name)
        subprocess.run(self.release.backend("init", "--db", url), check=True,
                       stdout=subprocess.DEVNULL)
        self.db = self.enter_context(psycopg.connect(url, autocommit=True))
        self.worker = self.keep(ends.End())
        self.worker.run(self.link.server, "worker.log", *self.release.backend(
            "run", "mqtt://127.0.0.1:1883", "--db", url))
        self.wait_log(self.worker, "subscribed")

    def _change_file(self, options):
        ini = configparser.ConfigParser(interpolation=None)
        ini.read("ini")
        for name, value in options.items():
            ini["postbag"][name] = value
            if not value:
                del ini["postbag"][name]
        for section, name in PERIODS if self.speed > 1 else ():
            if value := ini[section].get(name):
                ms = int(value[:-1]) * UNITS_MS[value[-1]] // self.speed
                ini[section][name] = str(
                    ms if name.endswith("_ms") else ms // 1000)
        with open("ini", "w") as file:
            ini.write(file)

    def start(self):
        # Without a synchronized clock, each message has one more attribute.
        self.relay = self.keep(ends.End())
        self.relay.run(self.link.device, "relay.log", "env",
                       "MOCK_TIMEX=0 1000", "LD_PRELOAD=../ntp.so",
                       self.release.command, "relay", "--config=ini")
        self.wait_log(self.broker, " as 7 ")

    def put(self, messages):
        """A backlog has grown by about one message a second until now."""
        is_backlog = not hasattr(self, "relay")
        now_ms = int(time.time() * 1000)
        with self.outbox:
            self.outbox.executemany(
                "INSERT INTO outbox(topic, payload, key, priority, created_ms)"
                " VALUES (?, ?, ?, ?, ?)",
                ((*each, now_ms + is_backlog * (
                    1000 * number + self.dice.randrange(100)))
                 for number, each in enumerate(messages, -len(messages))))

    def _readings(self, columns, rest=""):
        return self.db.execute(f"SELECT {columns} FROM postbag_message WHERE"
                               f" topic LIKE 'gw/7/data/%' {rest}").fetchall()

    def arrivals(self):
        """Pairs of a commit's time and the number of its readings."""
        return self._readings(
            "date_part('epoch', pg_xact_commit_timestamp(xmin)), count(*)",
            "GROUP BY 1 ORDER BY 1")

    def count(self):
        return self._readings("count(*)")[0][0]

    def check(self):
        for each in self.relay, self.worker:
            assert each.process.poll() is None, each.log.read_text()
        dead = self.db.execute("SELECT error FROM postbag_dead").fetchall()
        assert not dead, dead[:3]
        (twice,), = self._readings("count(*) - count(DISTINCT id)")
        assert not twice, f"{twice} readings are stored twice"


def cpu_s(end):
    fields = Path(f"/proc/{end.process.pid}/stat").read_text().split()
    return sum(map(int, fields[13:15])) / os.sysconf("SC_CLK_TCK")
