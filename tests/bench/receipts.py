# SPDX-License-Identifier: MIT
"""What receipts cost and what they prevent: `postbag relay` drains a backlog
through mosquitto with default limits to consumer_sqlite.py."""
import contextlib
import dataclasses
import json
import pathlib
import re
import sqlite3
import tempfile
import time

import faultproxy
import rig
from lab import POSTBAG, Row
from targets import ROOT, run

CONSUMER = f"{ROOT}/boards/host/examples/backend/consumer_sqlite.py"
SLOW_CONSUMER = f"{ROOT}/tests/support/slow_consumer.py"
COST_MESSAGES, LOSS_MESSAGES = 10000, 5000
PAYLOAD = 256
PURGE_ROWS = 256  # the relay deletes only whole batches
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


@dataclasses.dataclass
class Result:
    arrived: int
    file_bytes: float  # this and the next: per message
    wire_bytes: float
    rate: float


class Drain(contextlib.ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder = pathlib.Path(folder)
        # In memory, so that the consumer's speed does not depend on the disk.
        self.backend = pathlib.Path(self.enter_context(
            tempfile.TemporaryDirectory(dir="/dev/shm")), "backend.db")

    def keep(self, process):
        self.callback(process.clean_up)
        return process

    def count(self, name, table):
        with contextlib.closing(sqlite3.connect(self.folder / name)) as db:
            return db.execute(f"SELECT count(*) FROM {table}").fetchone()[0]

    def is_confirmed(self):
        status = json.loads(run(POSTBAG, "status", "db", "-o", "json",
                                cwd=self.folder))["destinations"][0]
        return not (status["pending"] or status.get("unconfirmed"))

    def relay(self, until):
        """Returns the bytes that it wrote to the database and the WAL."""
        trace = self.folder / "trace"
        (self.folder / "relay.err").unlink(missing_ok=True)
        relay = self.keep(rig.Process(self.folder, "relay", [
            "strace", "-Dfq", "--seccomp-bpf", "-ys0", "-o", trace,
            "-e", "trace=pwrite64", POSTBAG, "relay", "--config", "gw.ini"],
            cwd=self.folder))
        relay.wait_err("connected")
        rig.wait_for(until, "the relay is done", PATIENCE_S, 0.25)
        if relay.end() != 0:
            raise AssertionError(relay.err())
        rig.wait_for(lambda: re.search(rf"(?m)^{relay.pid} +\+\+\+ exited",
                                       trace.read_text()), "strace ends")
        return sum(map(int, re.findall(r'/db(?:-wal)?>, ""\.*, (\d+),',
                                       trace.read_text())))

    def wait_for_consumer(self, broker, consumer):
        """Until it has read everything that the broker kept for it."""
        def has_read_marker():
            run("mosquitto_pub", "-h", "127.0.0.1", "-p", str(broker.port),
                "-q", "1", "-t", "marker", "-n")
            return "malformed marker" in consumer.err()
        rig.wait_for(has_read_marker, "the consumer is done", PATIENCE_S, 0.5)

    def measure(self, program, messages, has_receipts):
        broker = self.keep(rig.DefaultBroker(self.folder))
        proxy = CountingProxy(broker.port, framed=False)
        self.callback(proxy.close)
        consumer = self.keep(rig.Process(self.folder, "consumer", [
            "/usr/bin/python3", "-B", program, "127.0.0.1", str(broker.port),
            "consumer", "#", self.backend]))
        broker.wait_err("Sending SUBACK to consumer")
        (self.folder / "gw.ini").write_text(CONFIG.format(
            uri=proxy.uri(),
            receipts="receipt_topic = gw/gw1/receipt" * has_receipts))
        self.relay(until=lambda: True)  # creates or migrates the tables
        gateway = rig.Database(self.folder / "db")
        gateway.put_many(1, messages, PAYLOAD)
        gateway.connection.close()
        proxy.bytes, begun = 0, time.monotonic()
        written = self.relay(until=self.is_confirmed)
        self.wait_for_consumer(broker, consumer)
        seconds, wire_bytes = time.monotonic() - begun, proxy.bytes
        # A new relay finishes the purge, so all runs end in the same state.
        written += self.relay(
            until=lambda: self.count("db", "outbox") <= PURGE_ROWS)
        arrived = self.count(self.backend, "reading")
        return Result(arrived, written / messages, wire_bytes / messages,
                      arrived / seconds)


def without_and_with(lab, program, messages):
    for has_receipts in (False, True):
        with lab.empty() as folder, Drain(folder) as drain:
            yield drain.measure(program, messages, has_receipts)


def rows(lab):
    off, on = without_and_with(lab, CONSUMER, COST_MESSAGES)
    yield Row("receipts: extra file bytes per message",
              on.file_bytes - off.file_bytes,
              f"{on.file_bytes:.0f} B / {off.file_bytes:.0f} B", most=25)
    yield Row("receipts: extra wire bytes per message",
              on.wire_bytes - off.wire_bytes,
              f"{on.wire_bytes:.1f} B / {off.wire_bytes:.1f} B;"
              f" {on.rate:.0f} messages/s", most=3)
    off, on = without_and_with(lab, SLOW_CONSUMER, LOSS_MESSAGES)
    yield Row(f"slow consumer, lost of {LOSS_MESSAGES}, without receipts",
              LOSS_MESSAGES - off.arrived,
              "2 ms per message, default mosquitto")
    yield Row(f"slow consumer, lost of {LOSS_MESSAGES}, with receipts",
              LOSS_MESSAGES - on.arrived, f"{on.rate:.0f} messages/s", most=0)
