# SPDX-License-Identifier: MIT
"""Reads and writes a CloudEvent as a JSON object, as on MQTT 3.1.1."""
import base64
import contextlib
import json
import re
from collections.abc import Iterator

from . import limits

MEMBER = re.compile(r'\s*([{,])\s*("[^"\\]*(?:\\.[^"\\]*)*+")\s*:\s*')
STRUCTURE = re.compile(r'["\[\]{}]')
JSON_TYPE = re.compile(r"[^;]*[/+]json\s*(;.*)?", re.IGNORECASE)
NOT_TEXT = re.compile("[\0\ud800-\udfff]")
# Numbers are only skipped, and int() would refuse a very long one.
DECODER = json.JSONDecoder(parse_int=float)
# Parsed JSON can take 25 times the memory of its text. So in a longer event,
# an array or an object is only searched for its end.
MAX_PARSED = 1024 * 1024
# The dead letter of an oversized event needs these for its receipt.
IDENTITY = ("specversion", "id", "source", "sequence", "sequenceafter")


def decode(event: bytes, attributes: dict[str, str]) -> bytes:
    """Fills in the attributes and returns the data. After a ValueError, the
    attributes read so far can still identify the event."""
    limits.check(len(event), limits.MAX_EVENT, "the event has", "bytes")
    data, string, encoded, length = "", None, None, 0
    for name, value, text in _members(event.decode(errors="surrogateescape")):
        if name == "data":
            data, string = text, value
        elif value is not None:
            attribute = value if isinstance(value, str) else text
            if name == "data_base64":
                encoded = attribute
                continue
            length += len(name) + len(attribute)
            if length > limits.MAX_ATTRIBUTES and name not in IDENTITY:
                continue
            if NOT_TEXT.search(name + attribute):
                raise ValueError(f"attribute {name!a:.200} is not valid text")
            attributes[name] = attribute
    limits.check(length, limits.MAX_ATTRIBUTES, "the attributes have",
                 "characters")
    if "specversion" not in attributes:
        raise ValueError("the event has no specversion")
    if encoded is not None:
        return base64.b64decode(encoded, validate=True)
    if isinstance(string, str) and not JSON_TYPE.fullmatch(
            attributes.get("datacontenttype", "application/json")):
        return string.encode()
    return data.encode()


def _members(document: str) -> Iterator[tuple[str, object, str]]:
    """Yields each value's text too: encoding it again would change numbers."""
    end, separator, count = 0, "{", 0
    searchable = limits.MAX_PAYLOAD + limits.MAX_ATTRIBUTES
    while (member := MEMBER.match(document, end)) and member[1] == separator:
        count, start = count + 1, member.end()
        limits.check(count, limits.MAX_MEMBERS, "the event has", "members")
        if (len(document) > MAX_PARSED
                and document.startswith(("[", "{"), start)):
            value, end = (), _end_of_brackets(document, start, searchable)
            searchable -= end - start
        else:
            try:
                value, end = DECODER.raw_decode(document, start)
            except RecursionError:
                raise ValueError("the event is nested too deeply") from None
        yield DECODER.raw_decode(member[2])[0], value, document[start:end]
        separator = ","
    if document[end:].strip() != "}":
        raise ValueError("the event is not a JSON object")


def _end_of_brackets(document: str, start: int, longest: int) -> int:
    """The end of the array or object at `start`, which is not checked."""
    depth, end = 0, start
    while token := STRUCTURE.search(document, end, start + longest):
        if token[0] == '"':
            end = DECODER.raw_decode(document, token.start())[1]
            continue
        depth, end = depth + (1 if token[0] in "[{" else -1), token.end()
        if depth == 0:
            return end
    if len(document) > start + longest:
        raise limits.TooLarge("the arrays and objects in the event have more"
                              " bytes than a payload and its attributes")
    raise ValueError("the event is cut short")


def encode(attributes: dict[str, str], data: bytes) -> bytes:
    """Must stay stable: a resend with other content is a conflict."""
    content_type = attributes.get("datacontenttype")
    default = "application/octet-stream"
    member = f'"data_base64":"{base64.b64encode(data).decode()}"'
    with contextlib.suppress(UnicodeDecodeError):
        text = data.decode()
        if content_type is None or not JSON_TYPE.fullmatch(content_type):
            default, member = "text/plain", f'"data":{json.dumps(text)}'
        elif _is_json(text):
            member = f'"data":{text}'
    head = json.dumps(
        {**attributes, "datacontenttype": content_type or default},
        separators=(",", ":"))
    return f"{head[:-1]},{member}}}".encode()


def _is_json(text: str) -> bool:
    try:
        json.loads(text, parse_constant=int)  # int() refuses NaN and Infinity
    except (ValueError, RecursionError):
        return False
    return True
