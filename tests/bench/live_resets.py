#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Count the live values that are lost with a reset every 10 to 25 s.

Each build and a plain Paho client with QoS 0 publish the same values through
one proxy to mosquitto.  All keep their default delays for a reconnect.
Exit 1: BUILD loses over five percentage points more than the plain client.
"""
import argparse
import contextlib
import itertools
import random
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import NamedTuple
from collections.abc import Iterator

import paho.mqtt.client as mqtt

sys.dont_write_bytecode = True
from live_values import faultproxy, link, rig, server  # noqa: E402

MARGIN = 5


class Feed(NamedTuple):
    topics: int
    burst: int
    gap_ms: int


FEEDS = Feed(12, 1, 500), Feed(300, 300, 10000), Feed(10**6, 1, 500)


@contextlib.contextmanager
def firmware(program: str, port: int, name: str, feed: Feed) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder:
        ini = Path(folder, "relay.ini")
        ini.write_text(
            f"[postbag]\ndb = {folder}/gw.db\nrun_dir = {folder}\n"
            f"[mqtt]\nuri = tcp://127.0.0.1:{port}\nclient_id = {name}\n",
            "utf-8")
        process = rig.Process(folder, "relay", [
            program, str(ini), f"live/{name}", *map(str, feed)])
        try:
            yield
        finally:
            process.clean_up()


@contextlib.contextmanager
def plain_client(port: int, name: str, feed: Feed) -> Iterator[None]:
    api = getattr(mqtt, "CallbackAPIVersion", None)
    client = mqtt.Client(*([api.VERSION2] if api else []))
    client.connect("127.0.0.1", port)
    client.loop_start()
    must_end = threading.Event()

    def publish() -> None:
        counter = itertools.count()
        while not must_end.wait(feed.gap_ms / 1000):
            for number in itertools.islice(counter, feed.burst):
                client.publish(f"live/{name}/{number % feed.topics}", number)

    thread = threading.Thread(target=publish)
    thread.start()
    try:
        yield
    finally:
        must_end.set()
        thread.join()
        client.disconnect()
        client.loop_stop()


def reset_for(proxy: faultproxy.Proxy, seconds: int, seed: int) -> None:
    dice, end = random.Random(seed), time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(dice.uniform(10, 25))
        proxy.cut(reset=True)
    time.sleep(10)


def measure(programs: dict[str, str], seconds: int,
            seed: int) -> dict[Feed, dict[str, float]]:
    """Returns the percentage of each feed that each sender has lost."""
    with server() as (broker, watcher), contextlib.ExitStack() as stack:
        proxy = stack.enter_context(
            contextlib.closing(faultproxy.Proxy(broker.port)))
        for feed in FEEDS:
            stack.enter_context(
                plain_client(proxy.port, f"plain{feed.topics}", feed))
            for name, program in programs.items():
                stack.enter_context(firmware(
                    program, proxy.port, f"{name}{feed.topics}", feed))
        reset_for(proxy, seconds, seed)
        arrived = {(message.topic.split("/")[1], int(message.payload))
                   for message in watcher.messages()}

    def loss(name: str, feed: Feed) -> float:
        count = 1000 * seconds // feed.gap_ms * feed.burst
        return 100 * sum((f"{name}{feed.topics}", number) not in arrived
                         for number in range(count)) / count

    return {feed: {name: loss(name, feed) for name in (*programs, "plain")}
            for feed in FEEDS}


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("build", type=Path, metavar="BUILD")
    parser.add_argument("--old-build", type=Path, help="of another release")
    parser.add_argument("--seconds", type=int, default=600)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        losses = measure(
            {name: link(build, f"{folder}/{name}", "rounds.c")
             for name, build in (("new", args.build), ("old", args.old_build))
             if build}, args.seconds, args.seed)
    for feed, lost in losses.items():
        print(f"{feed.topics} topics, {feed.burst} every {feed.gap_ms} ms:",
              ", ".join(f"{name} loses {share:.1f} %"
                        for name, share in lost.items()))
    return int(any(lost["new"] > lost["plain"] + MARGIN
                   for lost in losses.values()))


if __name__ == "__main__":
    sys.exit(main())
