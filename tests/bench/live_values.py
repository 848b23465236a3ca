#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measure live values on loopback, with mosquitto.

The firmware comes from this checkout, and is linked with each CMake build.
Exit 1: a reset costs over three readings more than it costs a plain client,
or the rate is less than four times that of --old-build.
"""
import argparse
import contextlib
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from collections.abc import Iterator

import paho.mqtt.client as mqtt

sys.dont_write_bytecode = True
HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / name)
             for name in ("bench/sdcard", "support", "package/cross")]
import faultproxy  # noqa: E402
import rig  # noqa: E402
from programs import LIBRARIES, SYSTEM  # noqa: E402

ROUNDS = 5
READING_S = .5
# The relay waits for a random time of up to twice as long.
RECONNECT_S = .5
FLOOD_S = 2
VALUE_BYTES = (20, 460)


class QuietBroker(rig.Broker):
    """mosquitto without a log line for each packet."""

    def _settings(self, lines: list[str]) -> list[str]:
        return ["allow_anonymous true"]


def link(build: Path, program: str, firmware: str = "values.c") -> str:
    source, = re.findall(r"(?m)^CMAKE_HOME_DIRECTORY:INTERNAL=(.*)",
                         (build / "CMakeCache.txt").read_text("utf-8"))
    subprocess.run(
        ["cc", "-O2", "-pthread", "-o", program, HERE / "firmware" / firmware,
         f"-I{source}/include", *(build / name for name in LIBRARIES),
         *(f"-l{name}" for name in SYSTEM)], check=True)
    return program


@contextlib.contextmanager
def relay(program: str, port: int, gap_s: float, size: int) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder:
        ini, wait_ms = Path(folder, "relay.ini"), int(2000 * RECONNECT_S)
        ini.write_text(
            f"[postbag]\ndb = {folder}/gw.db\nrun_dir = {folder}\n"
            "niceness = 1\n"
            f"reconnect_base_ms = {wait_ms}\nreconnect_cap_ms = {wait_ms}\n"
            f"[mqtt]\nuri = tcp://127.0.0.1:{port}\nclient_id = gw\n", "utf-8")
        process = rig.Process(
            folder, "relay",
            [program, str(ini), str(int(gap_s * 1e6)), str(size)])
        try:
            yield
        finally:
            process.clean_up()


@contextlib.contextmanager
def plain_client(port: int) -> Iterator[None]:
    """Runs a Paho client that publishes the same readings with QoS 0."""
    api = getattr(mqtt, "CallbackAPIVersion", None)
    client = mqtt.Client(*([api.VERSION2] if api else []))
    client.reconnect_delay_set(RECONNECT_S, RECONNECT_S)
    client.connect("127.0.0.1", port)
    client.loop_start()
    must_end = threading.Event()

    def publish() -> None:
        number = 0
        while not must_end.wait(READING_S):
            number += 1
            client.publish("live/plain", str(number))

    thread = threading.Thread(target=publish)
    thread.start()
    try:
        yield
    finally:
        must_end.set()
        thread.join()
        client.disconnect()
        client.loop_stop()


@contextlib.contextmanager
def server() -> Iterator[tuple[rig.Broker, rig.Subscriber]]:
    with tempfile.TemporaryDirectory() as folder, \
            contextlib.ExitStack() as stack:
        broker = rig.Broker(folder)
        stack.callback(broker.clean_up)
        watcher = rig.Subscriber(folder, broker, topic="live/#")
        stack.callback(watcher.clean_up)
        yield broker, watcher


def numbers(watcher: rig.Subscriber, name: str) -> list[int]:
    return [int(message.payload.split()[0]) for message in watcher.messages()
            if message.topic == f"live/{name}"]


def await_more(watcher: rig.Subscriber, name: str, count: int) -> None:
    goal = len(numbers(watcher, name)) + count
    rig.wait_for(lambda: len(numbers(watcher, name)) >= goal, "values arrive")


def lost_in_a_reset(program: str) -> list[int]:
    """Returns the readings that the relay and the plain client each lose."""
    names = ("relay", "plain")
    with server() as (broker, watcher), \
            contextlib.closing(faultproxy.Proxy(broker.port)) as proxy, \
            relay(program, proxy.port, READING_S, 20), \
            plain_client(proxy.port):
        for name in names:
            await_more(watcher, name, 2)
        proxy.cut(reset=True)
        for name in names:
            await_more(watcher, name, 3)
        arrived = [numbers(watcher, name) for name in names]
    return [each[-1] - each[0] + 1 - len(each) for each in arrived]


def report_resets(program: str) -> bool:
    ours, plain = zip(*(lost_in_a_reset(program) for _ in range(ROUNDS)))
    print(f"Readings lost in each reset: {ours}; a plain client's: {plain}")
    return all(a <= b + 3 for a, b in zip(ours, plain))


def rate(program: str, size: int) -> float:
    """Returns how many values of a flood reach a subscriber each second."""
    with tempfile.TemporaryDirectory() as folder, \
            contextlib.ExitStack() as stack:
        broker = QuietBroker(folder)
        stack.callback(broker.clean_up)
        watcher = rig.Process(folder, "watcher", [
            "mosquitto_sub", "-h", "127.0.0.1", "-p", str(broker.port),
            "-t", "live/#", "-F", "."])
        stack.callback(watcher.clean_up)
        stack.enter_context(relay(program, broker.port, 0, size))
        rig.wait_for(watcher.out, "values arrive")
        before, began = watcher.out().count("."), time.monotonic()
        time.sleep(FLOOD_S)
        return (watcher.out().count(".") - before) / (time.monotonic() - began)


def report_rate(programs: list[str], size: int) -> bool:
    rounds = [[rate(each, size) for each in programs] for _ in range(ROUNDS)]
    new, *old = map(statistics.median, zip(*rounds))
    print(f"Values of {size} bytes a second: {new:.0f}",
          *(f"({new / each:.1f} times the old {each:.0f})" for each in old))
    return all(new >= 4 * each for each in old)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("build", type=Path, metavar="BUILD")
    parser.add_argument("--old-build", type=Path, help="of release 0.10.0")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        programs = [link(build, f"{folder}/{name}") for name, build in (
            ("new", args.build), ("old", args.old_build)) if build]
        met = [report_rate(programs, size) for size in VALUE_BYTES]
        return 0 if report_resets(programs[0]) and all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
