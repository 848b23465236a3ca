# SPDX-License-Identifier: MIT
"""What measurements are made with: the program, brokers, disks, backlogs."""
import contextlib
import dataclasses
import functools
import json
import os
import shutil
import sqlite3
import statistics
import tempfile

import rig
from targets import JOBS, ROOT, run

BUILD = f"{ROOT}/build/bench"
WORK = f"{BUILD}/bin/bench_work"
POSTBAG = f"{BUILD}/bin/postbag"
KIB, MIB = 1024, 1024 * 1024
# Commits after which the files have their size, and are written in place.
WARM = 1280
PATTERN = 20000


@dataclasses.dataclass
class Row:
    """A figure; None: it could not be had here.  held_by: what is known to keep
    it from its bound.  own: what the budget holds instead, of a ratio to a peer
    whose count changes with the machine's load.  is_report: it has no budget,
    and a missed bound fails nothing."""
    name: str
    value: float
    beside: str = ""
    most: float = None
    least: float = None
    held_by: str = ""
    own: float = None
    is_report: bool = False

    @property
    def cost(self):
        return self.own or self.value

    def holds(self):
        return self.value is not None \
            and (self.most is None or self.value <= self.most) \
            and (self.least is None or self.value >= self.least)


@dataclasses.dataclass
class Table:
    title: str
    head: tuple
    lines: list


class Figures(dict):
    """Of bench_work."""
    __getattr__ = dict.__getitem__

    @property
    def rate(self):
        return self.acks * 1e9 / self.ns


class Broker(rig.Broker):
    """That is in nobody's way."""

    def options(self):
        """For mosquitto's clients."""
        return "-V", "5", "-h", "127.0.0.1", "-p", str(self.port), "-q", "1"

    def _write(self, lines):
        with open(self.conf, "w", encoding="utf-8") as file:
            file.write("\n".join([
                f"listener {self.port} 127.0.0.1", "allow_anonymous true",
                "user root", "set_tcp_nodelay true", "max_inflight_messages 0",
                "max_queued_messages 0", *lines, ""]))


def build():
    run("cmake", "-G", "Ninja", "-S", ROOT, "-B", BUILD,
        "-DPOSTBAG_BOARDS=OFF", "-DPOSTBAG_TEST_FOLDERS=bench")
    run("cmake", "--build", BUILD, "-j", JOBS)


class Lab(contextlib.ExitStack):
    def __init__(self, is_quick, old_build=None):
        super().__init__()
        self.is_quick, self.old_build = is_quick, old_build
        build()
        self.folder = self.enter_context(tempfile.TemporaryDirectory(dir=BUILD))
        self.broker = Broker(self.folder)
        self.callback(self.broker.clean_up)
        self._backlogs = {}

    def size(self, full, quick):
        return quick if self.is_quick else full

    def work(self, folder, program=(WORK,), **words):
        """bench_work on the database in that folder."""
        if words.get("relay", 1) and words.get("system") not in ("stepped",
                                                                 "child"):
            words.setdefault("uri", self.broker.uri())
        return Figures(json.loads(run(
            *program, "db=db", *(f"{k}={v}" for k, v in words.items()),
            cwd=folder, timeout=1200)))

    def empty(self, inside=None):
        return tempfile.TemporaryDirectory(dir=inside or self.folder)

    def fill(self, folder, rows, **shape):
        """More than a pattern are copies of it, but for their ids: quicker."""
        self.work(folder, relay=0, synchronous="OFF", puts=250,
                  commits=min(rows, PATTERN) // 250, **shape)
        columns = "topic, payload, key, created_ms, boot, mono_ms"
        with contextlib.closing(sqlite3.connect(
                f"{folder}/db", isolation_level=None)) as db:
            for done in range(PATTERN, rows, PATTERN):
                db.execute(f"INSERT INTO outbox({columns}) SELECT {columns}"
                           " FROM outbox LIMIT ?", (min(PATTERN, rows - done),))

    @contextlib.contextmanager
    def backlog(self, rows, **shape):
        """A folder with a database in which so many messages wait."""
        key = (rows, *shape.items())
        if key not in self._backlogs:
            self._backlogs[key] = tempfile.mkdtemp(dir=self.folder)
            self.fill(self._backlogs[key], rows, **shape)
        with self.empty() as folder:
            shutil.copytree(self._backlogs[key], folder, dirs_exist_ok=True)
            run("sync", "-f", folder)
            yield folder

    def drain(self, rows, shape=None, **words):
        with self.backlog(rows, **shape or {}) as folder:
            return self.work(folder, **{"acks": rows, **words})

    def fresh(self, **words):
        with self.empty() as folder:
            return self.work(folder, **words)

    def steady(self, folder, commits, **words):
        """So many commits and their PUBACKs, after as many as make it warm."""
        puts = 0 if words.get("offline") else words.get("puts", 1)
        for count in (min(WARM, commits), commits):
            figures = self.work(folder, commits=count, acks=count * puts,
                                **words)
        return figures

    def mount(self, options, size, inside=None, stack=None):
        """(folder, words for bench_work) of an ext4 that nobody else writes to;
        without root there is none, and device_bytes is 0."""
        if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
            return None, {}
        folder = tempfile.mkdtemp(dir=inside or self.folder)
        image = f"{folder}.image"
        run("mkfs.ext4", "-q", "-b", "4096", "-E",
            "lazy_itable_init=0,lazy_journal_init=0", image, size)
        run("mount", "-o", f"loop,{options}", image, folder)
        (stack or self).callback(run, "umount", folder)
        number = os.stat(folder).st_dev
        return folder, {"device": f"/sys/dev/block/{os.major(number)}:"
                                  f"{os.minor(number)}/stat"}

    @functools.cached_property
    def device(self):
        return self.mount("noatime", "512M")

    def worn(self, commits, **words):
        """A steady life on that device."""
        inside, stat = self.device
        with self.empty(inside) as folder:
            return self.steady(folder, commits, **words, **stat)

    def by_turns(self, *trials, rounds=9):
        """The median of each, and that of its ratio to the first one of the
        same round: the machine's mood changes, but slowly."""
        all_rounds = [[trial() for trial in trials]
                      for _ in range(self.size(rounds, min(rounds, 3)))]
        return [(statistics.median(one[i] for one in all_rounds),
                 statistics.median(one[i] / one[0] for one in all_rounds))
                for i in range(len(trials))]
