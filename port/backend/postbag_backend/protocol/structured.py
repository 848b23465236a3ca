# SPDX-License-Identifier: MIT
"""Reads and writes a CloudEvent as a JSON object, as on MQTT 3.1.1."""
import base64
import contextlib
import json
import re
from collections.abc import Iterator

MEMBER = re.compile(r'\s*([{,])\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*:\s*')
JSON_TYPE = re.compile(r"[^;]*[/+]json\s*(;.*)?", re.IGNORECASE)
NOT_TEXT = re.compile("[\0\ud800-\udfff]")
# Numbers are only skipped, and int() would refuse a very long one.
DECODER = json.JSONDecoder(parse_int=float)


def decode(event: bytes, attributes: dict[str, str]) -> bytes:
    """Fills in the attributes and returns the data. After a ValueError, the
    attributes read so far can still identify the event."""
    data, string = "", None
    for name, value, text in _members(event.decode(errors="surrogateescape")):
        if name == "data":
            data, string = text, value
        elif value is not None:
            attribute = value if isinstance(value, str) else text
            if NOT_TEXT.search(name + attribute):
                raise ValueError(f"attribute {name!a} is not valid text")
            attributes[name] = attribute
    if "specversion" not in attributes:
        raise ValueError("the event has no specversion")
    if "data_base64" in attributes:
        return base64.b64decode(attributes.pop("data_base64"), validate=True)
    if isinstance(string, str) and not JSON_TYPE.fullmatch(
            attributes.get("datacontenttype", "application/json")):
        return string.encode()
    return data.encode()


def _members(document: str) -> Iterator[tuple[str, object, str]]:
    """Yields each value's text too: encoding it again would change numbers."""
    end, separator = 0, "{"
    while (member := MEMBER.match(document, end)) and member[1] == separator:
        try:
            value, end = DECODER.raw_decode(document, member.end())
        except RecursionError:
            raise ValueError("the event is nested too deeply") from None
        yield (DECODER.raw_decode(member[2])[0], value,
               document[member.end():end])
        separator = ","
    if document[end:].strip() != "}":
        raise ValueError("the event is not a JSON object")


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
