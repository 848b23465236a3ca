# SPDX-License-Identifier: MIT
"""An MQTT 5 client with QoS 1, for tests that check many messages.  It has no
thread or process: the test calls read() when the socket is readable.

A single-threaded broker, such as mosquitto, forwards messages in the order in
which it received them.  So when barrier() returns, the client has seen every
message that the broker had acknowledged before the call.
"""
import collections
import select
import socket
import time

from mqttwire import (CONNACK, CONNECT, PUBACK, PUBLISH, SUBACK, SUBSCRIBE,
                      Reader, packet, packets, text)

Message = collections.namedtuple("Message", "topic properties payload")


class Client:
    """Connects and subscribes to `topic`, or only connects if that is None.
    take(message) is called for each incoming message, before its PUBACK."""

    def __init__(self, port, name, topic="#", take=lambda message: None):
        self.take = take
        self.marker_topic = f"barrier/{name}" if topic in ("#", None) else \
            topic.replace("+", f"barrier-{name}")
        self.data = bytearray()
        self.unacknowledged = set()
        self.packet_id = self.markers = self.marker_seen = 0
        self.answered = collections.Counter()
        self.socket = socket.create_connection(("127.0.0.1", port), 30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The CONNECT asks for a clean start and no keep alive.  It has no
        # properties, so the Receive Maximum is 65535.
        self.socket.sendall(packet(CONNECT, 0, text("MQTT") + b"\5\2\0\0\0"
                                   + text(name)))
        self._wait(lambda: self.answered[CONNACK])
        if topic is not None:
            self._subscribe(topic)

    def _subscribe(self, topic):
        self.socket.sendall(packet(SUBSCRIBE, 2, b"\xff\xff\0"
                                   + text(topic) + b"\1"))
        self._wait(lambda: self.answered[SUBACK])

    def fileno(self):
        return self.socket.fileno()

    def pump(self, seconds):
        """Handles incoming packets for this many seconds."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            if select.select([self.socket], [], [], left)[0]:
                self.read()

    def close(self):
        self.socket.close()

    def publish(self, topic, payload, response_topic=None, id_=None):
        """Publishes with QoS 1, without waiting for the PUBACK.  `id_` is sent
        as the user property id."""
        properties = b""
        if response_topic:
            properties = b"\x08" + text(response_topic)
        if id_ is not None:
            properties += b"\x26" + text("id") + text(str(id_))
        self.packet_id = self.packet_id % 65000 + 1
        if self.packet_id in self.unacknowledged:
            raise AssertionError("65000 messages without a PUBACK")
        self.unacknowledged.add(self.packet_id)
        self.socket.sendall(packet(
            PUBLISH, 2, text(topic) + self.packet_id.to_bytes(2, "big")
            + bytes([len(properties)]) + properties
            + (payload if isinstance(payload, bytes) else payload.encode())))

    def barrier(self):
        self.markers += 1
        self.publish(self.marker_topic, str(self.markers))
        self._wait(lambda: self.marker_seen == self.markers)

    def read(self):
        """Blocks until data arrives, and then handles all complete packets."""
        more = self.socket.recv(1 << 18)
        if not more:
            raise AssertionError("the broker has hung up")
        self.data += more
        answers = b"".join(self._one(first, body) or b""
                           for first, body, _ in packets(self.data))
        if answers:
            self.socket.sendall(answers)

    def _one(self, first, body):
        """Handles one packet.  Returns the packet to send in reply, or
        None."""
        kind = first >> 4
        if kind == PUBACK:
            self.unacknowledged.discard(int.from_bytes(body[:2], "big"))
        if kind in (CONNACK, SUBACK):
            # The reason code is a CONNACK's second byte, and a SUBACK's last.
            if body[1] if kind == CONNACK else body[-1] & 0x7e:
                raise AssertionError(f"refused: {body}")
            self.answered[kind] += 1
        if kind != PUBLISH:
            return None
        topic, mid, properties, payload = Reader(body).publish(first)
        answer = packet(PUBACK, 0, mid.to_bytes(2, "big")) if mid else None
        pairs = dict(value for code, value in properties if code == 0x26)
        message = Message(topic, pairs,
                          payload.decode(errors="surrogateescape"))
        if message.topic == self.marker_topic:
            self.marker_seen = int(message.payload)
        else:
            self.take(message)
        return answer

    def _wait(self, condition, seconds=30):
        while not condition():
            if not select.select([self.socket], [], [], seconds)[0]:
                raise AssertionError(f"the broker is silent for {seconds} s")
            self.read()
