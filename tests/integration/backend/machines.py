# SPDX-License-Identifier: MIT
"""A machine is a gateway whose program has actions, in C, Python or Node. The
relay, the broker and the back end are real, and the hardware is a mock. The
programs are in the folder `firmware`."""
import contextlib
import os
import shutil
import signal
import sqlite3
import sys
import uuid
from pathlib import Path

import backend
import rig
import stalls
import test_states_random

LANGUAGES = "c", "python", "node"
SOURCES = Path(__file__).resolve().parent / "firmware"
BUILT = Path(rig.COMMAND).parents[1] / "tests/integration/backend"
DENIALS = test_states_random.DENIALS
AUDIT = """
[consumer audit]
filter = gw/{name}/cmd/#
identity = id
reply_priority = 1
"""


def program(language, name):
    return {"c": [BUILT / f"test_{name}"],
            "python": [sys.executable, SOURCES / f"{name}.py"],
            "node": ["node", SOURCES / f"{name}.js"]}[language]


def read(path, statement, *values):
    """A connection that only reads never makes a checkpoint."""
    with contextlib.closing(sqlite3.connect(
            f"file:{path}?mode=ro", timeout=rig.WAIT_S, uri=True)) as db:
        return [value for value, in db.execute(statement, values)]


def ids_in(path):
    return set(read(path, "SELECT id FROM inbox WHERE consumer = 'commands'"))


class Machine(stalls.Board):
    """Its name is its language. In C, the program contains the relay."""

    def __init__(self, test, language, words, **options):
        super().__init__(test, language, consumer="", **options)
        self.words = [*words, self.ini]
        self.program = None
        self.processes = []
        # Python compiles this copy only once, which saves time at each start.
        shutil.copy(backend.ROOT / "port/python/postbag.py", self.folder)
        self.env = {"PYTHONPATH": str(self.folder),
                    "PYTHONDONTWRITEBYTECODE": "",
                    "NODE_PATH": str(backend.ROOT / "port/node"),
                    "PATH": f"{Path(self.command).parent}:"
                            + os.environ["PATH"],
                    "MOCK_HARDWARE": os.environ["MOCK_HARDWARE"] + language}
        (self.folder / "hardware").touch()

    def add_audit(self):
        """Adds a second consumer to pumps, which rejects every command."""
        text = self.ini.read_text() + AUDIT.format(name=self.name)
        if self.name == "c":
            (self.folder / "audits").touch()
        else:
            text += 'exec = sh -c "echo audit; exit 65"\n'
        self.ini.write_text(text)

    def spawn(self, role, *words):
        """The processes of one role share a log."""
        name = f"{role}-{self.name}"
        log = Path(self.test.folder, f"{name}.err")
        start = log.stat().st_size if log.exists() else 0
        process = self.test.keep(rig.Process(
            self.test.folder, name, words, self.env, cwd=self.folder))
        process.own_err = lambda: log.read_bytes()[start:].decode()
        self.processes.append(process)
        return process

    def is_relaying(self):
        return self.relay.is_running() and ", epoch " in self.relay.own_err()

    def start_relay(self):
        self.relay = self.spawn("relay", self.command, "relay", "--config",
                                self.ini)

    def start_program(self):
        self.adopt(self.spawn("program", *self.words))

    def adopt(self, process):
        self.program = process
        if self.name == "c":
            self.relay = process

    def start(self):
        if self.name != "c":
            self.start_relay()
        self.start_program()

    def kill(self):
        for process in self.processes:
            process.signal(signal.SIGKILL)
        while self.processes:
            self.processes.pop().kill()

    def sql(self, statement, *values):
        return read(self.path, statement, *values)

    def state(self, command):
        return "".join(self.sql("SELECT state FROM inbox WHERE id = ?"
                                " AND consumer = 'commands'", command))

    def has_actions(self):
        return (self.sql("SELECT 1 FROM pragma_table_list('inbox_action')")
                and self.sql("SELECT 1 FROM inbox_action"))

    def is_checked(self):
        """Whether a relay has looked for a restore since the last one."""
        return not self.sql(
            "SELECT 1 FROM inbox_action WHERE checked_version IS NOT"
            " (SELECT schema_version FROM pragma_schema_version)")

    def log(self, event, command):
        with open(self.folder / "hardware", "a", encoding="ascii") as file:
            print(event, command, file=file)

    def logged(self, event):
        """The ids for which the hardware of pumps has logged this event."""
        lines = (self.folder / "hardware").read_text().split("\n")[:-1]
        return [command for each, command in map(str.split, lines)
                if each == event]

    def say_hello(self):
        """From a message, the server learns the gateway's version of MQTT, and
        that it is online."""
        self.spawn("put", self.command, "put", "--config", self.ini,
                   f"gw/{self.name}/data", "-m", "hello")


class PoweredMachine(Machine):
    """Its processes run on the simulated supply of firmware/power.c."""

    def __init__(self, test, language, words, **options):
        super().__init__(test, language, words, **options)
        self.env["LD_PRELOAD"] = str(BUILT / "libtest_power.so")
        self.disk = self.folder / "disk"
        self.disk.mkdir()
        self.boots = []
        self._sync_all()
        self._boot()

    def _files(self):
        return [each for each in (self.path, Path(f"{self.path}-wal"))
                if each.exists()]

    def _sync_all(self):
        (self.disk / "gw.db-wal").unlink(missing_ok=True)
        for path in self._files():
            (self.disk / path.name).write_bytes(path.read_bytes())

    def _boot(self):
        self.boots.append(uuid.uuid4())
        (self.disk / "boot").write_text(f"{self.boots[-1]}\n")
        (self.disk / "off").unlink(missing_ok=True)

    def is_off(self):
        return (self.disk / "off").exists()

    def cut_power(self, loses_witness):
        """Leaves the processes stopped. Returns whether writes were lost."""
        (self.disk / "off").touch()
        self.kill()
        has_lost = False
        for path in self._files():
            copy = self.disk / path.name
            synced = copy.read_bytes() if copy.exists() else b""
            has_lost |= synced != path.read_bytes()
            path.write_bytes(synced)
        Path(f"{self.path}-shm").unlink(missing_ok=True)
        if loses_witness:
            Path(f"{self.path}-witness").write_bytes(b"")
        self._boot()
        return has_lost

    def restore_in_place(self, backup):
        """Returns early if the power fails meanwhile."""
        shell = self.spawn("sqlite3", "sqlite3", "-cmd", ".timeout 30000",
                           self.path, f".restore {backup}")
        rig.wait_for(lambda: self.is_off() or not shell.is_running(),
                     "the restore ends")
        shell.kill()
        if not self.is_off():
            self.test.assertEqual(shell.popen.returncode, 0, shell.err())

    def restore_file(self, backup):
        """The processes must be stopped."""
        for suffix in "-wal", "-shm":
            Path(f"{self.path}{suffix}").unlink(missing_ok=True)
        self.path.write_bytes(backup.read_bytes())
        self._sync_all()
        init = self.spawn("init", self.command, "init", self.path)
        self.test.assertEqual(init.popen.wait(rig.WAIT_S), 0, init.err())


class Case(stalls.Case):
    """Triggers record each state that the server ever shows."""

    def setUp(self):
        super().setUp()
        for statement in (test_states_random.SHOWN,
                          *test_states_random.Sqlite.TRIGGERS):
            self.sql(statement)

    def start_machines(self, *machines):
        """Waits until the server can send them actions, and withdraw those."""
        self.boards += machines
        for machine in machines:
            machine.start()
        for machine in machines:
            rig.wait_for(machine.has_actions, f"{machine.name} has actions")
            machine.say_hello()
        for machine in machines:
            self.wait_mark(machine)

    def order(self, machine, command, name, ttl_s=60, key=None, payload=""):
        """By default, the command's name is its key."""
        self.sql("INSERT INTO postbag_command(id, key, gateway, name,"
                 " expires_ms, payload) VALUES (?, ?, ?, ?, {now} + ?, ?)",
                 command, key or name, machine.name, name,
                 ttl_s and int(ttl_s * 1000), payload.encode())

    def ever(self, *states):
        return {command for command, state
                in self.sql("SELECT id, state FROM shown") if state in states}

    def history(self, command):
        return f"{command}: " + "; ".join(
            f"{state} ({detail})" for state, detail in self.sql(
                "SELECT state, detail FROM shown WHERE id = ? ORDER BY rowid",
                command))

    def assert_states_are_true(self):
        """Compares all that the server has shown with the logs of pumps. It
        reads the logs last, since a move precedes its reply."""
        answered, denied = self.ever("answered"), self.ever(*DENIALS)
        begun = [each for machine in self.boards
                 for each in machine.logged("begin")]
        ended = {each for machine in self.boards
                 for each in machine.logged("end")}
        wrong = {
            "moved twice": {each for each in begun if begun.count(each) > 1},
            "answered, but not done": answered - ended,
            "denied, but moved": denied.intersection(begun)}
        if lines := [f"{what}: {self.history(command)}"
                     for what, commands in wrong.items()
                     for command in sorted(commands)]:
            self.fail("\n".join(lines))
