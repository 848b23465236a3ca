# SPDX-License-Identifier: MIT
"""Reads the attributes that give a message its place in the order. One that
is malformed counts as absent, since other senders may use its name."""
import re
from typing import NamedTuple

from ..model import Message, Place
from .control import MAX_INTEGER, SEQUENCE

# The predecessor's stream and number, and the message's own priority.
AFTER = re.compile(r"(?:([0-9a-f]{32})-)?([0-9]{1,20})(?:/([0-3]))?")


class Lane(NamedTuple):
    """The messages that must stay in order among themselves."""
    gateway: str
    source: str
    key: str
    priority: str


def place(message: Message) -> Place | None:
    """None if no receipt can confirm the message."""
    parts = SEQUENCE.fullmatch(message.attributes.get("sequence", ""))
    if not parts or (seq := int(parts[2])) > MAX_INTEGER:
        return None
    return Place(message.gateway, message.source, parts[1], seq)


def predecessor(message: Message, own: Place | None) -> Place | None:
    """The message that must have arrived before this one, whose place is
    `own`. A message names itself if its gateway will send a better copy."""
    parts = AFTER.fullmatch(message.attributes.get("sequenceafter", ""))
    if parts and own and 0 < (seq := int(parts[2])) <= own.seq:
        return Place(own.gateway, own.source, parts[1] or own.stream, seq)
    return None


def lane(message: Message) -> Lane | None:
    """None if the message takes no part in the order."""
    given = message.attributes
    if "partitionkey" in given and (
            parts := AFTER.fullmatch(given.get("sequenceafter", ""))):
        return Lane(message.gateway, message.source, given["partitionkey"],
                    parts[3] or "0")
    return None
