# SPDX-License-Identifier: MIT
"""The messages that wait in postbag_push. Call each function inside a
transaction."""
import json
from collections.abc import Sequence
from dataclasses import dataclass

from ..db.database import Database, json_array
from ..db.sqlite import Sqlite
from ..model import Message
from ..protocol import sequence
from ..store import dead
from . import syntax

NAME = "push"  # for `dead --consumer` and `retire`
END = 2**63 - 1  # above each number
MIB = 1024 * 1024
REQUEST_BYTES = MIB  # of messages; the last one may exceed this
# On MQTT 5, a gateway's attributes have up to 8 MiB, and JSON's escapes can
# make them three times as long.
MAX_PAYLOAD_BYTES, MAX_ATTRIBUTES_LENGTH = 16 * MIB, 32 * MIB
MAX_ATTRIBUTES = 100_000
FIRST_PAGE, PAGE_FACTOR = 16, 8  # of rows whose sizes are read
RECENT = 1000
COUNTED = 10_000
PAYLOAD, ATTRIBUTES = "CAST(payload AS {bytes})", "CAST(attributes AS text)"
# PostgreSQL has no statistics on these expressions. So it expects many
# matches, and follows the numbers instead of sorting the whole queue.
IS_NEW = "coalesce(failures = 0, false)"  # not postponed
OF_GATEWAY = "coalesce(gateway = ?, false)"
COPIED = "received_ms, gateway, topic, attributes, payload"
# A trigger sees the rows of all workers, in whatever order they commit.
SQLITE_TRIGGER = ("DROP TRIGGER IF EXISTS postbag_push_copy", f"""
    CREATE TRIGGER postbag_push_copy AFTER INSERT ON postbag_message BEGIN
      INSERT INTO postbag_push({COPIED})
      VALUES (NEW.{COPIED.replace(", ", ", NEW.")});
    END""")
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
    excess: str = ""  # the limit that it exceeds

    @property
    def lane(self) -> sequence.Lane | None:
        """None unless it must stay in order with others."""
        return sequence.lane(self.message)


def _trigger(db: Database) -> list[bool]:
    """Whether the trigger is enabled. It is empty if postbag_message has none,
    as after that table has been renamed and replaced."""
    return [bool(is_enabled) for is_enabled, in db.run(
        "SELECT 1 FROM sqlite_schema WHERE name = 'postbag_push_copy'"
        " AND tbl_name = 'postbag_message'" if isinstance(db, Sqlite) else
        "SELECT tgenabled IN ('O', 'A') FROM pg_trigger"
        " WHERE tgname = 'postbag_push_copy'"
        " AND tgrelid = to_regclass('postbag_message')")]


def is_attached(db: Database) -> bool:
    """Whether each message that is stored gets queued."""
    return any(_trigger(db))


def attach(db: Database) -> bool:
    """Creates the trigger. Returns False if it is already there."""
    if _trigger(db):
        return False
    for statement in (SQLITE_TRIGGER if isinstance(db, Sqlite)
                      else POSTGRESQL_TRIGGER):
        db.run(statement)
    return True


def detach(db: Database) -> None:
    """Queues no further messages."""
    db.run("DROP TRIGGER IF EXISTS postbag_push_copy" if isinstance(db, Sqlite)
           else "DROP FUNCTION IF EXISTS postbag_push_copy() CASCADE")


def _select(db: Database, rest: str, *values: object) -> list[Entry]:
    """Does not load a part that exceeds its limit."""
    entries = []
    for number, received_ms, failures, error, *parts in db.run(f"""
            SELECT number, received_ms, failures, error, gateway, topic,
              CASE WHEN length({ATTRIBUTES}) <= {MAX_ATTRIBUTES_LENGTH}
                THEN {ATTRIBUTES} END,
              CASE WHEN length(payload) <= {MAX_PAYLOAD_BYTES}
                THEN {PAYLOAD} END
            FROM postbag_push WHERE {rest}""", *values):
        gateway, topic, text, payload = parts
        attributes, excess = _parse(text)
        if payload is None:
            excess = f"its payload exceeds {MAX_PAYLOAD_BYTES // MIB} MiB"
        message = Message(str(gateway), str(topic), attributes, payload or b"")
        # After a restore the number can be used again, but not with this time.
        attributes["id"] = message.id or f"{received_ms}-{number}"
        entries.append(
            Entry(number, received_ms, failures, error, message, excess))
    return entries


def _parse(text: str | bytes | None) -> tuple[dict[str, str], str]:
    """Returns the attributes, and the limit that they exceed."""
    if text is None:
        return {}, f"its attributes exceed {MAX_ATTRIBUTES_LENGTH // MIB} MiB"
    if len(text) > 5 * MAX_ATTRIBUTES:  # each takes five characters or more
        raw = text.encode() if isinstance(text, str) else text
        if syntax.without_escaped_quotes(raw).count(b'"') > 4 * MAX_ATTRIBUTES:
            return {}, f"it has more than {MAX_ATTRIBUTES:,} attributes"
    return _attributes(text), ""


def _attributes(text: str | bytes) -> dict[str, str]:
    """An application's own trigger or INSERT can store other than strings."""
    try:
        return {name: value if isinstance(value, str) else json.dumps(value)
                for name, value in json.loads(text).items()
                if value is not None}
    except (ValueError, AttributeError, RecursionError):
        return {}


def _first(db: Database, start: int, limit: int, condition: str,
           *values: object) -> list[Entry]:
    """The first messages from this number on that fit into a request, without
    postponed ones. A size can be costly to read, so it reads few at first."""
    rest = f"number >= ? AND {condition} AND {IS_NEW} ORDER BY number"
    if limit == 1:
        return _select(db, f"{rest} LIMIT 1", start, *values)
    numbers: list[int] = []
    total, page = 0, FIRST_PAGE
    while total < REQUEST_BYTES and (page := min(page, limit - len(numbers))):
        sizes = db.run(
            "SELECT number, length(payload) + length(topic)"
            f" + length({ATTRIBUTES}) FROM postbag_push WHERE {rest} LIMIT ?",
            start, *values, page)
        for number, size in sizes:
            if total < REQUEST_BYTES:
                numbers.append(number)
                total += size
        if len(sizes) < page:
            break
        start, page = numbers[-1] + 1, page * PAGE_FACTOR
    return _select(db, f"{_among(numbers)} ORDER BY number") if numbers else []


def _among(numbers: list[int]) -> str:
    """Names each row, because another may have been committed between them."""
    return f"number IN ({', '.join(map(str, numbers))})"


def oldest(db: Database, start: int, limit: int,
           skipped: Sequence[str] = ()) -> tuple[list[Entry], int]:
    """The fleet's first messages from this number on, without those of the
    skipped gateways. Also returns the start for the next search."""
    if skipped:
        (end,), = db.run("SELECT coalesce(max(number), 0) + 1"
                         " FROM postbag_push")
        entries = _first(db, start, limit,
                         "gateway NOT IN (SELECT value->>0 FROM {rows})",
                         json_array([each] for each in skipped))
    else:
        end, entries = 0, _first(db, start, limit, "true")
    return entries, entries[0].number if entries else end


def oldest_of(db: Database, gateway: str, start: int, end: int,
              limit: int) -> list[Entry]:
    """A gateway's first messages from `start` on, and before `end`."""
    return _first(db, start, limit, f"number < ? AND {OF_GATEWAY}", end,
                  gateway)


def newest_of(db: Database, gateway: str, after: int) -> list[Entry]:
    """A gateway's last message after this number, unless it is postponed."""
    return _select(db, f"number > ? AND {OF_GATEWAY} AND {IS_NEW}"
                   " ORDER BY number DESC LIMIT 1", after, gateway)


def last_gateways(db: Database) -> list[str]:
    """The gateway of each of the newest messages, beginning with the last."""
    return [str(gateway) for gateway, in db.run(
        f"SELECT gateway FROM postbag_push WHERE {IS_NEW}"
        f" ORDER BY number DESC LIMIT {RECENT}")]


def added_after(db: Database, number: int) -> list[tuple[int, str]]:
    """The number and gateway of the newest messages after this number,
    beginning with the last."""
    return [(each, str(gateway)) for each, gateway in db.run(
        "SELECT number, gateway FROM postbag_push WHERE number > ?"
        f" ORDER BY number DESC LIMIT {RECENT}", number)]


def due(db: Database) -> list[Entry]:
    """A postponed message whose time has come, if any."""
    return _select(db, "due_ms <= {now} ORDER BY due_ms LIMIT 1")


def remove(db: Database, entries: list[Entry]) -> None:
    """Takes the entries out of the queue."""
    db.run("DELETE FROM postbag_push"
           f" WHERE {_among([each.number for each in entries])}")


def postpone(db: Database, entry: Entry, delay_s: float) -> None:
    """Lets later messages pass, and stores the entry's failures and error."""
    db.run("UPDATE postbag_push SET due_ms = {now} + ?, failures = ?,"
           " error = ? WHERE number = ?", int(delay_s * 1000), entry.failures,
           entry.error, entry.number)


def dead_letter(db: Database, entry: Entry, error: str) -> None:
    """The dead letter keeps the id with which it was posted."""
    attributes = None if entry.excess else json.dumps(entry.message.attributes)
    db.run(f"INSERT INTO postbag_consumer_dead({COPIED}, consumer, error,"
           " malformed) SELECT received_ms, gateway, topic,"
           " coalesce(CAST(? AS {json}), attributes), payload, ?, ?, false"
           " FROM postbag_push WHERE number = ?",
           attributes, NAME, db.storable(error), entry.number)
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
