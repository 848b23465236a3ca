#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare postbag-backend with a bare subscriber, and with the last release,
which is read from the git history. Then measure how fast the worker sets
messages aside when its handler always fails, and retries them. Last, compare
`push` with the worker that feeds it and with that of the last release, and run
it beside a refused gateway and behind nginx with a rate limit.

Run this with a Python that has paho-mqtt 2 and psycopg. Each
subscriber drains the same synthetic backlog from a real mosquitto. The figures
are CPU time or ratios of rates, and medians over the rounds. A missed target
is only printed.
Exit code 1: a subscriber fails, or does not store its whole backlog.
"""
import argparse
import contextlib
import itertools
import json
import os
import random
import shutil
import socket
import sqlite3
import statistics
import subprocess
import sys
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg

sys.dont_write_bytecode = True
ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests/support"),
             str(ROOT / "boards/host/examples/backend")]
import git_history  # noqa: E402
import rig  # noqa: E402
import servers  # noqa: E402
import services  # noqa: E402
from mqttwire import packet, text, varint  # noqa: E402

SOURCES = 50_000
DATABASES = "SQLite", "PostgreSQL"
BARE = """
import sys
import paho.mqtt.client as mqtt
def on_message(client, data, message):
    if message.topic.endswith("/last"):
        print("last", flush=True)
client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5)
client.on_connect = lambda *_: client.subscribe("gw/#", qos=1)
client.on_message = on_message
client.connect("127.0.0.1", int(sys.argv[1]))
client.loop_forever()
"""
HANDLER = """
def handle(db, message):
    db.execute("INSERT INTO level VALUES (%s, %s)",
               (message.gateway, message.payload))
"""
# Stores a number of messages like those of Traffic, in either database.
FILL = """
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
INSERT INTO postbag_message(gateway, topic, source, unprotected, attributes,
  payload)
SELECT %s, 'gw/a/data/level', '', true, '%s', '%s' FROM n"""
NGINX = """
daemon off;
master_process off;
user root;  # ignored without a master process, but the default may not exist
pid {folder}/nginx.pid;
events {{}}
http {{
    access_log off;
    {temporary}
    limit_req_zone $server_port zone=all:1m rate=2r/s;
    server {{
        listen 127.0.0.1:{port};
        location / {{
            limit_req zone=all {burst};
            proxy_pass {upstream};
        }}
    }}
}}
"""


def peak_mib(pid):
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


def cpu_s(pid):
    """The CPU seconds of a process and its children, running or ended."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2]
    except OSError:
        return 0
    children = subprocess.run(["pgrep", "-P", str(pid)], text=True,
                              capture_output=True).stdout.split()
    return (sum(map(int, fields.split()[11:15])) / os.sysconf("SC_CLK_TCK")
            + sum(map(cpu_s, children)))


class Traffic:
    """Generates the messages of SOURCES gateways.  The gateways take turns, so
    no transaction of the back end has two messages from the same gateway."""

    def __init__(self):
        self.random = random.Random(rig.SEED)
        self.names = [self.random.randbytes(16).hex() for _ in range(SOURCES)]
        self.count = 0

    def make(self, count, has_reports=False, is_quiet=False):
        """Returns (topic, user properties, payload) for each PUBLISH. A quiet
        gateway asks for the receipt of each message."""
        made = []
        for left in reversed(range(count)):
            seq, source = divmod(self.count + SOURCES, SOURCES)
            name = self.names[source]
            self.count += 1
            if has_reports and left % 5 == 0:
                made.append((f"gw/{name}/health", {}, json.dumps(
                    {"state": "online", "interval_s": 300, "pending": 0})))
            if has_reports and left % 10 == 0:
                made.append((f"gw/{name}/receipts/ask", {}, json.dumps(
                    {"source": f"/gateways/{name}", "stream": name,
                     "nonce": "n", "floor": 1, "ask": [[2, seq + 1]]})))
            made.append((f"gw/{name}/data/{'level' if left else 'last'}", {
                "specversion": "1.0", "source": f"/gateways/{name}",
                "id": str(uuid.UUID(bytes=self.random.randbytes(16))),
                "type": "postbag.message", "time": "2026-11-29T21:46:30.125Z",
                "sequence": f"{name}-{seq:020}"}, "x" * 256))
            if is_quiet:
                made.append((f"gw/{name}/receipts/ask", {}, json.dumps(
                    {"source": f"/gateways/{name}", "stream": name,
                     "nonce": "n", "floor": seq - 1, "ask": [[seq, seq]]})))
        return made


def publish(port, messages):
    with socket.create_connection(("127.0.0.1", port)) as link, \
            link.makefile("rb") as replies:
        def exchange(packets):
            link.sendall(b"".join(packets))
            for _ in packets:
                replies.read(replies.read(2)[1])

        def encode(number, topic, properties, payload):
            user = b"".join(b"\x26" + text(name) + text(value)
                            for name, value in properties.items())
            return packet(3, 2, text(topic) + number.to_bytes(2, "big")
                          + varint(len(user)) + user + payload.encode())

        exchange([packet(1, 0, text("MQTT") + b"\5\2\0\0\0" + text("feed"))])
        for at in range(0, len(messages), 20):
            exchange([encode(number, *message) for number, message
                      in enumerate(messages[at:at + 20], 1)])


class Broker(rig.Broker):
    def _settings(self, lines):
        return ["allow_anonymous true", "max_queued_messages 1000000",
                "set_tcp_nodelay true", "log_type subscribe"]


class Subscriber:
    """A subscriber process with its own broker and PostgreSQL server."""

    def __init__(self, stack):
        self.folder = services.temporary_folder(stack)
        self.broker = Broker(self.folder)
        stack.callback(self.broker.clean_up)
        self.server = services.Postgresql(stack)
        self.db = stack.enter_context(
            psycopg.connect(self.server.url(), autocommit=True))
        self.process = rig.Process(
            self.folder, "subscriber", [sys.executable, "-B", *self.prepare()],
            env={"PYTHONPATH": str(ROOT / "port/backend")}, cwd=self.folder)
        stack.callback(self.process.clean_up)
        self.broker.wait_err("gw/")
        self.messages = self.drains = 0

    def value(self, sql):
        return self.db.execute(sql).fetchone()[0]

    def drain(self, messages):
        """Returns the CPU microseconds per message that the subscriber,
        PostgreSQL and the broker use to drain these messages."""
        pids = self.process.pid, self.server.process.pid, self.broker.pid
        count = sum("id" in properties for _, properties, _ in messages)
        self.messages += count
        self.drains += 1
        self.process.pause()
        before = list(map(cpu_s, pids))
        publish(self.broker.port, messages)
        self.process.resume()
        rig.wait_for(self.is_done, "the backlog drains", 600, interval=0.5)
        return [(cpu_s(pid) - old) * 1e6 / count
                for pid, old in zip(pids, before)]


class Bare(Subscriber):
    def prepare(self):
        return "-c", BARE, str(self.broker.port)

    def is_done(self):
        return self.process.out().count("last") == self.drains


class Package(Subscriber):
    mode = ("--shared",)
    package = ROOT / "port/backend"

    def prepare(self):
        rig.init_backend(self.server.url(), sys.executable, self.package)
        return ("-m", "postbag_backend", "run", self.broker.uri(), "--db",
                self.server.url(), *self.mode)

    def is_done(self):
        # Fail at once if the subscriber has reconnected, because its backlog
        # would never arrive. It reconnects if drain() pauses it for longer
        # than the keepalive. The backlog is then lost, and without receipts
        # nothing sends it again.
        assert "trying again" not in self.process.err(), self.process.err()
        return self.messages == self.value(
            "SELECT max(number) FROM postbag_message")

    def bytes_each(self, table):
        return self.value(f"SELECT pg_total_relation_size('{table}')"
                          f" / count(*) FROM {table}")


class Handled(Package):
    """A worker that runs a handler. The handler fails while the table `level`
    is missing."""
    mode = ("--alone",)

    def prepare(self):
        (self.folder / "app.py").write_text(HANDLER)
        self.db.execute("CREATE TABLE level(gateway text, payload bytea)")
        return *super().prepare(), "--handler=app:handle"

    def is_done(self):
        return self.messages == self.value("SELECT count(*) FROM postbag_id")

    def rate(self, messages):
        """Returns the messages per second at which a backlog drains."""
        self.messages += len(messages)
        self.process.pause()
        publish(self.broker.port, messages)
        self.process.resume()
        return len(messages) / self.seconds_until(self.is_done)

    def retry_rate(self):
        """Returns the dead letters per second that the worker retries."""
        marked = self.db.execute("UPDATE postbag_dead SET retry = true")
        return marked.rowcount / self.seconds_until(lambda: not self.value(
            "SELECT EXISTS (SELECT FROM postbag_dead WHERE retry)"))

    def seconds_until(self, condition):
        began = time.monotonic()
        rig.wait_for(condition, "the worker is done", 600, interval=0.1)
        return time.monotonic() - began

    def bad_deployment(self, traffic, size):
        """Makes the handler fail, and then repairs it. Returns three rates, as
        percentages of the normal rate:
        - receiving while the handler fails
        - retrying the dead letters while it fails
        - retrying them after the repair"""
        normal = self.rate(traffic.make(size))
        self.db.execute("ALTER TABLE level RENAME TO hidden")
        rates = [self.rate(traffic.make(size)), self.retry_rate()]
        assert self.value("SELECT count(*) FROM postbag_dead") == size
        self.db.execute("ALTER TABLE hidden RENAME TO level")
        rates.append(self.retry_rate())
        assert self.value("SELECT count(*) FROM level") == self.messages
        return [100 * rate / normal for rate in rates]


class Released:
    """Makes a worker run the package of the last release."""

    def prepare(self):
        git_history.extract(git_history.LAST, self.folder, "port/backend")
        self.package = self.folder
        return super().prepare()


class ReleasedHandled(Released, Handled):
    pass


class ReleasedPackage(Released, Package):
    mode = ()  # It is shared by default.


class Counting(BaseHTTPRequestHandler):
    """A mock HTTP endpoint that counts events. It answers requests only until
    it has as many events as Pusher.allow() has asked for."""
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        pusher = self.server.pusher
        body = self.rfile.read(int(self.headers["Content-Length"]))
        pusher.is_open.wait()
        pusher.wanted -= body.count(b'"specversion"')
        if pusher.wanted <= 0:
            pusher.is_open.clear()
            pusher.is_done.set()
        self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")


class Judging(BaseHTTPRequestHandler):
    """A mock HTTP endpoint that notes when it has accepted each event. If a
    payload is "bad", it answers with `server.status`, or with nothing."""
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        server = self.server
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if b'"data":"bad"' not in body:
            status = 204
            server.times += [time.monotonic()] * body.count(b'"specversion"')
        elif not (status := server.status):
            self.rfile.read()  # until the pusher gives up
            return
        self.wfile.write(b"HTTP/1.1 %d \r\nContent-Length: 0\r\n\r\n" % status)


class RateLimit(servers.Server):
    """A real nginx that passes on two requests a second."""

    def __init__(self, folder, upstream, burst):
        self.port = port = rig.free_port()
        temporary = "".join(
            f"{kind}_temp_path {folder};" for kind in
            ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        super().__init__(folder, ["nginx", "-e", "stderr", "-c"],
                         NGINX.format(**locals()))


class Queue:
    """An empty database in SQLite or PostgreSQL, which is filled with SQL."""

    def __init__(self, stack, name):
        self.is_sqlite = name == "SQLite"
        if self.is_sqlite:
            self.place = f"{services.temporary_folder(stack)}/backend.db"
            self.pids = []
            self.db = sqlite3.connect(self.place, timeout=60,
                                      isolation_level=None)
        else:
            server = services.Postgresql(stack, "--autovacuum=off")
            self.place, self.pids = server.url(), [server.process.pid]
            self.db = psycopg.connect(self.place, autocommit=True)
        stack.callback(self.db.close)
        self.attributes = json.dumps(Traffic().make(1)[0][1])

    def fill(self, count, gateway="'gw' || i", payload="x" * 256):
        """`gateway` is an SQL expression of the message's number `i`."""
        self.db.execute(FILL % (count, gateway, self.attributes, payload))


def serve(stack, handler, **attributes):
    """Starts a mock endpoint, and returns its URL."""
    server = stack.enter_context(
        ThreadingHTTPServer(("127.0.0.1", 0), handler))
    vars(server).update(attributes)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def start_pusher(stack, url, place, *words, release=None):
    folder = services.temporary_folder(stack)
    if release:
        git_history.extract(release, folder, "port/backend")
    process = rig.Process(
        folder, "pusher", [sys.executable, "-B", "-m", "postbag_backend",
                           "push", url, "--db", place, *words],
        env={"PYTHONPATH": str(folder if release else ROOT / "port/backend")})
    stack.callback(process.clean_up)
    process.wait_err("is active")
    return process


class Pusher:
    """A `postbag-backend push` process, and the mock endpoint that it posts
    to."""

    def __init__(self, stack, place, batch=500, release=None):
        self.is_open, self.is_done = threading.Event(), threading.Event()
        self.process = start_pusher(
            stack, serve(stack, Counting, pusher=self), place,
            f"--batch={batch}", "--timeout=1h", release=release)

    def allow(self, count):
        self.wanted = count
        self.is_done.clear()
        self.is_open.set()

    def drain(self, count, *other_pids):
        """Lets the pusher send `count` messages. Returns a list of times in
        microseconds per message: the CPU time of the pusher, the CPU time of
        each of `other_pids`, and the elapsed time."""
        pids = self.process.pid, *other_pids
        before = [*map(cpu_s, pids), time.monotonic()]
        self.allow(count)
        assert self.is_done.wait(600), self.process.err()
        ended = time.monotonic()
        return [(new - old) * 1e6 / count
                for new, old in zip([*map(cpu_s, pids), ended], before)]


def show(name, *rounds):
    print(f"{name:36}", *(f"{statistics.median(column):10.0f}"
                          for column in zip(*rounds)), flush=True)


def measure(stack, rounds, size):
    """Runs the benchmark. Returns a tuple (name, measured value, upper limit)
    for each figure that has a limit."""
    traffic = Traffic()
    bare, package = Bare(stack), Package(stack)
    print(f"{'CPU microseconds per message':36} subscriber PostgreSQL"
          "     broker")
    show("postbag-backend, first contacts",
         *(package.drain(traffic.make(SOURCES // 10)) for _ in range(10)))
    costs = []
    for _ in range(rounds):
        messages = traffic.make(size)
        costs.append([each.drain(messages) for each in (bare, package)])
    for name, column in zip(("bare subscriber", "postbag-backend"),
                            zip(*costs)):
        show(name, *column)
    for table in ("postbag_message", "postbag_sequence"):
        print(f"{table}: {package.bytes_each(table)} bytes per row")
    show("with health reports and questions",
         package.drain(traffic.make(size, has_reports=True)))
    began = time.monotonic()
    package.value("SELECT gateway FROM postbag_fleet LIMIT 1")
    print(f"postbag_fleet: {time.monotonic() - began:.2f} s")
    return [
        ("worker / bare subscriber", statistics.median(
            new[0] / least[0] for least, new in costs), 1.2),
        ("worker's peak MiB", peak_mib(package.process.pid), 150),
        ("bytes per id", package.bytes_each("postbag_id"), 130)]


def measure_handler(stack, rounds, size):
    """As `measure`, for a worker whose handler fails."""
    traffic, new = Traffic(), Handled(stack)
    new.drain(traffic.make(size))
    shares = [new.bad_deployment(traffic, size) for _ in range(rounds)]
    print(f"{'Percent of the normal rate':36}    failing  its retry"
          " good retry")
    show("after a bad deployment", *shares)
    return [(f"normal rate / {name}", 100 / statistics.median(column), 5)
            for name, column in zip(
                ("every message fails", "retry that fails again", "retry"),
                zip(*shares))]


def measure_release(stack, rounds, size):
    """As `measure`, for the CPU time of a worker, as a multiple of that with
    the last release."""
    traffic, targets = Traffic(), []
    for name, kinds, is_quiet in (
            ("storing", (Package, ReleasedPackage), False),
            ("with a question each", (Package, ReleasedPackage), True),
            ("with a handler", (Handled, ReleasedHandled), False)):
        workers, costs = [kind(stack) for kind in kinds], []
        for _ in range(rounds):
            messages = traffic.make(size, is_quiet=is_quiet)
            costs.append([each.drain(messages) for each in workers])
        for row, column in zip((name, "the last release"), zip(*costs)):
            show(row, *column)
        targets.append((f"{name} / the last release", statistics.median(
            ours[0] / theirs[0] for ours, theirs in costs), 1.1))
        for each in workers:
            each.process.end()
    return targets


def measure_push(stack, rounds, size):
    """As `measure`, for a pusher. In each round, the worker stores a backlog
    and the pusher then sends it. At the end, both run at the same time."""
    traffic, worker = Traffic(), Package(stack)
    pusher, pid = Pusher(stack, worker.server.url()), worker.server.process.pid

    def store():
        """Returns the worker's elapsed microseconds per message."""
        worker.messages += size
        worker.process.pause()
        publish(worker.broker.port, traffic.make(size))
        worker.process.resume()
        began = time.monotonic()
        rig.wait_for(worker.is_done, "the backlog drains", 600, interval=0.05)
        return (time.monotonic() - began) * 1e6 / size

    costs = []
    for _ in range(rounds):
        pids = worker.process.pid, pid
        before = list(map(cpu_s, pids))
        elapsed = store()
        costs.append(([(cpu_s(each) - old) * 1e6 / size
                       for each, old in zip(pids, before)] + [elapsed],
                      pusher.drain(size, pid)))
    print(f"{'Microseconds per message':36}    own CPU PostgreSQL    elapsed")
    for name, column in zip(("worker, with a queue", "push --batch 500"),
                            zip(*costs)):
        show(name, *column)
    pusher.allow(size)
    store()
    left = worker.value("SELECT count(*) FROM postbag_push")
    assert pusher.is_done.wait(600), pusher.process.err()
    return [("pusher / worker, elapsed", statistics.median(
                ours[2] / theirs[2] for theirs, ours in costs), 1),
            ("waiting when the worker has finished", left, 2000)]


def measure_old_pusher(rounds, size):
    """As `measure`, against the last release's pusher. The CPU time includes
    that of PostgreSQL."""
    print(f"{'CPU microseconds per good message':36}       this        old")
    targets = []
    for name, batch in itertools.product(DATABASES, (1, 500)):
        count, costs = size if batch > 1 else size // 20, []
        with contextlib.ExitStack() as stack:
            queues = Queue(stack, name), Queue(stack, name)
            pushers = [Pusher(stack, queue.place, batch, release) for
                       queue, release in zip(queues, (None, git_history.LAST))]
            for _ in range(rounds):
                costs.append([])
                for queue, pusher in zip(queues, pushers):
                    queue.fill(count)
                    *cpu, _ = pusher.drain(count, *queue.pids)
                    costs[-1].append(sum(cpu))
        show(f"{name}, --batch {batch}", *costs)
        targets.append((f"{name}, --batch {batch} / old", statistics.median(
            ours / theirs for ours, theirs in costs), 1.1))
    return targets


def longest_delay(name, refused, status, seconds, *words):
    """One gateway has so many messages that get this status, or no answer.
    Another stores one each second. Returns their longest delay in seconds."""
    with contextlib.ExitStack() as stack:
        queue, accepted, stored = Queue(stack, name), [], []
        url = serve(stack, Judging, status=status, times=accepted)
        start_pusher(stack, url, queue.place, *words)
        queue.fill(refused, "'broken'", "bad")
        for _ in range(seconds):
            queue.fill(1, "'healthy'")
            stored.append(time.monotonic())
            queue.fill(1, "'broken'", "bad")
            time.sleep(1)
        rig.wait_for(lambda: len(accepted) >= seconds, "all pass", 90)
    return max(end - start for start, end in zip(stored, accepted))


def measure_refused(seconds):
    """As `measure`, for the delay that a refused gateway causes another."""
    print(f"{'Longest delay in ms, --batch 1 or 500':36}     422, 1   422, 500"
          "   503, 500")
    targets = []
    for name, refused in itertools.product(DATABASES, (3000, 100_000)):
        delays = [longest_delay(name, refused, status, seconds,
                                f"--batch={batch}")
                  for status, batch in ((422, 1), (422, 500), (503, 500))]
        show(f"{refused:,} refused in {name}", [1000 * s for s in delays])
        targets.append((f"{name}, seconds behind {refused:,} refused",
                        max(delays), 5))
    delay = longest_delay("SQLite", 3000, None, 70, "--batch=500")
    return targets + [("seconds behind timeouts of 30 s", delay, 35)]


def measure_rate_limit(seconds):
    """As `measure`, for 500 messages a second behind nginx."""
    if not shutil.which("nginx"):
        print("the rate limit is left out: nginx is not installed")
        return []
    targets = []
    for name, burst in itertools.product(DATABASES, ("", "burst=5 nodelay")):
        with contextlib.ExitStack() as stack:
            queue, accepted, stored = Queue(stack, name), [], []
            nginx = RateLimit(services.temporary_folder(stack),
                              serve(stack, Judging, times=accepted), burst)
            stack.callback(nginx.clean_up)
            start_pusher(stack, f"http://127.0.0.1:{nginx.port}", queue.place,
                         "--batch=500")
            began = time.monotonic()
            for step in range(10 * seconds):
                time.sleep(max(began + step / 10 - time.monotonic(), 0))
                queue.fill(50)
                stored += [time.monotonic()] * 50
            rig.wait_for(lambda: len(accepted) >= len(stored), "all pass", 90)
        targets.append((
            f"{name}, seconds behind nginx with {burst or 'no burst'}",
            max(end - start for start, end in zip(stored, accepted)), 5))
    return targets


def cost_with_queue(name, rows, size):
    """Measures a pusher whose queue holds `rows` rows. Returns:
    - the CPU microseconds per message, for the pusher plus the database
    - the pusher's peak memory in MiB
    - the CPU milliseconds that the `status` command takes"""
    with contextlib.ExitStack() as stack:
        queue = Queue(stack, name)
        db, place, pids = queue.db, queue.place, queue.pids
        pusher = Pusher(stack, place)
        for _ in range(rows // size):
            queue.fill(size, "'a'")
            db.execute("DELETE FROM postbag_message" if queue.is_sqlite
                       else "TRUNCATE postbag_message")
        if not queue.is_sqlite:
            db.execute("CHECKPOINT")
        before = sum(map(cpu_s, pids)) + sum(os.times()[2:4])
        status = subprocess.check_output(
            [sys.executable, "-B", "-m", "postbag_backend", "status", "--db",
             place], cwd=ROOT / "port/backend", text=True)
        status_s = sum(os.times()[2:4]) + sum(map(cpu_s, pids)) - before
        assert f"{rows:,} waiting" in status, status
        return (sum(pusher.drain(size, *pids)[:-1]),
                peak_mib(pusher.process.pid), status_s * 1000)


def measure_long_queue(size):
    """As `measure`, for a pusher with a million rows waiting."""
    print(f"{'Rows waiting':36}  µs/message   peak MiB  status ms")
    targets = []
    for name in DATABASES:
        costs = []
        for rows in size, 1_000_000 // size * size:
            costs.append(cost_with_queue(name, rows, size))
            show(f"{rows:,} in {name}", costs[-1])
        targets += [(f"{name}, long / short queue, {what}", long / short, 1.3)
                    for what, short, long
                    in zip(("CPU", "memory", "status"), *costs)]
    return targets


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--messages", type=int, default=10_000,
                        help="per round; a fifth of it with a handler")
    parser.add_argument("--only-release", action="store_true",
                        help="only compare the worker with the last release")
    parser.add_argument("--only-handler", action="store_true",
                        help="measure only a worker whose handler fails")
    parser.add_argument("--only-push", action="store_true",
                        help="measure only the pusher")
    parser.add_argument("--only-long-queue", action="store_true",
                        help="measure a pusher with a million rows waiting,"
                        " which needs 2 GB of disk and is otherwise left out")
    parser.add_argument("--only-faults", action="store_true",
                        help="measure a pusher beside a refused gateway and"
                        " behind nginx, which takes six minutes and is"
                        " otherwise left out")
    args = parser.parse_args()
    targets = measure_long_queue(args.messages) if args.only_long_queue else []
    if args.only_faults:
        targets += measure_refused(10) + measure_rate_limit(30)
    is_all = not (args.only_handler or args.only_push or args.only_long_queue
                  or args.only_faults or args.only_release)
    for is_chosen, function, rounds, size in (
            (False, measure, args.rounds, args.messages),
            (args.only_release, measure_release, args.rounds,
             args.messages // 2),
            (args.only_handler, measure_handler, args.rounds,
             args.messages // 5),
            (args.only_push, measure_push, min(args.rounds, 3),
             args.messages)):
        if is_all or is_chosen:
            with contextlib.ExitStack() as stack:
                targets += function(stack, rounds, size)
    if is_all or args.only_push:
        targets += measure_old_pusher(args.rounds, args.messages)
    for name, value, most in targets:
        print(f"{name}: {value:.3g}, at most {most:.3g}:",
              "met" if value <= most else "MISSED")


if __name__ == "__main__":
    main()
