# SPDX-License-Identifier: MIT
"""The types of those parts of paho-mqtt that the worker uses.

The signatures of versions 1.6 and 2 differ, and the type checker sees only the
installed one. These protocols describe both.
"""
import importlib
import socket
import ssl
from collections.abc import Callable
from typing import Protocol, cast

from paho.mqtt.subscribeoptions import SubscribeOptions


class Properties(Protocol):
    """In a received packet, each attribute may be missing."""
    ContentType: str
    MaximumPacketSize: int
    MessageExpiryInterval: int
    ReceiveMaximum: int
    ResponseTopic: str
    SessionExpiryInterval: int
    UserProperty: list[tuple[str, str]]


class ReasonCode(Protocol):
    """A reason of MQTT 5. Its text is the reason's name."""
    value: int


Reason = ReasonCode | int  # version 1.6 has numbers for MQTT 3.1.1


class DisconnectFlags(Protocol):
    """Only version 2 has these."""
    is_disconnect_packet_from_server: bool


class Message(Protocol):
    """A received PUBLISH."""
    topic: str
    payload: bytes
    mid: int
    qos: int
    retain: bool


class MessageInfo(Protocol):
    """The result of `publish`."""
    mid: int


class Client(Protocol):
    """paho's client. An integer result is 0 or an error code."""
    on_connect: Callable[..., None]
    on_disconnect: Callable[..., None]
    on_message: Callable[["Client", None, Message], None]
    on_publish: Callable[..., None] | None
    on_socket_register_write: Callable[..., None]
    on_subscribe: Callable[..., None]
    on_unsubscribe: Callable[..., None]

    def ack(self, mid: int, qos: int) -> int:
        """Sends a PUBACK. Only version 2 has this."""

    def connect(self, host: str, port: int, keepalive: int,
                clean_start: bool = ...,
                properties: Properties | None = ...) -> int:
        """Opens the socket, and queues a CONNECT."""

    def disconnect(self) -> int:
        """Queues a DISCONNECT."""

    def loop_read(self) -> int:
        """Reads from the socket, and runs the callbacks."""

    def loop_write(self) -> int:
        """Writes the queued packets."""

    def max_inflight_messages_set(self, inflight: int) -> None:
        """Limits the messages that await a PUBACK."""

    def publish(self, topic: str, payload: bytes, qos: int, *,
                properties: Properties | None) -> MessageInfo:
        """Queues a PUBLISH."""

    def socket(self) -> socket.socket | None:
        """For WebSockets, this is a wrapper with the basic methods."""

    def subscribe(self, topic: str | list[tuple[str, int]], qos: int = ...,
                  options: SubscribeOptions = ...) -> tuple[int, int | None]:
        """Queues a SUBSCRIBE."""

    def tls_set_context(self, context: ssl.SSLContext | None) -> None:
        """Turns TLS on."""

    def unsubscribe(self, topic: str | list[str]) -> tuple[int, int | None]:
        """Queues an UNSUBSCRIBE."""

    def username_pw_set(self, username: str | None,
                        password: bytes | None) -> None:
        """Sets the credentials."""

    def want_write(self) -> bool:
        """Whether packets are queued."""

    def ws_set_options(self, path: str) -> None:
        """Sets the path of the WebSocket."""


_client = importlib.import_module("paho.mqtt.client")
_properties = importlib.import_module("paho.mqtt.properties")

IS_VERSION_2 = hasattr(_client.Client, "ack")
MQTTException: type[Exception] = _properties.MQTTException
new_properties: Callable[[int], Properties] = _properties.Properties


def new_client(client_id: str, mqtt5: bool, clean_session: bool,
               websockets: bool) -> Client:
    """A client that never reconnects. In version 2, PUBACKs wait for `ack`."""
    options: dict[str, object] = (
        {"protocol": _client.MQTTv5} if mqtt5
        else {"clean_session": clean_session})
    if IS_VERSION_2:
        options |= {"manual_ack": True, "callback_api_version":
                    _client.CallbackAPIVersion.VERSION2}
    return cast(Client, _client.Client(
        client_id=client_id, reconnect_on_failure=False,
        transport="websockets" if websockets else "tcp", **options))


def code(reason: Reason) -> int:
    """The reason's number."""
    return reason if isinstance(reason, int) else reason.value


def refusal_text(reason: Reason) -> str:
    """The name of a CONNACK's reason."""
    return str(_client.connack_string(reason) if isinstance(reason, int)
               else reason)
