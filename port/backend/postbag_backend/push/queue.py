# SPDX-License-Identifier: MIT
"""The messages that wait in postbag_push. Call each function inside a
transaction."""
import json
from dataclasses import dataclass

from ..db.database import Database
from ..db.sqlite import Sqlite
from ..model import Message
from ..store import dead

NAME = "push"  # for `dead --consumer` and `retire`
REQUEST_BYTES = 1024 * 1024  # of payloads; the last one may exceed this
COUNTED = 10_000
COPIED = "received_ms, gateway, topic, attributes, payload"
# A trigger also sees the rows of older workers, in whatever order they commit.
SQLITE_TRIGGER = (f"""
    CREATE TRIGGER postbag_push_copy AFTER INSERT ON postbag_message BEGIN
      INSERT INTO postbag_push({COPIED})
      VALUES (NEW.{COPIED.replace(", ", ", NEW.")});
    END""",)
# It runs as its owner, so a worker needs no rights on the queue.
POSTGRESQL_TRIGGER = (
    """SELECT set_config('search_path',
      CAST(relnamespace AS regnamespace) || ', pg_temp', true)
    FROM pg_class WHERE oid = CAST('postbag_push' AS regclass)""",
    f"""CREATE OR REPLACE FUNCTION postbag_push_copy() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$ BEGIN
      INSERT INTO postbag_push({COPIED})
      SELECT {COPIED} FROM added ORDER BY number;
      RETURN NULL;
    END $$""",
    "REVOKE ALL ON FUNCTION postbag_push_copy() FROM PUBLIC",
    """CREATE TRIGGER postbag_push_copy AFTER INSERT ON postbag_message
    REFERENCING NEW TABLE AS added EXECUTE FUNCTION postbag_push_copy()""")


@dataclass(slots=True)
class Entry:
    """A waiting message, which always has an id."""
    number: int
    received_ms: int
    failures: int  # since it was postponed
    error: str | None  # for which it was postponed
    message: Message


def attach(db: Database) -> bool:
    """Queues each message that is stored from now on. Returns False if that
    was already so."""
    is_sqlite = isinstance(db, Sqlite)
    if db.run("SELECT 1 FROM sqlite_schema WHERE name = 'postbag_push_copy'"
              if is_sqlite else
              "SELECT 1 FROM pg_trigger WHERE tgname = 'postbag_push_copy'"
              " AND tgrelid = CAST('postbag_message' AS regclass)"):
        return False
    for statement in SQLITE_TRIGGER if is_sqlite else POSTGRESQL_TRIGGER:
        db.run(statement)
    return True


def detach(db: Database) -> None:
    """Queues no further messages."""
    db.run("DROP TRIGGER IF EXISTS postbag_push_copy" if isinstance(db, Sqlite)
           else "DROP FUNCTION IF EXISTS postbag_push_copy() CASCADE")


def _select(db: Database, rest: str, *values: object) -> list[Entry]:
    entries = []
    for number, received_ms, failures, error, *parts in db.run(
            f"SELECT number, received_ms, failures, error, {dead.MESSAGE}"
            f" FROM postbag_push WHERE {rest}", *values):
        gateway, topic, attributes, payload = parts
        message = Message(str(gateway), str(topic), _attributes(attributes),
                          payload)
        # After a restore the number can be used again, but not with this time.
        message.attributes["id"] = message.id or f"{received_ms}-{number}"
        entries.append(Entry(number, received_ms, failures, error, message))
    return entries


def _attributes(text: str) -> dict[str, str]:
    """An application's own trigger or INSERT can store other than strings."""
    try:
        return {name: value if isinstance(value, str) else json.dumps(value)
                for name, value in json.loads(text).items()
                if value is not None}
    except (ValueError, AttributeError, RecursionError):
        return {}


def oldest(db: Database, start: int, limit: int) -> list[Entry]:
    """The first messages from this number on, without postponed ones."""
    rest = "failures = 0 AND number >= ? ORDER BY number LIMIT ?"
    if limit > 1:
        sizes = db.run("SELECT length(payload) FROM postbag_push"
                       f" WHERE {rest}", start, limit)
        limit = total = 0
        while limit < len(sizes) and total < REQUEST_BYTES:
            total += sizes[limit][0]
            limit += 1
    return _select(db, rest, start, limit)


def newest(db: Database, after: int) -> list[Entry]:
    """The last message after this number that is not postponed, if any."""
    return _select(
        db, "failures = 0 AND number > ? ORDER BY number DESC LIMIT 1",
        after)


def due(db: Database) -> list[Entry]:
    """A postponed message whose time has come, if any."""
    return _select(db, "due_ms <= {now} ORDER BY due_ms LIMIT 1")


def remove(db: Database, entries: list[Entry]) -> None:
    """Names each row, because another may have been committed between them."""
    db.run("DELETE FROM postbag_push WHERE number IN"
           f" ({', '.join(str(each.number) for each in entries)})")


def postpone(db: Database, entry: Entry, delay_s: float) -> None:
    """Lets later messages pass, and stores the entry's failures and error."""
    db.run("UPDATE postbag_push SET due_ms = {now} + ?, failures = ?,"
           " error = ? WHERE number = ?", int(delay_s * 1000), entry.failures,
           entry.error, entry.number)


def dead_letter(db: Database, entry: Entry, error: str) -> None:
    """The dead letter keeps the id with which it was posted."""
    db.run(f"INSERT INTO postbag_consumer_dead({COPIED}, consumer, error,"
           " malformed) SELECT received_ms, gateway, topic, CAST(? AS {json}),"
           " payload, ?, ?, false FROM postbag_push WHERE number = ?",
           json.dumps(entry.message.attributes), NAME, db.storable(error),
           entry.number)
    remove(db, [entry])


def retries(db: Database) -> list[int | None]:
    """The next dead letters for which a retry is requested."""
    return [number for number, in db.run(
        "SELECT number FROM postbag_consumer_dead WHERE retry AND consumer = ?"
        " ORDER BY number LIMIT ?", NAME, dead.RETRY_STEP * 5)]


def requeue(db: Database, numbers: list[int | None]) -> None:
    """Moves these dead letters to the end of the queue."""
    numbers = list(dead.lock(db, NAME, numbers))
    db.run(f"INSERT INTO postbag_push({COPIED}) SELECT {COPIED}"
           f" FROM postbag_consumer_dead WHERE {dead.NUMBERS}"
           " ORDER BY received_ms, number", dead.number_rows(numbers))
    dead.remove(db, NAME, numbers)


def backlog(db: Database) -> tuple[int, int]:
    """How many messages wait, and the oldest one's age in seconds. Beyond
    COUNTED, it subtracts numbers, so a gap among them counts too."""
    (count, last, received_ms, end), = db.run(f"""
        SELECT count(*), max(number), min(received_ms),
          (SELECT max(number) FROM postbag_push)
        FROM (SELECT number, received_ms FROM postbag_push ORDER BY number
          LIMIT {COUNTED}) AS head""")
    if not count:
        return 0, 0
    return count + end - last, max(db.now_ms() - received_ms, 0) // 1000
