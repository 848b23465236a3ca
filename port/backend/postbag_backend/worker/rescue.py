# SPDX-License-Identifier: MIT
"""Removes a message that paho cannot parse from the head of the session.

This is the fallback for properties that mqtt/texts.py does not make readable.
The broker would redeliver their message forever, but MQTT 3.1.1 delivers it
without them.
"""
import contextlib
import time
from dataclasses import replace

from ..model import Arrival, Message, Publish
from ..mqtt import broker
from ..mqtt.endpoint import Endpoint
from .intake import Intake

# Closing a socket with unread data can discard the PUBACKs just sent.
LINGER_S = 0.2


def take_first(endpoint: Endpoint, subscription: broker.Subscription,
               intake: Intake, cause: broker.Unreadable) -> None:
    """Stores the session's first message as a dead letter."""
    def set_aside(publish: Publish) -> None:
        gateway, _ = intake.writer.topics.split(publish.topic)
        intake.commit([Arrival(
            Message(gateway, publish.topic, {}, publish.payload), live=False,
            error=f"stored without properties: {cause}", malformed=True)])

    link = broker.Connection(replace(subscription, mqtt5=False, filter=None),
                             set_aside)
    with contextlib.closing(link):
        link.open(endpoint)
        while not link.received:
            link.poll(1)
        link.acknowledge(link.received)
        time.sleep(LINGER_S)
