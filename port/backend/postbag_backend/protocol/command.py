# SPDX-License-Identifier: MIT
"""Encodes a command or a request for the broker."""
import json
import re
import time
from datetime import UTC, datetime, timedelta

from ..model import Publish
from . import structured
from .topics import Topics

SOURCE = "postbag-backend"
# On the wire, for binary commands without a key or version. So on the gateway,
# they wait for an earlier one's retries in the same consumer, even if that was
# cancelled.
# If two consumers get a command, the first reply settles it. The next one is
# then sent while the other consumer may still be at work.
SHARED_KEY = SOURCE
DEFAULT_MAX_BYTES = 65536  # the gateways' default max_payload
MAX_LEVELS = 200  # mosquitto disconnects a client for a deeper topic
# The envelope has these, or the gateway or the worker acts on them.
RESERVED = {"specversion", "id", "source", "type", "sequence", "partitionkey",
            "keyversion", "replay", "datacontenttype", "data", "data_base64",
            "expirytime", "responsetopic", "correlationdata",
            "correlationdatahex"}
MAX_HEADERS_LENGTH = 4096
# Brokers may disconnect for these characters, and paho refuses U+FEFF.
NOT_MQTT = re.compile("[\0-\x1f\x7f-\x9f\ufdd0-\ufdef\ufeff%s]" % "".join(
    chr(plane << 16 | low) for plane in range(17) for low in (0xfffe, 0xffff)))


def parse_headers(text: str | None) -> dict[str, str]:
    """Raises ValueError unless a command can carry these headers."""
    if text is None:
        return {}
    if len(text) > MAX_HEADERS_LENGTH:
        raise ValueError(f"its headers exceed {MAX_HEADERS_LENGTH} characters")
    try:
        headers = json.loads(text)
    except (ValueError, RecursionError):
        headers = None
    if not (isinstance(headers, dict) and all(
            name and isinstance(headers[name], str) for name in headers)):
        raise ValueError("its headers are not a JSON object of named strings")
    if reserved := RESERVED & headers.keys():
        raise ValueError(f"the header {min(reserved)} is reserved")
    return headers


def encode(topics: Topics, subtopic: str, binary: bool, now_ms: int,
           command_id: str, gateway: str, name: str, payload: bytes,
           expires_ms: int | None, content_type: str | None, key: str | None,
           version: int | None, headers: str | None) -> Publish:
    """Returns a command's PUBLISH, or raises ValueError if it has none."""
    # A cancelled command can still wait in the inbox, where only a shared key
    # keeps it ahead. Two kinds keep their name as the key. A version replaces
    # the older ones of its key. In the structured form, the key is content, so
    # a repeat would conflict with what an earlier release has sent.
    if binary and not key and version is None:
        key = SHARED_KEY
    attributes = {"specversion": "1.0", "id": command_id, "source": SOURCE,
                  "type": "postbag.command", "partitionkey": key or name,
                  "responsetopic": topics.join(gateway, topics.replies),
                  **parse_headers(headers)}
    expires = None
    if version is not None:
        if not isinstance(version, int):
            raise ValueError("its version is not an integer")
        attributes["keyversion"] = str(version)
    if content_type is not None:
        attributes["datacontenttype"] = content_type
    if expires_ms is not None:
        end = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(
            milliseconds=expires_ms)
        attributes["expirytime"] = end.isoformat(timespec="milliseconds")
        expires = time.monotonic() + (expires_ms - now_ms) / 1000
    if not all(isinstance(text, str) for text in (name, *attributes.values())):
        raise ValueError("id, name, key and content_type must be UTF-8 text")
    if "+" in name or "#" in name:
        raise ValueError("its name has a wildcard")
    if bad := NOT_MQTT.search(
            "".join((name, *attributes, *attributes.values()))):
        raise ValueError(f"MQTT forbids the character {bad[0]!a}")
    topic = topics.join(gateway, subtopic + name)
    if topic.count("/") >= MAX_LEVELS:
        raise ValueError(f"its topic has more than {MAX_LEVELS} levels")
    if binary:
        return Publish(topic, payload, attributes, expires=expires)
    return Publish(topic, structured.encode(attributes, payload),
                   expires=expires)
