# SPDX-License-Identifier: MIT
"""Runs test firmware in a qemu guest, with its back end on the host.

The guest runs one firmware on each file system under test. They all share one
guest to save time, because a boot takes longer than the work between two power
cuts.
"""
import collections
import json
import random
import subprocess
import sys
import time
from pathlib import Path

import faultproxy
import mqtt5
import rig

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "boards/qemu"))
from guest import Guest  # noqa: E402

IMAGE = ROOT / "build/qemu/kernel-tests"
WAIT_S = 600
QUICK_RETRIES = ("reconnect_base_ms=300 reconnect_cap_ms=1000 receipt_s=2"
                 f" start_jitter_ms=1 {' '.join(rig.LAST_LIFE)}")


class Loss(AssertionError):
    """A commit is gone, or the database is damaged."""


class Gateway:
    """The host's record of one firmware in the guest. It has the commits that
    the firmware reported, the messages that arrived from it, and the commands
    that were sent to it."""

    def __init__(self, medium):
        self.medium, self.name = medium, medium.name
        self.started = None  # the counter's value when the firmware started
        self.committed = 0
        self.refusals = 0  # failed transactions since the last commit
        self.has_subscribed = False
        # Each commit raises the firmware's counter and puts a message with the
        # new value. This maps each value to the message ids that carried it.
        self.ids = collections.defaultdict(set)
        self.stored = set()  # the seqs that the back end will confirm
        self.discarded = set()
        self.commands = []
        self.replies = set()

    def hear(self, word, rest):
        if word == "started":
            self.started = int(rest)
        elif word == "committed":
            self.committed, self.refusals = int(rest), 0
        elif word == "refused":
            self.refusals += 1
        elif word == "log":
            self.has_subscribed |= rest == "inbound link: subscribed"
        elif word == "fatal":
            raise Loss(f"{self.name}: {rest}")

    def is_drained(self):
        return (len(self.ids) >= self.committed
                and self.replies >= set(self.commands))


class Case(rig.Case):
    # The back end discards every 40th message once, like a broker that loses
    # messages after the PUBACK.
    discards_every = 40

    @classmethod
    def setUpClass(cls):
        subprocess.run([Path(__file__).with_name("make-image")], check=True,
                       stdout=subprocess.DEVNULL)

    def setUp(self):
        self.random = random.Random(rig.SEED)
        self.gateways = {}
        self.guest = None
        broker = rig.Broker(self.folder)
        self.addCleanup(broker.clean_up)
        self.link = faultproxy.Proxy(broker.port, framed=False)
        self.addCleanup(self.link.close)
        # Move the proxy to a reserved port, so that no other server can take
        # its port during an outage.
        self.link.close_door()
        self.link.port = rig.free_port()
        self.link.open_door()
        self.backend = mqtt5.Client(broker.port, "backend", take=self._take)
        self.addCleanup(self.backend.close)
        self.serial = Path(self.folder, "firmware.log")
        self.serial.touch()
        self.heard = 0

    def add(self, kind, name, **more):
        gateway = Gateway(kind(name, self.folder, self.random, **more))
        self.addCleanup(gateway.medium.close)
        self.gateways[name] = gateway
        return gateway

    def boot(self):
        unused = Path(self.folder, "unused.img")
        unused.write_bytes(bytes(4096))
        extra = ["-chardev", f"file,id=log,append=on,path={self.serial}",
                 "-serial", "chardev:log"]
        for gateway in self.gateways.values():
            extra += gateway.medium.power_on()
        self.guest = Guest(
            "amd64", IMAGE, disk=unused, data="none", systemd=False,
            console=Path(self.folder, "console.log"),
            ports={1883: self.link.port}, extra=extra)
        self.addCleanup(self.guest.cut_power)

    def start(self, gateway, synchronous="FULL", gap_ms=0, options=None):
        """Starts the firmware with its writer paused. Raises Loss if the
        database lacks a known commit. A commit is known if the firmware has
        reported it, or if its message has arrived."""
        name = gateway.name
        if options is None:
            options = f"receipt_topic={name}/receipts {QUICK_RETRIES}"
        self.listen()
        gateway.started, gateway.refusals = None, 0
        known = max([gateway.committed, *gateway.ids])
        self.guest.run(
            f"echo 0 >/tmp/{name}.size; firmware {name} {synchronous} {gap_ms}"
            f" uri=tcp://broker:1883 source=/{name} {options}"
            f" single_process={int(gateway.medium.single_process)}"
            f" >/dev/ttyS1 2>&1 & echo $! >/tmp/{name}.pid")
        self.wait(f"{name} starts", lambda: gateway.started is not None)
        if gateway.started < known:
            raise Loss(f"{name}: the counter fell from {known}"
                       f" to {gateway.started}")
        gateway.committed = gateway.started

    def write(self, gateway, size):
        """Makes the firmware put messages of `size` bytes. 0 pauses it."""
        self.guest.run(f"echo {size} >/tmp/size\n"
                       f"mv /tmp/size /tmp/{gateway.name}.size")

    def command(self, gateway):
        """Sends a new command, and then repeats a random one of the commands
        sent so far."""
        gateway.commands.append(f"c{len(gateway.commands)}")
        for name in gateway.commands[-1], self.random.choice(gateway.commands):
            self.backend.publish(f"{gateway.name}/command",
                                 json.dumps({"id": name}),
                                 f"{gateway.name}/reply", name)

    def fill(self, gateways, size):
        """Cuts the link until each gateway's disk is full and puts fail."""
        self.link.close_door()
        self.link.cut()
        for gateway in gateways:
            gateway.refusals = 0
            self.write(gateway, size)
        self.wait("the disks fill",
                  lambda: all(g.refusals >= 10 for g in gateways))
        self.link.open_door()

    def drain(self, gateway):
        self.write(gateway, 0)
        self.wait(f"{gateway.name} delivers all", gateway.is_drained)

    def inspect(self, gateway):
        """Runs `postbag verify` on a copy of the database. The original stays
        untouched, so that the firmware is the one to recover it. Returns the
        firmware's counter and the ids of the commands that took effect."""
        code, text = self.guest.attempt(f"""
            rm -rf /tmp/copy; mkdir /tmp/copy; cd /tmp/copy
            cp /tmp/{gateway.name}/gw.db* .; postbag verify gw.db >log 2>&1 ||
                {{ cat log; exit 1; }}
            sqlite3 gw.db 'SELECT n FROM state; SELECT * FROM effect'""")
        if code != 0:
            raise Loss(f"{gateway.name}: {text}")
        counter, *effects = text.split()
        return int(counter), effects

    def check_totals(self, gateway):
        """Checks that each committed counter value arrived with exactly one
        message id, and that each command had one effect."""
        self.drain(gateway)
        self.guest.run(f"kill -STOP $(cat /tmp/{gateway.name}.pid)")
        counter, effects = self.inspect(gateway)
        self.guest.run(f"kill -CONT $(cat /tmp/{gateway.name}.pid)")
        self.wait("the last messages", lambda: len(gateway.ids) >= counter)
        self.assertEqual({n: len(ids) for n, ids in gateway.ids.items()},
                         dict.fromkeys(range(1, counter + 1), 1))
        self.assertCountEqual(effects, gateway.commands)
        print(f"{gateway.name}: {counter} messages, {len(gateway.discarded)}"
              f" resent for lack of a receipt, {len(effects)} commands",
              flush=True)

    def wait(self, what, condition):
        end = time.monotonic() + WAIT_S
        while not condition():
            self.assertLess(time.monotonic(), end, f"timeout: {what}")
            self.listen(0.2)

    def listen(self, seconds=0.01):
        self.backend.pump(seconds)
        with open(self.serial, "rb") as file:
            file.seek(self.heard)
            lines = file.read().split(b"\n")[:-1]
        for line in lines:
            self.heard += len(line) + 1
            name, word, rest, *_ = line.decode().split(" ", 2) + ["", ""]
            if name in self.gateways:
                self.gateways[name].hear(word, rest.strip())

    def kill_guest(self):
        self.guest.cut_power()
        self.listen()
        # Skip any log line that the power cut has left unfinished.
        self.heard = self.serial.stat().st_size

    def _take(self, message):
        name, kind = message.topic.split("/", 1)
        gateway = self.gateways.get(name)
        if gateway is None:
            return
        if kind == "receipts/ask":
            self._answer(gateway, json.loads(message.payload))
        elif kind in ("data", "reply"):
            self._store(gateway, kind, message)

    def _store(self, gateway, kind, message):
        seq = int(message.properties["sequence"].split("-")[1])
        if (self.discards_every and seq % self.discards_every == 0
                and seq not in gateway.discarded):
            gateway.discarded.add(seq)
            return
        gateway.stored.add(seq)
        if kind == "reply":
            gateway.replies.add(message.payload)
        else:
            counter = int(message.payload.split()[0])
            gateway.ids[counter].add(message.properties["id"])

    def _answer(self, gateway, question):
        have = [[seq, seq] for first, last in question["ask"]
                for seq in range(first, last + 1) if seq in gateway.stored]
        self.backend.publish(f"{gateway.name}/receipts/answer", json.dumps(
            {"stream": question["stream"], "nonce": question["nonce"],
             "have": have}))
