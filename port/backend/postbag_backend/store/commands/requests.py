# SPDX-License-Identifier: MIT
"""What sets requests apart from commands, whose code sends both.

Neither a request nor its reply reaches a handler, postbag_message or `push`.
"""
from collections.abc import Iterable

from ...db.database import Database
from ...model import Arrival, Message, printable
from ...protocol import control, remote
from ..restores import receipt_progress, recovery
from . import dispatch, verdicts, withdrawals


def note_replies(db: Database, arrivals: Iterable[Arrival]) -> None:
    """Call this with the gateways' rows locked, so that no other worker
    records a gap meanwhile. A repeated reply changes nothing."""
    for reply in (each.message for each in arrivals if each.answers_request):
        for number, name, payload, before in db.run(
                "SELECT number, name, payload, state FROM postbag_request"
                " WHERE id = ? AND gateway = ? AND reply IS NULL",
                db.storable(reply.attributes["causationid"]),
                db.storable(reply.gateway)):
            state, detail = _settle(db, number, name, reply)
            if state == "answered":
                _note_answer(db, name, payload, reply)
            else:
                detail = f"its withdrawal has failed: {detail}"
            if name == remote.WITHDRAW and before == "waiting":
                withdrawals.note_answer(db, payload, reply, detail)


def _settle(db: Database, number: int, name: str,
            reply: Message) -> tuple[str, str | None]:
    state, detail = verdicts.of_status(db, reply)
    purged_before_ms = None
    if state == "answered":
        state, detail, purged_before_ms = remote.outcome(
            name, reply.payload, db.now_ms())
        detail = db.storable(printable(detail)) or None
    db.run("UPDATE postbag_request SET state = ?, detail = ?, reply = ?,"
           " purged_before_ms = ?, settled_ms = {now} WHERE number = ?",
           state, detail, reply.payload[:control.MAX_BYTES], purged_before_ms,
           number)
    return state, detail


def _note_answer(db: Database, name: str, payload: bytes,
                 reply: Message) -> None:
    gateway = db.storable(reply.gateway)
    if name == "resend":
        recovery.note_resend(db, gateway, reply.attributes["causationid"],
                             control.members(payload).get("since_ms", 0))
    parts = control.SEQUENCE.fullmatch(reply.attributes.get("sequence", ""))
    if parts and int(parts[2]) <= control.MAX_INTEGER:
        outbox = parts[1][:receipt_progress.OUTBOX_DIGITS]
        recovery.note_reply(db, gateway, outbox, int(parts[2]))


# No request waits for another. A repeated `resend` is harmless, so
# --resend-for does not end it. Every gateway can read the structured form.
# A restore can cause thousands of withdrawals, which must not delay `recover`.
QUEUE = dispatch.Queue(
    noun="request", key="c.id", first_sent="CAST(NULL AS bigint)",
    needs_structured="mqtt5 IS NOT true",
    envelope=f"'application/json', '{remote.KEY}', NULL, NULL",
    is_last=f"c.name = '{remote.WITHDRAW}'",
    subtopic=remote.SUBTOPIC)
