# SPDX-License-Identifier: MIT
"""Gathers what the server knows about the fate of some commands."""
import json
from dataclasses import dataclass

from ...db.database import Database, json_array
from ...protocol import control, remote, settings_document
from .. import history
from ..overview import Record
from . import deadlines, doubts, unsent
from .dispatch import MAY_LISTEN, PLACE, QUEUE

GATEWAY = ("name", "may_listen", "online", "contact_ms", "problems",
           "reported_ms")
GATEWAYS = f"""SELECT name, {MAY_LISTEN}, online, contact_ms, problems,
  (SELECT reported_ms FROM postbag_report WHERE gateway = g.number)
FROM postbag_presence AS g WHERE name {{among}}"""
SAME_KEY = f"""postbag_command AS c
WHERE gateway = ? AND state = 'waiting' AND {QUEUE.key} = ?"""
# A request's payload begins with the id. See withdrawals.ask.
REQUEST = f"""SELECT state, reply, settled_ms FROM postbag_request
WHERE gateway = ? AND name = '{remote.WITHDRAW}' AND created_ms >= ?
  AND substr(payload, 1, ?) = ? ORDER BY number + 0 DESC LIMIT 1"""
IS_DUE = """SELECT 1 FROM postbag_withdrawal
WHERE gateway = ? AND id = ? AND mark <> ''"""
IS_RUNNING = "SELECT 1 FROM postbag_running WHERE id = ? AND settled_ms = ?"
UNSENT = f"""SELECT {doubts.MAY_HAVE_LEFT}, {doubts.IS_IN_DOUBT} OR EXISTS (
  SELECT 1 FROM postbag_unsent AS u WHERE {unsent.IS_ITS_ROW})
FROM postbag_command WHERE number = ?"""


@dataclass
class Facts:
    """A command's record from history.py, and its circumstances."""
    row: Record
    gateway: Record | None  # with the keys GATEWAY, if it is known
    has_deadline_record: bool
    deadline_ms: int | None
    # The command of its key that is first in line, if that is another one.
    blocker: Record | None = None
    # The state of the question to the gateway: not asked, asked, withdrawn,
    # stored, running or in vain. It is None if the role may not read that.
    verdict: str | None = None
    verdict_ms: int | None = None
    # These are for a command without a recorded send.
    may_have_left: bool = True
    may_expire: bool = False

    @property
    def carries_settings(self) -> bool:
        """Whether the back end itself has queued it, to deliver settings."""
        return bool(self.row["key"] == settings_document.COMMAND_KEY)


def read(db: Database, rows: list[Record]) -> list[Facts]:
    """Call this outside a transaction, and with few rows."""
    if not rows:
        return []
    known = deadlines.read(db, (row["id"] for row in rows))
    with db.transaction(write=False):
        gateways = {each[0]: dict(zip(GATEWAY, each)) for each in db.run(
            GATEWAYS, json_array({str(row["gateway"]) for row in rows}))}
        found = [Facts(row, gateways.get(row["gateway"]), row["id"] in known,
                       known.get(row["id"])) for row in rows]
        for facts in found:
            if facts.row["state"] == "waiting" and not facts.row["sends"]:
                _add_blocker(db, facts)
                # The gateway has no copy with a later deadline.
                facts.has_deadline_record = True
                facts.deadline_ms = facts.row["expires_ms"]
        with db.attempt():
            for facts in found:
                _add_circumstances(db, facts)
    return found


def held_up_by(db: Database, facts: Facts) -> int:
    """Inside a transaction, counts the commands that wait behind this one."""
    row = facts.row
    if row["state"] != "waiting" or facts.blocker:
        return 0
    return int(db.run(f"SELECT count(*) FROM {SAME_KEY} AND number <> ?",
                      row["gateway"], row["key"] or "", row["number"])[0][0])


def _add_blocker(db: Database, facts: Facts) -> None:
    row = facts.row
    for first in history.commands(
            db, f"number = (SELECT number FROM {SAME_KEY} ORDER BY {PLACE}"
            " LIMIT 1) AND number <> ?", row["gateway"], row["key"] or "",
            row["number"]):
        facts.blocker = first


def _add_circumstances(db: Database, facts: Facts) -> None:
    row = facts.row
    if row["has_reply"]:
        return
    if row["state"] in ("waiting", "unknown") and not row["sends"]:
        for may_have_left, may_expire in db.run(UNSENT, row["number"]):
            facts.may_have_left = bool(may_have_left)
            facts.may_expire = bool(may_expire)
    if row["state"] in ("unknown", "expired"):
        facts.verdict, facts.verdict_ms = _verdict(db, row)


def _verdict(db: Database, row: Record) -> tuple[str, int | None]:
    start = b'{"id":%s,' % json.dumps(str(row["id"])).encode()
    # The worker turns the first row into the second, so this order sees one.
    if db.run(IS_DUE, row["gateway"], row["id"]):
        return "asked", None
    for state, reply, settled_ms in db.run(
            REQUEST, row["gateway"], row["created_ms"], len(start), start):
        if state == "waiting":
            return "asked", None
        answer = control.members(reply or b"") if state == "answered" else {}
        if remote.is_running(answer):  # A new board ends that.
            return ("running" if db.run(IS_RUNNING, row["id"],
                                        row["settled_ms"])
                    else "stored"), settled_ms
        verdict = answer.get("command")
        return (verdict if verdict in ("withdrawn", "stored")
                else "in vain"), settled_ms
    return "not asked", None
