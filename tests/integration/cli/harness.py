# SPDX-License-Identifier: MIT
"""Runs the command, and a broker for it, in a folder that is removed."""
import contextlib
import glob
import json
import os
import pty
import re
import select
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "..", "..", "support"))
import rig  # noqa: E402
from rig import MOSQUITTO, free_port, listens, need  # noqa: E402,F401

POSTBAG = os.environ["POSTBAG"]
DEADLINE_S = 60

OK, ERROR, USAGE, NOT_FOUND, LOCKED, REFUSED, UNSOUND, UNKNOWN = range(8)

COMMANDS = ["setup", "config",
            "init", "put", "status", "check", "top", "metrics", "relay",
            "pause", "resume", "ls", "tail", "show", "dead ls",
            "dead show", "dead requeue", "dead discard", "lost ls", "dest ls",
            "dest add", "dest remove", "inbox ls", "inbox show",
            "inbox next", "inbox done", "inbox fail",
            "inbox requeue", "inbox discard", "purge", "archive", "replay",
            "vacuum", "verify", "doctor", "bench", "migrate", "completion",
            "manual", "version"]


class Option:
    """One of a help text."""

    def __init__(self, left, text):
        words = left.replace(",", "").split()
        self.names = [word for word in words if word.startswith("-")]
        self.value = " ".join(words[len(self.names):])
        self.text = text
        choices = re.search(r": ([\w, ]+ or [\w.]+)$", text)
        self.values = re.split(", | or ", choices[1]) if choices else []


def options_in(text):
    """What a help text says of options; long lines are folded there."""
    unfolded = re.sub(r"\n {29}(?=\S)", " ", text)
    return [Option(line[2:28].strip(), line[29:])
            for line in unfolded.split("\n") if re.match("  .{0,4}--", line)]


def wait_for(condition, what, seconds=DEADLINE_S):
    """Looks less often than rig's: most conditions here run the command."""
    return rig.wait_for(condition, what, seconds, interval=0.02)


def end(process):
    """In order if that is quick: one that is killed counts no branches."""
    process.terminate()
    process.send_signal(signal.SIGCONT)
    try:
        process.wait(2)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


class Terminal:
    """The command in the background, on a terminal of its own."""

    def __init__(self, args):
        self.ours, self.theirs = pty.openpty()
        self.text = ""
        self.process = subprocess.Popen(
            [POSTBAG, *args], stdin=self.theirs, stdout=self.theirs,
            stderr=self.theirs, env={**os.environ, "NO_COLOR": ""})

    def shows(self, pattern):
        """Waits until it has."""
        def found():
            if select.select([self.ours], [], [], 0)[0]:
                self.text += os.read(self.ours, 65536).decode()
            return re.search(pattern, self.text)
        try:
            return wait_for(found, pattern)
        except AssertionError as error:
            raise AssertionError(f"{error} in {self.text[-900:]!r}") from None

    def end(self):
        """Its exit code; what it writes until then is read."""
        wait_for(lambda: self.shows("") and self.process.poll() is not None,
                 "its end")
        return self.process.returncode

    def close(self):
        end(self.process)
        os.close(self.ours)
        os.close(self.theirs)


class CliTest(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp(prefix="postbag-cli-")
        self.addCleanup(shutil.rmtree, self.folder)
        self.db = self.path("gw.db")
        self.run_dir = self.path("run")

    def path(self, name):
        return os.path.join(self.folder, name)

    def write(self, name, text, mode=0o644):
        path = self.path(name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        os.chmod(path, mode)
        return path

    def run_cli(self, *args, stdin=b"", env=None):
        result = subprocess.run(
            [POSTBAG, *args], input=stdin, capture_output=True,
            timeout=DEADLINE_S, env={**os.environ, **(env or {})}, check=False)
        # what goes to a terminal has no control characters but line ends
        for stream in (result.stdout, result.stderr):
            self.assertFalse(set(stream) - {10} & set(range(32)), stream)
        result.out = result.stdout.decode()
        # most files of the tests are not fit for production
        advice = r"(?m)^.*: warning: for production: .*\n"
        result.advice = "".join(re.findall(advice, result.stderr.decode()))
        result.err = re.sub(advice, "", result.stderr.decode())
        return result

    def ok(self, *args, **more):
        """Standard output of a call that must succeed."""
        result = self.run_cli(*args, **more)
        self.assertEqual(result.returncode, OK, result.err)
        self.assertEqual(result.err, "")
        return result.out

    def json(self, *args):
        return json.loads(self.ok(*args, "-o", "json"))

    def refused(self, code, word, *args, **more):
        """A call that must fail with this code and say what is wrong."""
        result = self.run_cli(*args, **more)
        self.assertEqual(result.returncode, code, result.err)
        self.assertIn(word, result.err)
        self.assertTrue(result.err.startswith("postbag"), result.err)

    def init(self, *args):
        self.ok("init", self.db, *args)

    def put(self, topic, text, *args):
        return self.ok("put", self.db, topic, "-m", text, *args).strip()

    def sql(self, *statements):
        db = sqlite3.connect(self.db, timeout=5)
        try:
            with db:
                for statement in statements:
                    rows = db.execute(statement).fetchall()
            return rows
        finally:
            db.close()

    def put_many(self, count):
        self.sql("INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
                 f" (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})"
                 " SELECT 't/' || i, 'x' FROM n")

    def spoil_table(self, table):
        """Its first page."""
        (page,), = self.sql("PRAGMA wal_checkpoint(TRUNCATE)", "SELECT rootpage"
                            f" FROM sqlite_schema WHERE name = '{table}'")
        with open(self.db, "r+b") as file:
            file.seek((page - 1) * 4096)
            file.write(bytes(4096))

    def at_terminal(self, *args):
        terminal = Terminal(args)
        self.addCleanup(terminal.close)
        return terminal

    def status(self):
        report = self.json("status", self.db, "--run-dir", self.run_dir)
        return report["destinations"][0]


class Broker(rig.Broker):
    """Mosquitto with its own defaults, and these lines."""

    def __init__(self, folder, *lines, port=None):
        super().__init__(folder, lines=lines, port=port)

    def _settings(self, lines):
        return lines

    def stop(self):
        self.end()


class Relay(rig.Process):
    """postbag relay in the background, with an empty log in LOG.err."""

    def __init__(self, config, log, *args, env=None):
        open(log + ".err", "wb").close()
        super().__init__(*os.path.split(log),
                         [POSTBAG, "relay", "--config", config, *args], env)
        self.process = self.popen

    def is_logging(self):
        """Whether the thread that writes the log has work."""
        for path in glob.glob(f"/proc/{self.process.pid}/task/*/stat"):
            with contextlib.suppress(OSError), open(path, "rb") as file:
                if re.search(rb"\(postbag-log\) [RD]", file.read()):
                    return True
        return False

    def log_text(self):
        """With the queued lines: the relay does not wait for a slow log."""
        wait_for(lambda: not self.is_logging(), "the log is written")
        return self.err()

    def stop(self):
        """The exit code after SIGTERM."""
        self.process.terminate()
        return self.process.wait(DEADLINE_S)

    def close(self):
        end(self.process)


CONFIG = """[postbag]
db = {db}
run_dir = {run_dir}
reconnect_base_ms = {base_ms}
[mqtt]
uri = tcp://127.0.0.1:{port}
client_id = {client}
"""


class RelayCase(CliTest):
    """With a database, and relays and brokers that end with the test."""

    def setUp(self):
        super().setUp()
        self.init()

    def broker(self, *lines, port=None):
        broker = Broker(self.folder, *(lines or ["allow_anonymous true"]),
                        port=port)
        self.addCleanup(broker.stop)
        return broker

    def strict_broker(self):
        """It takes what is below gw/ only."""
        acl = self.write("acl", "topic readwrite gw/#\n")
        return self.broker("allow_anonymous true", f"acl_file {acl}")

    def nowhere(self):
        return rig.refusing_port()

    def rewrite_state(self, relay, **values):
        """The relay stands still, and its live state says this."""
        relay.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, relay.process.pid, os.WSTOPPED | os.WNOWAIT)
        path, = glob.glob(self.run_dir + "/*.state")
        with open(path, "a", encoding="utf-8") as file:
            file.writelines(f"{key}={value}\n" for key, value in values.items())

    def config(self, port, client="gw", more="", base_ms=50):
        text = CONFIG.format(db=self.db, run_dir=self.run_dir, port=port,
                             client=client, base_ms=base_ms)
        return self.write(client + ".ini", text + more, 0o600)

    def relay(self, port, client="gw", **more):
        relay = Relay(self.config(port, client, **more),
                      self.path(client + ".log"))
        self.addCleanup(relay.close)
        return relay

    def is_any_link_up(self):
        """By the live states, which is cheaper than `postbag status`."""
        for path in glob.glob(self.run_dir + "/*.state"):
            with contextlib.suppress(OSError), open(path, "rb") as file:
                if b"\nlink=up\n" in file.read():
                    return True
        return False

    def wait_for_status(self, **wanted):
        """Fails when the wanted values stand still.  The relay has a low
        priority, so a busy machine slows it more than the test."""
        seen = {}

        def fits():
            if wanted.get("link") == "up" and not self.is_any_link_up():
                return 0
            status = self.status()
            seen.update((name, status[name]) for name in wanted)
            return status if seen == wanted else 0
        return fits() or rig.wait_long(fits, str(wanted), seen.copy,
                                       DEADLINE_S, interval=0.04)

    def once(self, config):
        return self.run_cli("relay", "--once", "--config", config)
