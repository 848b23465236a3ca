# SPDX-License-Identifier: MIT
"""Shared code for the tests that run whole processes.

A test file has subclasses of rig.Case, and ends with rig.main().  Each test
method gets its own folder, in which it starts gateways (gateway.c), brokers
and subscribers.  They are ended by pid afterwards.  If the test process is
killed, they die with it (parent-death signal).  No test sleeps for a fixed
time: wait_for polls a condition until a deadline.

After each test, `postbag verify` checks the database, whatever happened to the
processes.

Environment: POSTBAG_GATEWAY and POSTBAG_PUTTER are the paths of the test
programs, and POSTBAG_COMMAND is the path of `postbag`.  POSTBAG_FULL=1 selects
longer runs.  POSTBAG_SEED repeats a run.
"""
import ctypes
import functools
import json
import os
import random
import re
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest

# Debian keeps mosquitto and other tools outside an ordinary user's PATH.
os.environ["PATH"] = os.pathsep.join(
    [*os.get_exec_path(), "/usr/local/sbin", "/usr/sbin", "/sbin"])
# The starter and the examples claim their hardware, so each test has its own.
os.environ["MOCK_HARDWARE"] = os.urandom(8).hex()

HERE = os.path.dirname(os.path.abspath(__file__))
FULL = os.environ.get("POSTBAG_FULL") == "1"
PROVE = os.environ.get("POSTBAG_PROVE") == "1"
SEED = int(os.environ.get("POSTBAG_SEED")
           or os.environ.get("POSTBAG_FIRST_SEED") or 1000003)
WAIT_S = 30
POLL_S, SLOWEST_POLL_S = 0.005, 0.1
GATEWAY = os.environ.get("POSTBAG_GATEWAY")
COMMAND = os.environ.get("POSTBAG_COMMAND")
MOSQUITTO = os.environ.get("MOSQUITTO", "mosquitto")
# If a message is in flight during five kills in a row, the relay suspects it
# of causing crashes.  The message and its key then wait for minutes.  These
# options shorten the wait.  OFTEN_KILLED is for the runs that a test kills,
# and LAST_LIFE is for the final run, which must deliver the message.
OFTEN_KILLED = ("retry_base_ms=10", "retry_cap_ms=100")
LAST_LIFE = (*OFTEN_KILLED, "stable_ms=100")


def need(*tools):
    """Skips the whole test file unless all these programs are installed."""
    missing = [tool for tool in tools if shutil.which(tool) is None]
    if missing:
        print(f"skipped: not installed: {' '.join(missing)}")
        sys.exit(77)


def in_own_network(*commands):
    """Runs this test file again in its own network namespace.  The `commands`
    then shape that namespace's loopback without affecting other tests.  Skips
    the file if namespaces are not permitted."""
    if os.environ.get("POSTBAG_OWN_NETWORK"):
        for command in ("ip link set lo up", *commands):
            subprocess.run(command.split(), check=True)
        return
    need("unshare", "ip", "tc")
    rootless = [] if os.geteuid() == 0 else ["--map-root-user"]
    command = ["unshare", "--net", *rootless]
    if subprocess.run([*command, "true"], stderr=subprocess.DEVNULL,
                      check=False).returncode != 0:
        print("skipped: not permitted: unshare --net")
        sys.exit(77)
    os.environ["POSTBAG_OWN_NETWORK"] = "1"
    os.execvp("unshare", [*command, sys.executable, *sys.argv])


def wait_for(condition, what, seconds=WAIT_S, interval=POLL_S):
    """Polls condition() and returns its first true value.  Raises
    AssertionError after `seconds`.  It polls less often as the wait grows,
    which leaves the CPU to other tests."""
    begun = time.monotonic()
    while not (value := condition()):
        waited = time.monotonic() - begun
        if waited > seconds:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(max(interval, min(waited / 8, SLOWEST_POLL_S)))
    return value


def wait_long(condition, what, progress, seconds=WAIT_S, interval=POLL_S):
    """Like wait_for, for work whose duration depends on the machine.  It fails
    only if the value of progress() has not changed for `seconds`."""
    last, end = progress(), time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > end:
            now = progress()
            if now == last:
                at = "" if now is None else f"; it stands at {now}"
                raise AssertionError(f"not within {seconds} s: {what}{at}")
            last, end = now, time.monotonic() + seconds
        time.sleep(interval)


_reserved = []


def free_port():
    """Returns a free TCP port.  It stays reserved while this test runs, so no
    other test gets it, even while the server restarts.  The server must bind
    with SO_REUSEADDR."""
    _reserved.append(socket.socket())
    _reserved[-1].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    _reserved[-1].bind(("127.0.0.1", 0))
    return _reserved[-1].getsockname()[1]


def listens(port):
    with socket.socket() as s:
        return s.connect_ex(("127.0.0.1", port)) == 0


def refusing_port():
    """Returns a port that refuses connections for as long as this test runs.
    It is reserved, so that another test's broker cannot bind it and receive
    this test's messages."""
    _reserved.append(socket.socket())
    _reserved[-1].bind(("127.0.0.1", 0))
    return _reserved[-1].getsockname()[1]


@functools.lru_cache(maxsize=None)
def nowhere():
    """Returns a broker URI that refuses connections, the same on each call."""
    return f"tcp://127.0.0.1:{refusing_port()}"


def offline(*flags):
    """Returns flags for `postbag setup` with which it tests nothing.  Receipts
    are off, unless one of `flags` turns them on."""
    is_on = "--remote" in flags or "--receipts" in flags
    return ["--offline", *([] if is_on else ["--no-receipts"]), *flags]


def cpu_s(pid):
    """Returns the CPU time of a process and of the children that it has
    reaped, or 0 if the process is gone."""
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
            ticks = file.read().rpartition(")")[2].split()[11:15]
    except (FileNotFoundError, ProcessLookupError):
        return 0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def init_backend(place, python="/usr/bin/python3",
                 package=f"{HERE}/../../port/backend"):
    """Creates the back end's database, without which no worker starts."""
    subprocess.run([python, "-B", "-m", "postbag_backend", "init", "--db",
                    place], env={**os.environ, "PYTHONPATH": str(package)},
                   check=True)


def die_with_parent(number=signal.SIGKILL):
    ctypes.CDLL(None).prctl(1, number)


class Process:
    """A child process.  Its output goes to the files NAME.out and NAME.err in
    `folder`."""

    def __init__(self, folder, name, command, env=None, **popen):
        self.name = name
        self.out_path = os.path.join(folder, name + ".out")
        self.err_path = os.path.join(folder, name + ".err")
        with open(self.out_path, "ab") as out, \
                open(self.err_path, "ab") as err:
            self.popen = subprocess.Popen(
                command, stdout=out, stderr=err, preexec_fn=die_with_parent,
                env={**os.environ, **(env or {})}, **popen)
        self.pid = self.popen.pid

    def out(self):
        return self._read(self.out_path)

    def err(self):
        return self._read(self.err_path)

    @staticmethod
    def _read(path):
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()

    def is_running(self):
        return self.popen.poll() is None

    def wait_text(self, read, text, count=1, seconds=WAIT_S):
        """Waits until the result of read() contains `text` at least `count`
        times.  Fails if the process ends first."""
        def seen():
            was_running = self.is_running()
            found = read().count(text) >= count
            if not found and not was_running:
                raise AssertionError(f"{self.name} ended before {text!r}: "
                                     f"{self.err()[-2000:]}")
            return found
        wait_for(seen, f"{self.name} says {text!r}", seconds)

    def wait_out(self, text, count=1, seconds=WAIT_S):
        self.wait_text(self.out, text, count, seconds)

    def wait_err(self, text, count=1, seconds=WAIT_S):
        self.wait_text(self.err, text, count, seconds)

    def signal(self, number):
        self.popen.send_signal(number)

    def pause(self):
        """Sends SIGSTOP, and waits until the process has stopped."""
        self.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED)

    def resume(self):
        self.signal(signal.SIGCONT)

    def kill(self):
        self.signal(signal.SIGKILL)
        self.popen.wait()

    def end(self):
        """Ends the process with SIGTERM, and returns its exit code.  A
        sanitizer's report makes that code nonzero."""
        self.resume()
        self.signal(signal.SIGTERM)
        try:
            return self.popen.wait(WAIT_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise

    def clean_up(self):
        self.kill()


class Broker(Process):
    """A mosquitto process.  `lines` are added to its configuration."""

    def __init__(self, folder, name="broker", lines=(), port=None):
        self.folder = folder
        self.conf = os.path.join(folder, name + ".conf")
        self.port = port or free_port()
        self._write(lines)
        super().__init__(folder, name, self._command())
        if not self._accepts():
            raise AssertionError(f"no mosquitto: {self.err()[-2000:]}")

    def _settings(self, lines):
        return [
            "log_type all",
            # max_queued_messages is large instead of 0 (no limit), because
            # with 0 mosquitto disconnects after a refused PUBLISH.
            "max_queued_messages 10000000", "max_inflight_messages 0", *lines,
            "" if any(line.startswith("allow_anonymous")
                      for line in lines) else "allow_anonymous true"]

    def _write(self, lines):
        with open(self.conf, "w", encoding="utf-8") as file:
            # Without "user root", a mosquitto started as root would switch to
            # a user who cannot read the test's folder.
            file.write("\n".join(["user root",
                                  f"listener {self.port} 127.0.0.1",
                                  *self._settings(lines), ""]))

    def _command(self):
        return [MOSQUITTO, "-c", self.conf]

    def _accepts(self):
        """Waits until mosquitto listens.  Returns False if it exits
        instead."""
        wait_for(lambda: not self.is_running() or listens(self.port),
                 "mosquitto accepts")
        return self.is_running()

    def end(self):
        """Ends mosquitto, and returns its exit code.  Repeats SIGTERM, because
        mosquitto misses one that arrives before its main loop starts."""
        self.resume()
        wait_for(lambda: self.signal(signal.SIGTERM) or not self.is_running(),
                 "mosquitto ends")
        return self.popen.wait()

    def restart(self):
        """Ends mosquitto if it runs, and starts it again with the same port
        and configuration."""
        self.end()
        super().__init__(self.folder, self.name, self._command())
        if not self._accepts():
            raise AssertionError(f"no mosquitto: {self.err()[-2000:]}")

    def client(self, program, *words):
        """The command line of mosquitto_pub or mosquitto_sub, with QoS 1."""
        return [program, "-h", "127.0.0.1", "-p", str(self.port), "-q", "1",
                *words]

    def uri(self, scheme="tcp", host="127.0.0.1"):
        return f"{scheme}://{host}:{self.port}"


class DefaultBroker(Broker):
    """mosquitto with its default limits, so it drops what it cannot queue."""

    def _settings(self, lines):
        return ["log_type all", "allow_anonymous true", *lines]


class FakeBroker(Process):
    """A process of fakebroker.py, the scripted broker.  That file describes
    the settings."""

    def __init__(self, folder, *settings):
        self.folder, self.settings = folder, settings
        self.log_path = os.path.join(folder, "fake.log")
        self.port = free_port()
        self._start()

    def _start(self):
        # The broker prints a line to fake.out when it listens.  Earlier
        # brokers in this folder used the same file, so count their lines
        # first.
        out = os.path.join(self.folder, "fake.out")
        earlier = self._read(out).count("\n") if os.path.exists(out) else 0
        super().__init__(
            self.folder, "fake",
            [sys.executable, os.path.join(HERE, "fakebroker.py"),
             self.log_path, f"port={self.port}", *self.settings],
            stdin=subprocess.PIPE, text=True)
        self.wait_out("\n", earlier + 1)

    def restart(self):
        """Restarts the broker with the same port and settings.  It forgets its
        sessions."""
        FakeBroker.clean_up(self)
        self.popen.wait()
        self._start()

    def log(self):
        return self._read(self.log_path)

    def wait_log(self, text, count=1):
        self.wait_text(self.log, text, count)

    def tell(self, line):
        """Sends a command to the broker, and waits until it has been
        executed."""
        before = self.log().count(f"did {line}")
        self.popen.stdin.write(line + "\n")
        self.popen.stdin.flush()
        self.wait_log(f"did {line}", before + 1)

    def uri(self):
        return f"tcp://127.0.0.1:{self.port}"

    def clean_up(self):
        self.popen.stdin.close()
        super().clean_up()


class Message:
    """A received message, parsed from one line of mosquitto_sub's output."""

    FORMAT = "%t\t%C\t%D\t%P\t%x"

    def __init__(self, line):
        (self.topic, self.content_type, self.correlation, self.properties,
         payload) = line.split("\t")
        self.payload = bytes.fromhex(payload).decode()
        self.id = self.property("id")

    def property(self, name):
        """Returns the value of a user property, or None if it is missing.  The
        value must not contain spaces."""
        found = re.search(rf"(?:^| ){name}:(\S*)", self.properties)
        return found.group(1) if found else None

    def seq(self):
        """Returns the message's seq in the outbox, from its "sequence"
        property."""
        return int(self.property("sequence").split("-")[-1])


def event(id_, **members):
    """Returns a command that carries its id in its payload, as a structured
    CloudEvent."""
    return json.dumps({"specversion": "1.0", "id": str(id_), "source": "cloud",
                       **members}, separators=(",", ":"))


def id_option(id_):
    """Returns the words with which mosquitto_pub sends a command's id."""
    return "-D", "publish", "user-property", "id", str(id_)


class CommandSender(Process):
    """Publishes commands on gw/cmd.  `client` is the start of a mosquitto_pub
    command line."""

    def __init__(self, folder, client, name="cloud"):
        super().__init__(folder, name, [*client, "-t", "gw/cmd", "-l"],
                         stdin=subprocess.PIPE, text=True)

    def send_ids(self, ids):
        self.popen.stdin.write("".join(event(id_) + "\n" for id_ in ids))
        self.popen.stdin.flush()

    def finish(self):
        self.popen.stdin.close()
        if self.popen.wait(WAIT_S) != 0:
            raise AssertionError(self.err())

    def clean_up(self):
        super().clean_up()
        self.popen.stdin.close()


class Subscriber(Process):
    """A mosquitto_sub process, by default for all topics.  The constructor
    waits until it is connected."""

    def __init__(self, folder, broker, name="subscriber", topic="#",
                 version="mqttv5", login=(), kind=Message):
        super().__init__(folder, name, [
            "stdbuf", "-oL", "mosquitto_sub", "-V", version, "-h",
            "127.0.0.1", "-p", str(broker.port), "-q", "1", "-i", name, "-t",
            topic, "-F", kind.FORMAT, *login])
        self.broker, self.kind = broker, kind
        self._offset = 0
        self._messages = []
        self.wait_subscribed(1)

    def wait_subscribed(self, count):
        self.broker.wait_err(f"Sending SUBACK to {self.name}\n", count)

    def messages(self):
        """Returns all messages received so far.  Each call parses only the new
        output."""
        with open(self.out_path, "rb") as file:
            file.seek(self._offset)
            text = file.read()
        whole = text.rfind(b"\n") + 1
        self._offset += whole
        self._messages += [self.kind(line) for line
                           in text[:whole].decode(errors="replace")
                           .split("\n")[:-1]]
        return self._messages

    def ids(self):
        return [message.id for message in self.messages()]

    def payloads(self):
        return [message.payload for message in self.messages()]

    def wait_payload(self, payload, seconds=WAIT_S):
        wait_for(lambda: payload in self.payloads(),
                 f"{payload!r} arrives", seconds)


class Database:
    """A plain SQL client of the gateway's database."""

    def __init__(self, path):
        self.connection = sqlite3.connect(path, timeout=WAIT_S, uri=True,
                                          isolation_level=None)

    def run(self, sql, *values):
        return self.connection.execute(sql, values)

    def rows(self, sql, *values):
        return self.run(sql, *values).fetchall()

    def value(self, sql, *values):
        return self.rows(sql, *values)[0][0]

    def put(self, payload, topic="t"):
        self.run("INSERT INTO outbox(topic, payload) VALUES (?, ?)", topic,
                 payload)

    def put_many(self, first, count, size=0, topic="t"):
        """Puts `count` messages in one transaction.  Their payloads are the
        numbers from `first` on, padded with spaces to `size` bytes."""
        self.run(
            "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
            " (SELECT ?1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1 + ?2 - 1)"
            " SELECT ?4, printf('%-*s', ?3, i) FROM n",
            first, count, size, topic)

    def counts(self):
        """Returns a dict with the numbers of messages that were put, settled,
        delivered, dropped, passed and held."""
        put, = self.rows("SELECT ifnull(max(seq), 0) FROM outbox")[0]
        sums = self.rows(
            "SELECT sum(settled_rows), sum(delivered), sum(dropped),"
            " sum(passed) FROM outbox_cursor WHERE dest = 'main'")[0]
        held = self.value("SELECT count(*) FROM outbox_held")
        return dict(zip(("put", "settled", "delivered", "dropped", "passed",
                         "held"), (put, *sums, held)))

    def wait_settled(self, seconds=WAIT_S):
        """Waits until every message that was put is settled.  A held message
        counts as settled."""
        def settled():
            now = self.counts()
            return now["settled"] == now["put"] and now
        return wait_long(settled, "all is settled", self.counts, seconds)

    def wait_drained(self):
        """Waits until every message that was put is settled, and none is
        held."""
        self.wait_settled()
        wait_long(lambda: self.counts()["held"] == 0, "none is held",
                  self.counts)

    def id_of(self, payload):
        """Returns the id, as UUID text, of the stored message with this
        payload."""
        raw = self.value(
            "SELECT id FROM outbox WHERE payload = ?1 UNION"
            " SELECT id FROM outbox_held WHERE payload = ?1", payload).hex()
        return "-".join((raw[:8], raw[8:12], raw[12:16], raw[16:20], raw[20:]))


class Case(unittest.TestCase):
    # Whether the test must run `postbag verify` with --single-process.
    single_process = False

    def run(self, result=None):
        with tempfile.TemporaryDirectory(prefix="postbag-") as self.folder:
            result = super().run(result)
            if not result.wasSuccessful():
                self._show_logs()
        return result

    def _show_logs(self):
        for name in sorted(os.listdir(self.folder)):
            if name.endswith((".err", ".out", ".log")):
                with open(os.path.join(self.folder, name), "rb") as file:
                    text = file.read()[-3000:].decode(errors="replace")
                print(f"--- end of {name}:\n{text}", flush=True)

    def setUp(self):
        self.db_path = os.path.join(self.folder, "gw.db")
        self.random = random.Random(SEED)
        # Cleanups run in reverse order, so verify() runs after all the test's
        # processes have ended.
        self.addCleanup(self.verify)

    def verify(self):
        """Asserts that `postbag verify` finds the ledger and the tables
        consistent."""
        if COMMAND and os.path.exists(self.db_path):
            how = ["--single-process"] if self.single_process else []
            done = subprocess.run([COMMAND, "verify", self.db_path, *how],
                                  capture_output=True, text=True, check=False,
                                  timeout=WAIT_S)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def keep(self, process):
        self.addCleanup(process.clean_up)
        return process

    def broker(self, **options):
        return self.keep(Broker(self.folder, **options))

    def fake_broker(self, *settings):
        return self.keep(FakeBroker(self.folder, *settings))

    def subscriber(self, broker, **options):
        return self.keep(Subscriber(self.folder, broker, **options))

    def gateway(self, uri, *words, name="gateway", prefix=(), env=None,
                program=GATEWAY):
        """Starts the test firmware, and waits until it is ready.  It may not
        have connected to the broker yet."""
        run_dir = os.path.join(self.folder, "run")
        os.makedirs(run_dir, exist_ok=True)
        process = self.keep(Process(
            self.folder, name,
            [*prefix, program, self.db_path,
             f"uri={uri}", f"client_id={name}", f"run_dir={run_dir}",
             "reconnect_base_ms=100", "reconnect_cap_ms=1000", *words], env))
        process.wait_out("thread ")
        return process

    def database(self):
        database = Database(f"file:{self.db_path}?vfs=unix-excl"
                            if self.single_process else self.db_path)
        self.addCleanup(database.connection.close)
        return database

    def publish(self, broker, topic, payload, *options):
        """Publishes with mosquitto_pub and QoS 1, and waits for the PUBACK."""
        subprocess.run(
            ["mosquitto_pub", "-V", "mqttv5", "-h", "127.0.0.1", "-p",
             str(broker.port), "-q", "1", "-t", topic, "-m", payload,
             *options], check=True, timeout=WAIT_S)

    def live_state(self):
        """Returns the relay's state file in the run folder as a dict, or {} if
        the relay has not written one yet."""
        run_dir = os.path.join(self.folder, "run")
        for name in os.listdir(run_dir):
            if name.endswith(".state"):
                with open(os.path.join(run_dir, name),
                          encoding="utf-8") as file:
                    return dict(line.rstrip("\n").split("=", 1)
                                for line in file)
        return {}

    def assert_sound(self, database):
        """Asserts that the database passes SQLite's integrity check and
        `postbag verify`."""
        self.assertEqual(database.value("PRAGMA integrity_check"), "ok")
        self.verify()


def main():
    print(f"seed {SEED} (POSTBAG_SEED={SEED} repeats)", flush=True)
    unittest.main(verbosity=2, failfast=True)
