# SPDX-License-Identifier: MIT
"""Rates and latencies, each against a bare rival, by turns."""
import contextlib
import os
import pathlib
import re
import signal
import sqlite3
import statistics
import time

import peers
import recommended
import rig
from lab import KIB, POSTBAG, WORK, Row

MESSAGES = 8000


def durable_rate(lab, system):
    with lab.empty() as folder:
        return peers.live(lab, folder, system=system).rate


def cpu_in_ram(lab, system, **words):
    with lab.empty("/dev/shm") as folder:
        figures = lab.steady(folder, 2048, system=system, synchronous="NORMAL",
                             **words)
    return figures.cpu_us / figures.acks


def against_textbook(lab):
    def row(name, trial, unit, words=None, **bound):
        (theirs, _), (ours, ratio) = lab.by_turns(
            lambda: trial(lab, "textbook"),
            lambda: trial(lab, "postbag", **words or {}), rounds=15)
        return Row(f"{name} / the textbook outbox", ratio,
                   f"{ours:.0f} / {theirs:.0f} {unit}", **bound)

    yield row("rate with state and FULL", durable_rate, "a second", least=1)
    yield row("CPU a message in RAM with NORMAL", cpu_in_ram, "us", most=1.15)
    yield row("the same with setup's limits and pages", cpu_in_ram, "us",
              recommended.storage_words())


def drain_rates(lab):
    count = lab.size(MESSAGES, MESSAGES // 2)

    def row(name, shape=None, chained=0, least=None, **both):
        (bare, _), (rate, ratio) = lab.by_turns(
            lambda: lab.fresh(system="flood", acks=count, chained=chained,
                              **shape or {}, **both).rate,
            lambda: lab.drain(count, shape, **both).rate,
            rounds=15 if least else 9)
        return Row(f"drain / bare Paho, {name}", ratio,
                   f"{rate:.0f} / {bare:.0f} a second", least=least)

    yield row("no keys", least=0.9)
    yield row("256 keys", {"keys": 256}, least=0.9)
    yield row("which sends within its callbacks", chained=1, least=0.9)
    yield row("both on one CPU", program=(
        "taskset", "-c", str(min(os.sched_getaffinity(0))), WORK))


def backlogs(lab):
    most = lab.size(5, 1)
    with lab.backlog(most * 1000000) as large, lab.backlog(1000) as small:
        def thousand(folder):
            lab.fill(folder, 1000)
            return lab.work(folder, acks=1000).rate
        (few, _), (many, ratio) = lab.by_turns(
            lambda: thousand(small), lambda: thousand(large), rounds=101)
    yield Row(f"drain, backlog {most} M / 1 k", ratio,
              f"{many:.0f} / {few:.0f} a second", least=0.95)
    with lab.backlog(1000000) as folder:
        def first_put():
            figures = lab.work(folder, system="stepped", offline=1, commits=1)
            return (figures.open_ns + figures.ns) / 1e6
        (took, _), = lab.by_turns(first_put)
        large = lab.work(folder, acks=MESSAGES).rss
    yield Row("open + first put, backlog 1 M, ms", took, most=100)
    yield Row("RSS, backlog 1 M less 1 k, KiB",
              (large - lab.drain(1000).rss) / KIB, f"{large // KIB} KiB",
              most=1023)


def commit_p99(lab):
    """A firmware that commits all the time."""
    pubacks = []  # a relay that starves would score well

    def p99(folder, of="commit", **words):
        def trial():
            figures = lab.work(folder, commits=lab.size(1000, 500), **words)
            if words.get("relay", 1):
                pubacks.append(figures.rate)
            return figures[f"{of}_p99_ns"] / 1000
        return trial

    def floor(relay):
        with lab.backlog(20000, system="floor") as log:
            return p99(log, system="floor", relay=relay)()

    def row(name, alone, beside, **bound):
        pubacks.clear()
        (quiet, _), (busy, ratio) = lab.by_turns(alone, beside)
        return Row(name, ratio, f"{busy:.0f} / {quiet:.0f} us, "
                   f"{statistics.median(pubacks):.0f} PUBACKs a second", **bound)

    with lab.backlog(1000000) as ours:
        yield row("commit p99, relay at full speed / no relay",
                  p99(ours, relay=0), p99(ours))
        yield row("commit p99, relay at full speed / the floor at full speed",
                  lambda: floor(1), p99(ours))
        yield row("p99 of its BEGIN alone / commit p99, no relay",
                  p99(ours, relay=0), p99(ours, "begin"))
        yield row("commit p99, bulk_rate 100 / no relay",
                  p99(ours, relay=0), p99(ours, bulk_rate=100))
        yield row("the same of state alone beside bare Paho",
                  p99(ours, relay=0, puts=0), p99(ours, system="flood"))
    yield row("the same of the floor", lambda: floor(0), lambda: floor(1))


def latency(lab):
    def p50(**words):
        return lambda: lab.fresh(commits=200, lockstep=1, pause_us=1000,
                                 **words).puback_p50_ns / 1000
    (bare, _), (near, near_ratio), (far, far_ratio), (least, least_ratio) = \
        lab.by_turns(p50(system="paho"), p50(), p50(processes=1),
                     p50(system="floor"), rounds=25)
    yield Row("commit to PUBACK p50 / bare Paho", near_ratio,
              f"{near:.0f} / {bare:.0f} us")
    yield Row("commit to PUBACK p50, us", near, most=1000)
    yield Row("the same of the floor", least_ratio, f"{least:.0f} us")
    yield Row("the same from another process", far_ratio,
              f"{far:.0f} us, with the relay's fsync")


def wake_ups(pid):
    """So far: of the engine's thread, of the others."""
    counts = [0, 0]
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        status = (task / "status").read_text()
        counts["postbag-relay" not in status] += int(
            re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", status)[1])
    return counts


def system_calls(folder, pid, seconds):
    strace = rig.Process(folder, "strace", ["strace", "-fc", "-p", str(pid)])
    strace.wait_err("attached")
    time.sleep(seconds)
    strace.signal(signal.SIGINT)
    strace.popen.wait()
    return int(strace.err().splitlines()[-1].split()[3])


@contextlib.contextmanager
def relay_process(lab, folder):
    """`postbag relay` on that folder's database, and a connection to it."""
    pathlib.Path(folder, "ini").write_text(
        f"[postbag]\ndb = {folder}/db\nrun_dir = {folder}\n"
        f"[mqtt]\nuri = {lab.broker.uri()}\nclient_id = idle\n")
    with contextlib.ExitStack() as stack:
        relay = rig.Process(folder, "relay",
                            [POSTBAG, "relay", "--config", f"{folder}/ini"])
        stack.callback(relay.clean_up)
        db = sqlite3.connect(f"{folder}/db", isolation_level=None)
        stack.callback(db.close)
        yield relay, db


def idle(lab):
    seconds = lab.size(15, 5)
    with lab.backlog(1000) as folder, \
            relay_process(lab, folder) as (relay, db):
        def counts():
            return [*wake_ups(relay.pid),
                    db.execute("PRAGMA data_version").fetchone()[0]]
        rig.wait_for(lambda: db.execute(
            "SELECT 1 FROM outbox_cursor WHERE acked = 1000").fetchall(),
            "all is delivered")
        time.sleep(2)  # for the purge and the live state
        before = counts()
        time.sleep(seconds)
        ours, others, commits = (a - b for a, b in zip(counts(), before))
        calls = system_calls(folder, relay.pid, seconds)
    yield Row("idle: wake-ups of the engine a second", ours / seconds,
              f"Paho's threads: {others / seconds:.1f}", most=1)
    yield Row("idle: commits", commits, most=0)
    yield Row("idle: system calls an hour", calls * 3600 / seconds,
              "of all threads")


def rows(lab):
    for part in (against_textbook, drain_rates, backlogs, commit_p99, latency,
                 idle):
        yield from part(lab)
