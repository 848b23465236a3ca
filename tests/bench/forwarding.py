# SPDX-License-Identifier: MIT
"""Measures forwarding on slow flash, and compares the results with target
values and with mosquitto bridges.

docs/benchmarks.md describes the method. This benchmark fails only if a message
is lost. Byte counts and rates are only reported. They vary between runs,
because timing decides how many messages share a commit.
"""
import collections
import contextlib
import functools
import select
import statistics
import subprocess
import time

import mqtt5
import rig
from forwarders import (Costs, Mosquitto, Relay, SnapshotBridge, SqliteBridge,
                        field, numbers_in, payload)
from lab import Row, Table

TOPIC = "sensors/1"
PACE = 1000
BURST = 5000
MAX_BYTES = 2000
DEFAULT_WINDOW = 20  # the Receive Maximum of a default mosquitto
WIDE_WINDOW = 500
FLOOD_S = 15
SILENCE_S = 10
OURS = "Postbag and its local broker"
RIVAL = "mosquitto 2.1, flush_period 0"

Figures = collections.namedtuple(
    "Figures", ("rate", *Costs._fields, "backlog", "peak_mib", "lost"))


class Publisher(mqtt5.Client):
    """An MQTT client that publishes messages numbered from 0, with at most
    `window` of them in flight."""

    def __init__(self, system, window):
        super().__init__(system.broker.port, "sensor", None)
        system.callback(self.close)
        self.window, self.count = window, 0

    def send(self, count, seconds, pace=float("inf")):
        """Publishes `count` messages at up to `pace` per second, but stops
        after `seconds`.  Waits for all PUBACKs, and returns the number
        sent."""
        begun, sent = time.monotonic(), 0
        while sent < count and (now := time.monotonic() - begun) < seconds:
            early = sent / pace - now
            if len(self.unacknowledged) >= self.window:
                self.read()
            elif early <= 0:
                self.publish(TOPIC, payload(self.count + sent))
                sent += 1
            elif select.select([self], [], [], early)[0]:
                self.read()
        while self.unacknowledged:
            self.read()
        self.count += sent
        return sent

    def paced(self, pace, seconds):
        return self.send(int(pace * seconds), 1.5 * seconds, pace)


def wait_stored(system, count):
    if system.saves:
        rig.wait_for(lambda: count - 1 in system.newest(), "the last commit",
                     interval=0.005)


def missing(count, numbers):
    """Returns how many of the message numbers 0 to count - 1 are missing from
    numbers().  It first waits until all have arrived, or until no new one has
    arrived for SILENCE_S."""
    seen, changed = 0, time.monotonic()
    while seen < count and time.monotonic() - changed < SILENCE_S:
        time.sleep(0.1)
        if (now := len(numbers() & set(range(count)))) > seen:
            seen, changed = now, time.monotonic()
    return count - seen


def costs_each(system, before, count):
    each = Costs(*((b - a) / count for a, b in zip(before, system.costs())))
    if system.saves and not each.syncs:
        raise AssertionError("no sync went through the emulation")
    return each if system.device else each._replace(device=None)


# ---- the targets, with a local broker that has its default settings ----

@contextlib.contextmanager
def online(lab):
    """Yields a relay, its remote broker, and a function that returns the
    message numbers that a remote subscriber has received."""
    with Relay(lab) as relay:
        remote = relay.own(
            Mosquitto(relay.folder, "remote", ["max_queued_messages 0"]))
        address = "-V", "5", "-h", "127.0.0.1", "-p", str(remote.port)
        subprocess.run(["mosquitto_pub", *address, "-q", "1", "-r", "-t",
                        "ready", "-m", "ready"], check=True, timeout=60)
        far = relay.own(rig.Process(relay.folder, "far",
                                    ["mosquitto_sub", *address, "-t", "#"]))
        far.wait_out("ready")
        relay.start((), remote.uri())
        yield relay, remote, lambda: numbers_in(far.out().encode())


def sustained(lab):
    seconds, pace = lab.size(30, 8), 2 * PACE
    with online(lab) as (relay, _, arrived):
        publisher = Publisher(relay, DEFAULT_WINDOW)
        begun = time.monotonic()
        count = publisher.paced(pace, seconds)
        ended = time.monotonic()
        lost = missing(count, arrived)
        yield Row(f"forward: lost of {pace:,} a second for {seconds} s", lost,
                  f"of {count:,}; the wait for the rest took"
                  f" {time.monotonic() - ended:.1f} s", most=0)
        yield Row("forward: the rate that the publisher kept up",
                  count / (ended - begun), least=0.99 * pace, is_report=True)


def burst(lab):
    with online(lab) as (relay, _, arrived):
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(relay.broker.port),
             "-t", TOPIC, "-q", "1", "-l"], check=True, timeout=120, text=True,
            input="".join(f"{payload(i)}\n" for i in range(BURST)))
        yield Row(f"forward: lost of a burst of {BURST:,}",
                  missing(BURST, arrived), most=0)


def wear(lab):
    with online(lab) as (relay, remote, arrived):
        publisher = Publisher(relay, DEFAULT_WINDOW)
        before, received = relay.costs(), field(remote, "io", "rchar")
        count = publisher.paced(PACE, lab.size(20, 5))
        lost = missing(count, arrived)
        each = costs_each(relay, before, count)
        uplink = (field(remote, "io", "rchar") - received) / count
    name = f"at {PACE:,} a second"
    yield Row(f"forward: lost {name}", lost, most=0)
    yield Row(f"forward: bytes in write calls per message {name}",
              each.written - uplink,
              f"and {uplink:.0f} to the uplink's socket", most=MAX_BYTES,
              is_report=True)
    yield Row(f"forward: device bytes per message {name}", each.device,
              f"{1 / each.syncs:.1f} messages per sync", most=MAX_BYTES,
              is_report=True)


def relay_killed(lab):
    with Relay(lab) as relay:
        relay.start(())
        count = Publisher(relay, DEFAULT_WINDOW).paced(PACE, 1)
        relay.writer.kill()
        relay.start_relay("restarted")
        yield Row("forward: lost in a SIGKILL of the relay alone",
                  missing(count, relay.stored), most=0)


# ---- the comparison, while the upstream broker is away ----

def measure(lab, kind, *settings):
    with kind(lab) as system:
        system.start(*settings)
        publisher = Publisher(system, WIDE_WINDOW)
        before = system.costs()
        count = publisher.paced(PACE, lab.size(9, 4))
        wait_stored(system, publisher.count)
        each = costs_each(system, before, count)

        begun = time.monotonic()
        count = publisher.send(lab.size(50000, 10000), FLOOD_S)
        wait_stored(system, publisher.count)
        rate = count / (time.monotonic() - begun) if system.saves else None

        peak_mib = system.peak_mib()
        backlog = publisher.count
        # Publish for 2.5 s more, which is half of mosquitto's default
        # flush_period. The kill then falls between two of its writes to disk.
        publisher.paced(PACE, 2.5)
        system.kill()
        return Figures(rate, *each, backlog, peak_mib,
                       len(set(range(publisher.count)) - system.stored()))


def compare(lab, mosquitto21):
    """Maps each system's name to its Figures, one per round.  Postbag and
    RIVAL run alternately, so that a change in the machine's load affects
    both."""
    trial = functools.partial(measure, lab)
    rounds = collections.defaultdict(list)
    for _ in range(lab.size(3, 1)):
        rounds[OURS].append(trial(Relay))
        if mosquitto21:
            rounds[RIVAL].append(trial(SqliteBridge, *mosquitto21, 0))
    if mosquitto21:
        rounds["mosquitto 2.1, flush_period 5"].append(
            trial(SqliteBridge, *mosquitto21, 5))
    rounds["mosquitto 2.0, saving each change"].append(
        trial(SnapshotBridge, True))
    rounds["mosquitto 2.0"].append(trial(SnapshotBridge, False))
    return rounds


def median(values):
    return None if None in values else statistics.median(values)


def ratios(rounds):
    for name, key, bound in (("rate", "rate", {"least": 1}),
                             ("bytes in write calls", "written", {"most": 1}),
                             ("device bytes", "device", {"most": 1})):
        pairs = [(getattr(ours, key), getattr(rival, key))
                 for ours, rival in zip(rounds[OURS], rounds[RIVAL])]
        yield Row(f"forward: {name} / {RIVAL}",
                  median([a and a / b for a, b in pairs]),
                  "; ".join(f"{a:,.0f} / {b:,.0f}" for a, b in pairs if a),
                  is_report=True, **bound)


def rows(lab, rounds):
    for part in (sustained, burst, wear, relay_killed):
        yield from part(lab)
    if RIVAL in rounds:
        yield from ratios(rounds)


def table(rounds):
    return Table("Forwarding", (
        "system", "stored/s", "bytes in write calls", "device bytes", "syncs",
        "CPU, µs", "backlog", "peak RSS, MiB", "lost in a kill"),
        [(name, *map(median, zip(*figures)))
         for name, figures in rounds.items()])
