#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measure live values on loopback, with mosquitto.

COMMAND is the test program test_live_command.
Exit 1: a reset costs over three readings more than it costs a plain client.
"""
import argparse
import contextlib
import os
import sys
import tempfile
import threading
from pathlib import Path
from typing import Iterator

import paho.mqtt.client as mqtt

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
import faultproxy  # noqa: E402
import rig  # noqa: E402

ROUNDS = 5
READING_S = .5
# The relay waits for a random time of up to twice as long.
RECONNECT_S = .5


@contextlib.contextmanager
def relay(command: str, port: int, values: str) -> Iterator[None]:
    """Runs a relay that publishes `values`, as value_feed.c describes them."""
    with tempfile.TemporaryDirectory() as folder:
        ini, wait_ms = Path(folder, "relay.ini"), int(2000 * RECONNECT_S)
        ini.write_text(
            f"[postbag]\ndb = {folder}/gw.db\nrun_dir = {folder}\n"
            f"reconnect_base_ms = {wait_ms}\nreconnect_cap_ms = {wait_ms}\n"
            f"[mqtt]\nuri = tcp://127.0.0.1:{port}\nclient_id = gw\n", "utf-8")
        process = rig.Process(
            folder, "relay", [command, "relay", "--config", str(ini)],
            {"POSTBAG_TEST_VALUES": values})
        try:
            yield
        finally:
            process.end()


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
            client.publish("live/plain", f"0 {number} ")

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
    return [int(message.payload.split()[1]) for message in watcher.messages()
            if message.topic == f"live/{name}"]


def await_more(watcher: rig.Subscriber, name: str, count: int) -> None:
    goal = len(numbers(watcher, name)) + count
    rig.wait_for(lambda: len(numbers(watcher, name)) >= goal, "values arrive")


def lost_in_a_reset(command: str) -> list[int]:
    """Returns the readings that the relay and the plain client each lose."""
    names = ("relay", "plain")
    values = f"{int(READING_S * 1e6)} 20 live/relay"
    with server() as (broker, watcher), \
            contextlib.closing(faultproxy.Proxy(broker.port)) as proxy, \
            relay(command, proxy.port, values), plain_client(proxy.port):
        for name in names:
            await_more(watcher, name, 2)
        proxy.cut(reset=True)
        for name in names:
            await_more(watcher, name, 3)
        arrived = [numbers(watcher, name) for name in names]
    return [each[-1] - each[0] + 1 - len(each) for each in arrived]


def report_resets(command: str) -> bool:
    ours, plain = zip(*(lost_in_a_reset(command) for _ in range(ROUNDS)))
    print(f"Readings lost in each reset: {ours}; a plain client's: {plain}")
    return all(a <= b + 3 for a, b in zip(ours, plain))


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("command", type=os.path.abspath, metavar="COMMAND")
    args = parser.parse_args()
    return 0 if report_resets(args.command) else 1


if __name__ == "__main__":
    sys.exit(main())
