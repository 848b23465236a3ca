# SPDX-License-Identifier: MIT
"""How the figures change with the work, the link, the storage and the options.

Each line is one run: for the shape of a curve, not for its third digit.
"""
import contextlib
import os
import time

import faultproxy
import rig
from counted import OFFLINE
from lab import KIB, MIB, POSTBAG, Table
from targets import run


def at_backlog(lab, rows):
    with lab.backlog(rows) as folder:
        begun = time.monotonic()
        run(POSTBAG, "status", f"{folder}/db")
        status_ms = (time.monotonic() - begun) * 1000
        put = lab.work(folder, commits=512, **OFFLINE)
        drain = lab.work(folder, system="stepped", acks=rows + 512)
        return (rows, put.open_ns / 1e6, status_ms, put.bytes / 512,
                put.commit_p50_ns / 1000, drain.cpu_us / drain.acks,
                drain.bytes / drain.acks, drain.rss / KIB,
                os.path.getsize(f"{folder}/db") / MIB)


def growth(lab):
    sizes = (1000, 10000, 100000, *lab.size((1000000, 5000000), ()))
    return Table(
        "Backlog, drained to its end without a network",
        ("rows", "open ms", "status ms", "put B", "commit us",
         "fetch + ack + purge us", "their B", "RSS KiB", "file afterwards MiB"),
        [at_backlog(lab, rows) for rows in sizes])


def wear_of(lab, name, value):
    puts = value if name == "puts" else 1
    commits = lab.size(1536, 512) // (4 if puts > 10 else 1)
    life = lab.worn(commits, system="stepped", **{name: value})
    return (f"{name} {value}", life.bytes / life.acks,
            life.device_bytes / life.acks or None, life.syncs / life.acks)


def wear(lab):
    changes = {"payload": (256, 64, 1024, 4096, 65536),
               "page": (1024, 512, 2048, 8192), "puts": (10, 100),
               "ack_batch": (1, 16, 256), "ack_delay_ms": (5,),
               "checkpoint_frames": (100, 500, 900), "keep_s": (86400,)}
    return Table(
        "A message from put to purge, with its state; one thing changed",
        ("change", "file B", "device B", "fsyncs"),
        [wear_of(lab, name, value) for name, values in changes.items()
         for value in lab.size(values, values[:1])])


def payloads(lab):
    def line(size):
        rows = lab.size(10000, 2500) // (10 if size > 4096 else 1)
        ours = lab.drain(rows, {"payload": size})
        bare = lab.fresh(system="flood", acks=rows, payload=size)
        return size, ours.rate, ours.rate * size / MIB, ours.rate / bare.rate
    return Table("Drain by payload; bare Paho has no window_bytes",
                 ("bytes", "messages/s", "MiB/s", "/ bare Paho"),
                 [line(size) for size in (64, 1024, 4096, 65536)])


CONTENTION = ("commits/s", "commit p50 us", "commit p99 us", "PUBACKs/s",
              "longest without one, ms")


def contention(figures):
    return (figures.commits * 1e9 / figures.ns, figures.commit_p50_ns / 1000,
            figures.commit_p99_ns / 1000, figures.rate,
            figures.longest_gap_ns / 1e6 if figures.acks else None)


def writers(lab):
    with lab.backlog(1000000) as folder:
        return Table(
            "Writers that commit back to back while the relay drains",
            ("writers", *CONTENTION),
            [(f"{count} in {kind}", *contention(lab.work(
                folder, writers=count, commits=2000 // count, processes=apart)))
             for apart, kind in enumerate(("threads", "processes"))
             for count in lab.size((1, 2, 4, 8), (1, 8))])


@contextlib.contextmanager
def busy_cpus(folder):
    with contextlib.ExitStack() as stack:
        for _ in range(os.cpu_count()):
            stack.callback(rig.Process(
                folder, "busy", ["sh", "-c", "while :; do :; done"]).clean_up)
        yield


def hard_days(lab):
    with lab.backlog(1000000) as folder:
        def lines(name, **words):
            return [(f"{name}, {relay}", *contention(lab.work(
                folder, commits=lab.size(400, 100), pause_us=5000, **words,
                **how))) for relay, how in (
                    ("no relay", {"relay": 0}),
                    ("bulk_rate 100", {"bulk_rate": 100}), ("full drain", {}))]
        found = lines("slow flash", flash=1)
        with busy_cpus(folder):
            found += lines("all CPUs busy")
    return Table("A writer that pauses 5 ms; slow flash is emulated: 3 ms a"
                 " sync, 10 MB/s", ("day", *CONTENTION), found)


def links(lab):
    def line(round_trip_ms, window):
        limit = window * 1000 / round_trip_ms
        faults = faultproxy.Faults(delay_ms=round_trip_ms / 2)
        with contextlib.closing(faultproxy.Proxy(
                lab.broker.port, faults, framed=False)) as proxy:
            rate = lab.drain(20000, uri=proxy.uri(), window=window,
                             window_bytes=window * KIB,
                             acks=(window - 1) * lab.size(10, 3)).rate
        return round_trip_ms, window, rate, rate / limit
    return Table("Slow links",
                 ("round trip ms", "window", "messages/s", "/ (window / trip)"),
                 [line(20, 64), line(100, 16), line(100, 64), line(100, 256),
                  line(600, 64)])


def commands(lab):
    count = lab.size(3000, 500)
    broker = (*lab.broker.options(), "-t", "commands")
    run("mosquitto_sub", *broker, "-i", "bench-in", "-c", "-x", "600", "-E")
    run("mosquitto_pub", *broker, "-l",
        input="".join(f'{{"specversion":"1.0","source":"s","id":"{i}"}}\n'
                      for i in range(count)))
    done = lab.fresh(commands=1, acks=count)
    return Table("Commands in, stored and handled",
                 ("commands/s", "file B", "fsyncs"),
                 [(done.rate, done.bytes / done.acks, done.syncs / done.acks)])


def memory(lab):
    def line(count):
        done = lab.drain(1000000, acks=count)
        return count, done.heap / KIB, done.rss / KIB
    return Table("Memory of a relay with Paho",
                 ("after messages", "heap KiB", "most RSS KiB"),
                 [line(10000), line(lab.size(990000, 30000))])


def tables(lab):
    for part in (growth, wear, payloads, writers, hard_days, links, commands,
                 memory):
        yield part(lab)
