# SPDX-License-Identifier: MIT
"""Encodes bundles from the description in docs/wire-format.md. It shares no
code with the relay or the back end, and checks no limit."""
import uuid
import zlib
from dataclasses import dataclass, field

MAGIC = b"\xffPB\1"
CONTENT_TYPE = "bundle"


@dataclass
class Row:
    topic: str
    seq: int
    payload: bytes = b""
    attributes: dict = field(default_factory=dict)  # those of the head
    time_ms: int = 0
    after: int | None = None  # the predecessor's seq, or 0 without one
    content_type: str = ""
    ttl_ms: int = 0
    id: uuid.UUID = field(default_factory=uuid.uuid4)


def number(value):
    encoded = bytearray()
    while value > 127:
        encoded.append(value & 127 | 128)
        value >>= 7
    return bytes(encoded) + bytes([value])


def string(data):
    if isinstance(data, str):
        data = data.encode(errors="surrogateescape")
    return number(len(data)) + data


def body(rows, source, stream):
    """`stream` has 32 hex digits."""
    parts = [string(source), string(bytes.fromhex(stream))]
    places, seq, time_ms = {}, 0, 0
    for place, row in enumerate(rows):
        head = (string(row.topic) + string(row.content_type)
                + number(row.ttl_ms)
                + b"".join(string(name) + string(value)
                           for name, value in row.attributes.items()))
        step = row.time_ms - time_ms
        parts += [
            number(2 * step if step >= 0 else -2 * step - 1),
            number(place - places[head]) if head in places
            else number(0) + string(head),
            number({None: 0, 0: 1}[row.after] if not row.after
                   else row.seq - row.after + 2),
            number(row.seq - seq), string(row.payload)]
        places[head], seq, time_ms = place, row.seq, row.time_ms
    return b"".join(parts)


def wrap(ids, plain, deflate=True):
    """The payload with these ids, as bytes, and this body."""
    return (MAGIC + (b"\3" if deflate else b"\2") + string(ids)
            + (zlib.compress(plain) if deflate else plain))


def encode(rows, source, stream, deflate=True):
    return wrap(b"".join(row.id.bytes for row in rows),
                body(rows, source, stream), deflate)
