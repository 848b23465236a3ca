# SPDX-License-Identifier: MIT
"""Two benchmarks for slow and metered links.  One measures the message rate of
a single key when round trips are long.  The other measures the bytes sent per
message for a backlog of small sensor readings."""
import contextlib
import json
import pathlib
import random
import time

import faultproxy
import rig
from lab import POSTBAG, Row
from mqttwire import PUBACK, PUBLISH, Reader, packet, packet_id
from targets import run

ROUND_TRIP_MS = 600
READINGS = 6400
CONFIG = """\
[postbag]
db = db
run_dir = none
source = /gateways/gw1
envelope = {envelope}
{batches}
[mqtt]
uri = {uri}
client_id = gw1
mqtt_version = {version}
"""
BATCHES = "batch_max = 64\ncompress = deflate"


class Link(faultproxy.Proxy):
    """A proxy that counts the bytes of PUBLISH packets on gw/# and of their
    PUBACKs.  TCP and TLS overhead is not counted."""

    def __init__(self, port, round_trip_ms=0):
        self.bytes = self.pubacks = 0
        self.first = self.last = None
        self.in_flight = set()
        super().__init__(port, faultproxy.Faults(delay_ms=round_trip_ms / 2))

    def from_client(self, link, first, body):
        if first >> 4 == PUBLISH and Reader(body).text().startswith("gw/"):
            self.first = self.first or time.monotonic()
            self.in_flight.add(packet_id(first, body))
            self.bytes += len(packet(PUBLISH, 0, body))

    def from_broker(self, link, first, body):
        if first >> 4 == PUBACK and packet_id(first, body) in self.in_flight:
            self.in_flight.remove(packet_id(first, body))
            self.last = time.monotonic() + self.faults.delay_ms / 1000
            self.bytes += len(packet(PUBACK, 0, body))
            self.pubacks += 1

    def rate(self):
        """PUBACKs per second, from the first PUBLISH until the last PUBACK
        reaches the sender."""
        return self.pubacks / (self.last - self.first)


def key_rate(lab, keys, acks, **words):
    with contextlib.closing(Link(lab.broker.port, ROUND_TRIP_MS)) as link:
        return lab.drain(2000, {"keys": keys}, uri=link.uri(), acks=acks,
                         **words).rate


def readings():
    """Yields (created_ms, payload) for sensor readings about 10 s apart.  Each
    payload is 65 bytes of JSON, whose values follow a random walk."""
    dice = random.Random(1)
    at_ms, values = 1790000000000, [21.5, 45.0, 450.0, 700.0]
    for _ in range(READINGS):
        at_ms += dice.randint(9900, 10100)
        values = [min(max(value + dice.gauss(0, step), low), high)
                  for value, (step, low, high) in zip(values, (
                      (0.05, 10, 40), (0.2, 10, 90), (5, 100, 999),
                      (8, 400, 999)))]
        yield at_ms, ('{{"temperature":{:.2f},"humidity":{:.3f},'
                      '"light":{:.1f},"co2":{:.1f}}}').format(*values)


def wire_bytes(lab, envelope, version, batches=""):
    with lab.empty() as folder, \
            contextlib.closing(Link(lab.broker.port)) as link:
        run(POSTBAG, "init", "db", cwd=folder)
        with contextlib.closing(rig.Database(f"{folder}/db").connection) as db:
            db.execute("BEGIN")
            db.executemany(
                "INSERT INTO outbox(topic, content_type, created_ms, payload)"
                " VALUES ('gw/gw1/evt/environment', 'application/json', ?, ?)",
                readings())
            db.execute("COMMIT")
        pathlib.Path(folder, "ini").write_text(CONFIG.format(
            envelope=envelope, batches=batches, uri=link.uri(),
            version=version))
        run(POSTBAG, "relay", "--config", "ini", "--once", cwd=folder)
        status, = json.loads(run(POSTBAG, "status", "db", "-o", "json",
                                 cwd=folder))["destinations"]
        if status["delivered"] != READINGS:
            raise AssertionError(status)
        return link.bytes / READINGS


def rows(lab):
    free = key_rate(lab, 0, 504)
    strict = key_rate(lab, 1, 8)
    pipelined = key_rate(lab, 1, 504, key_order="pipelined")
    yield Row(f"one key / no keys at {ROUND_TRIP_MS} ms, pipelined",
              pipelined / free, f"{pipelined:.1f} / {free:.1f} messages/s;"
              f" strict: {strict / free:.3f}", least=0.9, is_report=True)
    bare = wire_bytes(lab, "raw", 4)
    for envelope, most in (("cloudevents", 55), ("raw", 20)):
        for version, name in ((5, "5"), (4, "3.1.1")):
            yield Row(
                f"wire bytes per reading, batched, {envelope}, MQTT {name}",
                wire_bytes(lab, envelope, version, BATCHES),
                f"unbatched: {wire_bytes(lab, envelope, version):.0f};"
                f" bare MQTT: {bare:.0f}", most=most)
