# SPDX-License-Identifier: MIT
"""Compares Postbag with the textbook outbox on the emulated SD cards.  The
threads commit without a pause, each on its own connection."""
import concurrent.futures
import contextlib
import itertools
import pathlib
import re
import statistics

import card
import rig
from lab import BUILD, WORK, Broker, Table

SYSTEMS = {"postbag": "Postbag", "textbook": "Textbook outbox"}
# A prime, so that the alarms fall on each place of a batch.
ALARM_EVERY = 13


class Arrivals(rig.Process):
    """Notes when messages reach a subscriber."""

    def __init__(self, folder, broker, topic):
        super().__init__(folder, "arrivals", ["stdbuf", "-oL", *broker.client(
            "mosquitto_sub", "-d", "-t", topic, "-F", "at %U %x")])
        self.wait_out("SUBACK")

    def times(self):
        """Maps each payload to its first arrival, in seconds since 1970."""
        found = re.findall(r"(?m)^at (\S+) (\w*)\n", self.out())
        return {bytes.fromhex(payload): float(at)
                for at, payload in reversed(found)}


def alarm_delays(folder, arrivals):
    arrived = {payload.partition(b"\0")[0]: at
               for payload, at in arrivals.times().items()}
    lines = pathlib.Path(folder, "alarms").read_bytes().splitlines()
    return [max(0, arrived[number] - float(committed))
            for number, committed in map(bytes.split, lines)]


def measure(lab, profile, threads, system, folder, broker, arrivals):
    count = lab.size(2048, 512)
    words = {"system": system, "uri": broker.uri(), "writers": threads}
    device = card.Card(folder, f"{BUILD}/tests/libtest_card.so",
                       card.Profile(0))
    program = (*device.prefix, WORK)
    lab.work(folder, program, commits=512 // threads, acks=512, **words)
    # Each system meets its stalls at the same numbers of syncs.
    device.state.syncs = device.state.bytes = 0
    device.use(card.PROFILES[profile])
    figures = lab.work(folder, program, commits=count // threads, acks=count,
                       alarms=ALARM_EVERY, **words)
    rig.wait_for(lambda: arrivals.out().count("\nat ") >= 512 + count,
                 "all messages arrive")
    delays = alarm_delays(folder, arrivals)
    return (profile, threads, SYSTEMS[system], figures.rate,
            device.state.syncs / count, device.state.bytes / count,
            figures.commit_p50_ns / 1e9, figures.commit_max_ns / 1e9,
            statistics.median(delays), max(delays))


def table(lab):
    """The trials mostly sleep, so they run side by side."""
    trials = []
    with contextlib.ExitStack() as stack:
        for case in itertools.product(("ordinary", "poor"), (1, 8), SYSTEMS):
            folder = stack.enter_context(lab.empty())
            broker = Broker(folder)
            stack.callback(broker.clean_up)
            arrivals = Arrivals(folder, broker, "gw/#")
            stack.callback(arrivals.clean_up)
            trials.append((*case, folder, broker, arrivals))
        with concurrent.futures.ThreadPoolExecutor(len(trials)) as pool:
            lines = list(pool.map(lambda one: measure(lab, *one), trials))
    return Table("Slow cards", (
        "card", "threads", "system", "messages/s", "syncs a message",
        "bytes a message", "median commit, s", "worst commit, s",
        "an alarm's median delay, s", "its worst, s"), lines)
