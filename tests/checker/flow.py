#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Sends ten times the size of a small disk through one relay, with three
outages in which the writer fills the disk.

Without CASES it runs the quick cases, or the grid with POSTBAG_PROVE=1.
A `remote` case starts from the file of `postbag setup --remote`, but has no
max_bytes.  A `setup` case keeps that limit too.  An `aged` case is a `setup`
case that outlives keep_s.
"""
import argparse
import collections
import contextlib
import os
import random
import shutil
import socket
import sqlite3
import sys
import tempfile
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(1, os.path.join(os.path.dirname(HERE), "support"))
import backend  # noqa: E402
import device  # noqa: E402
import mounts  # noqa: E402
import mqttwire as wire  # noqa: E402
import proof  # noqa: E402
import relay  # noqa: E402
import rig  # noqa: E402
import setup_file  # noqa: E402

MIB = 1 << 20
TURNOVER = 10
MIXED = (100, 4000, 60000, 500000)
MAX_PAYLOAD = 512 * 1024
TOPIC = "gw/flow"
# Each payload starts with its message's number, which has this many digits.
DIGITS = 8
# Small messages are put together, in one transaction or one `postbag put`, up
# to this many bytes.
BATCH_BYTES = {"sql": 16000, "cli": 64000}
# In an outage, the disk counts as full once puts have failed for this long.
PATIENCE_S = .6
# In an outage, payloads must be able to fill at least this share of the disk.
FAIR_SHARE = 1 / 3
# Kept messages must leave this share of the disk to other files.
FREE_SHARE = 1 / 4
# On a tiny disk, the WAL and the space for checkpoints can leave less.  Kept
# messages must then stay within their least share, give or take one message.
TINY_BYTES = 8 * MIB
KEPT_SHARE = 1 / 10
QUICK = ("3,mixed,sql", "16,60000,sql,remote", "8,4000,sql,aged")
GRID = (*QUICK, "8,mixed,sql", "3,60000,cli,receipts",
        "3,100,sql", "3,4000,cli", "3,60000,sql", "3,500000,cli",
        "8,4000,sql", "8,60000,cli", "8,500000,sql",
        "16,4000,sql", "16,60000,sql", "16,500000,cli",
        "3,4000,cli,setup", "8,mixed,sql,setup", "16,60000,sql,setup")
SETUP_KINDS = ("remote", "setup", "aged")

Case = collections.namedtuple("Case", "name disk_bytes sizes writer kind")


def parse_case(name):
    mib, size, writer, *rest = name.split(",")
    kind = ",".join(rest)
    if writer not in BATCH_BYTES or kind not in ("", "receipts", *SETUP_KINDS):
        raise ValueError(name)
    return Case(name, int(mib) * MIB,
                MIXED if size == "mixed" else (int(size),), writer, kind)


def payload(number, size):
    return (b"%0*d" % (DIGITS, number)).ljust(size, b"x")


class Subscriber:
    """An MQTT subscriber.  For each message that arrives with an intact
    payload, it adds (number, size) to `seen`."""

    def __init__(self, port):
        self.seen = set()
        self._is_subscribed = False
        self._link = socket.create_connection(("127.0.0.1", port))
        self._link.sendall(
            wire.packet(wire.CONNECT, 0, wire.text("MQTT") + b"\4\2\0\0"
                        + wire.text("flow"))
            + wire.packet(wire.SUBSCRIBE, 2,
                          b"\0\1" + wire.text(TOPIC) + b"\0"))
        threading.Thread(target=self._read, daemon=True).start()
        rig.wait_for(lambda: self._is_subscribed, "the subscription")

    def _read(self):
        data = bytearray()
        with self._link, contextlib.suppress(ConnectionError):
            while more := self._link.recv(MIB):
                data += more
                for first, body, _ in wire.packets(data):
                    self._is_subscribed |= first >> 4 == wire.SUBACK
                    if first >> 4 == wire.PUBLISH:
                        self._note(wire.Reader(body).publish(first, 4)[3])

    def _note(self, received):
        number = int(received[:DIGITS])
        if received == payload(number, len(received)):
            self.seen.add((number, len(received)))


class Writer:
    """Puts messages, and retries a refused one until it is accepted."""

    def __init__(self, gateway, case):
        self.gateway, self.case = gateway, case
        # The (number, payload size) of each message that the outbox accepted.
        self.accepted = set()
        self.bytes = 0
        self.refusal = None
        self._rng = random.Random(rig.SEED)
        self._waiting = []

    def offer(self):
        """Tries once to put the next batch of messages, and returns how many
        were accepted.  The refused ones are kept for the next call."""
        if not self._waiting:
            size = self._rng.choice(self.case.sizes)
            count = max(1, BATCH_BYTES[self.case.writer] // size)
            self._waiting = [(len(self.accepted) + i, size)
                             for i in range(count)]
        put = self._by_sql if self.case.writer == "sql" else self._by_cli
        count = put([payload(*message) for message in self._waiting])
        self.accepted.update(self._waiting[:count])
        self.bytes += sum(size for _, size in self._waiting[:count])
        del self._waiting[:count]
        return count

    def _by_sql(self, payloads):
        try:
            with device.transaction(self.gateway.db, "IMMEDIATE"):
                self.gateway.db.executemany(
                    "INSERT INTO outbox(topic, payload) VALUES (?, ?)",
                    [(TOPIC, one) for one in payloads])
        except (sqlite3.IntegrityError, sqlite3.OperationalError) as error:
            if "is full" not in str(error):
                raise
            self.refusal = str(error)
            return 0
        return len(payloads)

    def _by_cli(self, payloads):
        done = self.gateway.cli("put", TOPIC, "-", "--lines",
                                stdin=b"\n".join(payloads))
        if done.returncode:
            self.refusal = done.stderr.decode().strip()
            assert "is full" in self.refusal, self.refusal
        return len(done.stdout.split())

    def put(self):
        rig.wait_for(self.offer, "a put is accepted")

    def fill(self):
        """Puts messages until all puts have been refused for PATIENCE_S.
        Returns the payload bytes that were accepted."""
        before, accepted_at = self.bytes, time.monotonic()
        while time.monotonic() < accepted_at + PATIENCE_S:
            assert self.bytes - before <= self.case.disk_bytes, \
                "an outage accepted more than the disk holds"
            if self.offer():
                accepted_at = time.monotonic()
            else:
                time.sleep(rig.POLL_S)
        return self.bytes - before


class Flow:
    def __init__(self, case, folder, tools, stack):
        self.case = case
        self.shares = []
        broker = rig.Broker(folder, lines=["set_tcp_nodelay true"])
        stack.callback(broker.kill)
        self.subscriber = Subscriber(broker.port)
        if case.kind:
            consumer = backend.Consumer(
                folder, tools.python, os.path.join(
                    HERE, "../../boards/host/examples/backend"), broker.port)
            stack.callback(consumer.kill)
        self.gateway = device.Device(folder, "gw", tools.command)
        mounts.small_disk(self.gateway.disk, case.disk_bytes)
        stack.callback(mounts.unmount, self.gateway.disk)
        written = {}
        if case.kind in SETUP_KINDS:
            written = setup_file.create(tools.command, self.gateway)
        else:
            self.gateway.cli("init").check_returncode()
        self.gateway.open()
        stack.callback(self.gateway.db.close)
        self.relay = relay.Relay(folder, self.gateway, "main", broker.port, 0)
        relay.write(self.relay.ini, self._settings(written))
        self.relay.start()
        stack.callback(self.relay.process.kill)
        rig.wait_for(lambda: self.gateway.db.execute(
            "SELECT 1 FROM sqlite_master WHERE name = 'outbox_limit_room'"
        ).fetchall(), "the relay guards the disk against plain SQL")
        self.writer = Writer(self.gateway, case)

    def _settings(self, written):
        settings = {
            **written,
            "db": self.gateway.path, "run_dir": self.gateway.run_dir,
            "reconnect_base_ms": 50, "reconnect_cap_ms": 100,
            "mqtt.uri": f"tcp://127.0.0.1:{self.relay.proxy.port}",
            "mqtt.client_id": "gw"}
        if max(self.case.sizes) > 60000:
            settings["max_payload"] = MAX_PAYLOAD
        if self.case.kind == "receipts":
            settings.update(receipt_topic="gw/receipts", source="/gw")
        if written:
            settings.update(receipt_s=1, ack_delay_ms=1000, bulk_rate=100000,
                            start_jitter_ms=50)
        if self.case.kind == "remote":
            settings["max_bytes"] = "unlimited"
        if self.case.kind == "aged":
            settings["keep_s"] = 1
        return settings

    def _put_until(self, share):
        while self.writer.bytes < share * TURNOVER * self.case.disk_bytes:
            self.writer.put()

    def _drain(self):
        def backlog():
            return self.gateway.backlog().rows
        rig.wait_long(lambda: not backlog(), "the backlog is sent", backlog,
                      interval=.02)

    def _outage(self):
        """Cuts the link, fills the disk with messages, and restores the link.
        Returns the share of the disk that their payloads took."""
        self.relay.proxy.is_up = False
        self.relay.proxy.cut()
        stored = self.writer.fill()
        self.relay.proxy.is_up = True
        self.writer.put()
        return stored / self.case.disk_bytes

    def _keep_messages(self):
        """Delivers a disk's worth of messages with hardly any backlog."""
        for step in range(1, 17):
            self._put_until(step / 16 / TURNOVER)
            rig.wait_for(self._is_confirmed, "the receipts", interval=.02)
        free = shutil.disk_usage(self.gateway.disk).free / self.case.disk_bytes
        if self.case.kind == "setup" and self.case.disk_bytes <= TINY_BYTES:
            rig.wait_for(
                lambda: free >= FREE_SHARE or self._kept_share() <= KEPT_SHARE,
                "kept messages yield", interval=.02)
        else:
            assert free >= FREE_SHARE, f"kept messages leave {free:.0%} free"

    def _kept_share(self):
        (size,), = self.gateway.db.execute(
            "SELECT sum(length(payload)) - max(length(payload)) FROM outbox")
        return size / self.case.disk_bytes

    def _is_confirmed(self):
        return not self.gateway.db.execute(
            "SELECT 1 FROM outbox JOIN outbox_receipt ON lane = priority"
            " WHERE seq > confirmed").fetchall()

    def run(self):
        if self.case.kind in SETUP_KINDS:
            self._keep_messages()
        for share, starts_empty in ((.2, True), (.5, False), (.8, True)):
            self._put_until(share)
            if starts_empty:
                self._drain()
                self.shares.append(self._outage())
            else:
                self._outage()
        self._put_until(1)
        self._drain()
        seen, accepted = self.subscriber.seen, self.writer.accepted
        rig.wait_long(lambda: accepted <= seen, "every message arrives",
                      lambda: len(seen), interval=.05)
        self.relay.proxy.raise_failure()
        assert self.relay.is_running(), "the relay has ended"
        done = self.gateway.cli("verify")
        assert done.returncode == 0, (done.stdout + done.stderr).decode()
        assert min(self.shares) >= self._due_share(), \
            "an outage stored too little"

    def _due_share(self):
        if self.case.kind not in ("setup", "aged"):
            return FAIR_SHARE
        # Bulk gets seven eighths of max_bytes, which also counts the topics.
        # The last transaction is refused as a whole.
        size = min(self.case.sizes)
        limit = self.gateway.limits()["max_bytes"] * 7 / 8 - BATCH_BYTES["sql"]
        return limit * size / (size + len(TOPIC)) / self.case.disk_bytes

    def summary(self):
        return (f"{len(self.writer.accepted)} messages,"
                f" {self.writer.bytes / self.case.disk_bytes:.1f} disks;"
                " outages stored "
                + ", ".join(f"{share:.0%}" for share in self.shares))


def run_case(case, tools):
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="postbag-flow-") as folder, \
            contextlib.ExitStack() as stack:
        flow = Flow(case, folder, tools, stack)
        failure = []
        try:
            flow.run()
        except (AssertionError, sqlite3.Error) as error:
            failure = [repr(error), f"last refusal: {flow.writer.refusal}",
                       *flow.relay.process.err().splitlines()[-8:]]
        print(f"{case.name}: {'FAILED' if failure else 'ok'},"
              f" {time.monotonic() - began:.0f} s, {flow.summary()}",
              *failure, sep="\n  ", flush=True)
        return not failure


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", type=parse_case, metavar="CASES",
                        help="MIB,BYTES|mixed,sql|cli"
                        "[,receipts|remote|setup|aged]")
    parser.add_argument("--command", default=rig.COMMAND, type=os.path.abspath,
                        required=not rig.COMMAND,
                        help="the postbag to test (default POSTBAG_COMMAND)")
    tools = parser.parse_args()
    cases = tools.cases or list(map(parse_case, GRID if rig.PROVE else QUICK))
    rig.need("mosquitto")
    tools.python = backend.python_with_paho()
    if not tools.python:
        print("skipped: not installed: python3-paho-mqtt")
        return 77
    if not mounts.isolate():
        print("skipped: not permitted: mount")
        return 77
    if not all([run_case(case, tools) for case in cases]):
        return 1
    proof.say("C_flow", len(cases), (rig.SEED, rig.SEED))
    return 0


if __name__ == "__main__":
    sys.exit(main())
