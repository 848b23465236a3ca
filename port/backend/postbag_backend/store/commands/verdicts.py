# SPDX-License-Identifier: MIT
"""Maps what a gateway says about a command to the command's state.

A gateway sends *replies*, and for an action it may send a *result* later.
They can come in any order, and more than once. So each verdict has a rank,
and none replaces a higher one:

    1  a denial: the command is `expired` or `rejected`
    2  a failure after outside work had begun: `unknown`
    3  the `done` with which a gateway answers for a silent handler
    4  the handler's own reply: `answered`
    5  the result `not started`: `expired`
    6  the result `interrupted`, or an untrusted `not started`: `unknown`
    7  the result `done`: `answered`
"""
from typing import NamedTuple

from ...db.database import Database
from ...model import Message, printable
from ...protocol import settings_document
from ...protocol.topics import Topics

DEAD_REPLIES = {"rejected": "rejected", "failed": "rejected",
                "expired": "expired"}
RESULTS = {"not started": "expired", "interrupted": "unknown",
           "done": "answered"}
DENIALS = "expired", "rejected"
# A failure's reason begins like this if the command may have had an effect.
HAS_BEGUN = ("its work had begun", "done, but the reply",
             "the program was killed")
MAX_REASON_LENGTH = 200
REPORTS = "the gateway reports: "
RESULT = "the action is "
CUT = REPORTS + "the output was cut"
# This is for a row with the columns `state`, `detail` and `reply`.
RANK = f"""CASE WHEN reply IS NULL AND state <> 'answered' THEN 0
  WHEN substr(detail, 1, {len(RESULT)}) = '{RESULT}' THEN
    CASE state WHEN 'answered' THEN 7 WHEN 'unknown' THEN 6 ELSE 5 END
  WHEN state = 'answered' THEN
    CASE detail WHEN '{REPORTS}done' THEN 3 ELSE 4 END
  WHEN state = 'unknown' THEN 2 ELSE 1 END"""


class Verdict(NamedTuple):
    """The values for a command's columns of these names."""
    state: str
    detail: str | None


UNTRUSTED = Verdict("unknown", RESULT + "not started, but another board or"
                    " database may have run it")


def is_about_command(topics: Topics, message: Message) -> bool:
    """Whether this is a reply or a result. A result may have any topic."""
    return "causationid" in message.attributes and (
        message.attributes.get("commandresult") in RESULTS
        or message.topic == topics.join(message.gateway, topics.replies))


def of_status(db: Database, reply: Message) -> Verdict:
    """The verdict for work that may be repeated, such as a request. The reason
    is a device's text, so it is made one short line."""
    status = "" if reply.payload else reply.attributes.get("status", "")
    reason = printable(reply.attributes.get("reason", "")).strip()
    detail = db.storable(status[:MAX_REASON_LENGTH])
    if reason and status in DEAD_REPLIES:
        detail += ": " + db.storable(reason)[:MAX_REASON_LENGTH]
    return Verdict(DEAD_REPLIES.get(status, "answered"),
                   REPORTS + detail if detail else None)


def of_reply(db: Database, reply: Message) -> Verdict:
    """The verdict that a reply or a result gives a command."""
    verdict = of_status(db, reply)
    if settings_document.is_reply(reply):  # `unknown` would send it again
        return verdict
    if (result := reply.attributes.get("commandresult", "")) in RESULTS:
        return Verdict(RESULTS[result], RESULT + result)
    if (verdict.state in DENIALS
            and reply.attributes.get("reason", "").startswith(HAS_BEGUN)):
        return Verdict("unknown", verdict.detail)
    if (verdict.state == "answered"
            and reply.attributes.get("truncated") == "true"):
        return Verdict("answered", CUT)
    return verdict


def apply(db: Database, gateway: str, command: str, verdict: Verdict,
          payload: bytes) -> bool:
    """Returns whether the command has changed. Of two different denials, the
    later one holds, since an operator may have requeued the command."""
    return bool(db.run(
        "UPDATE postbag_command SET state = ?, detail = ?, reply = ?,"
        " settled_ms = {now} WHERE id = ? AND gateway = ?"
        " AND (state = ? AND detail = ?) IS NOT true"
        f" AND {RANK} < (SELECT CASE {RANK} WHEN 1 THEN 2 ELSE {RANK} END FROM"
        " (SELECT CAST(? AS text) AS state, CAST(? AS text) AS detail,"
        " 1 AS reply) AS given) RETURNING 1",
        *verdict, payload, command, gateway, *verdict, *verdict))
