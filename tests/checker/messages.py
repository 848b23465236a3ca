# SPDX-License-Identifier: MIT
"""Generates the random messages that the checker puts.  A run uses a few
`Style` objects, each of which imitates one program that puts messages."""
import itertools
import random
import uuid
from collections import namedtuple

from history import Message

TRAITS = ("keys", "lanes", "ttl", "coalesce", "retain", "content_types",
          "odd_payloads", "large_payloads")
# This topic may be sent without an envelope, and so without an id.  Its
# messages get unique payloads, by which the checker identifies them.
RAW_TOPIC = "gw/act/relay"
TOPICS = ("gw/event", "gw/value", "gw/alarm", RAW_TOPIC)
CONTENT_TYPES = (None, "application/json", "application/senml+json",
                 "text/plain", "application/octet-stream")
JSON_VALUES = ('1', '-0.50', '1e3', 'true', 'null', '"a b"', '"\\u00e9 \\""',
               '{"a": 1}', '{"a":[1,2]}', '[ 1,\n"b c" ]', '{ }', '[]')
BLANKS = ("", "", " ", "\n", "\t", "\r\n")
OWN_PROPERTIES = {"source": "plc7", "sequence": "42", "type": "reading",
                  "unit": "kWh", "id": None}
# Forwarded messages use this topic if their publisher sets its own user
# property `source`, `id` or `sequence`.  The topic tells proxy.py not to
# predict whether such a message needs a receipt.
FOREIGN_TOPIC = "local/foreign"
# In some runs, the proxy closes the connection if a packet has at least this
# many bytes.
SIZE_LIMIT = 20000

Publication = namedtuple("Publication", "topic payload properties retain",
                         defaults=(False,))


def odd_payload(rng):
    kind = rng.randrange(5)
    if kind == 0:
        return rng.randbytes(rng.choice((1, 2, 2, 4, 30)))
    if kind == 1:
        return rng.choice(("", " ", "é\u2028\"\\", "{a", "01", "a\0b", "1 2",
                           "{a:1}", "NaN", "[1,]")).encode()
    return (rng.choice(BLANKS) + rng.choice(JSON_VALUES)
            + rng.choice(BLANKS)).encode()


def is_utf8(data):
    return data.decode(errors="ignore").encode() == data


class Style:
    """Generates random messages as one program would, with its own mix of
    topics, priorities, keys and TTLs."""

    def __init__(self, seed, traits, dests):
        rng = self.rng = random.Random(seed)
        self.traits = traits
        self.topics = rng.sample(TOPICS, rng.choice((1, 1, 2, 2, 4)))
        self.topic = itertools.cycle(self.topics) if rng.random() < .5 else \
            iter(lambda: rng.choice(self.topics), None)
        self.lanes = rng.choice(([0], [0], [3], [1], [0, 0, 0, 2], range(4))) \
            if "lanes" in traits else [0]
        self.keys = rng.choice((1, 3, 20, 200))
        self.ttls = rng.choice(([1], [300], [1000], [1, 500, 2000, 3600000]))
        self.dests = rng.choice(([None], [None, None, *dests]))
        self.share = {trait: rng.choice((0, .1, .5, 1, 1)) for trait in TRAITS}

    def has(self, trait):
        return trait in self.traits and self.rng.random() < self.share[trait]

    def unique_payload(self, largest):
        size = self.rng.randrange(largest) if self.has("large_payloads") else 0
        return b"m%016x" % self.rng.getrandbits(64) + b"." * size

    def message(self, largest):
        rng = self.rng
        message = Message(
            topic=next(self.topic), payload=self.unique_payload(largest),
            lane=rng.choice(self.lanes), dest=rng.choice(self.dests),
            id=str(uuid.UUID(int=rng.getrandbits(128), version=4)))
        if self.has("odd_payloads") and message.topic != RAW_TOPIC:
            message.payload = odd_payload(rng)
        message.is_text = rng.random() < .5 and is_utf8(message.payload)
        if self.has("coalesce"):
            message.coalesce = rng.choice(("state", "state", "state", "level"))
        if self.has("keys") or message.coalesce and self.keys > 1:
            message.key = f"k{rng.randrange(self.keys)}"
        if self.has("ttl"):
            message.ttl_ms = rng.choice(self.ttls)
        if self.has("content_types"):
            message.content_type = rng.choice(CONTENT_TYPES)
        message.retain = self.has("retain") and bool(message.payload)
        return message


def burst(style, seed, count, alike):
    """Returns `count` messages.  With `alike`, they differ only in their
    payloads, as `put --lines` requires."""
    style.rng.seed(seed)
    largest = min(60000, 3000000 // count)
    if not alike or count == 1:
        return [style.message(largest) for _ in range(count)]
    first = vars(style.message(largest))
    return [Message(**{**first, "id": None,
                       "payload": style.unique_payload(largest)})
            for _ in range(count)]


def publications(seed, count):
    """Yields messages to publish at the local broker, for forwarding."""
    rng = random.Random(seed)
    names = rng.sample(sorted(OWN_PROPERTIES), rng.choice((0, 1, 1, 2, 3)))
    is_foreign = {"source", "id", "sequence"} & set(names)
    for _ in range(count):
        token = f"f{rng.getrandbits(64):016x}"
        yield Publication(
            FOREIGN_TOPIC if is_foreign else "local/plain", token.encode(),
            {name: OWN_PROPERTIES[name] or token for name in names})
