# SPDX-License-Identifier: MIT
"""Finds out whether a command has never run.

`sends = 0` proves that, unless doubts.py has a reason. Otherwise the gateway
is asked to withdraw the `unknown` command. Its proof, in
src/inbox/withdrawal/, covers the time since a *mark* of its inbox. So a
command's mark must be older than each of its sends, and is never replaced.
"""
import json
import secrets
from collections import Counter
from collections.abc import Callable, Iterable

from ...db.database import Database, Row, json_array
from ...model import Arrival, Health, Message
from ...protocol import control, remote
from ...protocol.topics import Topics
from . import doubts, running, unsent
from .doubts import VOID

STEP_COMMANDS = 200
# While this many of a gateway's withdrawals wait, a held command gets none.
MOST_FOR_HELD = 16
HAS_WORK = "(SELECT min(gateway) FROM postbag_withdrawal) IS NOT NULL"
RECORD = f"""
INSERT INTO postbag_withdrawal SELECT gateway, id, name, {doubts.MARK}, ?
FROM postbag_command WHERE {doubts.IS_OWN}"""
ENDED = f"""
DELETE FROM postbag_withdrawal WHERE (gateway, id) IN (
  SELECT gateway, id FROM postbag_withdrawal AS w WHERE NOT EXISTS (
    SELECT 1 FROM postbag_command AS c
    WHERE c.id = w.id AND c.gateway = w.gateway AND state = 'waiting')
  LIMIT {STEP_COMMANDS} {{skip_locked}})
RETURNING gateway, id, name, mark, coalesce((SELECT state = 'unknown'
  FROM postbag_command AS c WHERE c.id = postbag_withdrawal.id
  AND c.gateway = postbag_withdrawal.gateway), is_kept),
  EXISTS (SELECT 1 FROM postbag_command AS c
    WHERE c.id = postbag_withdrawal.id AND detail = '{doubts.HELD}')"""
REPLACED = ("the gateway cannot tell whether it has run, because another"
            " board, database or release has reported under its name")


def record_waiting(db: Database) -> None:
    """An older copy of the database lacks the later sends. Call this at an
    alarm, before its break is recorded, and so before any newer mark is."""
    db.run(f"{RECORD} AND state = 'waiting' AND sends = 0"
           " ON CONFLICT DO NOTHING", False)


def record(db: Database, ids: list[str], is_sent: bool) -> None:
    """Call this in the transaction that first sends these commands, or that
    ends them unsent."""
    db.run(f"{RECORD} AND id {{among}} ON CONFLICT (gateway, id) DO UPDATE"
           " SET is_kept = postbag_withdrawal.is_kept OR excluded.is_kept",
           is_sent, json_array(ids))


def keep(db: Database, condition: str, *values: object) -> None:
    """These commands are withdrawn even if they are deleted first."""
    db.run("UPDATE postbag_withdrawal SET is_kept = true WHERE (gateway, id)"
           f" IN (SELECT gateway, id FROM postbag_command WHERE {condition})",
           *values)


def note_reply(db: Database, gateway: str, command: str) -> None:
    """An answered command needs no request."""
    db.run("DELETE FROM postbag_withdrawal WHERE gateway = ? AND id = ?",
           gateway, command)


def note_void_denial(db: Database, gateway: str, command: str) -> None:
    """A database has denied a command that another one may have run."""
    _stop(db, "gateway = ? AND id = ?", gateway, command)


def note_replacement(db: Database, gateway: str) -> None:
    """Another database has reported under this name."""
    doubts.note_replacement(db, gateway)
    _stop(db, f"gateway = ? AND {doubts.OF_OLD_BOARD}", gateway)


def note_new_outbox(db: Database, gateway: str) -> None:
    """Without a mark, only its receipts show that a board is another."""
    if not db.run("SELECT 1 FROM postbag_inbox_mark WHERE gateway = ?"
                  " AND mark <> ''", gateway):
        note_replacement(db, gateway)


def stop_resends(db: Database) -> None:
    """Call this before sending. It ends the commands that were locked when
    their gateway's replacement reported."""
    _stop(db, doubts.OF_OLD_BOARD)


def note_marks(db: Database, arrivals: Iterable[Arrival],
               check_seal: Callable[[Database], object]) -> None:
    """Stores the marks that have changed in these health reports. If the
    stream has changed too, another database may have run the gateway's
    commands, so their marks and open withdrawals become void."""
    reports = [(db.storable(each.message.gateway), each.control.mark)
               for each in arrivals
               if isinstance(each.control, Health) and each.control.online]
    if not reports:
        return
    stored = {name: mark for name, mark in db.run(
        "SELECT gateway, mark FROM postbag_inbox_mark WHERE gateway {among}",
        json_array({name for name, _ in reports}))}
    marks: dict[str, str] = {}
    old_streams = []
    for name, mark in reports:
        before = marks.get(name, stored.get(name, ""))
        old_stream = before.partition("-")[0]
        if mark.partition("-")[0] != old_stream:
            marks[name] = mark
            if name in stored or before:
                old_streams.append((name, old_stream))
        elif mark not in (before, old_stream):  # A stream alone is no mark.
            marks[name] = mark
    if not marks:
        return
    check_seal(db)  # An alarm must find the old marks.
    for name, old_stream in sorted(old_streams):
        _void(db, name)
        if old_stream:
            note_replacement(db, name)
    db.run("INSERT INTO postbag_inbox_mark SELECT value->>0, value->>1"
           " FROM {rows} WHERE true ON CONFLICT (gateway)"
           " DO UPDATE SET mark = excluded.mark",
           json_array(sorted(marks.items())))


def ask(db: Database, topics: Topics) -> None:
    """Queues a request for some commands that have become `unknown`."""
    requests, asked, held = [], [], []
    with db.transaction():
        ended = db.run(ENDED)
        waiting = _count_waiting(db, {row[0] for row in ended if row[-1]})
        for gateway, command, name, mark, is_open, is_held in ended:
            if is_open and mark == VOID:
                _settle(db, gateway, command, "unknown", REPLACED)
            elif is_held and waiting[gateway] >= MOST_FOR_HELD:
                pass
            # SQLite can hold a blob in place of a text. That was never sent.
            elif is_open and mark and bytes not in (type(command), type(name)):
                if is_held:
                    held.append(command)
                waiting[gateway] += 1
                given = {"id": command, "mark": mark,
                         "topic": topics.join(gateway, topics.commands + name)}
                request = remote.ID_PREFIX + secrets.token_hex(8)
                asked.append((command, request))
                requests.append((
                    request, gateway, remote.WITHDRAW,
                    json.dumps(given, separators=(",", ":")).encode()))
        if requests:
            db.insert("postbag_request", "id, gateway, name, payload",
                      requests)
            unsent.note_asked(db, asked, held)
        if held:  # With another detail, doubts.py leaves them to unsent.py.
            db.run("UPDATE postbag_command SET detail = detail || ? WHERE"
                   " number IN (SELECT number FROM postbag_command WHERE id"
                   " {among} AND detail = ? {skip_locked})",
                   "; the gateway was asked", json_array(held), doubts.HELD)


def note_answer(db: Database, payload: bytes, reply: Message,
                detail: str | None) -> None:
    """Applies the reply to an open request, whose own detail is `detail`."""
    answer = control.members(reply.payload)
    verdict = answer.get("command")
    key = db.storable(reply.gateway), control.members(payload)["id"]
    if verdict == "withdrawn":  # A deleted command of this id has not run.
        db.run("DELETE FROM postbag_kept_reply WHERE gateway = ? AND id = ?"
               " AND state IS NULL", *key)
    state = "expired" if verdict == "withdrawn" else "unknown"
    if verdict not in (None, "unknown"):
        unsent.note_verdict(db, *key)
    for settled_ms, in _settle(db, *key, state, detail or ""):
        if remote.is_running(answer):
            running.note(db, key[1], settled_ms)


def forget(db: Database, gateway: str) -> None:
    """The next gateway of this name knows nothing of these commands. The mark
    stays, so that its first report shows whether it is another board."""
    db.run("DELETE FROM postbag_withdrawal WHERE gateway = ?", gateway)


def _count_waiting(db: Database, gateways: set[str]) -> Counter[str]:
    return Counter({name: count for name, count in db.run(
        "SELECT gateway, count(*) FROM postbag_request WHERE gateway {among}"
        " AND state = 'waiting' AND name = ? GROUP BY gateway",
        json_array(each for each in gateways if isinstance(each, str)),
        remote.WITHDRAW)} if gateways else {})


def _stop(db: Database, condition: str, *values: object) -> None:
    """A replacement would run these commands again."""
    for key in db.run(
            "UPDATE postbag_command SET state = 'unknown', detail = ?,"
            " settled_ms = {now} WHERE number IN (SELECT number"
            f" FROM postbag_command WHERE state = 'waiting' AND {condition}"
            " {skip_locked}) RETURNING gateway, id", REPLACED, *values):
        note_reply(db, *key)


def _void(db: Database, gateway: str) -> None:
    """`ask` turns a mark into a request, so the marks must come first."""
    db.run("UPDATE postbag_withdrawal SET mark = ? WHERE gateway = ?"
           " AND mark IS NOT NULL", VOID, gateway)
    for payload, in db.run(
            "UPDATE postbag_request SET state = 'unknown', detail = ?,"
            " settled_ms = {now} WHERE gateway = ? AND name = ?"
            " AND state = 'waiting' RETURNING payload",
            REPLACED, gateway, remote.WITHDRAW):
        _settle(db, gateway, control.members(payload)["id"], "unknown",
                REPLACED)
    for command in running.take(db, gateway):
        _settle(db, gateway, command, "unknown", REPLACED)


def _settle(db: Database, gateway: str, command: str, state: str,
            detail: str) -> list[Row]:
    """Returns the command's `settled_ms`, if it has changed.

    The command's own reply has precedence, whenever it comes. A worker
    that stores it may wait for our lock on the gateway, so a mere detail does
    not wait for that worker."""
    lock = "{skip_locked}" if state == "unknown" else "{for_update}"
    time = ("settled_ms" if unsent.note_no_verdict(db, gateway, command)
            else "{now}")
    return db.run(
        f"UPDATE postbag_command SET state = ?, settled_ms = {time},"
        " detail = coalesce(detail || '; ', '') || ?"
        " WHERE number IN (SELECT number FROM postbag_command WHERE id = ?"
        f" AND gateway = ? AND state = 'unknown' AND reply IS NULL {lock})"
        " RETURNING settled_ms", state, detail, command, gateway)
