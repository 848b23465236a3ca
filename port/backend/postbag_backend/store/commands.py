# SPDX-License-Identifier: MIT
"""Decides when a command is sent, and records its outcome."""
import json
import random
import re
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime, timedelta

from ..db.database import Database
from ..model import Message, Publish, printable
from ..protocol import structured
from ..protocol.topics import Topics

SOURCE = "postbag-backend"
DEFAULT_MAX_BYTES = 65536  # the gateways' default max_payload
FIRST_RESEND_MS = 5000
IN_FLIGHT = 16  # per gateway
# A gateway can report that it is online before it has subscribed.
SENDS_WITHOUT_CONTACT = 4
MAX_LEVELS = 200  # mosquitto disconnects a client for a deeper topic
STEP_COMMANDS = 200
STEP_BYTES = 4 * 1024 * 1024
DEAD_REPLIES = {"rejected": "rejected", "failed": "rejected",
                "expired": "expired"}
MAX_REASON_LENGTH = 200
# The envelope has these, or the gateway or the worker acts on them.
RESERVED = {"specversion", "id", "source", "type", "sequence", "partitionkey",
            "keyversion", "replay", "datacontenttype", "data", "data_base64",
            "expirytime", "responsetopic", "correlationdata",
            "correlationdatahex"}
MAX_HEADERS_LENGTH = 4096
# Brokers may disconnect for these characters, and paho refuses U+FEFF.
NOT_MQTT = re.compile("[\0-\x1f\x7f-\x9f\ufdd0-\ufdef\ufeff%s]" % "".join(
    chr(plane << 16 | low) for plane in range(17) for low in (0xfffe, 0xffff)))

GIVE_UP = """
UPDATE postbag_command SET settled_ms = {now},
  state = CASE WHEN sends = 0 THEN 'expired' ELSE 'unknown' END,
  detail = CASE WHEN sends = 0 THEN 'never sent' ELSE 'no reply in time' END
WHERE number IN (SELECT number FROM postbag_command WHERE state = 'waiting'
  AND (expires_ms <= ? OR first_sent_ms <= ?) {skip_locked})"""

# A sent command stays first, even if one with a lower number commits later.
DUE = f"""
WITH queued AS (
  SELECT c.number, gateway, sends, structured, mqtt5,
    sends = 0 OR resend_ms <= {{now}} AND (contact_ms > last_sent_ms
      OR health IS NOT NULL AND sends < {SENDS_WITHOUT_CONTACT}) AS due,
    row_number() OVER (PARTITION BY gateway, coalesce(key, c.name)
      ORDER BY sends = 0, c.number) AS place
  FROM postbag_command AS c JOIN postbag_presence AS g ON g.name = gateway
  WHERE state = 'waiting' AND online),
heads AS (
  SELECT *, row_number() OVER (PARTITION BY gateway
    ORDER BY sends = 0, number) AS slot
  FROM queued WHERE place = 1)
SELECT number, sends, structured OR mqtt5 IS false FROM heads
WHERE due AND slot <= {IN_FLIGHT} ORDER BY number LIMIT {STEP_COMMANDS}"""


def give_up(db: Database, resend_for_s: float) -> None:
    """Settles the commands whose time is over. This needs no broker."""
    with db.transaction():
        db.run(GIVE_UP, *_limits(db, resend_for_s))


def take_due(db: Database, topics: Topics, resend_for_s: float, mqtt5: bool,
             check: Callable[[Publish], None]) -> list[Publish]:
    """Commits the sends before they happen, so `sends = 0` is certain.

    `check` raises ValueError for a command that cannot arrive."""
    due: list[Publish] = []
    with db.transaction():
        if not db.try_lock("commands"):
            return due
        limits = _limits(db, resend_for_s)
        db.run(GIVE_UP, *limits)
        for number, sends, is_structured in db.run(DUE):
            # Once structured, always: other content would be a conflict.
            binary = mqtt5 and not is_structured
            for row in db.run(
                    "SELECT id, gateway, name, CAST(payload AS {bytes}),"
                    " content_type, key, expires_ms, (SELECT version FROM"
                    " postbag_command_extra WHERE command = number), (SELECT"
                    " CAST(headers AS text) FROM postbag_command_extra"
                    " WHERE command = number) FROM postbag_command"
                    " WHERE number = ? AND state = 'waiting' AND"
                    " (expires_ms <= ? OR first_sent_ms <= ?) IS NOT true"
                    " {skip_locked}", number, *limits):
                try:
                    publish = _encode(topics, binary, limits[0], *row)
                    check(publish)
                except (TypeError, ValueError) as error:
                    _note_unsendable(db, number, sends, error)
                else:
                    _note_send(db, number, sends, binary)
                    due.append(publish)
            if sum(len(each.payload) for each in due) > STEP_BYTES:
                break
    return due


def note_replies(db: Database, topics: Topics,
                 messages: Iterable[Message]) -> None:
    """A late reply corrects every state except `answered`."""
    replies = [m for m in messages if "causationid" in m.attributes
               and m.topic == topics.join(m.gateway, topics.replies)]
    for reply in sorted(replies, key=lambda m: m.attributes["causationid"]):
        status = "" if reply.payload else reply.attributes.get("status", "")
        db.run("UPDATE postbag_command SET state = ?, detail = ?, reply = ?,"
               " settled_ms = {now}"
               " WHERE id = ? AND gateway = ? AND state <> 'answered'",
               DEAD_REPLIES.get(status, "answered"),
               _detail(db, status, reply.attributes.get("reason", "")),
               reply.payload, db.storable(reply.attributes["causationid"]),
               db.storable(reply.gateway))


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


def _detail(db: Database, status: str, reason: str) -> str | None:
    """The reason is a device's text, so it is made one short line."""
    reason = db.storable(printable(reason).strip())[:MAX_REASON_LENGTH]
    if reason and status in DEAD_REPLIES:
        return f"the gateway reports: {status}: {reason}"
    status = db.storable(status[:MAX_REASON_LENGTH])
    return f"the gateway reports: {status}" if status else None


def _limits(db: Database, resend_for_s: float) -> tuple[int, int]:
    now = db.now_ms()
    return now, now - int(resend_for_s * 1000)


def _note_send(db: Database, number: int, sends: int, binary: bool) -> None:
    delay = int(FIRST_RESEND_MS * 2**min(sends, 20) * random.uniform(1, 1.2))
    db.run("UPDATE postbag_command SET sends = sends + 1, structured = ?,"
           " first_sent_ms = coalesce(first_sent_ms, {now}),"
           " last_sent_ms = {now}, resend_ms = {now} + ? WHERE number = ?",
           not binary, delay, number)


def _note_unsendable(db: Database, number: int, sends: int,
                     error: Exception) -> None:
    db.run("UPDATE postbag_command SET state = ?, detail = ?,"
           " settled_ms = {now} WHERE number = ?",
           "unknown" if sends else "rejected", f"cannot be sent: {error}",
           number)


def _encode(topics: Topics, binary: bool, now_ms: int, command_id: str,
            gateway: str, name: str, payload: bytes, content_type: str | None,
            key: str | None, expires_ms: int | None, version: int | None,
            headers: str | None) -> Publish:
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
    topic = topics.join(gateway, topics.commands + name)
    if topic.count("/") >= MAX_LEVELS:
        raise ValueError(f"its topic has more than {MAX_LEVELS} levels")
    if binary:
        return Publish(topic, payload, attributes, expires=expires)
    return Publish(topic, structured.encode(attributes, payload),
                   expires=expires)
