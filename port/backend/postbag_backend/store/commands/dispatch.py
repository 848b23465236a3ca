# SPDX-License-Identifier: MIT
"""Decides when a command is sent, and when its resends end."""
import random
import time
from collections.abc import Callable
from dataclasses import astuple, dataclass

from ...db.database import Database, Row, json_array
from ...model import Command, Publish
from ...protocol.command import DEFAULT_MAX_BYTES, MAX_HEADERS_LENGTH, encode
from ...protocol.topics import Topics
from ..restores import breaks
from . import doubts, replies, unsent, withdrawals

FIRST_RESEND_MS = 5000
# The broker can lose a command for a gateway that has nothing to say. Each
# send beyond these needs a sign of life.
SENDS_WITHOUT_CONTACT = 4
# A gateway has this many slots for first sends, and as many for resends. A
# send holds its slot until the reply, but at most for FIRST_RESEND_MS.
IN_FLIGHT = 16
# With their resends, these fit mosquitto's default queue of 1,000 messages.
COMMANDS_WITHOUT_CONTACT = 128
STEP_COMMANDS = 200
STEP_CANDIDATES = 5 * STEP_COMMANDS
STEP_BYTES = 4 * 1024 * 1024
PAYLOAD = "CAST(payload AS {bytes})"
ENDED = "id, state, sends, detail"
NO_GATEWAY = ("cannot be sent: a gateway's name is not *, and has no +, # or"
              " /; insert a row for each gateway, or use `send '*'`")

# The first part needs no gateway's row, so SQLite tests it before the join.
IS_DUE = f"""((sends = 0 OR resend_ms <= {{now}})
  AND (sends < {SENDS_WITHOUT_CONTACT} OR contact_ms > last_sent_ms))"""
# For a row `g` of postbag_presence. Silence shows that a gateway is away only
# if it sends health reports, and has not gone on without them.
MAY_LISTEN = """(online OR offline_ms IS NULL AND contact_ms IS NOT NULL
  AND (away_after_ms IS NULL OR EXISTS (SELECT 1 FROM postbag_report AS r
    WHERE r.gateway = g.number
    AND contact_ms > reported_ms + away_after_ms)))"""
# A sent command stays first, even if a lower number commits later.
PLACE = f"CASE WHEN sends > 0 THEN c.number - {2**62} ELSE c.number END"


@dataclass(frozen=True)
class Queue:
    """A table of commands, with SQL expressions for its rules."""
    noun: str
    key: str  # a gateway's rows with the same key are sent one at a time
    first_sent: str  # the time from which --resend-for counts
    needs_structured: str
    envelope: str  # the content type, the key, the version and the headers
    doubt: str = "NULL"  # why `sends = 0` does not make it `expired`
    is_last: str = "1 = 0"  # it lets all other rows go first
    subtopic: str | None = None  # replaces --commands

    @property
    def table(self) -> str:
        """The table's name."""
        return f"postbag_{self.noun}"

    @property
    def is_over(self) -> str:
        """A condition whose parameters are the result of `_limits`."""
        return f"(expires_ms <= ? OR {self.first_sent} <= ?)"

    @property
    def end(self) -> str:
        """Settles a row. Only one that was never sent has certainly not run.
        The parameters are the details for a sent row and an unsent one. The
        LIMIT keeps the database from working out the doubt twice."""
        return f"""settled_ms = {{now}}, (state, detail) = (
          SELECT CASE WHEN why IS NULL THEN 'expired' ELSE 'unknown' END,
            CASE WHEN sends > 0 THEN ? ELSE coalesce(why, ?) END
          FROM (SELECT CASE WHEN sends > 0 THEN 'sent' ELSE {self.doubt} END
            AS why LIMIT 1) AS judged)"""

    @property
    def has_verdicts(self) -> bool:
        """Whether a gateway can be asked what has become of a row."""
        return self.doubt != "NULL"


QUEUE = Queue(
    noun="command", key="coalesce(key, '')", first_sent="first_sent_ms",
    doubt=doubts.REASON, needs_structured="mqtt5 IS false",
    envelope=f"""content_type, key,
      (SELECT version FROM postbag_command_extra WHERE command = number),
      (SELECT substr(CAST(headers AS text), 1, {MAX_HEADERS_LENGTH + 1})
        FROM postbag_command_extra WHERE command = number)""")


def add(db: Database, command: Command) -> bool:
    """Inserts the command, unless its id exists. Returns False if that id
    belongs to another gateway, name or payload."""
    return bool(db.run(
        "INSERT INTO postbag_command(id, gateway, name, payload, content_type,"
        " key, expires_ms) VALUES (?, ?, ?, ?, ?, ?, ?)"
        " ON CONFLICT (id) DO NOTHING RETURNING 1", *astuple(command)
    ) or db.run(
        "SELECT 1 FROM postbag_command WHERE id = ? AND gateway = ?"
        f" AND name = ? AND {PAYLOAD} = ?",
        command.id, command.gateway, command.name, command.payload))


def give_up(db: Database, resend_for_s: float, queue: Queue = QUEUE,
            seal: breaks.Seal | None = None) -> None:
    """Settles the commands whose time is over. This needs no broker."""
    with db.transaction():
        if queue is QUEUE:
            (seal or breaks.Seal()).check(db)
        _give_up(db, queue, _limits(db, resend_for_s))
        if queue is QUEUE and db.try_lock("doubts"):
            unsent.step(db)


def lock(db: Database) -> None:
    """Waits for the senders' lock, which lasts until the transaction ends."""
    while not db.try_lock("commands"):
        time.sleep(0.02)


def cancel(db: Database, queue: Queue, condition: str,
           *values: object) -> list[Row]:
    """Settles waiting commands. Returns their columns ENDED."""
    if queue.has_verdicts:
        replies.apply_kept(db, "waiting")
    return _end(db, queue, f"state = 'waiting' AND {condition}",
                "cancelled after it was sent", "cancelled before it was sent",
                *values)


def settle_doubts(db: Database, seal: breaks.Seal | None = None) -> None:
    """A worker's periodic share of the work after an alarm or a cancel."""
    with db.transaction():
        if db.try_lock("doubts"):
            if has_unsent := unsent.has_rows(db):
                (seal or breaks.Seal()).check(db)
            replies.apply_kept(db, "unknown")
            doubts.step(db)
            if has_unsent:
                unsent.step(db)


def take_due(db: Database, topics: Topics, resend_for_s: float, mqtt5: bool,
             check: Callable[[Publish], None], queue: Queue = QUEUE,
             seal: breaks.Seal | None = None,
             max_bytes: int = DEFAULT_MAX_BYTES) -> list[Publish]:
    """Commits the sends before they happen, so `sends = 0` is certain. A copy
    of the database that lacks a first send has an invalid seal.

    `check` raises ValueError for a command that cannot arrive. A payload
    above `max_bytes` is not fetched, since it may not fit into memory."""
    due: list[Publish] = []
    first: list[str] = []
    seal = seal or breaks.Seal()
    with db.transaction():
        if not db.try_lock("commands"):
            return due
        if queue is QUEUE:
            seal.check(db)
        limits = _limits(db, resend_for_s)
        _give_up(db, queue, limits)
        heads = _due(db, queue)
        if queue is QUEUE and any(not sends for _, sends, _ in heads):
            seal.renew(db)
            # A command may have been committed since _give_up.
            replies.apply_kept(db, "waiting")
        for number, sends, is_structured in heads:
            # Once structured, always: other content would be a conflict.
            binary = mqtt5 and not is_structured
            for size, *row in db.run(
                    f"SELECT length({PAYLOAD}), id, gateway, name,"
                    f" CASE WHEN length({PAYLOAD}) <= ? THEN {PAYLOAD} END,"
                    f" expires_ms, {queue.envelope} FROM {queue.table}"
                    " WHERE number = ? AND state = 'waiting'"
                    f" AND {queue.is_over} IS NOT true {{skip_locked}}",
                    max_bytes, number, *limits):
                publish = None
                try:
                    _check_size(size, max_bytes)
                    publish = encode(topics, queue.subtopic or topics.commands,
                                     binary, limits[0], *row)
                    check(publish)
                    _check_size(len(publish.payload), max_bytes)
                except (TypeError, ValueError) as error:
                    _note_unsendable(
                        db, queue, number, error,
                        is_too_large=size > max_bytes or publish is not None)
                else:
                    _note_send(db, queue, number, sends, binary)
                    if queue is QUEUE and not sends:
                        first.append(row[0])
                    due.append(publish)
            if sum(len(each.payload) for each in due) > STEP_BYTES:
                break
        if first:
            withdrawals.record(db, first, is_sent=True)
    return due


def _check_size(size: int, max_bytes: int) -> None:
    if size > max_bytes:
        raise ValueError(f"it has {size} bytes, and --max-command is"
                         f" {max_bytes}; raise that and the gateway's"
                         " max_payload")


def _limits(db: Database, resend_for_s: float) -> tuple[int, int]:
    now = db.now_ms()
    return now, now - int(resend_for_s * 1000)


def _end(db: Database, queue: Queue, condition: str,
         *values: object) -> list[Row]:
    ended = db.run(f"UPDATE {queue.table} SET {queue.end} WHERE {condition}"
                   f" RETURNING {ENDED}", *values)
    if ids := _unknown_unsent(ended):
        unsent.note_ended(db, ids)
        withdrawals.record(db, ids, is_sent=False)
    return ended


def _unknown_unsent(ended: list[Row]) -> list[str]:
    """SQLite can hold a blob in place of an id. That was never sent."""
    return [each for each, state, sends, _ in ended
            if state == "unknown" and not sends and isinstance(each, str)]


def _give_up(db: Database, queue: Queue, limits: tuple[int, int]) -> None:
    if queue.has_verdicts:
        replies.apply_kept(db, "waiting")
        withdrawals.stop_resends(db)
    _end(db, queue, f"number IN (SELECT number FROM {queue.table} WHERE"
         f" state = 'waiting' AND {queue.is_over} {{skip_locked}})",
         "no reply in time", "never sent", *limits)
    db.run(f"UPDATE {queue.table} SET state = 'rejected', detail = ?,"
           " settled_ms = {now} WHERE number IN (SELECT number"
           f" FROM {queue.table} WHERE state = 'waiting' AND sends = 0"
           " AND (gateway = '*' OR gateway LIKE ? OR gateway LIKE ?"
           " OR gateway LIKE ?) {skip_locked})",
           NO_GATEWAY, "%+%", "%#%", "%/%")


def _due(db: Database, queue: Queue) -> list[Row]:
    """Ranking a whole fleet's commands is slow. So it ranks only those of the
    gateways with the oldest due ones, unless that cannot fill a step."""
    waiting = (f"{queue.table} AS c JOIN postbag_presence AS g ON g.name ="
               f" gateway WHERE state = 'waiting' AND {MAY_LISTEN}")
    # With `+ 0`, the sort cannot become a scan of all settled commands.
    names = [name for name, in db.run(
        f"SELECT gateway FROM {waiting} AND {IS_DUE}"
        f" ORDER BY {queue.is_last}, c.number + 0 LIMIT {STEP_CANDIDATES}")]
    if not names:
        return []
    due = _heads(db, queue, waiting + " AND gateway {among}",
                 json_array(set(names)))
    if len(names) == STEP_CANDIDATES and len(due) < STEP_COMMANDS:
        due = _heads(db, queue, waiting)
    return due


def _heads(db: Database, queue: Queue, waiting: str,
           *values: object) -> list[Row]:
    """Only the first row of each key can be sent.

    The counts are running totals, in which the rows that hold a slot come
    before those that want one."""
    return db.run(f"""
        WITH queued AS (
          SELECT c.number, gateway, sends, structured, mqtt5, {IS_DUE} AS due,
            {queue.is_last} AS is_last,
            last_sent_ms > {{now}} - {FIRST_RESEND_MS} AS recent,
            first_sent_ms >= contact_ms AS since_contact, {PLACE} AS place,
            min({PLACE}) OVER same_key AS first_of_key
          FROM {waiting}
          WINDOW same_key AS (PARTITION BY gateway, {queue.key})),
        heads AS (
          SELECT *,
            count(*) FILTER (WHERE sends = 0 OR sends = 1 AND recent)
              OVER earlier AS first_slot,
            count(*) FILTER (WHERE due OR sends > 1 AND recent)
              OVER earlier AS resend_slot,
            count(*) FILTER (WHERE sends = 0 OR since_contact)
              OVER earlier AS without_contact
          FROM queued WHERE place = first_of_key
          WINDOW earlier AS (PARTITION BY gateway
            ORDER BY sends = 0, due IS true, is_last, number
            ROWS UNBOUNDED PRECEDING))
        SELECT number, sends, structured OR {queue.needs_structured}
        FROM heads WHERE due AND CASE
          WHEN sends > 0 THEN resend_slot <= {IN_FLIGHT}
          ELSE first_slot <= {IN_FLIGHT}
            AND without_contact <= {COMMANDS_WITHOUT_CONTACT} END
        ORDER BY is_last, number LIMIT {STEP_COMMANDS}""", *values)


def _note_send(db: Database, queue: Queue, number: int, sends: int,
               binary: bool) -> None:
    delay = int(FIRST_RESEND_MS * 2**min(sends, 20) * random.uniform(1, 1.2))
    db.run(f"UPDATE {queue.table} SET sends = sends + 1, structured = ?,"
           " first_sent_ms = coalesce(first_sent_ms, {now}),"
           " last_sent_ms = {now}, resend_ms = {now} + ? WHERE number = ?",
           not binary, delay, number)


def _note_unsendable(db: Database, queue: Queue, number: int, error: Exception,
                     is_too_large: bool) -> None:
    """The size limit may have been higher before a restore."""
    may_have_left = (doubts.MAY_HAVE_LEFT
                     if is_too_large and queue.has_verdicts else "false")
    ended = db.run(
        f"UPDATE {queue.table} SET state = CASE WHEN sends > 0 OR"
        f" {may_have_left} THEN 'unknown' ELSE 'rejected' END, detail = ?,"
        f" settled_ms = {{now}} WHERE number = ? RETURNING {ENDED}",
        f"cannot be sent: {error}", number)
    if ids := _unknown_unsent(ended):
        withdrawals.record(db, ids, is_sent=False)
