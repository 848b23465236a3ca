# SPDX-License-Identifier: MIT
"""Unpacks batches. An invalid or oversized one raises ValueError."""
import itertools
import re
import zlib
from collections.abc import Iterator

MAX_BYTES = 1024 * 1024  # unpacked
MAX_MESSAGES = 1000
EVENTS_TYPE = "application/cloudevents-batch+json"
RAW_MAGIC = (b"\xffPB\0", b"\xffPB\1")
ZLIB_MAGIC = b"\x78"
EVENTS_START = re.compile(rb'\[\s*\{[^{}]*"specversion"\s*:')
# A JSON string, or a character that gives JSON its structure.
TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"?|[][{},]', re.DOTALL)


def has_events(content_type: str | None, payload: bytes) -> bool:
    """Tells a batch of events from a raw array or raw compressed data."""
    if content_type is not None:
        return content_type.startswith(EVENTS_TYPE)
    if payload.startswith(ZLIB_MAGIC):
        try:
            payload = zlib.decompressobj().decompress(payload, 1024)
        except zlib.error:
            return False
    return EVENTS_START.match(payload, 0, 1024) is not None


def events(payload: bytes) -> list[bytes]:
    """The text of each event in a JSON array, which may be compressed."""
    body = unpacked(payload, compressed=payload.startswith(ZLIB_MAGIC))
    return _limited(_split_array(body))


def raw_payloads(payload: bytes) -> list[bytes]:
    """The payloads of a batch that begins with RAW_MAGIC."""
    body = unpacked(payload[4:], compressed=payload[3] == 1)
    return _limited(_split_raw(body))


def unpacked(data: bytes, compressed: bool, kind: str = "batch") -> bytes:
    """The plain body, of which no more than the limit is ever inflated."""
    stream = zlib.decompressobj()
    try:
        body = stream.decompress(data, MAX_BYTES + 1) if compressed else data
    except zlib.error as error:
        raise ValueError(f"the {kind} is damaged: {error}") from error
    if len(body) > MAX_BYTES:
        raise ValueError(f"the {kind} has more than {MAX_BYTES} bytes")
    if compressed and (not stream.eof or stream.unused_data):
        raise ValueError(f"the {kind} is not one whole zlib stream")
    return body


def _limited(parts: Iterator[bytes]) -> list[bytes]:
    messages = list(itertools.islice(parts, MAX_MESSAGES + 1))
    if not 0 < len(messages) <= MAX_MESSAGES:
        raise ValueError(f"a batch must have 1 to {MAX_MESSAGES} messages")
    return messages


def _split_raw(body: bytes) -> Iterator[bytes]:
    end = 0
    while end < len(body):
        start = end + 4
        end = start + int.from_bytes(body[end:start], "big")
        if end > len(body):
            raise ValueError("the batch is cut short")
        yield body[start:end]


def _split_array(body: bytes) -> Iterator[bytes]:
    """Does not parse the events, so that a bad one spoils no other."""
    depth, start = 0, 1
    for token in TOKEN.finditer(body):
        depth += (token[0] in b"[{") - (token[0] in b"]}")
        if depth == 0 or depth == 1 and token[0] == b",":
            yield body[start:token.start()]
            start = token.end()
        if depth == 0:
            break
    if depth != 0 or not body.startswith(b"[") or body[start:].strip():
        raise ValueError("the batch is not a JSON array")
