# SPDX-License-Identifier: MIT
"""Writes any stored message as a valid CloudEvent in JSON."""
import base64
import codecs
import json
import re
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from urllib.parse import quote

from ..iso8601 import RFC_3339
from ..model import Message
from ..protocol.structured import JSON_TYPE
from . import syntax

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
TEXT_BYTES = 65536
TEXT_TYPE = re.compile(r"text/.*|[^;]*[/+]xml\s*(;.*)?", re.IGNORECASE)
MEDIA_TYPE = re.compile(r"[\w.+-]+/[\w.+-]+ *(;[ -~]*)?", re.ASCII)
# A repeated group would take memory for each character.
URI_PART = r"[\w.~!$&'()*+,;=:@/?%-]*"
BAD_ESCAPE = re.compile("%(?![0-9A-Fa-f]{2})")
SCHEME = r"[A-Za-z][A-Za-z0-9+.-]*:"
URI = re.compile(rf"{SCHEME}(?=[\w/]){URI_PART}(#{URI_PART})?", re.ASCII)
URI_REFERENCE = re.compile(
    rf"({SCHEME}|(?![^/?#]*:)){URI_PART}(#{URI_PART})?", re.ASCII)
NAME = re.compile("[a-z0-9]+")
NOT_IN_NAME = bytes(each for each in range(128)
                    if not NAME.fullmatch(chr(each)))
MAX_PREFIX = 100  # then a number takes the place of further letters
QUOTED_BYTES = [quote(bytes([each])) for each in range(256)]
# CloudEvents forbids control characters, surrogates and noncharacters.
ESCAPES = {code: quote(chr(code), errors="surrogatepass") for code in (
    *range(0x20), *range(0x7f, 0xa0), *range(0xd800, 0xe000),
    *range(0xfdd0, 0xfdf0),
    *(plane << 16 | low for plane in range(17) for low in (0xfffe, 0xffff)))}
BINARY = re.compile(b"[\0-\x08\x0e-\x1f]")
# A header cannot take these names. The JavaScript SDK refuses the last three.
RESERVED = {"data", "datacontenttype", "dataschema", "subject", "time",
            "datacontentencoding", "schemaurl", "validate"}


def encode(message: Message, received_ms: int) -> bytes:
    """The same message always gives the same bytes. It must have an id."""
    assert message.id
    given = dict(message.attributes)
    given.pop("specversion", None)
    received = EPOCH + timedelta(milliseconds=received_ms)
    event = {
        "specversion": "1.0", "id": given.pop("id"),
        "source": _source(given.pop("source", ""), message.gateway),
        "type": given.pop("type", "") or "postbag.message",
        "gateway": message.gateway, "topic": message.topic,
        "receivedtime": received.isoformat(timespec="milliseconds")
        .replace("+00:00", "Z")}
    if time := message.time:
        text = given.pop("time").upper()
        event["time"] = (text if RFC_3339.fullmatch(text)
                         else time.isoformat().replace("+00:00", "Z"))
    if quality := message.time_quality:
        given["timequality"] = quality
    if given.get("subject"):
        event["subject"] = given.pop("subject")
    if _is_valid(URI, given.get("dataschema", "")):
        event["dataschema"] = given.pop("dataschema")
    declared = None
    if MEDIA_TYPE.fullmatch(given.get("datacontenttype", "")):
        declared = event["datacontenttype"] = given.pop("datacontenttype")
    data: list[bytes] = []
    if message.payload:
        guessed, data = _data(message.payload, declared)
        event.setdefault("datacontenttype", guessed)
    _add_extensions(event, given)
    head = json.dumps(
        {name: value if value.isprintable() else value.translate(ESCAPES)
         for name, value in event.items()}, separators=(",", ":"))
    return b"".join((head[:-1].encode(), *data, b"}"))


def _is_valid(form: re.Pattern[str], uri: str) -> bool:
    return bool(form.fullmatch(uri) and not BAD_ESCAPE.search(uri))


def _source(source: str, gateway: str) -> str:
    if not source:
        return "/gateways/" + _quote(gateway)
    return source if _is_valid(URI_REFERENCE, source) else _quote(source)


def _quote(text: str) -> str:
    """As `quote`, which would make a list of all characters."""
    return (text.encode(errors="surrogatepass").decode("latin-1")
            .translate(QUOTED_BYTES))


def _add_extensions(event: dict[str, str], given: dict[str, str]) -> None:
    """Renames as a gateway does on MQTT 3.1.1. Valid names have priority."""
    taken: dict[str, int] = {}  # how many prefixes, for each stem
    invalid = {name for name in given if not NAME.fullmatch(name)}
    for name in sorted(given, key=invalid.__contains__) if invalid else given:
        valid = stem = _stem(name) if name in invalid else name
        while valid in event or valid in RESERVED:
            count = taken[stem] = taken.get(stem, 0) + 1
            prefix = "x" * count if count <= MAX_PREFIX else f"x{count}"
            valid = prefix + stem
        event[valid] = given[name]


def _stem(name: str) -> str:
    return name.lower().encode("ascii", "ignore").translate(
        None, NOT_IN_NAME).decode() or "x"


def _data(payload: bytes, declared: str | None) -> tuple[str, list[bytes]]:
    """Returns a content type that fits, and the parts of the event's last
    member. JSON is copied, because encoding it again would change numbers."""
    if _is_utf_8(payload):
        may_be_json = not declared or JSON_TYPE.fullmatch(declared)
        if may_be_json and syntax.is_json(payload):
            return "application/json", [b',"data":', payload]
        if (TEXT_TYPE.fullmatch(declared) and not may_be_json
                if declared else not BINARY.search(payload)):
            return "text/plain", [b',"data":"', *[
                json.dumps(text)[1:-1].encode() for text in _texts(payload)],
                b'"']
    return "application/octet-stream", [
        b',"data_base64":"', base64.b64encode(payload), b'"']


def _is_utf_8(payload: bytes) -> bool:
    try:
        return payload.isascii() or all(_texts(payload))
    except UnicodeDecodeError:
        return False


def _texts(payload: bytes) -> Iterable[str]:
    """Decodes in pieces, because a string can take four bytes for each."""
    if len(payload) <= TEXT_BYTES:
        return [payload.decode()]
    return codecs.iterdecode(
        (payload[start:start + TEXT_BYTES]
         for start in range(0, len(payload), TEXT_BYTES)), "utf-8")
