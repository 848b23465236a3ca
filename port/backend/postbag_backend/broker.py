# SPDX-License-Identifier: MIT
"""One MQTT connection, over the public API of paho-mqtt 1.6 or 2.

It is never reused, so no PUBACK or command of a lost connection is sent late.
"""
import contextlib
import importlib
import logging
import math
import secrets
import select
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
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
KEEPALIVE_S = 60
MOST_IN_FLIGHT = 100
UNSUPPORTED_VERSION = 0x84
PINGREQ = b"\xc0\0"
log = logging.getLogger(__name__)


class Lost(Error):
    """The connection has failed."""


class Unreadable(Lost):
    """paho has refused the properties of a message."""


@dataclass
class Subscription:
    filter: str | None  # None only resumes the session
    name: str  # empty until the database has supplied the default
    ending: str  # distinguishes the consumers, and an observer
    mqtt5: bool
    shared: bool
    max_packet: int | None = None
    instance: str = field(default_factory=lambda: secrets.token_hex(4))

    @property
    def client_id(self) -> str:
        return self.name + self.ending + f"-{self.instance}" * self.shared

    @property
    def shared_filter(self) -> str:
        return f"$share/{self.name}{self.ending}/{self.filter}"


class Connection:
    """Unless CAN_DELAY_ACKS, a PUBACK is sent when `receive` returns."""

    def __init__(self, subscription: Subscription,
                 receive: Callable[[Publish], None]) -> None:
        self.subscribed = self.is_unsubscribing = False
        self.received = 0
        self._subscription = subscription
        self._receive = receive
        self._unacknowledged: deque[tuple[int, int]] = deque()
        self._unsent: deque[Publish] = deque()
        self._in_flight: set[int] = set()
        self._hint = ""  # for a refused connection
        self._max_packet = 2**28 - 1
        self._most_in_flight = 20  # MQTT 3.1.1 announces no limit
        self._keepalive_s = KEEPALIVE_S
        self._pinged = math.inf  # until the CONNACK
        self._silent_s = 0.0
        self._is_reading = False
        self._lock = threading.Lock()  # excludes `keep_alive` from the socket

    def _create_client(self, endpoint: Endpoint) -> None:
        options: dict[str, Any] = {"protocol": mqtt.MQTTv5}
        if not self._subscription.mqtt5:
            options = {"clean_session": self._subscription.shared}
        if CAN_DELAY_ACKS:
            options |= {"manual_ack": True, "callback_api_version":
                        mqtt.CallbackAPIVersion.VERSION2}
        if endpoint.websocket_path:
            options["transport"] = "websockets"
        self._client = mqtt.Client(client_id=self._subscription.client_id,
                                   reconnect_on_failure=False, **options)
        if endpoint.websocket_path:
            self._client.ws_set_options(endpoint.websocket_path)
        self._client.max_inflight_messages_set(MOST_IN_FLIGHT)
        self._client.on_connect = self._on_connect
        self._client.on_subscribe = self._on_subscribe
        self._client.on_unsubscribe = self._on_unsubscribe
        self._client.on_message = self._on_message
        self._client.on_publish = self._on_publish
        if CAN_DELAY_ACKS:  # packets wait for _flush, and share TCP segments
            self._client.on_socket_register_write = lambda *_: None

    def open(self, endpoint: Endpoint) -> None:
        self._create_client(endpoint)
        options: dict[str, Any] = {"keepalive": KEEPALIVE_S}
        if self._subscription.mqtt5:
            # With a session, an absent worker would keep getting its share.
            shared = self._subscription.shared
            wishes = properties.Properties(PacketTypes.CONNECT)
            wishes.SessionExpiryInterval = 0 if shared else SESSION_S
            wishes.ReceiveMaximum = RECEIVE_MAXIMUM
            if self._subscription.max_packet:
                wishes.MaximumPacketSize = self._subscription.max_packet
            options |= {"clean_start": shared, "properties": wishes}
        try:
            if endpoint.has_tls:
                self._client.tls_set_context(endpoint.tls())
            password = endpoint.password()
            if password and is_padded(password):
                self._hint = "; the password begins or ends with a blank"
            self._client.username_pw_set(endpoint.username, password)
            self._client.connect(endpoint.host, endpoint.port, **options)
        except (OSError, ValueError, Error) as error:
            raise Lost(str(error)) from error
        self._set_tcp_option("TCP_NODELAY", True)

    def close(self) -> None:
        with self._lock:
            self._pinged = math.inf
            with contextlib.suppress(OSError):
                self._client.disconnect()
                self._client.loop_write()
            if link := self._client.socket():
                link.close()

    def keep_alive(self) -> None:
        """Call this often from another thread, so that it also runs during a
        transaction. paho's own ping would expect its answer to be read in
        time, and ignores the broker's Server Keep Alive."""
        if (time.monotonic() < self._pinged + self._keepalive_s / 3
                or not self._lock.acquire(timeout=0.1)):
            return
        try:
            link = self._client.socket()
            if (link and not self._client.want_write()
                    and select.select([], [link], [], 0)[1]):
                link.send(PINGREQ)
                self._pinged = time.monotonic()
        except (OSError, ValueError):
            pass  # the next read fails too
        finally:
            self._lock.release()

    def poll(self, timeout_s: float) -> bool:
        """Reads a little. Returns False if nothing has arrived in time."""
        if self._is_reading and self._read():
            return True
        self._flush()
        link = self._client.socket()
        writers = [link] if self._client.want_write() else []
        with self._lock:
            is_readable = hasattr(link, "pending") and link.pending()
        if is_readable or select.select([link], writers, [], timeout_s)[0]:
            self._silent_s = 0
            self._read()
            return True
        self._silent_s += timeout_s
        if not self.subscribed and self._silent_s > SUBSCRIBE_TIMEOUT_S:
            raise Lost("no answer to the connect or the subscription")
        if self._silent_s > 1.5 * self._keepalive_s:
            raise Lost("no answer to a ping")
        return False

    def _read(self) -> bool:
        before = self.received
        self._call(self._client.loop_read)
        self._is_reading = self.received != before
        return self._is_reading

    def acknowledge(self, count: int) -> None:
        """Acknowledges the oldest messages."""
        with self._lock:
            for _ in range(count if CAN_DELAY_ACKS else 0):
                self._client.ack(*self._unacknowledged.popleft())
        self._flush()

    def unsubscribe(self) -> None:
        self.is_unsubscribing = True
        self._call(lambda: int(self._client.unsubscribe(
            self._subscription.shared_filter)[0]))

    def fits(self, publish: Publish) -> bool:
        texts = (publish.topic, *publish.properties,
                 *publish.properties.values())
        sizes = [len(text.encode()) + 3 for text in texts]
        return (max(sizes) <= 65535 and
                21 + sum(sizes) + len(publish.payload) <= self._max_packet)

    @property
    def has_unsent_commands(self) -> bool:
        return bool(self._unsent)

    def send_commands(self, commands: Iterable[Publish]) -> None:
        """They wait here for room in the broker's Receive Maximum."""
        self._unsent += commands
        self._flush()

    def send_answer(self, answer: Publish) -> None:
        """With QoS 0, since the gateway asks again."""
        if self.fits(answer):
            self._publish(answer, qos=0)

    def _publish(self, publish: Publish, qos: int) -> None:
        packed = None
        if self._subscription.mqtt5 and qos:
            packed = properties.Properties(PacketTypes.PUBLISH)
            if user := dict(publish.properties):
                packed.ResponseTopic = user.pop("responsetopic")
                if "datacontenttype" in user:
                    packed.ContentType = user.pop("datacontenttype")
                packed.UserProperty = list(user.items())
        if publish.expires is not None:
            left_s = math.ceil(publish.expires - time.monotonic())
            if left_s <= 0:
                return
            if packed is not None:
                packed.MessageExpiryInterval = min(left_s, 2**31 - 1)
        try:
            with self._lock:
                sent = self._client.publish(publish.topic, publish.payload,
                                            qos, properties=packed)
            if qos:
                self._in_flight.add(sent.mid)
        except ValueError as error:
            log.warning("cannot publish on %.200r: %s", publish.topic, error)
        except OSError as error:
            raise Lost(str(error)) from error

    def _set_tcp_option(self, name: str, on: bool) -> None:
        link = self._client.socket()
        if hasattr(socket, name) and isinstance(link, socket.socket):
            link.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), on)

    def _flush(self) -> None:
        while self._unsent and len(self._in_flight) < self._most_in_flight:
            self._publish(self._unsent.popleft(), qos=1)
        if self._client.want_write():
            self._set_tcp_option("TCP_CORK", True)
            self._call(self._client.loop_write)
            self._set_tcp_option("TCP_CORK", False)
        if self._client.socket() is None:
            raise Lost("connection lost")

    def _call(self, function: Callable[[], int]) -> None:
        try:
            with self._lock:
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
        if getattr(reason, "value", reason) == UNSUPPORTED_VERSION:
            raise Lost("connection refused: unsupported protocol version; if"
                       " the broker lacks MQTT 5, give --mqtt-version 3.1.1")
        if reason != 0:
            raise Lost("connection refused: " + (
                mqtt.connack_string(reason) if isinstance(reason, int)
                else str(reason)) + self._hint)
        wanted = self._subscription
        if wanted.mqtt5:
            self._obey(granted)
        self._pinged = time.monotonic()
        if wanted.shared:
            client.subscribe(wanted.shared_filter, qos=1)
        elif wanted.mqtt5:  # retained messages only for a new subscription
            client.subscribe(wanted.filter, options=SubscribeOptions(
                qos=1, retainHandling=1))
        elif wanted.filter:
            client.subscribe(wanted.filter, qos=1)

    def _obey(self, granted: Any) -> None:
        self._max_packet = getattr(granted, "MaximumPacketSize",
                                   self._max_packet)
        self._most_in_flight = min(MOST_IN_FLIGHT, getattr(
            granted, "ReceiveMaximum", MOST_IN_FLIGHT))
        self._keepalive_s = (getattr(granted, "ServerKeepAlive", 0)
                             or KEEPALIVE_S)
        if not getattr(granted, "MaximumQoS", 1):
            raise Lost("the broker does not support QoS 1")
        session_s = getattr(granted, "SessionExpiryInterval", SESSION_S)
        if self._subscription.shared:
            if not getattr(granted, "SharedSubscriptionAvailable", 1):
                raise Lost("the broker has no shared subscriptions;"
                           " use --alone")
        elif session_s < SESSION_S:
            log.warning("the broker keeps messages for only %d s while this"
                        " worker is stopped", session_s)

    def _on_unsubscribe(self, *_: Any) -> None:
        self.is_unsubscribing = False

    def _on_subscribe(self, _client: Any, _data: Any, _mid: int, reasons: Any,
                      _properties: Any = None) -> None:
        if getattr(reasons[0], "value", reasons[0]) != 1:
            raise Lost(f"subscription with QoS 1 refused: {reasons[0]}")
        self.subscribed = True
        log.info("subscribed to %s as %s", self._subscription.filter,
                 self._subscription.client_id)

    def _on_publish(self, _client: Any, _data: Any, mid: int,
                    reason: Any = None, _properties: Any = None) -> None:
        self._in_flight.discard(mid)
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
        publish = Publish(message.topic, message.payload, found,
                          bool(message.retain))
        if CAN_DELAY_ACKS:
            self._receive(publish)
            self._unacknowledged.append((message.mid, message.qos))
        else:  # this commits, so let `keep_alive` run
            self._lock.release()
            try:
                self._receive(publish)
            finally:
                self._lock.acquire()
        self.received += 1
