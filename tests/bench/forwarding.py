# SPDX-License-Identifier: MIT
"""[forward] beside a mosquitto bridge, while the upstream broker is away.

A backlog is loaded first.  Then a publisher sends further messages, each after
the PUBACK of the last, and all processes are killed.  Postbag's figures are
the sum of the relay and its local broker; its time runs to the last commit.
"""
import contextlib
import pathlib
import re
import sqlite3
import time

import mqtt5
import rig
from lab import MIB, POSTBAG, Broker, Table
from targets import run

FURTHER = 500
LONGEST_S = 20
PIPELINE = 50


def publish(broker, numbers, window, seconds=float("inf")):
    """Returns how many were acknowledged before the time was over."""
    end, count = time.monotonic() + seconds, 0
    with contextlib.closing(mqtt5.Client(broker.port, "sensor", None)) as c:
        for count, number in enumerate(numbers, 1):
            c.publish("sensors/1", f"reading {number} ".ljust(256, "."))
            while c.unacknowledged and count % window == 0:
                c.read()
            if time.monotonic() > end:
                break
        while c.unacknowledged:
            c.read()
    return count


def total(processes, file, key):
    return sum(int(re.search(
        rf"(?m)^{key}:\s*(\d+)",
        pathlib.Path(f"/proc/{one.pid}/{file}").read_text())[1])
        for one in processes)


def measure(broker, processes, backlog, wait_stored=lambda count: None):
    """Kills the processes.  Returns the messages in all, and the figures."""
    run("sync", "-f", broker.folder)
    written = total(processes, "io", "write_bytes")
    begun = time.monotonic()
    count = publish(broker, range(backlog, backlog + FURTHER), 1, LONGEST_S)
    wait_stored(backlog + count)
    rate = count / (time.monotonic() - begun)
    written = total(processes, "io", "write_bytes") - written
    memory = total(processes, "status", "VmHWM") * 1024 / MIB
    for one in processes:
        one.kill()
    return backlog + count, (count, rate, written / count, memory)


def postbag(stack, folder, backlog):
    local = Broker(folder, "local", ["log_type error"])
    stack.callback(local.clean_up)
    pathlib.Path(folder, "ini").write_text(
        f"[postbag]\ndb = {folder}/db\nrun_dir = none\n"
        f"[mqtt]\nuri = {rig.nowhere()}\n"
        f"[forward all]\nuri = {local.uri()}\nfilter = #\n")
    relay = rig.Process(folder, "relay",
                        [POSTBAG, "relay", "--config", f"{folder}/ini"])
    stack.callback(relay.clean_up)
    relay.wait_err("subscribed to")
    db = stack.enter_context(contextlib.closing(
        sqlite3.connect(f"{folder}/db", timeout=30, isolation_level=None)))

    def wait_stored(count):
        rig.wait_for(lambda: db.execute("SELECT max(seq) >= ? FROM outbox",
                                        (count,)).fetchall()[0][0], "commits")
    first = publish(local, range(min(backlog, 1000)), PIPELINE)
    wait_stored(first)
    columns = "topic, payload, headers, created_ms, boot, mono_ms"
    for _ in range(backlog // first - 1):  # copies are quicker
        db.execute(f"INSERT INTO outbox({columns}) SELECT {columns}"
                   " FROM outbox LIMIT ?", (first,))
    put, figures = measure(local, [local, relay], backlog, wait_stored)
    kept, = db.execute("SELECT count(*) FROM outbox").fetchone()
    return (*figures, put - kept)


def bridge(stack, folder, backlog, syncs):
    """Both have persistence and an unlimited queue.  One saves after each
    change, the other every 30 minutes."""
    def start(*lines):
        broker = Broker(folder, "bridge", [
            "persistence true", f"persistence_location {folder}/",
            "log_type error", *lines, "connection up",
            f"address 127.0.0.1:{rig.refusing_port()}", "topic # out 1"])
        stack.callback(broker.clean_up)
        return broker
    local = start()
    publish(local, range(backlog), PIPELINE)
    if syncs:
        local.end()
        local = start("autosave_on_changes true", "autosave_interval 1")
    put, figures = measure(local, [local], backlog)
    saved = pathlib.Path(folder, "mosquitto.db")
    kept = len(set(re.findall(rb"reading \d+ ", saved.read_bytes()))) \
        if saved.exists() else 0
    return (*figures, put - kept)


def table(lab):
    lines = []
    for backlog in (1000, lab.size(100000, 10000)):
        for name, system, *words in (
                ("Postbag and its local broker", postbag),
                ("mosquitto bridge, made to sync", bridge, True),
                ("mosquitto bridge", bridge, False)):
            with lab.empty() as folder, contextlib.ExitStack() as stack:
                lines.append(
                    (name, backlog, *system(stack, folder, backlog, *words)))
    return Table("Forwarding", (
        "system", "backlog", "messages measured", "messages/s",
        "bytes written a message", "peak RSS, MiB", "lost in a kill"), lines)
