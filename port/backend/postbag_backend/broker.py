# SPDX-License-Identifier: MIT
"""One MQTT connection, over the public API of paho-mqtt 1.6 or 2.

It is never reused, so no PUBACK or command of a lost connection is sent late.
"""
import contextlib
import importlib
import logging
import select
import socket
import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.subscribeoptions import SubscribeOptions

from .endpoint import Endpoint, is_padded
from .model import Error, Publish

# Untyped, because the signatures of the two versions differ.
mqtt: Any = importlib.import_module("paho.mqtt.client")
properties: Any = importlib.import_module("paho.mqtt.properties")

CAN_DELAY_ACKS = hasattr(mqtt.Client, "ack")
RECEIVE_MAXIMUM = 1000
SESSION_S = 7 * 86400
SUBSCRIBE_TIMEOUT_S = 20
log = logging.getLogger(__name__)


class Lost(Error):
    """The connection has failed."""


class Unreadable(Lost):
    """paho has refused the properties of a message."""


@dataclass
class Subscription:
    filter: str | None  # None only resumes the session
    client_id: str
    mqtt5: bool
    group: str | None  # of the workers that share it


class Connection:
    """Unless CAN_DELAY_ACKS, a PUBACK is sent when `receive` returns."""

    def __init__(self, subscription: Subscription,
                 receive: Callable[[Publish], None]) -> None:
        self.subscribed = False
        self._subscription = subscription
        self._receive = receive
        self._unacknowledged: list[tuple[int, int]] = []
        self.received = 0
        self._hint = ""  # for a refused connection
        self._max_packet = 2**28 - 1
        self._deadline = time.monotonic() + SUBSCRIBE_TIMEOUT_S
        options: dict[str, Any] = {"protocol": mqtt.MQTTv5}
        if not subscription.mqtt5:
            options = {"clean_session": subscription.group is not None}
        if CAN_DELAY_ACKS:
            options |= {"manual_ack": True, "callback_api_version":
                        mqtt.CallbackAPIVersion.VERSION2}
        self._client = mqtt.Client(client_id=subscription.client_id,
                                   reconnect_on_failure=False, **options)
        self._client.on_connect = self._on_connect
        self._client.on_subscribe = self._on_subscribe
        self._client.on_message = self._on_message
        self._client.on_publish = self._on_publish
        if CAN_DELAY_ACKS:  # packets wait for _flush, and share TCP segments
            self._client.on_socket_register_write = lambda *_: None

    def open(self, endpoint: Endpoint) -> None:
        options = {}
        if self._subscription.mqtt5:
            # With a session, an absent worker would keep getting its share.
            shared = self._subscription.group is not None
            wishes = properties.Properties(PacketTypes.CONNECT)
            wishes.SessionExpiryInterval = 0 if shared else SESSION_S
            wishes.ReceiveMaximum = RECEIVE_MAXIMUM
            options = {"clean_start": shared, "properties": wishes}
        try:
            if endpoint.has_tls:
                self._client.tls_set_context(endpoint.tls())
            password = endpoint.password()
            if password and is_padded(password):
                self._hint = "; the password begins or ends with a blank"
            self._client.username_pw_set(endpoint.username, password)
            self._client.connect(endpoint.host, endpoint.port, **options)
        except (OSError, Error) as error:
            raise Lost(str(error)) from error
        self._set_tcp_option("TCP_NODELAY", True)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._client.disconnect()
            self._client.loop_write()
        if link := self._client.socket():
            link.close()

    def poll(self, timeout_s: float) -> bool:
        """Reads a little. Returns False if nothing has arrived in time."""
        before = self.received
        self._call(self._client.loop_read)
        if self.received != before:
            return True
        self._flush()
        link = self._client.socket()
        if isinstance(link, ssl.SSLSocket) and link.pending():
            return True
        writers = [link] if self._client.want_write() else []
        return any(select.select([link], writers, [], timeout_s))

    def acknowledge(self) -> None:
        """Acknowledges everything that was received."""
        for mid, qos in self._unacknowledged:
            self._client.ack(mid, qos)
        self._unacknowledged.clear()
        self._flush()

    def fits(self, publish: Publish) -> bool:
        texts = (publish.topic, *publish.properties,
                 *publish.properties.values())
        sizes = [len(text.encode()) + 3 for text in texts]
        return (max(sizes) <= 65535 and
                16 + sum(sizes) + len(publish.payload) <= self._max_packet)

    def publish(self, publish: Publish, qos: int) -> None:
        packed = None
        if user := dict(publish.properties):
            packed = properties.Properties(PacketTypes.PUBLISH)
            packed.ResponseTopic = user.pop("responsetopic")
            if "datacontenttype" in user:
                packed.ContentType = user.pop("datacontenttype")
            packed.UserProperty = list(user.items())
        try:
            self._client.publish(publish.topic, publish.payload, qos,
                                 properties=packed)
        except ValueError as error:
            log.warning("cannot publish on %.200r: %s", publish.topic, error)
        except OSError as error:
            raise Lost(str(error)) from error

    def _set_tcp_option(self, name: str, on: bool) -> None:
        if hasattr(socket, name) and (link := self._client.socket()):
            link.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), on)

    def _flush(self) -> None:
        if self._client.want_write():
            self._set_tcp_option("TCP_CORK", True)
            self._call(self._client.loop_write)
            self._set_tcp_option("TCP_CORK", False)
        self._call(self._client.loop_misc)
        if not self.subscribed and time.monotonic() > self._deadline:
            raise Lost("no answer to the connect or the subscription")

    def _call(self, function: Callable[[], int]) -> None:
        try:
            code = function()
        except Lost:
            raise
        except (properties.MQTTException, UnicodeDecodeError) as error:
            raise Unreadable(f"paho cannot read a message: {error}") from error
        except Exception as error:  # paho's parser raises many kinds
            raise Lost(f"{type(error).__name__}: {error}") from error
        if code or self._client.socket() is None:
            raise Lost("connection lost" if self.subscribed else
                       "closed before the subscription; check TLS, the"
                       " credentials and --mqtt-version")

    def _on_connect(self, client: Any, _data: Any, _flags: Any, reason: Any,
                    granted: Any = None) -> None:
        if reason != 0:
            raise Lost("connection refused: " + (
                mqtt.connack_string(reason) if isinstance(reason, int)
                else str(reason)) + self._hint)
        self._max_packet = getattr(granted, "MaximumPacketSize",
                                   self._max_packet)
        wanted = self._subscription
        if wanted.group:
            client.subscribe(f"$share/{wanted.group}/{wanted.filter}", qos=1)
        elif wanted.mqtt5:  # retained messages only for a new subscription
            client.subscribe(wanted.filter, options=SubscribeOptions(
                qos=1, retainHandling=1))
        elif wanted.filter:
            client.subscribe(wanted.filter, qos=1)

    def _on_subscribe(self, _client: Any, _data: Any, _mid: int, reasons: Any,
                      _properties: Any = None) -> None:
        if getattr(reasons[0], "value", reasons[0]) != 1:
            raise Lost(f"subscription with QoS 1 refused: {reasons[0]}")
        self.subscribed = True
        log.info("subscribed to %s", self._subscription.filter)

    def _on_publish(self, _client: Any, _data: Any, _mid: int,
                    reason: Any = None, _properties: Any = None) -> None:
        if reason is not None and reason.is_failure:
            log.warning("the broker has refused a command: %s", reason)

    def _on_message(self, _client: Any, _data: Any, message: Any) -> None:
        given = getattr(message, "properties", None)
        found = dict(getattr(given, "UserProperty", ()))
        if content_type := getattr(given, "ContentType", None):
            found.setdefault("datacontenttype", content_type)
        if response_topic := getattr(given, "ResponseTopic", None):
            found.setdefault("responsetopic", response_topic)
        if correlation := getattr(given, "CorrelationData", None):
            found.setdefault("correlationdatahex", correlation.hex())
        self._receive(Publish(message.topic, message.payload, found,
                              bool(message.retain)))
        self.received += 1
        if CAN_DELAY_ACKS:
            self._unacknowledged.append((message.mid, message.qos))
