# SPDX-License-Identifier: MIT
"""What the script `backlog` measures at one site."""
import itertools
import os
import statistics
import time
from typing import NamedTuple

import emulator
import ends
import scenarios
import sites

WARM_S = 10  # The windows of TCP and of the relay grow meanwhile.
ALARM_GAP_S = 0.8, 1.8
BILL_SPEED, BILL_MINUTES = 20, 76  # That is five waits for a batch.
CPU_MESSAGES = 20_000
DISTINCT = 10_000  # Payloads repeat after this many, so never within a packet.
RANDOM_SIZE = 2000  # Payloads of this size are random bytes instead of JSON.
# The number of topics, and whether each topic's messages share a key.
SHAPES = {"one topic": (1, False), "one key": (1, True), "50 keys": (50, True),
          "20 topics": (20, False)}


class Path(NamedTuple):
    profile: str
    seconds: int  # of a measurement. Few packets or random losses need more.
    later_kbit: int = 0  # the uplink's rate in the second half
    later_rtt_s: float = 0  # the round trip in the second half


FAST = "8000/8000/0.6/0/1000000"
PATHS = {
    "10 kB/s": Path("80/80/0.6/0/128000", 30),
    "10 kB/s, 1 % loss": Path("80/80/0.6/0.01/128000", 90),
    "100 kB/s": Path("800/800/0.6/0/1000000", 15),
    "1 MB/s": Path(FAST, 15),
    "10 kB/s, near": Path("80/80/0.1/0/128000", 30),
    "shaper": Path("80/80/0.6/0/128000/32768", 30),
    "shaper, near": Path("80/80/0.1/0/128000/32768", 30),
    "1 MB/s, then 10 kB/s": Path(FAST, 30, later_kbit=80),
    "0.2 s, then 0.4 s": Path("200/200/0.2/0/128000", 30, later_rtt_s=0.4),
    "LAN": Path("1000000/1000000/0.001/0/10000000", 0),
}


class Trial(NamedTuple):
    kind: str  # a function of this module
    who: str  # "bridge", or a file: "plain" or "metered"
    path: str
    size: int
    shape: str
    release: str = "new"  # or "old"
    receive_max: int = 0  # 0 is that of our mosquitto.conf
    options: tuple = ()  # pairs that change the file's section [postbag]
    priority: int = 0  # of the backlog

    def __str__(self):
        return ", ".join([
            f"{self.kind}: {self.release} {self.who}".replace(
                "new bridge", "bridge"),
            self.path, f"{self.size} B", self.shape,
            *[f"Receive Maximum {self.receive_max}"] * bool(self.receive_max),
            *[f"priority {self.priority}"] * bool(self.priority),
            *map("=".join, self.options)])

    def seconds(self):
        """The time for which it measures. Without bundles, the receipt window
        needs a minute to grow."""
        is_long = (self.kind == "alarms" or self.who == "plain"
                   or self.size == RANDOM_SIZE)
        return 90 if is_long else PATHS[self.path].seconds

    def most_rate(self):
        """More messages a second than its gateway can send."""
        rate = 125 * emulator.profile(PATHS[self.path].profile).up_kbit
        if self.who == "bridge" or self.size == RANDOM_SIZE:
            return rate / self.size
        if self.who == "plain" or self.release == "old":
            return min(500, rate / 30)  # `bulk_rate` limits these files.
        return min(8000, rate / (16 + self.size / 5))


def messages(site, trial, count):
    topics, has_keys = SHAPES[trial.shape]
    names = [f"sensor-{number:02}" for number in range(topics)]
    payloads = (site.dice.randbytes(trial.size) if trial.size == RANDOM_SIZE
                else sites.reading(site.dice, trial.size)
                for _ in range(DISTINCT))
    return [sites.Message(f"gw/7/data/{name}", payload,
                          name if has_keys else None, trial.priority)
            for _, name, payload in zip(range(int(count)),
                                        itertools.cycle(names),
                                        itertools.cycle(payloads))]


def prepare(stack, lab, name, trial, args):
    """Returns a site whose gateway has its backlog, but has not started."""
    is_bill = trial.kind == "bill"
    site = stack.enter_context((
        sites.BridgeSite if trial.who == "bridge" else sites.RelaySite)(
            lab, name, PATHS[trial.path].profile, args.seed, has_tls=is_bill,
            speed=BILL_SPEED if is_bill else 1))
    if trial.who == "bridge":
        site.prepare(trial.size)
    else:
        is_changed = (trial.release, trial.who) == ("new", "metered")
        site.prepare(lab.releases[trial.release], trial.who == "metered",
                     dict([*args.option * is_changed, *trial.options]),
                     trial.receive_max)
    if not is_bill:
        site.put(messages(site, trial, 1.1 * CPU_MESSAGES
                          if trial.kind == "cpu" else
                          trial.most_rate() * (WARM_S + trial.seconds())))
    return site


def rate(site, begin, end):
    """Messages a second from the first arrival after `begin` until the last
    one before `end`. Thus the size of a batch causes no error. A gateway that
    stalls at either end is charged for the whole time."""
    found = [each for each in site.arrivals() if begin <= each[0] <= end]
    if not found or found[-1][0] - found[0][0] < 0.75 * (end - begin):
        return sum(count for _, count in found) / (end - begin)
    return sum(count for _, count in found[1:]) / (found[-1][0] - found[0][0])


def drain(site, trial):
    time.sleep(WARM_S)
    is_relay = trial.who != "bridge"
    begin, sent = time.time(), site.link.up.billed
    cpu_s = is_relay and sites.cpu_s(site.relay)
    time.sleep(trial.seconds())
    end, sent = time.time(), site.link.up.billed - sent
    cpu_s = is_relay and sites.cpu_s(site.relay) - cpu_s
    figures = {"messages/s": rate(site, begin, end),
               "use of the link": sent / (end - begin) / site.link.up.rate}
    count = max(1, figures["messages/s"] * (end - begin))
    figures["bytes each"] = sent / count
    return figures | {"relay's µs each": 1e6 * cpu_s / count} if is_relay \
        else figures


def alarms(site, trial):
    """Times alarms from the put until the broker forwards them."""
    link, path, sent, delays = site.link, PATHS[trial.path], [], []

    def take(data):
        delays.extend(time.time() - sent[int(name)]
                      for name in ends.names(data))
    ends.Client(link.server, "gw/7/alarm", take)
    time.sleep(WARM_S)
    begin = time.time()
    while time.time() < begin + trial.seconds():
        is_later = time.time() > begin + trial.seconds() / 2
        if is_later and path.later_kbit:
            link.up.rate = path.later_kbit * 125
        if is_later and path.later_rtt_s:
            link.shape = link.shape._replace(rtt_s=path.later_rtt_s)
        sent.append(time.time())
        site.put([sites.Message("gw/7/alarm", ends.payload(len(sent) - 1, 65),
                                priority=3)])
        time.sleep(site.dice.uniform(*ALARM_GAP_S))
    end = time.time()
    if not ends.wait_for(lambda: len(delays) >= len(sent), 120):
        raise TimeoutError("an alarm has not arrived")
    return {"messages/s": rate(site, begin, end),
            "median s": statistics.median(delays),
            "p95 s": scenarios.percentile_95(delays), "worst s": max(delays)}


def bill(site, trial):
    """Each minute, all topics get a reading together. The bytes count from one
    delivery to another, so that no batch counts in part."""
    topics, _ = SHAPES[trial.shape]
    time.sleep(WARM_S)
    begin, marks, count = time.time(), [], 0
    connections = len(site.link.flows)
    for minute in range(1, BILL_MINUTES + 1):
        site.put(messages(site, trial, topics))
        time.sleep(max(0, begin + minute * 60 / BILL_SPEED - time.time()))
        billed, before, count = site.link.billed(), count, site.count()
        if count > before:
            marks.append((count / topics, billed))
    assert count >= topics * (BILL_MINUTES - 16), f"only {count} have arrived"
    assert len(site.link.flows) == connections, "the gateway has reconnected"
    minutes, billed = (last - first
                       for first, last in zip(marks[0], marks[-1]))
    return {"MB a month": billed / minutes * 30 * 24 * 60 / 1e6}


def cpu(site, _trial):
    """The link and the relay's limits are so wide that the worker is busy."""
    def mark(count):
        if not ends.wait_for(lambda: site.count() >= count, 300, 0.5):
            raise TimeoutError("the backlog has not arrived")
    cpu_s = sites.cpu_s(site.worker)
    before = site.count()
    mark(CPU_MESSAGES)
    return {"worker's µs each": 1e6 * (sites.cpu_s(site.worker) - cpu_s)
            / (site.count() - before)}


def measure(site, trial):
    site.start()
    figures = globals()[trial.kind](site, trial)
    site.check()
    return figures | {"load": os.getloadavg()[0]}
