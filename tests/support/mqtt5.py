# SPDX-License-Identifier: MIT
"""A client of MQTT 5 for tests that look at many messages: no thread, no
process, QoS 1.  Who made it calls read() when its socket has something.

A broker with one thread, as mosquitto, hands on in the order in which it took:
what it had acknowledged before barrier() was called has been seen when that
returns.
"""
import collections
import select
import socket
import time

from mqttwire import (CONNACK, CONNECT, PUBACK, PUBLISH, SUBACK, SUBSCRIBE,
                      Reader, packet, packets, text)

Message = collections.namedtuple("Message", "topic properties payload")


class Client:
    """take(message) is called for each that comes in, before its PUBACK.
    topic None: connected is all that it is."""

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
        # clean start, no keep alive, Receive Maximum 65535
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
        """What comes within so long is taken."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            if select.select([self.socket], [], [], left)[0]:
                self.read()

    def close(self):
        self.socket.close()

    def publish(self, topic, payload, response_topic=None):
        """Waits for nothing."""
        properties = b""
        if response_topic:
            properties = b"\x08" + text(response_topic)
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
        """What is there, at least something."""
        more = self.socket.recv(1 << 18)
        if not more:
            raise AssertionError("the broker has hung up")
        self.data += more
        answers = b"".join(self._one(first, body) or b""
                           for first, body, _ in packets(self.data))
        if answers:
            self.socket.sendall(answers)

    def _one(self, first, body):
        """Its answer, if it has one."""
        kind = first >> 4
        if kind == PUBACK:
            self.unacknowledged.discard(int.from_bytes(body[:2], "big"))
        if kind in (CONNACK, SUBACK):
            # the code of success is the last byte; CONNACK's is the second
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
