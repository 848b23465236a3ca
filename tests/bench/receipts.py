# SPDX-License-Identifier: MIT
"""Measures what receipts cost, and how many lost messages they prevent.
`postbag relay` sends a backlog to consumer_sqlite.py.  The broker is mosquitto
with its default limits."""
import contextlib
import pathlib
import re
import sqlite3
import tempfile

import faultproxy
import rig
from lab import POSTBAG, Row
from targets import ROOT, run

CONSUMER = f"{ROOT}/boards/host/examples/backend/consumer_sqlite.py"
SLOW_CONSUMER = f"{ROOT}/tests/support/slow_consumer.py"
COST_MESSAGES, LOSS_MESSAGES = 20000, 5000
PAYLOAD = 256
# The relay purges in whole batches, so this many rows may remain in the log.
PURGE_ROWS = 256
PATIENCE_S = 120
CONFIG = """\
[postbag]
db = db
run_dir = .
source = /gateways/gw1
{receipts}
[mqtt]
uri = {uri}
client_id = gw1
"""


class CountingProxy(faultproxy.Proxy):
    """Counts MQTT bytes in both directions, without TCP, IP or TLS."""
    bytes = 0

    def raw(self, link, side, data):
        self.bytes += len(data)


class Drain(contextlib.ExitStack):
    """A broker and a subscribed consumer, for one run."""

    def __init__(self, lab, program, has_receipts):
        super().__init__()
        self.has_receipts = has_receipts
        self.folder = pathlib.Path(self.enter_context(lab.empty()))
        # Keep the consumer's database in memory, so that the consumer's speed
        # does not depend on the disk.
        self.backend = pathlib.Path(self.enter_context(
            tempfile.TemporaryDirectory(dir="/dev/shm")), "backend.db")
        self.broker = self.keep(rig.DefaultBroker(self.folder))
        self.consumer = self.keep(rig.Process(self.folder, "consumer", [
            "/usr/bin/python3", "-B", program, "127.0.0.1",
            str(self.broker.port), "consumer", "#", self.backend]))
        self.broker.wait_err("Sending SUBACK to consumer")
        # Without a synchronized clock, each message has one more attribute.
        run("cc", "-shared", "-fPIC", "-o", "mock_ntp.so",
            f"{ROOT}/tests/support/mock_adjtimex.c", cwd=self.folder)

    def keep(self, process):
        self.callback(process.clean_up)
        return process

    def count(self, name, table):
        with contextlib.closing(sqlite3.connect(self.folder / name)) as db:
            return db.execute(f"SELECT count(*) FROM {table}").fetchone()[0]

    def relay(self, *wrapper):
        """Runs until everything is delivered and, with receipts, confirmed."""
        run(*wrapper, "env", "MOCK_TIMEX=0 1000", "LD_PRELOAD=./mock_ntp.so",
            POSTBAG, "relay", "--config", "gw.ini", "--once",
            cwd=self.folder, timeout=PATIENCE_S)

    def queue(self, messages, uri):
        (self.folder / "gw.ini").write_text(CONFIG.format(
            uri=uri,
            receipts="receipt_topic = gw/gw1/receipt" * self.has_receipts))
        self.relay()  # creates the tables
        gateway = rig.Database(self.folder / "db")
        gateway.put_many(1, messages, PAYLOAD)
        gateway.connection.close()

    def file_bytes(self):
        """Runs the relay, and returns the bytes that it wrote to the database
        and the WAL."""
        # Only pwrite64 is counted. set_robust_list is traced just for speed:
        # strace stops a new thread at every system call, until the thread
        # makes its first traced call. Every thread begins with
        # set_robust_list, so tracing that call avoids those stops.
        self.relay("strace", "-fqy", "-s0", "--seccomp-bpf", "-o", "trace",
                   "-e", "trace=pwrite64,set_robust_list")
        return sum(map(int, re.findall(r'/db(?:-wal)?>, ""\.*, (\d+),',
                                       (self.folder / "trace").read_text())))

    def consumer_is_done(self):
        run("mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.broker.port),
            "-q", "1", "-t", "marker", "-n")
        return "malformed marker" in self.consumer.err()


def cost(lab, has_receipts):
    """Drains a backlog.  Returns two costs in bytes per message: the writes to
    the database files, and the MQTT traffic."""
    with Drain(lab, CONSUMER, has_receipts) as drain:
        proxy = CountingProxy(drain.broker.port, framed=False)
        drain.callback(proxy.close)
        drain.queue(COST_MESSAGES, proxy.uri())
        proxy.bytes = 0
        written = drain.file_bytes()
        wire_bytes = proxy.bytes
        # Rerun the relay until the log is purged, so that the figures with and
        # without receipts include the same purging.
        for _ in range(10):
            if drain.count("db", "outbox") <= PURGE_ROWS:
                return written / COST_MESSAGES, wire_bytes / COST_MESSAGES
            written += drain.file_bytes()
    raise AssertionError("the relay does not finish its purge")


def lost(lab, has_receipts):
    """Counts the messages that a slow consumer misses.  This runs without
    strace and the proxy, which would slow the relay down."""
    with Drain(lab, SLOW_CONSUMER, has_receipts) as drain:
        drain.queue(LOSS_MESSAGES, drain.broker.uri())
        drain.relay()
        rig.wait_for(drain.consumer_is_done, "the consumer is done",
                     PATIENCE_S, interval=0.5)
        return LOSS_MESSAGES - drain.count(drain.backend, "reading")


def rows(lab):
    for kind, most, off, on in zip(("file", "wire"), (25, 3),
                                   cost(lab, False), cost(lab, True)):
        yield Row(f"receipts: extra {kind} bytes per message", on - off,
                  f"{on:.1f} B / {off:.1f} B", most=most)
    name = f"slow consumer, lost of {LOSS_MESSAGES}"
    yield Row(f"{name}, without receipts", lost(lab, False),
              "2 ms per message, default mosquitto")
    yield Row(f"{name}, with receipts", lost(lab, True), most=0)
