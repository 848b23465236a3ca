# SPDX-License-Identifier: MIT
"""Requests that Postbag itself answers on a gateway, and their replies."""
from datetime import UTC, datetime
from typing import Any, NamedTuple

from ..model import Message
from . import control, settings_document

SUBTOPIC = "postbag/do/"
KEY = "postbag.request"
# Stored requests and their replies have this prefix, so it cannot change.
ID_PREFIX = settings_document.ID_PREFIX + "do-"
MAX_TIME_MS = 253402300799000  # the end of the year 9999
# For each request, the count in its reply and what that means.
COUNTS = {"resend": ("messages", "messages offered again"),
          "requeue": ("requeued", "dead messages requeued"),
          "discard": ("discarded", "held or dead messages discarded"),
          "dismiss": ("dismissed", "dead commands dismissed")}
WITHDRAW = "withdraw"
CANNOT_TELL = "the gateway cannot tell whether it has run"
# What each reply to `withdraw`, or its reason, says about the command.
VERDICTS = {
    "withdrawn": "it never reached the gateway, and cannot run",
    "stored": "it has reached the gateway, but no reply has come",
    "unknown": CANNOT_TELL}
RUNNING = "its action is running on the gateway"
REASONS = {
    "changed": ", because its database was restored, replaced or migrated",
    "pruned": ", because it no longer remembers all commands of that time",
    "identity": ", because no consumer is sure to have stored it with its id"}


class Outcome(NamedTuple):
    """What a reply means for its row in postbag_request."""
    state: str
    detail: str
    purged_before_ms: int | None = None


def is_reply(message: Message) -> bool:
    """Whether the message answers a request."""
    return message.attributes.get("causationid", "").startswith(ID_PREFIX)


def is_time(value: object) -> bool:
    """Whether a value from a gateway can be shown as a date."""
    return type(value) is int and 0 <= value <= MAX_TIME_MS


def is_running(answer: dict[str, Any]) -> bool:
    """Whether the answer to `withdraw` says that the command's action runs."""
    return answer.get("command") == "stored" and answer.get("running") is True


def outcome(name: str, payload: bytes, now_ms: int) -> Outcome:
    """Reads the reply to a request. The detail can quote the gateway."""
    given = control.members(payload)
    if isinstance(given.get("error"), str):
        return Outcome("rejected", f"the gateway reports: {given['error']}")
    if name == "inspect" and isinstance(given.get("counts"), dict):
        return Outcome("answered", "")
    if name == WITHDRAW and is_running(given):
        return Outcome("answered", RUNNING)
    if name == WITHDRAW and (verdict := str(given.get("command"))) in VERDICTS:
        return Outcome("answered", VERDICTS[verdict]
                       + REASONS.get(str(given.get("reason")), ""))
    if name in COUNTS:
        member, meaning = COUNTS[name]
        count = given.get(member)
        if type(count) is int and 0 <= count <= control.MAX_INTEGER:
            detail = f"{meaning}: {count}"
            return (_resent(given, detail, now_ms) if name == "resend"
                    else Outcome("answered", detail))
    return Outcome("unknown", "the reply is not valid")


def _resent(given: dict[str, Any], detail: str, now_ms: int) -> Outcome:
    oldest_ms, purged = now_ms, given.get("purged") is not False
    if is_time(given.get("oldest_ms")):
        oldest_ms = given["oldest_ms"]
        oldest = datetime.fromtimestamp(oldest_ms // 1000, UTC)
        detail += f"; kept since {oldest:%FT%TZ}"
    if purged:
        return Outcome("answered", f"{detail}; older ones are deleted",
                       oldest_ms)
    return Outcome("answered", f"{detail}; it has deleted none")
