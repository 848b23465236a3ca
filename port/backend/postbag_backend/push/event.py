# SPDX-License-Identifier: MIT
"""Writes any stored message as a valid CloudEvent in JSON."""
import base64
import json
import re
from datetime import UTC, datetime, timedelta
from urllib.parse import quote

from ..model import Message
from ..protocol.structured import JSON_TYPE

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
TEXT_TYPE = re.compile(r"text/.*|[^;]*[/+]xml\s*(;.*)?", re.IGNORECASE)
MEDIA_TYPE = re.compile(r"[\w.+-]+/[\w.+-]+ *(;[ -~]*)?", re.ASCII)
URI_PART = r"(?:[\w.~!$&'()*+,;=:@/?-]|%[0-9A-Fa-f]{2})*"
SCHEME = r"[A-Za-z][A-Za-z0-9+.-]*:"
URI = re.compile(rf"{SCHEME}(?=[\w/]){URI_PART}(#{URI_PART})?", re.ASCII)
URI_REFERENCE = re.compile(
    rf"({SCHEME}|(?![^/?#]*:)){URI_PART}(#{URI_PART})?", re.ASCII)
NAME = re.compile("[a-z0-9]+")
# CloudEvents forbids control characters, surrogates and noncharacters.
FORBIDDEN = re.compile("[\0-\x1f\x7f-\x9f\ud800-\udfff\ufdd0-\ufdef%s]" % (
    "".join(chr(plane << 16 | low) for plane in range(17)
            for low in (0xfffe, 0xffff))))
BINARY = re.compile("[\0-\x08\x0e-\x1f]")
# A header cannot take these names. The JavaScript SDK refuses the last three.
RESERVED = {"data", "datacontenttype", "dataschema", "subject", "time",
            "datacontentencoding", "schemaurl", "validate"}
# It only checks the syntax: `len` takes any number, and `int` refuses NaN.
CHECKER = json.JSONDecoder(parse_int=len, parse_float=len, parse_constant=int)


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
    if message.time:
        event["time"] = given.pop("time").upper()
    if given.get("subject"):
        event["subject"] = given.pop("subject")
    if URI.fullmatch(given.get("dataschema", "")):
        event["dataschema"] = given.pop("dataschema")
    declared = None
    if MEDIA_TYPE.fullmatch(given.get("datacontenttype", "")):
        declared = event["datacontenttype"] = given.pop("datacontenttype")
    data = ""
    if message.payload:
        guessed, data = _data(message.payload, declared)
        event.setdefault("datacontenttype", guessed)
    _add_extensions(event, given)
    head = json.dumps(
        {name: value if value.isprintable() else FORBIDDEN.sub(_escape, value)
         for name, value in event.items()}, separators=(",", ":"))
    return f"{head[:-1]}{data}}}".encode()


def _escape(found: re.Match[str]) -> str:
    return quote(found[0], errors="surrogatepass")


def _source(source: str, gateway: str) -> str:
    if not source:
        return "/gateways/" + quote(gateway, errors="surrogatepass")
    return (source if URI_REFERENCE.fullmatch(source)
            else quote(source, errors="surrogatepass"))


def _add_extensions(event: dict[str, str], given: dict[str, str]) -> None:
    """Renames as a gateway does on MQTT 3.1.1. Valid names have priority."""
    for name in sorted(given, key=lambda name: not NAME.fullmatch(name)):
        valid = "".join(NAME.findall(name.lower())) or "x"
        while valid in event or valid in RESERVED:
            valid = "x" + valid
        event[valid] = given[name]


def _data(payload: bytes, declared: str | None) -> tuple[str, str]:
    """Returns a content type that fits, and the event's last member. JSON is
    copied as it is, because encoding it again would change numbers."""
    try:
        text = payload.decode()
    except UnicodeDecodeError:
        pass
    else:
        if (not declared or JSON_TYPE.fullmatch(declared)) and _is_json(text):
            return "application/json", f',"data":{text}'
        if (TEXT_TYPE.fullmatch(declared) and not JSON_TYPE.fullmatch(declared)
                if declared else not BINARY.search(text)):
            return "text/plain", f',"data":{json.dumps(text)}'
    return ("application/octet-stream",
            f',"data_base64":"{base64.b64encode(payload).decode()}"')


def _is_json(text: str) -> bool:
    try:
        CHECKER.decode(text)
    except (ValueError, RecursionError):
        return False
    return True
