# SPDX-License-Identifier: MIT
"""Bytes, syncs, instructions, memory: the same however busy the machine is."""
import pathlib
import re
import statistics
import time

import recommended
import rig
import sizes
import timed
from lab import KIB, WORK, Row
from targets import NAMED, ROOT, run

COMMITS = 2048
LONE_S = 2.5  # until a message is sent, saved and in the live state
OFFLINE = {"system": "stepped", "offline": 1}


def offline(lab, **words):
    """Commits, with the relay's checkpoints and nothing else of it."""
    with lab.empty() as folder:
        return lab.steady(folder, COMMITS, **OFFLINE, **words)


def put_bytes(name, alone, both, **bound):
    return Row(f"file bytes, state + put / state alone, {name}",
               both.bytes / alone.bytes,
               f"{both.bytes // COMMITS} B / {alone.bytes // COMMITS} B",
               **bound)


def of_a_put(lab):
    alone, both = offline(lab, puts=0), offline(lab)
    yield Row("fsyncs of a commit, with / without a put",
              both.syncs / alone.syncs,
              f"{both.syncs / COMMITS:.3f} / {alone.syncs / COMMITS:.3f},"
              " checkpoints included", most=1.02)
    yield put_bytes("page 4096", alone, both, most=2.3)
    yield put_bytes("page 1024", offline(lab, puts=0, page=1024),
                    offline(lab, page=1024), most=3.2)
    yield Row("allocations in a put", both.put_allocations / COMMITS,
              "all of them SQLite's")
    with lab.backlog(1000000) as folder:
        late = lab.steady(folder, COMMITS, **OFFLINE)
    yield Row("put bytes, backlog 1 M / empty", late.bytes / both.bytes,
              f"{late.bytes // COMMITS} B", least=0.99, most=1.01)


def of_a_delivery(lab):
    kept = lab.drain(20000, system="stepped", keep_rows=1000000)
    yield Row("bytes to settle a message, batch 64, purge apart",
              kept.bytes / kept.acks, most=80)
    purged = lab.drain(20000, system="stepped")
    yield Row("bytes to settle and purge a message", purged.bytes / purged.acks)
    for page in (4096, 1024):
        ours, least, theirs = (
            lab.worn(COMMITS, system=system, page=page).device_bytes // COMMITS
            for system in ("stepped", "floor", "textbook"))
        yield Row(f"device bytes, put to purge / the floor, page {page}",
                  ours / least if least else None,
                  f"{ours} B / {least} B; textbook {theirs} B", most=1.1,
                  own=ours)


def trace(lab, folder, **words):
    """The system calls of all threads, with the paths of their descriptors."""
    lab.work(folder, program=("strace", "-fqy", "-s0", "-o", "trace", WORK),
             **words)
    return pathlib.Path(folder, "trace").read_text()


def asks_for_wal_times(call):
    if re.search(r" statx\(.*-wal", call):
        return bool(re.search(r"TIME|BASIC|ALL", call.split("{")[0]))
    return bool(re.search(r" \w*stat(at)?(64)?\(.*-wal", call))


def system_calls(lab):
    with lab.empty() as folder:
        commits = trace(lab, folder, relay=0, commits=200).split(" fdatasync(")
    # The room is measured by the clock, so its statfs is left out.
    yield Row("system calls of the writer for a commit", statistics.median(
        len(re.findall(r"(?m)^\d+ +(?!statfs)\w+\(", one)) for one in commits))

    # On a small disk, whose budget needs the WAL's size.
    def times(commits):
        with lab.empty(lab.device[0]) as folder:
            return sum(map(asks_for_wal_times, trace(
                lab, folder, system="stepped", commits=commits,
                acks=commits).splitlines()))
    yield Row("requests for the WAL's times, put to purge",
              (times(640) - times(128)) / 512,
              "each can add a device write, depending on kernel and timing",
              most=0)


def lone_message(lab):
    """By plain SQL from another process, less the wake-ups of an idle relay.
    In RAM, because the relay polls for as long as the writer syncs."""
    put = "INSERT INTO outbox(topic, payload) VALUES ('t', 'x')"

    def wake_ups(sql):
        before = timed.wake_ups(relay.pid)
        db.execute(sql)
        time.sleep(LONE_S)
        return [a - b for a, b in zip(timed.wake_ups(relay.pid), before)]

    with lab.empty("/dev/shm") as folder:
        lab.fill(folder, 250)
        with timed.relay_process(lab, folder) as (relay, db):
            rig.wait_for(lambda: db.execute(
                "SELECT 1 FROM outbox_cursor WHERE acked = 250").fetchall(),
                "all is delivered")
            time.sleep(LONE_S)
            rounds = [(wake_ups("SELECT 1"), wake_ups(put)) for _ in range(3)]
    engine, others = (
        statistics.median(busy[i] - idle[i] for idle, busy in rounds)
        for i in (0, 1))
    # The count varies by more than 5 %, so the budget takes 12 at least.
    yield Row("wake-ups of the relay for a lone message", engine + others,
              f"{engine} of them the engine's", most=15,
              own=max(engine + others, 12))


def instructions(lab, folder, work=WORK, **words):
    """{function: what it and all that it calls has executed}"""
    lab.work(folder, program=("valgrind", "--tool=callgrind",
                              "--callgrind-out-file=calls", work), **words)
    text = run("callgrind_annotate", "--inclusive=yes", "--threshold=100",
               "--auto=no", "calls", cwd=folder).replace(",", "")
    return {name: int(count) for count, name in reversed(
        re.findall(r"(?m)^ *(\d+) .*:(postbag_\w+) ", text))}


def hot_paths(lab):
    with lab.empty() as folder:
        put = instructions(lab, folder, commits=512, **OFFLINE)
    for name in ("put", "commit", "step"):
        yield Row(f"instructions of postbag_{name}, one put each",
                  put[f"postbag_{name}"] / 512)

    def per_put(**words):
        with lab.empty() as folder:
            return instructions(lab, folder, commits=512, **OFFLINE,
                                **words)["postbag_put"] / 512
    words = recommended.storage_words()
    limited, unlimited = per_put(**words), per_put(page=words["page"])
    yield Row("instructions of postbag_put, with setup's limits and pages",
              limited, f"{limited / unlimited:.3f} times those without limits",
              most=1.25 * unlimited)
    with lab.backlog(4000) as folder:
        drain = instructions(lab, folder, system="stepped", acks=4000)
    for name, parts in (("fetch and send", ("dispatch_step",)),
                        ("settle", ("sender_settle", "sender_save")),
                        ("purge", ("purge",))):
        yield Row(f"instructions to {name}, for each message",
                  sum(drain[f"postbag__{part}"] for part in parts) / 4000)


def against_old_build(lab):
    """That build needs its own bench_work."""
    if not lab.old_build:
        return
    works = WORK, pathlib.Path(lab.old_build, "bin/bench_work").resolve()
    words = {"commits": 512, **OFFLINE, **recommended.storage_words()}
    with lab.empty() as one, lab.empty() as other:
        new, old = (instructions(lab, folder, work, **words)
                    for folder, work in zip((one, other), works))
    for name, parts in (("a put", ["put"]),
                        ("a transaction", ["begin", "put", "commit"]),
                        ("a step", ["step"])):
        ours, theirs = (sum(counts[f"postbag_{part}"] for part in parts) // 512
                        for counts in (new, old))
        yield Row(f"instructions of {name} / the old build", ours / theirs,
                  f"{ours} / {theirs}", most=1.03, is_report=True)


def text(name, target, *files):
    sections = re.findall(r"(?m)^\.(text|rodata)\S* +(\d+)",
                          run(target.tool("size"), "-A", *files))
    code, constants = (sum(int(size) for kind, size in sections if kind == of)
                       for of in ("text", "rodata"))
    return Row(name, (code + constants) / KIB,
               f"code {code // KIB}, SQL and other constants {constants // KIB}")


def on_armhf(lab):
    target, = NAMED["armhf"]
    target.build("bench")
    ours = text("library text, -Os, armhf, KiB", target, *target.libraries())
    yield ours
    least = text("SQLite", target, f"{ROOT}/build/sysroot/armhf/usr/lib/"
                 "arm-linux-gnueabihf/libsqlite3.so.0").value
    yield Row("library text / SQLite's, armhf", ours.value / least,
              f"SQLite: {least:.0f} KiB", is_report=True)
    yield from sizes.rows(target)
    life = {"system": "stepped", "commits": 768, "acks": 768}
    yield Row("heap of engine + writer with SQLite, armhf, KiB",
              lab.fresh(program=target.program("bench_work"), **life).heap / KIB,
              most=1024)
    yield Row("the same on this machine, KiB", lab.fresh(**life).heap / KIB)


def rows(lab):
    for part in (of_a_put, of_a_delivery, system_calls, lone_message,
                 hot_paths, against_old_build, on_armhf):
        yield from part(lab)
