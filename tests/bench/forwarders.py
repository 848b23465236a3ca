# SPDX-License-Identifier: MIT
"""The systems that forwarding.py measures, each on a slow disk of its own."""
import collections
import contextlib
import os
import pathlib
import re
import sqlite3

import card
import rig
from lab import BUILD, MIB, POSTBAG
from targets import run

SYNC_US = 5000
# Settings for mosquitto.  A mosquitto bridge needs an unlimited queue to hold
# a backlog.  To keep comparisons fair, Postbag's local broker gets the same
# settings.
UNLIMITED = ("max_queued_messages 0", "max_inflight_messages 0",
             "set_tcp_nodelay true")

Costs = collections.namedtuple("Costs", "written device syncs cpu_us")


def payload(number):
    return f"reading {number} ".ljust(200, ".")


def numbers_in(data):
    return set(map(int, re.findall(rb"reading (\d+) ", data)))


def proc(process, file):
    return pathlib.Path(f"/proc/{process.pid}/{file}").read_text()


def field(process, file, key):
    return int(re.search(rf"(?m)^{key}:\s*(\d+)", proc(process, file))[1])


def cpu_us(process):
    user, system = proc(process, "stat").rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) * 1e6 / os.sysconf("SC_CLK_TCK")


class Mosquitto(rig.Broker):
    """A broker with mosquitto's default settings, apart from `lines`."""

    def __init__(self, folder, name, lines=(), command=(rig.MOSQUITTO,)):
        self.command = command
        super().__init__(folder, name, lines)

    def _settings(self, lines):
        return ["allow_anonymous true", *lines]

    def _command(self):
        return [*self.command, "-c", self.conf]


class Forwarder(contextlib.ExitStack):
    """A system that stores and forwards messages.  Publishers connect to
    `broker`.  `writer` is the process that writes the messages to the disk.

    The disk is in memory, so that only the emulated flash delays a sync.  It
    has ext4 if mounting is permitted.  Logs and settings are stored elsewhere.
    """
    saves = True

    def __init__(self, lab):
        super().__init__()
        self.folder = self.enter_context(lab.empty())
        memory = self.enter_context(lab.empty("/dev/shm"))
        disk, words = lab.mount("noatime", "256M", memory, self)
        self.disk, self.device = disk or memory, words.get("device")
        # Without real syncs, the page cache would merge the device's writes.
        self.card = card.Card(memory, f"{BUILD}/tests/libtest_card.so",
                              card.Profile(SYNC_US / 1e6), syncs_really=True)
        self.slowly = self.card.prefix
        self.broker = self.writer = None

    def own(self, process):
        self.callback(process.clean_up)
        return process

    def costs(self):
        """Returns the bytes, syncs and CPU time used so far.  The CPU time
        includes that of the local broker."""
        device = 0
        if self.device:
            run("sync", "-f", self.disk)
            sectors = pathlib.Path(self.device).read_text().split()[6]
            device = 512 * int(sectors)
        return Costs(field(self.writer, "io", "wchar"), device,
                     self.card.state.syncs,
                     sum(map(cpu_us, {self.broker, self.writer})))

    def peak_mib(self):
        return sum(field(one, "status", "VmHWM")
                   for one in {self.broker, self.writer}) * 1024 / MIB

    def kill(self):
        self.writer.kill()
        self.broker.kill()

    def select(self, sql):
        """Runs a query for payloads, and returns their message numbers."""
        with contextlib.closing(sqlite3.connect(
                f"file:{self.disk}/db?mode=ro", timeout=30, uri=True)) as db:
            return numbers_in(b"".join(row[0] for row in db.execute(sql)))


class Relay(Forwarder):
    """Postbag and its local broker."""

    def start(self, lines=UNLIMITED, upstream=None):
        self.broker = self.own(Mosquitto(self.folder, "local", lines))
        pathlib.Path(self.folder, "ini").write_text(
            f"[postbag]\ndb = {self.disk}/db\nrun_dir = none\n"
            f"[mqtt]\nuri = {upstream or rig.nowhere()}\n"
            f"[forward all]\nuri = {self.broker.uri()}\n"
            "topic = sensors/# out 1\n")
        self.start_relay("relay")

    def start_relay(self, name):
        self.writer = self.own(rig.Process(self.folder, name, [
            *self.slowly, POSTBAG, "relay", "--config", f"{self.folder}/ini"]))
        self.writer.wait_err("subscribed to")

    def newest(self):
        return self.select(
            "SELECT payload FROM outbox ORDER BY seq DESC LIMIT 1")

    def stored(self):
        return self.select("SELECT payload FROM outbox")


class Bridge(Forwarder):
    """A mosquitto bridge whose upstream broker is unreachable."""

    def start_bridge(self, program, *lines):
        self.broker = self.writer = self.own(Mosquitto(self.folder, "bridge", [
            *UNLIMITED, *lines, "connection up",
            f"address 127.0.0.1:{rig.refusing_port()}", "cleansession false",
            "notifications false", "topic sensors/# out 1"],
            (*self.slowly, program)))


class SnapshotBridge(Bridge):
    """A bridge with mosquitto's built-in persistence, which rewrites one file.
    If `saves` is true, it rewrites the file after each change. Otherwise it
    does so every 30 minutes."""

    def start(self, saves):
        self.saves = saves
        self.start_bridge(
            rig.MOSQUITTO, "persistence true",
            f"persistence_location {self.disk}/",
            *("autosave_on_changes true", "autosave_interval 1") * saves)

    def stored(self):
        saved = pathlib.Path(self.disk, "mosquitto.db")
        return numbers_in(saved.read_bytes()) if saved.exists() else set()

    newest = stored


class SqliteBridge(Bridge):
    """mosquitto 2.1 with its plugin persist-sqlite."""

    def start(self, program, plugin, flush_period):
        self.start_bridge(
            program, f"global_plugin {plugin}",
            f"plugin_opt_db_file {self.disk}/db", "plugin_opt_sync full",
            f"plugin_opt_flush_period {flush_period}")

    def newest(self):
        return self.select(
            "SELECT payload FROM base_msgs ORDER BY rowid DESC LIMIT 1")

    def stored(self):
        return self.select(
            "SELECT payload FROM client_msgs JOIN base_msgs USING (store_id)")
