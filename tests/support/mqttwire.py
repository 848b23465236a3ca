# SPDX-License-Identifier: MIT
"""Encoding and decoding of MQTT packets, for clients, proxies and mocks."""
import struct

CONNECT, CONNACK, PUBLISH, PUBACK = 1, 2, 3, 4
SUBSCRIBE, SUBACK, PINGREQ, PINGRESP, DISCONNECT = 8, 9, 12, 13, 14
UNSUBSCRIBE, UNSUBACK = 10, 11


def varint(number):
    out = bytearray()
    while True:
        number, low = divmod(number, 128)
        out.append(low | (0x80 if number else 0))
        if not number:
            return bytes(out)


def text(value):
    value = value.encode()
    return struct.pack(">H", len(value)) + value


def packet(kind, flags, body):
    return bytes([kind << 4 | flags]) + varint(len(body)) + body


class Reader:
    """Reads fields off a packet's body."""

    def __init__(self, body, at=0):
        self.body, self.at = body, at

    def take(self, count):
        self.at += count
        if self.at > len(self.body):
            raise ValueError("packet too short")
        return self.body[self.at - count:self.at]

    def number(self, count):
        return int.from_bytes(self.take(count), "big")

    def varint(self):
        value = shift = 0
        while True:
            byte = self.number(1)
            value |= (byte & 0x7f) << shift
            shift += 7
            if not byte & 0x80:
                return value

    def bytes(self):
        return self.take(self.number(2))

    def text(self):
        return self.bytes().decode()

    def rest(self):
        return self.take(len(self.body) - self.at)

    def properties(self):
        """Reads MQTT 5 properties, and returns them as a list of (id, value).
        The value of a user property is a pair."""
        end = self.varint() + self.at
        found = []
        while self.at < end:
            code = self.varint()
            if code in (0x01, 0x17, 0x19, 0x24, 0x25, 0x28, 0x29, 0x2a):
                found.append((code, self.number(1)))
            elif code in (0x13, 0x21, 0x22, 0x23):
                found.append((code, self.number(2)))
            elif code in (0x02, 0x11, 0x18, 0x27):
                found.append((code, self.number(4)))
            elif code == 0x26:
                found.append((code, (self.text(), self.text())))
            elif code == 0x0b:
                found.append((code, self.varint()))
            else:
                found.append((code, self.bytes()))
        return found

    def publish(self, flags, version=5):
        """Reads a PUBLISH.  Returns (topic, packet id or 0, properties,
        payload)."""
        topic = self.text()
        mid = self.number(2) if flags & 6 else 0
        properties = self.properties() if version == 5 else []
        return topic, mid, properties, self.rest()


def packets(data):
    """Yields each complete packet at the start of the bytearray `data`, as
    (first byte, body, whole packet).  Removes those packets from `data`."""
    begin = 0
    try:
        while begin < len(data):
            r = Reader(data, begin + 1)
            try:
                body = bytes(r.take(r.varint()))
            except ValueError:  # the packet is still incomplete
                break
            yield data[begin], body, bytes(data[begin:r.at])
            begin = r.at
    finally:
        del data[:begin]


def packet_id(first, body):
    """Returns the packet id of a PUBACK or of a PUBLISH with QoS 1.  Returns
    None for other packets."""
    if first >> 4 == PUBACK:
        return int.from_bytes(body[:2], "big")
    if first >> 4 != PUBLISH or not first & 0x06:
        return None
    at = 2 + int.from_bytes(body[:2], "big")
    return int.from_bytes(body[at:at + 2], "big")


def content(body):
    """Returns (topic, properties, payload) of an MQTT 5 PUBLISH with QoS 1.
    The packet id is left out, because it differs between attempts."""
    r = Reader(body)
    topic = r.bytes()
    r.take(2)
    return topic, r.take(r.varint()), r.rest()
