# SPDX-License-Identifier: MIT
"""Measures the bytes written to the device for a message every 10 s and every
minute, and for a command every minute, on ext4 with a journal.

The benchmark really waits between messages, because ext4 commits its journal
on a timer. Each case has its own loop device, and all cases run in parallel.
A program that calls sync(2) meanwhile adds to the figures.
"""
import contextlib
import ctypes
import dataclasses
import functools
import itertools
import pathlib
import struct
import subprocess
import tempfile
import time

import recommended
import rig
from flash import together
from lab import BUILD, Broker, Row
from sdcard.programs import Programs
from targets import ROOT, run

PERIODS_S = (10, 60)
MOUNTS = ("noatime", "noatime,lazytime")
# By default, Linux writes a file back 30 to 35 s after its first change. The
# benchmark does that itself, because the host may be set to wait longer.
WRITEBACK_S = 32.5
POLL_S = 1
# The start is not measured. Its writes reach the device within this time.
SETTLE_S = 120
FULL_S, QUICK_S = recommended.PURGE_S, 300
PATIENCE_S = 600
READING = "UPDATE state SET readings = readings + 1; SELECT 'committed';"
# The textbook outbox of tables.c. Here it sends each message at once, and gets
# its PUBACK in no time. It deletes nothing, which would only add to its wear.
TEXTBOOK_TABLES = """
CREATE TABLE events(id TEXT PRIMARY KEY, topic, payload, created_at,
                    claimed_at, published_at);
CREATE INDEX pending ON events(created_at) WHERE published_at IS NULL;"""
TEXTBOOK_READING = """
PRAGMA synchronous = FULL;
BEGIN IMMEDIATE;
UPDATE state SET readings = readings + 1;
INSERT INTO events(id, topic, payload, created_at) VALUES
  (hex(randomblob(18)), 'gw/g10/evt/readings', randomblob(256), unixepoch());
COMMIT;
PRAGMA synchronous = NORMAL;
UPDATE events SET claimed_at = unixepoch() WHERE published_at IS NULL;
UPDATE events SET published_at = unixepoch() WHERE published_at IS NULL;
SELECT 'committed';"""


@dataclasses.dataclass(frozen=True)
class Settings:
    name: str
    flags: tuple = ()  # of `postbag setup`; None means the library's defaults
    changes: str = ""  # replace lines of the file from `setup`
    is_aged: bool = False
    alone: "Settings" = None  # the same storage without a message or a relay

    @property
    def is_padded(self):
        return "sector_padding = 1" in self.changes

    def prepare(self, postbag, url, name, db):
        """Creates the database, and returns the configuration."""
        if self.is_padded:
            run(postbag, "init", db, "--sector-padding")
        if self.flags is None:
            run(postbag, "init", db)
            config = recommended.parse(
                f"[postbag]\ndb = {db}\nsource = /gateways/{name}\n"
                f"[mqtt]\nuri = {url}\nclient_id = {name}\n")
        else:
            config = recommended.setup(postbag, url, name, db, *self.flags)
        config.read_string(self.changes)
        run("sqlite3", db, "CREATE TABLE state AS SELECT 1000000 AS readings")
        return config

    def extend_wal(self, db):
        """Gives the WAL its usual size, so that commits overwrite it in place.
        SQLite takes zeros for an empty WAL. A relay runs a checkpoint after
        about 1 MB at most, and SQLite alone after 1000 frames."""
        frames = 270 if self.alone else 1020
        pathlib.Path(f"{db}-wal").write_bytes(bytes(frames * (24 + 4096)))

    def program(self, firmware, db, ini):
        """Returns a command that commits for each READING on its input."""
        if self.alone:
            return [firmware, ini]
        return ["sqlite3", "-bail", "-cmd", "PRAGMA synchronous = FULL",
                f"file:{db}?psow={int(not self.is_padded)}"]


PI = pathlib.Path(ROOT, "boards/raspberrypi/board.conf").read_text()
ALONE = Settings("state alone")
SETUP = Settings("setup", alone=ALONE)
AGED = Settings("setup --remote, aged", ("--remote",), "", True, ALONE)
DEFAULTS = Settings("defaults", None, alone=Settings("state, defaults", None))
TEXTBOOK = Settings("textbook outbox", None)
COMMANDS = dataclasses.replace(AGED, name="commands")
SETTINGS = (
    DEFAULTS, SETUP,
    Settings("setup, ack_delay_ms = 60s", (), "[postbag]\nack_delay_ms = 60s",
             alone=ALONE),
    Settings("setup --remote, new", ("--remote",), alone=ALONE), AGED,
    Settings("setup --remote, aged, Raspberry Pi", ("--remote",), PI, True,
             Settings("state, padded", (), PI)))


def write_back(path):
    """Writes back dirty pages as the kernel's flusher does. It avoids fsync
    and syncfs, because they would write more: they commit the journal, and
    write the time stamps that lazytime defers."""
    wait_write_wait, whole = 7, ctypes.c_int64(0)
    libc = ctypes.CDLL(None, use_errno=True)
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
        if libc.sync_file_range(file.fileno(), whole, whole, wait_write_wait):
            raise OSError(ctypes.get_errno(), "cannot write back", str(path))


def written(folder, stat):
    """Returns the total bytes written to the device so far. To include pending
    writes, this first writes back the files in `folder`. It also writes back
    the block device's page cache, which holds the file system's metadata."""
    stat = pathlib.Path(stat).resolve()
    for path in pathlib.Path(folder).iterdir():
        if path.is_file():
            write_back(path)
    write_back(f"/dev/{stat.parent.name}")
    return 512 * int(stat.read_text().split()[6])


class Build:
    """The command and the firmware of one build folder."""

    def __init__(self, lab, folder):
        programs = Programs(folder, tempfile.mkdtemp(dir=lab.folder))
        self.postbag = programs.postbag
        self.firmware = programs.link(
            f"{ROOT}/tests/bench/firmware/readings.c")


def builds_of(lab):
    return {name: Build(lab, folder) for name, folder
            in (("this", BUILD), ("old", lab.old_build)) if folder}


def start_server(lab):
    """Starts a broker with the back end, and returns the broker. Its attribute
    `backend` is the command line of that back end."""
    home = tempfile.mkdtemp(dir=lab.folder)
    broker = Broker(home)
    lab.callback(broker.clean_up)
    url = f"mqtt://127.0.0.1:{broker.port}"
    rig.init_backend(f"{home}/backend.db")
    broker.backend = ["env", "-C", home, f"PYTHONPATH={ROOT}/port/backend",
                      "/usr/bin/python3", "-B", "-m", "postbag_backend"]
    worker = rig.Process(home, "worker", [*broker.backend, "run", url])
    lab.callback(worker.clean_up)
    return broker


class Gateway:
    """One case, with a device of its own."""
    numbers = itertools.count(10)
    reading = READING

    def __init__(self, lab, server, build, settings, period_s, mount):
        self.server = server
        self.build, self.settings, self.period_s = build, settings, period_s
        self.name = f"g{next(self.numbers)}"
        self.home = tempfile.mkdtemp(dir=lab.folder)
        self.folder, self.counters = lab.mount(mount, "256M")
        self.db, self.ini = f"{self.folder}/db", f"{self.home}/gateway.ini"
        self.readings = self.seen_commits = 0
        self.writeback_at = None
        config = settings.prepare(build.postbag, server.uri(), self.name,
                                  self.db)
        recommended.write_config(self.ini, config, run_dir=self.home)
        if settings.is_aged:
            recommended.age(self.db, config, period_s)
        if settings is TEXTBOOK:
            self.sql(TEXTBOOK_TABLES + TEXTBOOK_READING * 64)
            self.reading = TEXTBOOK_READING
        settings.extend_wal(self.db)
        self.writer = rig.Process(self.home, "writer", self.program(),
                                  stdin=subprocess.PIPE, bufsize=0)
        lab.callback(self.writer.clean_up)

    def program(self):
        return self.settings.program(self.build.firmware, self.db, self.ini)

    def sql(self, text):
        """Runs in another process, because closing a file in write_back would
        release this one's locks."""
        return run("sqlite3", "-cmd", ".timeout 60000", self.db, text).strip()

    def commit(self):
        self.writer.popen.stdin.write(f"{self.reading}\n".encode())
        self.readings += 1
        self.writer.wait_out("committed", self.readings, PATIENCE_S)

    def commits(self):
        """Returns SQLite's count of the commits of all connections."""
        with open(f"{self.db}-shm", "rb", buffering=0) as file:
            return struct.unpack("8xI", file.read(12))[0]

    def wait_until(self, end):
        """Meanwhile does the work of the kernel's flusher."""
        while (now := time.monotonic()) < end:
            before, self.seen_commits = self.seen_commits, self.commits()
            if self.writeback_at is None and before != self.seen_commits:
                self.writeback_at = now + WRITEBACK_S
            if self.writeback_at is not None and now >= self.writeback_at:
                self.writeback_at = None
                written(self.folder, self.counters["device"])
            time.sleep(min(POLL_S, end - now))

    def take_readings(self, seconds):
        """Returns the totals of readings, device bytes and commits."""
        begun = time.monotonic()
        for at in itertools.islice(recommended.reading_times(self.period_s),
                                   seconds // self.period_s):
            self.commit()
            self.wait_until(begun + at)
        return (self.readings, written(self.folder, self.counters["device"]),
                self.commits())

    def wait_for_delivery(self):
        progress = "confirmed FROM outbox_receipt" if self.settings.flags \
            else "acked FROM outbox_cursor"
        rig.wait_for(
            lambda: self.sql("SELECT (SELECT max(seq) FROM outbox) ="
                             f" {progress} WHERE lane = 0") == "1",
            f"{self.settings.name} delivers all", PATIENCE_S, interval=10)

    def measure(self, seconds):
        """Returns the device bytes and the commits per reading."""
        oldest = "SELECT min(seq) FROM outbox"
        before, kept = self.take_readings(SETTLE_S), self.sql(oldest)
        after = self.take_readings(seconds)
        if self.settings.is_aged and seconds >= FULL_S:
            assert self.sql(oldest) != kept, "the run includes no purge"
        if self.settings.alone:
            self.wait_for_delivery()
        readings, size, commits = (b - a for a, b in zip(before, after))
        return size / readings, commits / readings


class CommandedGateway(Gateway):
    """Gets a command from the back end in place of each reading."""

    def program(self):
        return [*super().program(), "commands"]

    def commit(self):
        if self.readings == 0:
            self.writer.wait_err("subscribed", 1, PATIENCE_S)
        run(*self.server.backend, "send", self.name, "set", "-m", "1",
            "--ttl", "1h", "--wait")
        self.readings += 1

    def wait_for_delivery(self):
        """`send --wait` has seen each reply."""


def cases(builds):
    """Yields (build's name, settings, period, mount options)."""
    baselines = dict.fromkeys(
        [*(settings.alone for settings in SETTINGS), TEXTBOOK])
    yield from itertools.product(["this"], baselines, PERIODS_S, MOUNTS)
    yield from itertools.product(builds, SETTINGS, PERIODS_S, MOUNTS)
    yield from itertools.product(builds, [COMMANDS], [60], MOUNTS)


def report(figures):
    """`figures` maps each case to the result of Gateway.measure."""
    for period_s, mount, settings in itertools.product(PERIODS_S, MOUNTS,
                                                       SETTINGS):
        size, commits = figures["this", settings, period_s, mount]
        alone, _ = figures["this", settings.alone, period_s, mount]
        beside = f"{commits:.2f} commits; the state alone: {alone:.0f} B"
        if old := figures.get(("old", settings, period_s, mount)):
            beside += f"; {size / old[0]:.2f} of the old {old[0]:.0f} B"
        yield Row(f"device bytes every {period_s} s, {mount}, {settings.name}",
                  size, beside)
    setup, alone, defaults = (figures["this", settings, 10, "noatime"][0]
                              for settings in (SETUP, ALONE, DEFAULTS))
    yield Row("every 10 s: setup / the state alone", setup / alone, most=1.45)
    yield Row("every 10 s: setup / defaults", setup / defaults)
    for period_s, mount, most in ((60, MOUNTS[0], 0.8), (10, MOUNTS[0], 0.65),
                                  (60, MOUNTS[1], 0.5)):
        size, _ = figures["this", AGED, period_s, mount]
        peer = [figures["this", TEXTBOOK, period_s, one][0] for one in MOUNTS]
        yield Row(f"every {period_s} s, {mount}: aged / the textbook outbox"
                  " without lazytime", size / peer[0],
                  f"{size:.0f} / {peer[0]:.0f} B; with lazytime it writes"
                  f" {peer[1]:.0f} B", most=most)
    for mount in MOUNTS:
        size, commits = figures["this", COMMANDS, 60, mount]
        yield Row(f"device bytes for a command every 60 s, {mount}", size,
                  f"{commits:.2f} commits")
        if old := figures.get(("old", COMMANDS, 60, mount)):
            yield Row("the same / the old build", size / old[0],
                      f"of {old[0]:.0f} B", most=0.8)


def rows(lab):
    if lab.device[0] is None:
        return [Row("device bytes for rare messages", None)]
    server = start_server(lab)
    builds = builds_of(lab)
    gateways = {
        case: (CommandedGateway if case[1] is COMMANDS else Gateway)(
            lab, server, builds[case[0]], *case[1:]) for case in cases(builds)}
    return report(dict(zip(gateways, together(*(
        functools.partial(gateway.measure, lab.size(FULL_S, QUICK_S))
        for gateway in gateways.values())))))
