# SPDX-License-Identifier: MIT
"""Decodes what a gateway publishes, and encodes the answer to its questions.

This follows docs/wire-format.md and does no I/O.
"""
import base64
import itertools
import json
import re
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

MAX_NAME_BYTES = 255
MAX_TOPIC_BYTES = 65535
MAX_QUESTION_BYTES = 65536
MAX_RANGES = 128
MAX_ASKED = 1024
MAX_INTEGER = 2**63 - 1
MAX_BATCH_BYTES = 1024 * 1024  # unpacked
MAX_BATCH_MESSAGES = 1000
RAW_BATCH = b"\xffPB"
# A JSON string, or a character that gives JSON its structure.
TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"?|[][{},]', re.DOTALL)
# A member of a JSON object, up to its value.
MEMBER = re.compile(r'\s*[{,]\s*("(?:[^"\\]|\\.)*")\s*:\s*')


@dataclass(frozen=True)
class Event:
    topic: str
    source: str
    id: str
    stream: str | None
    seq: int | None
    key: str | None
    version: int | None
    time: str | None  # of the put, unless the gateway's clock was unset
    published_ms: float | None
    payload: bytes


@dataclass(frozen=True)
class Question:
    source: str
    stream: str
    nonce: str
    floor: int
    numbers: list[int]
    answer_topic: str


def unpack(properties: dict[str, str], payload: bytes) -> list[bytes]:
    """The messages of a batch, or else the payload itself; decode each one.
    Raises ValueError for a batch that is invalid or too large."""
    if "specversion" in properties or "id" in properties:
        return [payload]
    if payload.startswith((RAW_BATCH + b"\0", RAW_BATCH + b"\1")):
        body = inflate(payload[4:]) if payload[3] else payload[4:]
        parts = split_raw(body)
    elif payload.startswith((b"[", b"\x78")):
        body = payload if payload.startswith(b"[") else inflate(payload)
        parts = split_array(body)
    else:
        return [payload]
    if len(body) > MAX_BATCH_BYTES:
        raise ValueError(f"the batch has more than {MAX_BATCH_BYTES} bytes")
    messages = list(itertools.islice(parts, MAX_BATCH_MESSAGES + 1))
    if not 0 < len(messages) <= MAX_BATCH_MESSAGES:
        raise ValueError(f"a batch has 1 to {MAX_BATCH_MESSAGES} messages")
    return messages


def inflate(data: bytes) -> bytes:
    """Stops one byte beyond the limit: a few bytes can expand to very many."""
    stream = zlib.decompressobj()
    try:
        body = stream.decompress(data, MAX_BATCH_BYTES + 1)
    except zlib.error as error:
        raise ValueError(f"the batch is damaged: {error}") from error
    if len(body) <= MAX_BATCH_BYTES and not stream.eof:
        raise ValueError("the batch is cut short")
    return body


def split_raw(body: bytes) -> Iterator[bytes]:
    end = 0
    while end < len(body):
        start = end + 4
        end = start + int.from_bytes(body[end:start], "big")
        if end > len(body):
            raise ValueError("the batch is cut short")
        yield body[start:end]


def split_array(body: bytes) -> Iterator[bytes]:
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


def decode(topic: str, properties: dict[str, str],
           payload: bytes) -> Event | Question | None:
    """None is a consumer's answer or a gateway's health report. Raises
    ValueError for anything invalid."""
    if "specversion" in properties or "id" in properties:
        return read_event(topic, properties, payload)
    try:
        document = payload.decode()
        members = json.loads(document, parse_int=read_integer)
    except (ValueError, RecursionError):
        members = None
    if not isinstance(members, dict):
        raise ValueError("no CloudEvents envelope")
    if "specversion" in members:
        return read_event(topic, members, read_data(members, document))
    level = topic.rpartition("/")[2]
    if level == "answer" and {"nonce", "have"} <= members.keys():
        return None
    if level == "health" and "state" in members:
        return None
    if level != "ask" or not {"nonce", "ask"} <= members.keys():
        raise ValueError("no CloudEvents envelope")
    if len(payload) > MAX_QUESTION_BYTES:
        raise ValueError("the question is too large")
    return read_question(topic, members)


def read_integer(digits: str) -> int | float:
    """Python refuses very long integers, which a payload may contain."""
    return int(digits) if len(digits) <= 20 else float(digits)


def text(value: object, name: str) -> str:
    if not isinstance(value, str) or re.search("[\0\ud800-\udfff]", value):
        raise ValueError(f"{name} is missing or not valid text")
    return value


def short_text(value: object, name: str) -> str:
    checked = text(value, name)
    if not 0 < len(checked.encode()) <= MAX_NAME_BYTES:
        raise ValueError(f"{name} must have 1 to {MAX_NAME_BYTES} bytes")
    return checked


def integer(value: object, name: str, least: int) -> int:
    if type(value) is not int or not least <= value <= MAX_INTEGER:
        raise ValueError(f"{name} is not an integer in its range")
    return value


def read_event(topic: str, attributes: dict[str, Any],
               payload: bytes) -> Event:
    key, time = attributes.get("partitionkey"), attributes.get("time")
    version = attributes.get("keyversion")
    if version is not None:
        if not re.fullmatch(r"-?[0-9]{1,19}", text(version, "keyversion")):
            raise ValueError("keyversion is not an integer")
        version = integer(int(version), "keyversion", -MAX_INTEGER - 1)
    # Other senders may use this attribute in another format.
    sequence = re.fullmatch(r"([0-9a-f]{32})-([0-9]{20})",
                            str(attributes.get("sequence")))
    return Event(
        topic=topic,
        source=short_text(attributes.get("source"), "source"),
        id=short_text(attributes.get("id"), "id"),
        stream=sequence[1] if sequence else None,
        seq=integer(int(sequence[2]), "sequence", 1) if sequence else None,
        key=None if key is None else text(key, "partitionkey"),
        version=version,
        time=time if isinstance(time, str) and time.isascii() else None,
        published_ms=read_time(attributes),
        payload=payload)


def read_time(attributes: dict[str, Any]) -> float | None:
    """A replay keeps its first time, so it says nothing about latency."""
    if "replay" in attributes:
        return None
    try:
        when = datetime.fromisoformat(attributes.get("time", ""))
    except (TypeError, ValueError):
        return None
    return None if when.tzinfo is None else when.timestamp() * 1000


def read_data(members: dict[str, Any], document: str) -> bytes:
    """The payload of a structured event, as sent on MQTT 3.1.1."""
    if "data_base64" in members:
        return base64.b64decode(text(members["data_base64"], "data_base64"),
                                validate=True)
    if "data" not in members:
        return b""
    content_type = str(members.get("datacontenttype", "application/json"))
    if isinstance(members["data"], str) and not re.fullmatch(
            r"[^;]*[/+]json\s*(;.*)?", content_type, re.IGNORECASE):
        return members["data"].encode()
    # Copy the JSON text: encoding it again would change numbers.
    decoder = json.JSONDecoder(parse_int=read_integer)
    end = 0
    while member := MEMBER.match(document, end):
        _, end = decoder.raw_decode(document, member.end())
        if json.loads(member[1]) == "data":
            return document[member.end():end].encode()
    raise ValueError("data is not valid")


def read_question(topic: str, members: dict[str, Any]) -> Question:
    ranges = members["ask"]
    if not isinstance(ranges, list) or len(ranges) > MAX_RANGES:
        raise ValueError(f"ask is not a list of up to {MAX_RANGES} ranges")
    numbers: list[int] = []
    for pair in ranges:
        if not isinstance(pair, list) or len(pair) != 2:
            raise ValueError("a range is not a pair")
        first = integer(pair[0], "a range's start", 1)
        last = integer(pair[1], "a range's end", first)
        if len(numbers) + last - first >= MAX_ASKED:
            raise ValueError(f"more than {MAX_ASKED} numbers are asked")
        numbers += range(first, last + 1)
    answer_topic = topic.removesuffix("ask") + "answer"
    if len(answer_topic.encode()) > MAX_TOPIC_BYTES:
        raise ValueError("the topic is too long")
    return Question(
        source=short_text(members.get("source"), "source"),
        stream=short_text(members.get("stream"), "stream"),
        nonce=short_text(members["nonce"], "nonce"),
        floor=integer(members.get("floor"), "floor", 0),
        numbers=numbers, answer_topic=answer_topic)


def encode_answer(question: Question, committed: Iterable[int]) -> str:
    have: list[list[int]] = []
    for seq in sorted(committed):
        if have and have[-1][1] == seq - 1:
            have[-1][1] = seq
        else:
            have.append([seq, seq])
    return json.dumps(
        {"stream": question.stream, "nonce": question.nonce, "have": have},
        separators=(",", ":"))
