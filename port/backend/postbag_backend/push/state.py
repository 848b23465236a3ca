# SPDX-License-Identifier: MIT
"""Describes pushing for `status`, the metrics, the page and the log."""
from ..db.database import Database
from ..model import Error
from ..remedies import Alarm
from ..report import span
from ..store import consumers
from ..store.overview import Record
from . import lease, queue

NOTHING_STORED = Alarm(
    "push_bypassed", "a worker with --handler stores nothing in"
    " postbag_message, so its messages are NOT pushed")
NO_TRIGGER = Alarm(
    "push_detached", "postbag_message lacks the trigger postbag_push_copy, or"
    " it is disabled, so its messages are NOT pushed")


def read(db: Database) -> Record | None:
    """A record like a worker's, with `waiting` and `oldest_age_s`. It is None
    unless pushing is on."""
    with db.transaction(write=False):
        if not lease.is_on(db):
            return None
        rows = db.run(f"""
            SELECT CASE WHEN heartbeat_ms IS NULL THEN 'absent'
              WHEN NOT {lease.IS_HELD} THEN 'dead'
              WHEN stalled_ms IS NULL THEN 'running' ELSE 'stalled' END,
              id, host, version, started_ms, heartbeat_ms, stalled_ms,
              stalled_reason FROM postbag_pusher""")
        return next((dict(zip((*consumers.WORKERS, "waiting", "oldest_age_s"),
                              (queue.NAME, *row, *queue.backlog(db))))
                     for row in rows), None)


def summary(record: Record) -> str:
    """One line about the queue."""
    waiting = record["waiting"]
    return f"push: {waiting:,} waiting" + (
        f", the oldest for {span(record['oldest_age_s'])}" if waiting else "")


def problems(db: Database, record: Record | None) -> list[Alarm]:
    """The alarms of pushing."""
    if record is None:
        return []
    found = []
    if record["state"] == "stalled":
        found.append(Alarm("pusher_stalled", f"the pusher on {record['host']}"
                           f" is stalled: {record['reason']}"))
    elif record["state"] != "running":
        found.append(Alarm("no_pusher",
                           "no pusher is running, so its queue grows"))
    elif record["reason"]:
        found.append(Alarm("push_refused", record["reason"]))
    return found + gaps(db)


def gaps(db: Database) -> list[Alarm]:
    """Why messages do not reach the queue."""
    with db.transaction(write=False):
        is_detached = lease.is_on(db) and not queue.is_attached(db)
    return [NO_TRIGGER] * is_detached + [NOTHING_STORED] * is_bypassed(db)


def check_name(db: Database, consumer: str, has_handler: bool) -> None:
    """Refuses a consumer that would take the pusher's dead letters. One
    without a handler is probably meant for a later `push`."""
    with db.transaction(write=False):
        if consumer == queue.NAME and (lease.is_on(db) or not has_handler):
            raise Error(f"`push` uses the name {consumer} on this database;"
                        " choose another --consumer")


def is_bypassed(db: Database) -> bool:
    """Whether pushing is on, and a handler takes the place of storing."""
    with db.transaction(write=False):
        if not lease.is_on(db):
            return False
        shares = consumers.storing_shares(db)
    return bool(shares) and max(shares.values()) < 1
