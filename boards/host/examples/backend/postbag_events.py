# SPDX-License-Identifier: MIT
"""The MQTT side of the Python consumers, for MQTT 5 and 3.1.1, and for
paho-mqtt 1.6 and 2.

It acknowledges a message after the store has committed it, and answers the
gateways' receipt questions.
"""
import itertools
import socket
import sys
import time
from typing import Any, Protocol

import paho.mqtt.client as mqtt
import paho.mqtt.properties
from paho.mqtt.packettypes import PacketTypes

from postbag_wire import Event, Question, decode, encode_answer, unpack

# How long the broker keeps messages for an absent consumer.
SESSION_S = 7 * 24 * 3600
# A greater latency means that a clock is wrong.
MAX_LATENCY_MS = 90 * 24 * 3600 * 1000
PRUNE_EVERY = 1000  # messages


class Store(Protocol):
    def take(self, event: Event) -> str | None:
        """Commits the effect, unless the event is a duplicate. Returns a
        remark such as "duplicate ID" or "gap ...", or None."""

    def answer(self, question: Question) -> list[int]:
        """Returns the asked numbers that are committed, and forgets the
        numbers up to the question's floor."""

    def prune(self) -> None:
        """Deletes expired rows, up to several times PRUNE_EVERY."""


def report(event: Event, remark: str | None) -> None:
    """One line per effect on standard output; remarks on standard error."""
    if remark is not None:
        print(remark, file=sys.stderr, flush=True)
    if remark == f"duplicate {event.id}":
        return
    latency = ""
    if event.published_ms is not None:
        elapsed = time.time() * 1000 - event.published_ms
        if 0 <= elapsed <= MAX_LATENCY_MS:
            latency = f"{elapsed:.1f} ms"
    print(f"effect {event.id} {latency}", flush=True)


def report_malformed(topic: str, error: ValueError) -> None:
    """It is acknowledged, or it would return for ever. It gets no receipt, so
    a gateway that asks for one keeps it."""
    print(f"malformed {topic}: {error}", file=sys.stderr, flush=True)


def handle(client: Any, store: Store, topic: str, properties: dict[str, str],
           payload: bytes) -> None:
    try:
        item = decode(topic, properties, payload)
    except ValueError as error:
        report_malformed(topic, error)
        return
    if isinstance(item, Event):
        report(item, store.take(item))
    elif isinstance(item, Question):
        client.publish(item.answer_topic,
                       encode_answer(item, store.answer(item)))


def read_string(buffer: bytes, maxlen: int) -> tuple[str, int]:
    """Replaces paho's reader, which raises on U+FEFF although MQTT allows it.
    One such key would stop the consumer at every start."""
    end = 2 + int.from_bytes(buffer[:2], "big")
    if end > maxlen:
        raise ValueError("a string is longer than its packet")
    return buffer[2:end].decode(), end


def exit_unless(is_accepted: bool, reason: Any) -> None:
    if not is_accepted:
        sys.exit(f"the broker refuses: {reason}")


def new_client(**options: Any) -> Any:
    """The callbacks of paho-mqtt 2 take the same arguments as those of 1.6 do
    with MQTT 5. With 3.1.1, version 1.6 passes no properties, and passes each
    reason as a number."""
    versions = getattr(mqtt, "CallbackAPIVersion", None)
    if versions is not None:
        options["callback_api_version"] = versions.VERSION2
    return mqtt.Client(**options)


def run(store: Store, host: str, port: int, client_id: str,
        topic_filter: str, mqtt_version: str = "5") -> None:
    """Never returns. An error of the store ends the process before the
    message is acknowledged."""
    paho.mqtt.properties.readUTF = read_string
    # A worker has no session: the broker would keep giving an absent worker
    # its share. Receipts recover what a worker loses.
    is_worker = topic_filter.startswith("$share/")
    if mqtt_version == "5":
        client = new_client(client_id=client_id, protocol=mqtt.MQTTv5)
        expiry = paho.mqtt.properties.Properties(PacketTypes.CONNECT)
        expiry.SessionExpiryInterval = 0 if is_worker else SESSION_S
        session = {"clean_start": is_worker, "properties": expiry}
    elif mqtt_version == "3.1.1":
        client = new_client(client_id=client_id, protocol=mqtt.MQTTv311,
                            clean_session=is_worker)
        session = {}
    else:
        sys.exit(f"the MQTT version must be 5 or 3.1.1, not {mqtt_version}")
    received = itertools.count()

    def on_connect(client: Any, _data: Any, _flags: Any, reason: Any,
                   _properties: Any = None) -> None:
        exit_unless(reason == 0, reason)
        # An answer must not wait for the TCP acknowledgement of a PUBACK.
        client.socket().setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.subscribe(topic_filter, qos=1)

    def on_subscribe(_client: Any, _data: Any, _mid: int, reasons: Any,
                     _properties: Any = None) -> None:
        exit_unless(reasons[0] == 1, reasons[0])  # QoS 1 is granted

    def on_message(_client: Any, _data: Any, message: Any) -> None:
        properties = dict(getattr(getattr(message, "properties", None),
                                  "UserProperty", ()))
        try:
            payloads = unpack(properties, message.payload)
        except ValueError as error:
            report_malformed(message.topic, error)
            return
        for payload in payloads:
            if next(received) % PRUNE_EVERY == 0:
                store.prune()
            handle(client, store, message.topic, properties, payload)

    client.on_connect = on_connect
    client.on_subscribe = on_subscribe
    # The PUBACK is sent when this returns, so do not hand the work to a queue
    # or to another thread.
    client.on_message = on_message
    client.reconnect_delay_set(max_delay=10)
    client.connect(host, port, **session)
    client.loop_forever()
