# SPDX-License-Identifier: MIT
"""Reads the usual properties of a PUBLISH on the worker's connection.

paho's own reader would take two thirds of the worker's time. It still gets
whatever is unusual or malformed, and all packets of a handler's own client.
The hook is the constructor of its class, so `isinstance` works as before.
"""
import importlib

from paho.mqtt.packettypes import PacketTypes

from . import texts

PAYLOAD_FORMAT, EXPIRY, CORRELATION_DATA, USER_PROPERTY = 1, 2, 9, 38
NAMES = {PAYLOAD_FORMAT: "PayloadFormatIndicator",
         EXPIRY: "MessageExpiryInterval", 3: "ContentType", 8: "ResponseTopic",
         CORRELATION_DATA: "CorrelationData"}

_paho_class = importlib.import_module("paho.mqtt.properties").Properties


class Refused(Exception):
    """paho cannot read the properties of a PUBLISH. Since version 2.2, it
    would swallow its own errors, and only end the connection."""


def read_usual(data: bytes) -> tuple[dict[str, object], int]:
    """Returns the properties under paho's names, and how many bytes they take.
    Raises LookupError or ValueError if paho must read them."""
    at, end = _bounds(data)
    found: dict[str, object] = {}
    user: list[tuple[str, str]] = []
    while at < end:
        if (kind := data[at]) == USER_PROPERTY:
            name, at = _text(data, at + 1)
            value, at = _text(data, at)
            user.append((name, value))
        elif NAMES[kind] in found:
            raise ValueError("a property is repeated")
        else:
            found[NAMES[kind]], at = _value(kind, data, at + 1)
    if at != end or len(user) > texts.MAX_USER_PROPERTIES:
        raise ValueError("a property is cut short, or there are too many")
    if user:
        found["UserProperty"] = user
    return found, end


def _bounds(data: bytes) -> tuple[int, int]:
    start, size = 1, data[0]
    if size > 127:
        start, size = 2, size & 127 | data[1] << 7
    if data[start - 1] > 127 or start + size > len(data):
        raise ValueError("the properties are very long, or cut short")
    return start, start + size


def _text(data: bytes, at: int) -> tuple[str, int]:
    end = at + 2 + (data[at] << 8 | data[at + 1])
    text = data[at + 2:end].decode()
    if "\0" in text or "\ufeff" in text:
        raise ValueError("a text has an unusual character")
    return text, end


def _value(kind: int, data: bytes, at: int) -> tuple[object, int]:
    if kind == PAYLOAD_FORMAT:
        if data[at] > 1:
            raise ValueError("the payload format is unknown")
        return data[at], at + 1
    if kind == EXPIRY:
        return int.from_bytes(data[at:at + 4], "big"), at + 4
    if kind == CORRELATION_DATA:
        end = at + 2 + (data[at] << 8 | data[at + 1])
        return data[at + 2:end], end
    return _text(data, at)


class _Received:
    """Stands in for paho's class, whose constructor is slow too."""

    def unpack(self, data: bytes) -> tuple[object, int]:
        """Sets an attribute for each property, as paho does."""
        try:
            self.__dict__, size = read_usual(data)
        except (LookupError, ValueError):
            general = object.__new__(_paho_class)
            general.__init__(PacketTypes.PUBLISH)
            try:
                _, size = general.unpack(data)
            except MemoryError:
                raise
            except Exception as error:  # paho's parser raises many kinds
                raise Refused(error) from error
            self.__dict__ = vars(general)
        return self, size


def _new(cls: type, *given: object, **_: object) -> object:
    is_ours = given == (PacketTypes.PUBLISH,) and texts.is_watched()
    return object.__new__(_Received if is_ours else cls)


def install() -> None:
    """Makes paho use this reader between `texts.begin` and `texts.end`."""
    _paho_class.__new__ = staticmethod(_new)
