# SPDX-License-Identifier: MIT
"""The same work for all: a reading changes the state in SQLite, durably, and
its message reaches the broker with QoS 1.

Each peer is a context that gives the words for bench_work.  Those that come
without a sync are measured as they come, and made to sync.
"""
import contextlib
import functools
import os
import shutil
import types

import links
import recommended
import rig
from lab import BUILD, Broker, Table
from targets import ROOT, run

ATOMIC = "keeps state and message, together"
APART = "keeps what it stored; one may fall between"
LOSES = "loses what waits"
# The chart's heading, its colour and that of the bars.
GROUPS = {ATOMIC: ("A power cut loses no message", "black", "#57606a"),
          APART: ("A power cut may lose one message", "#9a6700", "#e3c88a"),
          LOSES: ("A power cut loses the backlog", "#cf222e", "#f0b4b8")}
TEXTBOOK = "textbook outbox"


def plainly(system):
    return lambda lab, folder: contextlib.nullcontext({"system": system})


@contextlib.contextmanager
def after_setup(_lab, _folder):
    yield {"system": "postbag", **recommended.storage_words()}


@contextlib.contextmanager
def paho(_lab, folder, syncs):
    os.mkdir(f"{folder}/store")
    if syncs:
        run("chattr", "+S", f"{folder}/store")
    yield {"system": "paho", "store": "store"}


@contextlib.contextmanager
def bridge(lab, folder, syncs):
    """Its own PUBACK counts as the delivery.  Made to sync it saves once for all
    that it has read, so the firmware waits for each PUBACK."""
    local = Broker(lab.folder, "bridge", [
        "persistence true", f"persistence_location {folder}/", "log_type error",
        *(("autosave_on_changes true", "autosave_interval 1") * syncs),
        "max_inflight_messages 64",  # with 0 it forwards nothing
        "connection up", f"address 127.0.0.1:{lab.broker.port}",
        "bridge_protocol_version mqttv50", "topic # out 1"])
    try:
        yield {"system": "paho", "uri": local.uri(), "lockstep": int(syncs)}
    finally:
        local.clean_up()


@contextlib.contextmanager
def mqtt_js(lab, _folder, syncs):
    home = f"{BUILD}/node"
    shutil.copytree(f"{ROOT}/tests/bench/node", home, dirs_exist_ok=True)
    if not os.path.exists(f"{home}/node_modules"):
        run("npm", "ci", "--ignore-scripts", cwd=home)
    yield {"system": "child", "child": f"exec node '{home}/publisher.js' "
           f"{lab.broker.uri()} {'sync' * syncs}"}


STORES = (("Paho, file persistence", paho), ("mosquitto bridge", bridge),
          ("MQTT.js, level store", mqtt_js))
PEERS = (
    ("Postbag", ATOMIC, plainly("postbag")),
    ("Postbag, setup's limits and pages", ATOMIC, after_setup),
    (TEXTBOOK, ATOMIC, plainly("textbook")),
    ("INSERT, publish, wait, UPDATE", ATOMIC, plainly("habit")),
    *((f"{name}, made to sync", APART, functools.partial(peer, syncs=True))
      for name, peer in STORES),
    *((name, LOSES, functools.partial(peer, syncs=False))
      for name, peer in STORES))


def live(lab, folder, **words):
    # For all alike: a WAL that has its size.
    lab.work(folder, system="paho", relay=0, puts=0, commits=1000,
             synchronous="OFF", page=words.get("page", 4096))
    return lab.steady(folder, lab.size(1024, 256), **words)


def rate(lab, peer):
    with lab.empty() as folder, peer(lab, folder) as words:
        return live(lab, folder, **words).rate


def device_bytes(lab, peer):
    """In this run a subscriber must get every message, those of the warm-up,
    too."""
    inside, stat = lab.device
    witness = ("mosquitto_sub", *lab.broker.options(), "-t", "gw/#", "-F", "%t",
               "-i", "witness", "-c")
    run(*witness, "-x", "600", "-E")
    with lab.empty(inside) as folder, peer(lab, folder) as words:
        figures = live(lab, folder, **words, **stat)
        run(*witness, "-x", "0", "-W", "60", "-C", str(2 * figures.acks))
    return figures.device_bytes / figures.acks or None


def slow_link(lab, peer):
    """Messages a second and wire bytes each, counted on the link.  The peer
    takes the link for the broker."""
    link = links.Link(lab.broker.port, links.ROUND_TRIP_MS)
    far = types.SimpleNamespace(folder=lab.folder, broker=link)
    with contextlib.closing(link), lab.empty() as folder, \
            peer(far, folder) as words:
        count = 4 if words["system"] == "habit" else lab.size(1024, 256)
        if words["system"] != "child":
            words.setdefault("uri", link.uri())
        lab.work(folder, commits=count, acks=count, **words)
        rig.wait_for(lambda: link.pubacks >= count, "the last PUBACK")
        return link.rate(), link.bytes / link.pubacks


def table(lab):
    """The outboxes are close to each other, and get more rounds."""
    ours, *others = (functools.partial(rate, lab, peer) for _, _, peer in PEERS)
    rates = lab.by_turns(ours, *others[:3], rounds=15) \
        + lab.by_turns(ours, *others[3:], rounds=lab.size(3, 1))[1:]
    return Table(
        "Peers", ("system", "at a power cut it", "messages/s", "/ Postbag",
                  "device bytes a message",
                  f"messages/s at {links.ROUND_TRIP_MS} ms",
                  "wire bytes a message"),
        [(name, durability, *both, device_bytes(lab, peer),
          *slow_link(lab, peer))
         for (name, durability, peer), both in zip(PEERS, rates)])


def plot(lines):
    """As SVG: two bars for each system, grouped by what a power cut does."""
    columns = ((270, 2, "Messages a second (more is better)"),
               (570, 4, "Device bytes each (less is better)"))
    parts, y = [], 32

    def text(x, y, words, style=""):
        parts.append(f'<text x="{x:.0f}" y="{y}"{style}>{words}</text>')

    def bars(line, colour):
        for x, column, _ in columns:
            most = max(other[column] or 1 for other in lines)
            width = 220 * (line[column] or 0) / most
            parts.append(f'<rect x="{x}" y="{y}" height="16" '
                         f'width="{width:.0f}" fill="{colour}"/>')
            text(x + width + 5, y + 13,
                 f"{line[column]:,.0f}" if line[column] else "not measured")

    for x, _, title in columns:
        text(x, 20, title)
    for durability, (heading, ink, colour) in GROUPS.items():
        parts.append(f'<path d="M8 {y}H852" stroke="#8c959f"/>')
        text(8, y + 20, heading, f' font-weight="bold" fill="{ink}"')
        y += 30
        for line in (line for line in lines if line[1] == durability):
            text(20, y + 13, line[0] + " *" * (line[0] == TEXTBOOK))
            bars(line, "#1f6feb" if line[0].startswith("Postbag") else colour)
            y += 24
        y += 6
    text(8, y + 12, "Back to back, each with one state change and 256 bytes. "
         "* The textbook outbox sends nothing until 64 rows wait.")
    return "\n".join([
        '<svg xmlns="http://www.w3.org/2000/svg" width="860" height='
        f'"{y + 24}" font-family="sans-serif" font-size="13">',
        '<rect width="100%" height="100%" fill="white"/>',
        *parts, "</svg>", ""])
