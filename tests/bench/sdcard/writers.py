# SPDX-License-Identifier: MIT
"""Scenarios in which the firmware's threads write."""
import collections
import json
import math
import signal
import statistics
import subprocess
import time

import card
from cards import Arrivals
from gateway import paced, wait_at_most
from lab import Row

Commit = collections.namedtuple("Commit", "payload begun ended has_failed")
# A message or an answer that takes longer after the writers' end is missing.
GRACE_S = 20


def commits_of(firmware):
    return [Commit(text.encode(), float(begun), float(ended), result != "0")
            for text, begun, ended, result
            in map(str.split, firmware.out().split("\n")[:-1])]


def worst(name, seconds, **bound):
    """None stands for a wait that did not end."""
    waits = [math.inf if one is None else one for one in seconds]
    return Row(f"{name}, worst s", max(waits, default=math.inf),
               f"median {statistics.median(waits or [math.inf]):.2f} s of"
               f" {len(waits)}", **bound)


class Run:
    """Runs the firmware's threads, while the back end sends commands."""

    def __init__(self, gateway, profile, command_rate, *threads):
        alarms = gateway.own(Arrivals(gateway.folder, gateway.broker,
                                      "gw/gw1/evt/alarm"))
        firmware = gateway.firmware(*threads)
        gateway.card.use(profile)
        before, end = gateway.card.state.busy_us, time.time() + gateway.seconds
        firmware.signal(signal.SIGUSR1)
        for _ in paced(command_rate, gateway.seconds):
            gateway.send_command()
        time.sleep(max(0, end - time.time()))
        busy_s = (gateway.card.state.busy_us - before) / 1e6
        self.load = busy_s / gateway.seconds
        self.meanwhile = set(gateway.stored())
        wait_at_most(2, lambda: None not in gateway.answer_times())
        firmware.signal(signal.SIGTERM)
        try:
            firmware.popen.wait(2 * GRACE_S)
        except subprocess.TimeoutExpired:
            firmware.kill()
        self.reconnects = gateway.reconnects()
        self.commits = commits_of(firmware)
        done = [one for one in self.commits if not one.has_failed]
        self.in_time = {one.payload for one in done if one.ended < end}
        self.missing = {one.payload for one in done} - set(gateway.stored())
        self.answers = gateway.answer_times()
        arrived = alarms.times()
        self.alarms = [max(0, arrived.get(one.payload, math.inf) - one.ended)
                       for one in done if one.payload.startswith(b"alarm")]

    def rows(self):
        yield Row("reconnects", self.reconnects, most=0)
        yield Row("committed messages that are missing at the end",
                  len(self.missing), most=0)
        yield Row("failed transactions",
                  sum(one.has_failed for one in self.commits),
                  f"of {len(self.commits)}; the card was {self.load:.0%} busy",
                  most=0)
        yield worst("a transaction",
                    [one.ended - one.begun for one in self.commits])


def sixteen_threads(gateway, writers):
    run = Run(gateway, card.STEADY, 1, 16, writers)
    arrived = len(run.in_time & run.meanwhile)
    yield Row("messages that arrive meanwhile, %",
              100 * arrived / max(1, len(run.in_time)),
              f"{arrived} of {len(run.in_time)}", least=95)
    yield worst("an alarm from its commit", run.alarms, most=0.5)
    yield worst("a command to its answer", run.answers, most=2)
    yield from run.rows()


def stalls(gateway):
    """The poor card manages about 24 commits a second.  The threads make 10,
    and the commands with their replies about 2."""
    run = Run(gateway, card.POOR, 0.7, 4, "own", 400)
    yield Row("stalls", gateway.card.state.stalls)
    yield from run.rows()
    yield Row("commands without an answer", run.answers.count(None), most=0)
    yield worst("a command to its answer", run.answers)
    yield worst("an alarm from its commit", run.alarms)


def example(gateway):
    """Measures the C guide's example, once it has sent its first backlog."""
    def newest():
        return gateway.sql("SELECT max(seq) FROM outbox")[0][0]

    def readings():
        return sum(len(json.loads(payload)["readings"])
                   for payload in gateway.stored())

    def backlog():
        return newest() - earlier - gateway.backend(
            "SELECT count(*) FROM postbag_message")[0][0]

    def committed():
        """The value of each of the example's sensors counts its readings."""
        return gateway.sql("SELECT sum(value) FROM latest")[0][0]

    earlier = newest() or 0
    gateway.card.use(card.STEADY)
    firmware = gateway.connect("example", gateway.programs.example,
                               gateway.ini)
    wait_at_most(GRACE_S, lambda: newest() and backlog() <= 2)
    state = gateway.card.state
    begun, first = time.monotonic(), committed()
    busy_us, written = state.busy_us, state.bytes
    backlogs = [backlog() for _ in paced(2, gateway.seconds)]
    count, seconds = committed() - first, time.monotonic() - begun
    # The last 100 ms of readings may not be committed yet.
    yield Row("readings stored a second", count / seconds,
              f"the card was {(state.busy_us - busy_us) / seconds / 1e6:.0%}"
              f" busy; {(state.bytes - written) / count:.0f} B a reading",
              least=1000 - 150 / seconds)
    third = max(1, len(backlogs) // 3)
    yield Row("growth of the backlog, messages",
              statistics.median(backlogs[-third:])
              - statistics.median(backlogs[:third]),
              f"at most {max(backlogs)} waited", most=1)
    firmware.end()
    yield Row("readings that are missing at the end", committed() - readings(),
              most=0)


# Each has its function, and its default duration in seconds.
SCENARIOS = {
    "threads-own": (lambda gateway: sixteen_threads(gateway, "own"), 60),
    "threads-shared": (lambda gateway: sixteen_threads(gateway, "shared"), 60),
    "example": (example, 60),
    "stalls": (stalls, 600),
}
