# SPDX-License-Identifier: MIT
"""Brings a gateway's replies and results to their commands.

After a restore, a reply can come back before the application inserts its
command again. So a reply without a command is *kept* for a week. So is the id
of a deleted command that may have run.
"""
from collections.abc import Iterable

from ...db.database import Database, json_array
from ...db.sqlite import Sqlite
from ...model import MAX_ID_LENGTH, Message
from ...protocol import control, settings_document
from ...protocol.topics import Topics
from ..triggers import Trigger
from . import doubts, verdicts, withdrawals
from .verdicts import Verdict

TRIGGER = Trigger(
    "postbag_command_deleted", "DELETE",
    "(OLD.state IN ('answered', 'unknown')"
    " OR OLD.state = 'waiting' AND OLD.sends > 0)"
    f" AND coalesce(OLD.key, '') <> '{settings_document.COMMAND_KEY}'",
    "postbag_kept_reply",
    "(gateway, id, since_ms)", ("OLD.gateway", "OLD.id", "OLD.created_ms"),
    "a deleted command that has run can return as expired")
# SQLite's INSERT OR REPLACE deletes a row without that trigger. This one also
# keeps the id if the insert is ignored, which changes nothing for a sent row.
SQLITE_TRIGGER = f"""
CREATE TRIGGER IF NOT EXISTS postbag_command_replaced
BEFORE INSERT ON postbag_command BEGIN
  INSERT INTO postbag_kept_reply(gateway, id, since_ms)
  SELECT gateway, id, created_ms FROM postbag_command WHERE id = NEW.id
  AND (state = 'answered' OR state IN ('waiting', 'unknown') AND sends > 0)
  AND {doubts.IS_OWN} AND NOT {doubts.IS_REPEAT};
END"""
KEEP = """
INSERT INTO postbag_kept_reply(gateway, id, state, detail, reply)
SELECT ?, ?, ?, ?, ? WHERE NOT EXISTS (SELECT 1 FROM postbag_kept_reply
  WHERE gateway = ? AND id = ? AND state = ? AND coalesce(detail, '') = ?)"""
TAKE = """
DELETE FROM postbag_kept_reply WHERE number IN (
  SELECT k.number FROM postbag_command AS c CROSS JOIN postbag_kept_reply AS k
  WHERE k.id = c.id AND k.gateway = c.gateway AND k.state IS NOT NULL
  AND {condition})
RETURNING number, gateway, id, state, detail, reply"""
HAS_UNSENT = """SELECT min(sends) = 0 FROM postbag_command
WHERE state = 'waiting' AND gateway {among}"""


def create_triggers(db: Database) -> None:
    """These keep the ids of deleted commands."""
    TRIGGER.create(db)
    if isinstance(db, Sqlite):
        db.run(SQLITE_TRIGGER)


def note(db: Database, topics: Topics, messages: Iterable[Message]) -> bool:
    """Applies or keeps the replies and results among these messages. Returns
    whether one of their gateways has a command that is not yet sent."""
    replies = sorted(
        ((db.storable(each.attributes["causationid"]), each)
         for each in messages if verdicts.is_about_command(topics, each)),
        key=lambda pair: pair[0])
    if not replies:
        return False
    ids = json_array(each for each, _ in replies)
    known = set(db.run("SELECT gateway, id FROM postbag_command WHERE id"
                       " {among}", ids))
    # A reply settles its command, and `apply_kept` would then pass that by.
    _apply_kept(db, "c.id {among}", ids)
    for command, reply in replies:
        key = db.storable(reply.gateway), command
        verdict = verdicts.of_reply(db, reply)
        is_own = not settings_document.is_reply(reply)
        if (is_own and verdict.state in verdicts.DENIALS
                and not doubts.may_deny(db, *key, _stream(reply))):
            withdrawals.note_void_denial(db, *key)
            if not _ends_acceptance(db, reply, *key):
                continue
            verdict = verdicts.UNTRUSTED
        if key in known:
            verdicts.apply(db, *key, verdict, reply.payload)
        elif is_own and len(command) <= MAX_ID_LENGTH:
            db.run(KEEP, *key, *verdict, reply.payload, *key, verdict.state,
                   verdict.detail or "")
        withdrawals.note_reply(db, *key)
    gateways = json_array({db.storable(each.gateway) for _, each in replies})
    return bool(db.run(HAS_UNSENT, gateways)[0][0])


def apply_kept(db: Database, state: str) -> None:
    """Gives the commands in this state the replies that came before them."""
    _apply_kept(db, f"c.state = '{state}' {{skip_locked}}")


def prune(db: Database) -> None:
    """Deletes what was kept for a week."""
    db.run("DELETE FROM postbag_kept_reply WHERE kept_ms < {now} - ?",
           doubts.WEEK_MS)


def _apply_kept(db: Database, condition: str, *values: object) -> None:
    if not db.run("SELECT min(number) FROM postbag_kept_reply"
                  " WHERE state IS NOT NULL")[0][0]:
        return
    for _, gateway, command, *verdict, payload in sorted(
            db.run(TAKE.format(condition=condition), *values)):
        verdicts.apply(db, gateway, command, Verdict(*verdict), payload)
        withdrawals.note_reply(db, gateway, command)


def _ends_acceptance(db: Database, denial: Message, gateway: str,
                     command: str) -> bool:
    """After the result `not started`, an order's reply must not stay as if the
    work were done. An earlier denial that was trusted holds."""
    return denial.attributes.get("commandresult") == "not started" and (
        not db.run("SELECT 1 FROM postbag_command WHERE gateway = ? AND id = ?"
                   " AND state IN (?, ?)", gateway, command,
                   *verdicts.DENIALS))


def _stream(reply: Message) -> str | None:
    parts = control.SEQUENCE.fullmatch(reply.attributes.get("sequence", ""))
    return parts[1] if parts else None
