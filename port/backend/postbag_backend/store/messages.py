# SPDX-License-Identifier: MIT
"""Finds a gateway's messages. Call each function inside a transaction."""
import json
import uuid
from urllib.parse import quote

from ..db.database import Database, Row
from ..model import DEFAULT_CONSUMER, Message
from . import dead, ids, message_index
from .overview import Record
from .words import escaped

HEAD = ("number", "received_ms", "topic", "source", "id", "bytes")
PLACE = ("state", "consumer", "number", "received_ms", "detail")
SOURCE = "/gateways/"
PLAIN_IN_URI = "!$&'()*+,;=:@/?"  # besides the unreserved characters
UNINDEXED_ROWS = 200_000
UNINDEXED = (f"only the fleet's last {UNINDEXED_ROWS:,} messages are listed"
             " until a worker or `postbag-backend init` has indexed them")
NOT_STORED = "a handler gets the messages, so none are stored"
# The attributes are searched as text, because PostgreSQL's operators for JSON
# fail on an escape that its encoding lacks.
ASIDE = ("CAST(attributes AS text) FROM {} WHERE gateway = ?"
         " AND CAST(attributes AS text) LIKE ? ESCAPE '!'")
# It is one statement, so that it sees a message that moves between tables.
PLACES = f"""
SELECT 'dead', '{DEFAULT_CONSUMER}', number, received_ms, error,
  {ASIDE.format("postbag_dead")}
UNION ALL SELECT 'dead', consumer, number, received_ms, error,
  {ASIDE.format("postbag_consumer_dead")}
UNION ALL SELECT 'postponed', consumer, number, NULL, error,
  {ASIDE.format("postbag_postponed")}
UNION ALL SELECT 'waiting', 'push', NULL, received_ms, error,
  {ASIDE.format("postbag_push")}
UNION ALL SELECT 'stored', NULL, number, received_ms, topic, NULL FROM (
  SELECT number, received_ms, topic FROM postbag_message
  WHERE id = ? AND source = ? AND %s LIMIT 1) AS found
UNION ALL SELECT 'applied', value->>0, NULL, NULL, NULL, NULL FROM {{rows}}
  WHERE (SELECT true FROM postbag_id WHERE digest = (value->>1){{as_digest}})
"""


def default_sources(gateway: str) -> list[str]:
    """A gateway percent-encodes a default source that is no URI reference,
    unless it has an earlier release."""
    source = SOURCE + gateway
    return list(dict.fromkeys(
        (source, quote(source, PLAIN_IN_URI, errors="surrogateescape"))))


def usual_spelling(id_: str) -> str | None:
    """Spells a UUID as a gateway does. None for any other id."""
    try:
        return str(uuid.UUID(id_))
    except ValueError:
        return None


def last_ms(db: Database, gateway: str) -> int | None:
    """When the gateway's last new message came, whatever became of it."""
    return next((ms for ms, in db.run(
        "SELECT message_ms FROM postbag_gateway WHERE name = ?", gateway)),
        None)


def only_handlers(db: Database) -> bool:
    """Whether there are consumers, and each of them has a handler."""
    handlers = handlers_of(db)
    return bool(handlers) and all(handlers.values())


def newest(db: Database, gateway: str, limit: int,
           after: int = 0) -> list[Record]:
    """The HEAD of the last stored messages above this number, newest first."""
    if not message_index.exists(db):
        (last,), = db.run("SELECT max(number) FROM postbag_message")
        after = max(after, (last or 0) - UNINDEXED_ROWS)
    own, values = message_index.newest_first(db, gateway, after)
    return [dict(zip(HEAD, row)) for row in db.run(
        f"SELECT {', '.join(HEAD[:-1])}, length(payload) FROM postbag_message"
        f" WHERE {own} LIMIT ?", *values, limit)]


def payload(db: Database, number: int) -> bytes | None:
    """A stored message's payload, or None if it has been deleted."""
    return next((data for data, in db.run(
        "SELECT CAST(payload AS {bytes}) FROM postbag_message"
        " WHERE number = ?", number)), None)


def trace(db: Database, gateway: str, source: str, id_: str,
          number: int | None = None) -> list[Record]:
    """What each consumer and `push` have done with a message, as records with
    the keys PLACE. The list is empty if nothing is known of the message.
    With a number, it looks at no other stored message."""
    wanted = Message(gateway, "", {"source": source, "id": id_}, b"")
    handlers = handlers_of(db)
    rows = _places(db, wanted, number, {DEFAULT_CONSUMER, *handlers, *(
        name for name, in db.run("SELECT consumer FROM postbag_setup"))})
    if not rows:
        return []
    # An id means "applied" only if its consumer has no row for the message.
    found = [row for row in rows if row[0] != "applied"]
    explained = {row[1] for row in found}
    knowing = {row[1] for row in rows if row[0] == "applied"} - explained
    if any(row[0] == "stored" for row in found):
        # A consumer may have got its handler since it stored the message.
        explained |= knowing if len(knowing) == 1 else {
            name for name in knowing if not handlers.get(name)}
    for name in (knowing | handlers.keys()) - explained:
        state, detail = "applied", (
            "the handler has run" if handlers.get(name)
            else "its id is known, but no row is kept")
        if name in knowing:
            detail += "; a discarded dead letter looks the same"
        else:
            state, detail = "missing", "this consumer has not received it"
        found.append((state, name, None, None, detail))
    return [dict(zip(PLACE, row))
            for row in sorted(found, key=lambda row: row[1] or "")]


def handlers_of(db: Database) -> dict[str, str | None]:
    """Each consumer's handler. It is empty for none, and None if unknown."""
    return {name: handler for name, handler in db.run(
        "SELECT name, handler FROM postbag_consumer"
        " LEFT JOIN postbag_setup ON consumer = name")}


def _places(db: Database, wanted: Message, number: int | None,
            consumers: set[str]) -> list[Row]:
    def is_wanted(attributes: str) -> bool:
        other = dead.message("", "", attributes, b"")
        return (other.source, other.id) == (wanted.source, wanted.id)

    gateway = db.storable(wanted.gateway)
    own, values = (message_index.newest_first(db, gateway) if number is None
                   else ("number = ?", (number,)))
    member = escaped(json.dumps({"id": wanted.id})[1:-1])
    digests = [(name, ids.digest(wanted, ids.scope(name)))
               for name in consumers]
    return [row[:-1] for row in db.run(
        PLACES % own, *(gateway, f"%{member}%") * 4,
        db.storable(wanted.id or ""), db.storable(wanted.source), *values,
        json.dumps(digests)) if row[-1] is None or is_wanted(row[-1])]
