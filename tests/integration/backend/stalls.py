# SPDX-License-Identifier: MIT
"""A base class for tests of lost commands. Each gateway is a real relay with
the file from `postbag setup --remote`, behind a link that can stall."""
import contextlib
import enum
import json
import socket
import sqlite3
import subprocess
from pathlib import Path

import backend  # noqa: F401
import faultproxy
import pages
import rig
import test_restores_relay
from mqttwire import CONNECT, DISCONNECT, PUBLISH, Reader, packet, text

# The file `ran` stands for the hardware, which no restore turns back.
HANDLER = """\
echo "$POSTBAG_ID" >>../ran
while [ "$POSTBAG_NAME" = slow ] && [ ! -e ../release ]; do sleep 0.05; done
echo done
"""
EXEC = "exec = sh ../handler"
# These only shorten the waits.
PACE = {"start_jitter_ms": "1\nrun_dir = ..\nniceness = 1", "receipt_s": "1",
        "ack_delay_ms": "300",
        "reconnect_cap_ms": "100\nreconnect_base_ms = 20\nretry_base_ms = 10\n"
                            "retry_cap_ms = 100\nstable_ms = 100"}
WITHDRAWN = "never reached the gateway"


class Mode(enum.Enum):
    UP = enum.auto()
    STALLED = enum.auto()  # nothing passes, and neither side is told
    UNHEARD = enum.auto()  # only the gateway's messages are lost
    DEAF = enum.auto()  # only the broker's messages are lost


class Link(faultproxy.Proxy):
    """Keeps a copy of each command that the broker sends, in `copies`."""

    def __init__(self, port):
        self.mode = Mode.UP
        self.copies = []
        self.requests = 0
        super().__init__(port)

    def from_client(self, link, first, body):
        return self.mode is Mode.STALLED or (
            self.mode is Mode.UNHEARD and first >> 4 == PUBLISH)

    def from_broker(self, link, first, body):
        if first >> 4 == PUBLISH:
            topic = Reader(body).text()
            self.requests += "/postbag/do/" in topic
            if "/cmd/" in topic:
                self.copies.append(body)
        return self.mode is Mode.STALLED or (
            self.mode is Mode.DEAF and first >> 4 == PUBLISH)

    def copies_of(self, command):
        return [each for each in self.copies if command.encode() in each]

    def _close_links(self, has_will):
        for link in list(self.links):
            if not has_will and link.up.to is not None:
                link.up.to.write(packet(DISCONNECT, 0, b""))
            link.close()

    def hang_up(self, has_will):
        """After a last will, the server waits for the next health report. That
        can take five seconds, so most cases do without."""
        self.call(lambda: self._close_links(has_will))

    def change(self, mode, has_will=False):
        """A connection that has lost packets ends with the fault."""
        def change():
            if self.mode not in (Mode.UP, mode):
                self._close_links(has_will)
            self.mode = mode
        self.call(change)


class Board:
    """`consumer` is added to the section [consumer commands]."""

    def __init__(self, test, name, command=rig.COMMAND, consumer=EXEC,
                 version=5, folder=None):
        self.test, self.name, self.version = test, name, version
        self.command = command
        self.folder = Path(folder or name).resolve()
        self.folder.mkdir(exist_ok=True)
        self.path = self.folder / "gw.db"
        self.ini = Path(f"{name}.ini").resolve()
        self.link = Link(test.mosquitto.port)
        test.addCleanup(self.link.close)
        test.addCleanup(self.call, "verify")
        Path("password").touch(0o600)
        Path("password").write_text("secret\n")
        self._set_up()
        self.ini.write_text(pages.edited(self.ini.read_text(), **PACE))
        self.edit("[consumer commands]", f"[consumer commands]\n{consumer}")
        self.relay = None

    def _set_up(self):
        self.call("setup", self.link.uri("mqtt"), "--offline", "--remote",
                  "--name", self.name, "--password-file=../password",
                  "--mqtt-version", "5" if self.version == 5 else "3.1.1",
                  "--db", self.path)

    def edit(self, old, new):
        self.test.assertIn(old, self.ini.read_text())
        self.ini.write_text(self.ini.read_text().replace(old, new))

    def call(self, *words, codes=(0,)):
        done = subprocess.run(
            [self.command, *words, "--config", self.ini], cwd=self.folder,
            capture_output=True, text=True, timeout=rig.WAIT_S, check=False)
        self.test.assertIn(done.returncode, codes, done.stdout + done.stderr)
        return done.stdout

    def start(self, *program):
        self.relay = self.test.keep(rig.Process(
            self.test.folder, f"relay-{self.name}",
            [*(program or (self.command, "relay", "--config")), self.ini],
            cwd=self.folder))

    def sql(self, statement, *values):
        db = sqlite3.connect(self.path, timeout=rig.WAIT_S)
        with contextlib.closing(db), db:
            return [value for value, in db.execute(statement, values)]

    def has(self, command):
        return self.sql("SELECT 1 FROM inbox WHERE id = ?", command)

    def is_confirmed(self):
        status, = json.loads(self.call("status", "-o", "json"))["destinations"]
        return status["pending"] + status["unconfirmed"] == 0

    def _as_client(self, client, *packets):
        """Connects to the broker with a clean session and this board's login,
        and waits for the answer to each packet."""
        properties = b"\0" if self.version == 5 else b""
        hello = packet(CONNECT, 0, text("MQTT") + bytes([self.version])
                       + b"\x82\0\0" + properties + text(client)
                       + text(self.name))
        with socket.create_connection(("127.0.0.1", self.link.to_port),
                                      rig.WAIT_S) as link, \
                link.makefile("rb") as replies:
            for each in hello, *packets:
                link.sendall(each)
                replies.read(replies.read(2)[1])
            link.sendall(packet(DISCONNECT, 0, b""))

    def lose_session(self, has_will=False):
        """While the link stalls, the broker forgets the commands that it would
        deliver again."""
        self.link.hang_up(has_will)
        self._as_client(self.name)

    def repeat(self, copies):
        """The broker delivers these copies of commands once more."""
        self._as_client("late", *(packet(PUBLISH, 2, each) for each in copies))

    def come_back(self, has_will=False):
        self.lose_session(has_will)
        self.link.change(Mode.UP)

    # ---- the manual's backup, and its two ways to restore one ----

    def back_up(self, name):
        self.sql("VACUUM INTO ?", str(Path(name).resolve()))
        return Path(name).resolve()

    def restore_in_place(self, backup):
        subprocess.run(["sqlite3", "-cmd", ".timeout 30000", self.path,
                        f".restore {backup}"], check=True)

    def restore_file(self, backup):
        self.relay.kill()
        for suffix in "-wal", "-shm":
            Path(f"{self.path}{suffix}").unlink(missing_ok=True)
        self.path.write_bytes(backup.read_bytes())
        self.call("init")
        self.start()

    def replace(self):
        """A new board takes this one's name."""
        self.relay.kill()
        configuration = self.ini.read_text()
        for path in self.ini, *self.folder.glob("gw.db*"):
            path.unlink()
        self._set_up()
        self.ini.write_text(configuration)
        self.start()


class Case(test_restores_relay.Case):
    def setUp(self):
        super().setUp()
        Path("handler").write_text(HANDLER)
        Path("ran").touch()
        self.probes = 0

    def sql(self, text, *values):
        with self.db.transaction():
            return self.db.run(text, *values)

    def verb(self, *words, **options):
        return self.call(*words, "--db", self.place, **options)

    def board(self, name="a", *program, **options):
        """Starts a gateway, and waits until the server knows its mark."""
        board = Board(self, name, **options)
        self.boards.append(board)
        board.start(*program)
        board.relay.wait_err("subscribed")
        board.call("put", f"gw/{name}/data", "-m", "hello")
        rig.wait_for(lambda: self.sql(
            "SELECT 1 FROM postbag_message WHERE gateway = ?", name), "hello")
        self.wait_mark(board)
        return board

    def wait_mark(self, board):
        def has_mark():
            if not board.sql("SELECT 1 FROM pragma_table_list('inbox_run')"):
                return False
            runs = board.sql("SELECT printf('-%x-', rowid) FROM inbox_run"
                             " WHERE epoch = (SELECT epoch FROM outbox_dest)")
            return any(run in mark for run in runs for mark, in self.sql(
                "SELECT mark FROM postbag_inbox_mark"))
        rig.wait_for(has_mark, f"the mark of {board.name}", interval=0.05)

    def ran(self):
        return Path("ran").read_text().split()

    def insert(self, board, command, name="open", payload=b""):
        """Each command has its own key, so none waits for another."""
        self.sql("INSERT INTO postbag_command(id, key, gateway, name, payload)"
                 " VALUES (?, ?, ?, ?, ?)", command, command, board.name, name,
                 payload)

    def send_into(self, mode, board, command, *more):
        board.link.change(mode)
        self.insert(board, command, *more)
        rig.wait_for(lambda: board.link.copies_of(command), f"{command} left")

    def give_up(self, *commands):
        for command in commands:
            self.sql("UPDATE postbag_command SET expires_ms = 0"
                     " WHERE id = ? AND state = 'waiting'", command)

    def wait(self, condition, what):
        """Meanwhile it skips the growing delays between resends."""
        def hurried():
            for table in "postbag_command", "postbag_request":
                self.sql(f"UPDATE {table} SET resend_ms = 0 WHERE state ="
                         " 'waiting' AND last_sent_ms < {now} - 500")
            return condition()
        return rig.wait_for(hurried, what, interval=0.05)

    def outcome(self, command):
        """Returns the state and the detail."""
        (state, detail), = self.sql(
            "SELECT state, detail FROM postbag_command WHERE id = ?", command)
        return state, detail or ""

    def wait_state(self, command, state, detail=""):
        def is_reached():
            now = self.outcome(command)
            return now[0] == state and detail in now[1]
        try:
            self.wait(is_reached, f"{command} is {state}: {detail}")
        except AssertionError as error:
            error.add_note(f"it is {self.outcome(command)}")
            raise

    def verdicts(self):
        """Maps each command to the last answer to its withdrawal."""
        return {json.loads(bytes(payload))["id"]: json.loads(bytes(reply))
                for payload, reply in self.sql(
                    "SELECT payload, reply FROM postbag_request"
                    " WHERE name = 'withdraw' AND state = 'answered'"
                    " ORDER BY number")}

    def probe(self, *boards):
        """Waits until these gateways have handled what was sent before."""
        self.probes += 1
        for board in boards:
            self.insert(board, f"probe-{board.name}-{self.probes}")
        for board in boards:
            self.wait_state(f"probe-{board.name}-{self.probes}", "answered")

    def deliver_late(self, board, command):
        """The broker drops a copy if the gateway has not subscribed yet."""
        copies = board.link.copies_of(command)
        rig.wait_for(lambda: board.link.copies_of(command) != copies
                     or board.repeat(copies[:1]),
                     f"a late copy of {command}", interval=0.2)

    def assert_never_runs(self, board, *commands):
        for command in commands:
            self.deliver_late(board, command)
        self.probe(board)
        self.assertEqual(set(commands) & set(self.ran()), set())

    def withdraw(self, board, command, *more):
        """Loses a command, cancels it, and waits until it is `expired`."""
        self.send_into(Mode.STALLED, board, command, *more)
        self.verb("cancel", board.name, command)
        self.assertEqual(self.outcome(command)[0], "unknown")
        board.come_back()
        self.wait_state(command, "expired", WITHDRAWN)
