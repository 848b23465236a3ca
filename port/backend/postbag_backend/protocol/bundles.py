# SPDX-License-Identifier: MIT
"""Unpacks bundles, as "Bundles" in docs/wire-format.md specifies them. An
invalid or oversized one raises ValueError, and yields none of its messages."""
import functools
import re
import time
from collections.abc import Callable

from ..model import (UNREADABLE, Arrival, Message, Place, Publish,
                     note_time_quality)
from . import batches, limits
from .control import MAX_INTEGER
from .remote import SUBTOPIC as REQUESTS
from .topics import Topics

# Release 0.13.0 takes these for damaged raw batches, and so confirms nothing.
# It would store a payload with a new fourth byte as a message.
PLAIN, DEFLATED = MAGIC = (b"\xffPB\1\2", b"\xffPB\1\3")
ID_BYTES = STREAM_BYTES = 16
MAX_PAIRS = 64
MAX_TOPIC = 65535
MAX_TIME_MS = 253_402_300_799_999  # the end of the year 9999
NOT_IN_HEAD = {"specversion", "id", "source", "sequence", UNREADABLE}
NOT_IN_TOPIC = re.compile("[+#\0-\x1f\x7f-\x9f]")
RECEIPTS = ("receipts/ask", "receipts/answer")

# What rows can share: the topic, the TTL in ms, the attributes, and the size.
Head = tuple[str, int, dict[str, str], int]


def is_bundle(subtopic: str, publish: Publish) -> bool:
    """Only the last level `bundle` counts. Otherwise the right to publish on
    one topic would extend to its siblings."""
    return (publish.payload.startswith(MAGIC)
            and subtopic.rpartition("/")[2] == "bundle"
            and not {"id", "specversion"} & publish.properties.keys())


def arrivals(topics: Topics, bundle: Message) -> list[Arrival]:
    """Each message has the attributes that it would have alone, on MQTT 5."""
    parent = bundle.topic.removesuffix("bundle")
    start = len(topics.join(bundle.gateway, ""))
    reserved = (topics.health, *RECEIPTS)

    def check_topic(topic: str) -> None:
        subtopic = topic[start:]
        if (not topic.startswith(parent) or subtopic in reserved
                or subtopic.startswith((topics.commands, REQUESTS))
                or NOT_IN_TOPIC.search(topic)):
            raise ValueError(
                f"this bundle may not have the topic {topic!r:.200}")

    data = bundle.payload
    limits.check(len(data), 2 * batches.MAX_BYTES, "the bundle has", "bytes")
    try:
        ids, at = _string(data, len(PLAIN))
        if len(ids) % ID_BYTES or not (
                0 < len(ids) <= ID_BYTES * batches.MAX_MESSAGES):
            raise ValueError(f"a bundle must have 1 to {batches.MAX_MESSAGES}"
                             f" ids of {ID_BYTES} bytes")
        body = batches.unpacked(data[at:], data.startswith(DEFLATED), "bundle")
        return _rows(bundle.gateway, ids.hex(), body, check_topic)
    except IndexError:
        raise ValueError("the bundle is cut short") from None


def _rows(gateway: str, ids: str, body: bytes,
          check_topic: Callable[[str], None]) -> list[Arrival]:
    source, at = _text(body, 0)
    stream_bytes, at = _string(body, at)
    if len(stream_bytes) != STREAM_BYTES:
        raise ValueError(f"a bundle's stream must have {STREAM_BYTES} bytes")
    stream, source_size = stream_bytes.hex(), len(source.encode())
    heads: list[Head] = []
    rows = []
    seq = time_ms = heads_size = 0
    for i in range(0, len(ids), 2 * ID_BYTES):
        step, at = _number(body, at)
        time_ms += step >> 1 ^ -(step & 1)
        same, at = _number(body, at)
        if same > len(heads):
            raise ValueError("a row of the bundle refers to no head")
        if same:
            head = heads[-same]
        else:
            packed, at = _string(body, at)
            head = _head(packed, source)
            check_topic(head[0])
        heads.append(head)
        topic, ttl_ms, shared, size = head
        after, at = _number(body, at)
        step, at = _number(body, at)
        payload, at = _string(body, at)
        seq += step
        heads_size += size + source_size
        if seq > MAX_INTEGER or after > seq + 1 or not (
                0 <= time_ms <= MAX_TIME_MS):
            raise ValueError("a row of the bundle has an impossible number,"
                             " predecessor or time")
        given = shared.copy()
        given["id"] = (
            f"{ids[i:i + 8]}-{ids[i + 8:i + 12]}-{ids[i + 12:i + 16]}"
            f"-{ids[i + 16:i + 20]}-{ids[i + 20:i + 32]}")
        given["sequence"] = f"{stream}-{str(seq).zfill(20)}"
        if after:
            given["sequenceafter"] = str(seq + 2 - after) if after > 1 else "0"
        if time_ms:
            given.setdefault("time", _time(time_ms))
            if 0 < ttl_ms <= MAX_TIME_MS - time_ms:
                given.setdefault("expirytime", _time(time_ms + ttl_ms))
        message = Message(gateway, topic, given, payload)
        if "time" in shared:  # Only a header's time can be malformed.
            note_time_quality(message)
        rows.append(
            Arrival(message, place=Place(gateway, source, stream, seq)))
    # The rows share these texts here, but each is stored with its own copy.
    limits.check(heads_size, batches.MAX_BYTES, "the bundle's heads have",
                 "bytes")
    if at != len(body):
        raise ValueError("the bundle has more rows than ids")
    return rows


def _head(data: bytes, source: str) -> Head:
    topic, at = _text(data, 0)
    limits.check(len(topic.encode()), MAX_TOPIC, "a row's topic has", "bytes")
    content_type, at = _text(data, at)
    ttl_ms, at = _number(data, at)
    given = {"specversion": "1.0", "source": source, "type": "postbag.message"}
    if content_type:
        given["datacontenttype"] = content_type
    for _ in range(MAX_PAIRS + 1):
        if at == len(data):
            return topic, ttl_ms, given, at
        name, at = _text(data, at)
        if name in NOT_IN_HEAD:
            raise ValueError(f"a bundle's head may not have the name {name}")
        given[name], at = _text(data, at)
    raise ValueError(f"a bundle's head has more than {MAX_PAIRS} attributes")


def _number(data: bytes, at: int) -> tuple[int, int]:
    """Like the next two, it returns the value and the position after it, and
    raises IndexError at the end of the data."""
    if (value := data[at]) < 128:
        return value, at + 1
    value &= 127
    for shift in (7, 14, 21, 28, 35, 42, 49, 56):
        at += 1
        value |= (data[at] & 127) << shift
        if data[at] < 128:
            return value, at + 1
    raise ValueError("the bundle has a number of more than 63 bits")


def _string(data: bytes, at: int) -> tuple[bytes, int]:
    size, at = _number(data, at)
    if (end := at + size) > len(data):
        raise IndexError
    return data[at:end], end


def _text(data: bytes, at: int) -> tuple[str, int]:
    encoded, at = _string(data, at)
    try:
        if 0 not in encoded:
            return encoded.decode(), at
    except UnicodeDecodeError:
        pass
    raise ValueError("the bundle has a topic or attribute that is not text")


def _time(ms: int) -> str:
    digits = str(100_000 + ms % 60_000)  # This is faster than two formats.
    return f"{_minute(ms // 60_000)}:{digits[1:3]}.{digits[3:]}Z"


@functools.lru_cache(256)
def _minute(minutes: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M", time.gmtime(minutes * 60))
