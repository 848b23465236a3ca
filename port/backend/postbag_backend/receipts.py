# SPDX-License-Identifier: MIT
"""Remembers sequence numbers, and answers the gateways' questions."""
import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Iterable

from .database import Database
from .gateways import Known
from .model import Message, Publish, Question, Range

# Other senders may use this attribute in another format.
SEQUENCE = re.compile(r"([0-9a-f]{32})-([0-9]{20})")


def note(db: Database, known: Known, messages: Iterable[Message]) -> None:
    streams = defaultdict(list)
    for message in messages:
        parts = SEQUENCE.fullmatch(message.attributes.get("sequence", ""))
        if parts and (seq := int(parts[2])) < 2**63:
            streams[message.gateway, message.source, parts[1]].append(
                (seq, seq))
    db.insert("postbag_sequence", "gateway, day, stream, low, high", [
        (*known[gateway], _stream_key(source, stream), low, high)
        for (gateway, source, stream), ranges in streams.items()
        for low, high in _merge(ranges)])


def answer(db: Database, known: Known, message: Message,
           question: Question) -> Publish:
    """Publish the result only after the commit."""
    stream = (known[message.gateway][0],
              _stream_key(question.source, question.stream))
    stored = db.run("SELECT low, high FROM postbag_sequence"
                    " WHERE gateway = ? AND stream = ?", *stream)
    if any(high <= question.floor for _, high in stored):
        db.run("DELETE FROM postbag_sequence WHERE gateway = ? AND stream = ?"
               " AND high <= ?", *stream, question.floor)
    asked = _merge(question.ask)
    have = [(max(low, first), min(high, last))
            for low, high in _merge((low, high) for low, high in stored)
            for first, last in asked if low <= last and first <= high]
    return Publish(message.topic.removesuffix("ask") + "answer", json.dumps(
        {"stream": question.stream, "nonce": question.nonce, "have": have},
        separators=(",", ":")).encode())


def _stream_key(source: str, stream: str) -> int:
    digest = hashlib.sha256(f"{source}\0{stream}".encode()).digest()
    return int.from_bytes(digest[:8], "big", signed=True)


def _merge(ranges: Iterable[Range]) -> list[Range]:
    merged: list[Range] = []
    for low, high in sorted(ranges):
        if merged and low <= merged[-1][1] + 1:
            merged[-1] = merged[-1][0], max(merged[-1][1], high)
        else:
            merged.append((low, high))
    return merged
