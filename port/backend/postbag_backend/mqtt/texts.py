# SPDX-License-Identifier: MIT
"""Reads the texts among a packet's properties, in place of paho's `readUTF`.

paho refuses the whole packet for a text with U+FEFF, which MQTT allows. It
also takes quadratic time for many properties. `readUTF` is not a documented
interface. If a version of paho does not call it, worker/rescue.py removes a
refused message from the session.
"""
import importlib
import threading
from typing import cast

from .paho_api import MQTTException

MAX_USER_PROPERTIES = 128  # a gateway sends up to 64
# A user property has two texts. The margin covers the other properties.
MAX_TEXTS = 2 * MAX_USER_PROPERTIES + 32
NOT_TEXT = "the topic or a property is not valid text"
TOO_MANY = f"the message has more than {MAX_USER_PROPERTIES} user properties"


class _Packet(threading.local):
    """The packet that the worker's connection is reading. A handler may have
    its own client, for whose packets paho's rules stay in force."""
    is_watched = False
    count = 0
    has_invalid = False


_packet = _Packet()
_properties = importlib.import_module("paho.mqtt.properties")
_read_strictly = getattr(_properties, "readUTF", None)


def begin() -> None:
    """This thread is about to read a packet of the worker's connection."""
    _packet.is_watched, _packet.count, _packet.has_invalid = True, 0, False


def end() -> bool:
    """Returns whether a text since `begin` had to be stored with escapes."""
    _packet.is_watched = False
    return _packet.has_invalid


def is_watched() -> bool:
    """Whether this thread is between `begin` and `end`."""
    return _packet.is_watched


def escaped(data: bytes) -> str:
    """Spells out what MQTT forbids in a text."""
    return data.decode(errors="backslashreplace").replace("\0", r"\x00")


def _read(buffer: bytes, left: int) -> tuple[str, int]:
    """Returns the first text, and how many bytes it takes. The packet's
    properties end after `left` bytes."""
    assert _read_strictly
    if not _packet.is_watched:
        return cast(tuple[str, int], _read_strictly(buffer, left))
    _packet.count += 1
    if _packet.count > MAX_TEXTS:
        return "", left  # paho then skips the remaining properties
    size = 2 + int.from_bytes(buffer[:2], "big")
    if size > left:
        raise MQTTException("a property is cut short")
    data = buffer[2:size]
    try:
        if b"\0" not in data:
            return data.decode(), size
    except UnicodeDecodeError:
        pass
    _packet.has_invalid = True
    return escaped(data), size


if _read_strictly:
    setattr(_properties, "readUTF", _read)  # noqa: B010
