# SPDX-License-Identifier: MIT
"""A gateway on an emulated card, with its broker and its back end."""
import contextlib
import itertools
import pathlib
import re
import sqlite3
import sys
import tempfile
import time

import card
import rig
from targets import ROOT, run

# Preparations run without any delay.
INSTANT = card.Profile(0)


def paced(rate, seconds):
    """Yields 0, 1, 2 and so on, `rate` times a second for `seconds`."""
    begun = time.monotonic()
    for number in range(round(rate * seconds)):
        time.sleep(max(0, begun + number / rate - time.monotonic()))
        if time.monotonic() > begun + seconds:
            return
        yield number


def wait_at_most(seconds, condition):
    with contextlib.suppress(AssertionError):
        rig.wait_for(condition, "", seconds, interval=0.1)


class Mosquitto(rig.Broker):
    """mosquitto with its default limits and its default log."""

    def _settings(self, lines):
        return ["allow_anonymous true", *lines]


class Gateway(contextlib.ExitStack):
    """The gateway gw1, with the file from `postbag setup --receipts`.  Only
    the programs from start() and postbag() use the card."""

    def __init__(self, programs, seconds, folder):
        super().__init__()
        self.programs, self.seconds, self.folder = programs, seconds, folder
        self.db, self.ini = f"{folder}/gateway.db", f"{folder}/gateway.ini"
        self.card = card.Card(folder, programs.card, INSTANT)
        self.command_numbers = itertools.count()

    def set_up(self):
        self.broker = self.own(Mosquitto(self.folder))
        url = self.broker.uri("mqtt")
        memory = self.enter_context(
            tempfile.TemporaryDirectory(dir="/dev/shm"))
        self.backend_db = f"{memory}/backend.db"
        rig.init_backend(self.backend_db, sys.executable)
        self.own(rig.Process(
            self.folder, "backend",
            [sys.executable, "-B", "-m", "postbag_backend", "run", url, "--db",
             self.backend_db], {"PYTHONPATH": f"{ROOT}/port/backend"}))
        self.broker.wait_err("New client connected")
        self.postbag("setup", url, "--name", "gw1", "--receipts", "--db",
                     self.db, "--config", self.ini)
        self.configure(run_dir=self.folder)
        self.sql("CREATE TABLE plain(at)")
        self.earlier_connects = self.connects()

    def own(self, process):
        self.callback(process.clean_up)
        return process

    def configure(self, **options):
        """Sets options of the section [postbag].  None removes one."""
        text = pathlib.Path(self.ini).read_text()
        for name, value in options.items():
            text = re.sub(rf"(?m)^{name} = .*\n", "", text)
            if value is not None:
                text = text.replace("[postbag]\n",
                                    f"[postbag]\n{name} = {value}\n")
        pathlib.Path(self.ini).write_text(text)

    def append(self, *lines):
        """Adds lines to the file, whose last section is the consumer's."""
        with open(self.ini, "a", encoding="utf-8") as file:
            file.write("".join(f"{line}\n" for line in lines))

    def postbag(self, *words):
        return run(*self.card.prefix, self.programs.postbag, *words,
                   timeout=600)

    def start(self, name, *command, env=None, **popen):
        return self.own(rig.Process(self.folder, name, command,
                                    {**self.card.env, **(env or {})}, **popen))

    def connect(self, name, *command):
        """Starts a program that has a relay, and waits until it is online."""
        before = self.connects()
        process = self.start(name, *command)
        process.wait_text(lambda: "up" * (self.connects() > before), "up")
        rig.wait_for(self.is_online, "the back end sees the gateway")
        return process

    def relay(self):
        return self.connect("relay", self.programs.postbag, "relay",
                            "--config", self.ini)

    def firmware(self, threads=0, writers="own", period_ms=0):
        return self.connect("firmware", self.programs.firmware, self.ini,
                            str(threads), writers, str(period_ms))

    def connects(self):
        return self.broker.err().count(" as gw1 (")

    def reconnects(self):
        return self.connects() - self.earlier_connects - 1

    def is_online(self):
        return self.backend("SELECT 1 FROM postbag_status WHERE online")

    def sql(self, text, *values, path=None):
        """Runs a statement without the card, and returns its rows."""
        with contextlib.closing(sqlite3.connect(
                path or self.db, timeout=60, isolation_level=None)) as db:
            db.execute("PRAGMA synchronous = OFF")
            return db.execute(text, values).fetchall()

    def count(self, rows):
        return self.sql(f"SELECT count(*) FROM {rows}")[0][0]

    def backend(self, text, *values):
        return self.sql(text, *values, path=self.backend_db)

    def stored(self):
        """Returns the payloads of the messages that the back end has."""
        return [bytes(row[0]) for row in self.backend(
            "SELECT payload FROM postbag_message WHERE topic NOT LIKE"
            " '%/res/%'")]

    def send_command(self):
        """Lets the back end send a command that waits for no other."""
        self.backend("INSERT INTO postbag_command(gateway, name, key)"
                     " VALUES ('gw1', 'work', ?)",
                     str(next(self.command_numbers)))

    def answer_times(self):
        """Returns the seconds from each command to its answer, or None."""
        return [row[0] for row in self.backend(
            "SELECT iif(state = 'answered', settled_ms - created_ms, NULL)"
            " / 1000.0 FROM postbag_command")]
