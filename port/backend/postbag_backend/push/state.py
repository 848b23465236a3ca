# SPDX-License-Identifier: MIT
"""Describes pushing for `status`, the metrics, the page and the log."""
from ..db.database import Database
from ..model import Error
from ..report import span
from ..store import consumers
from ..store.overview import Record
from . import lease, queue

NOTHING_STORED = ("a worker with --handler stores nothing in postbag_message,"
                  " so its messages are NOT pushed; keep it, and add a"
                  " worker with a new --consumer and no --handler")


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


def problems(db: Database, record: Record | None) -> list[str]:
    """The problems of pushing, as sentences."""
    if record is None:
        return []
    found = []
    if record["state"] == "stalled":
        found.append(f"the pusher on {record['host']} is stalled:"
                     f" {record['reason']}")
    elif record["state"] != "running":
        found.append("no pusher is running, so its queue grows; start one, or"
                     " run `postbag-backend retire push`")
    return found + [NOTHING_STORED] * is_bypassed(db)


def check_name(db: Database, consumer: str) -> None:
    """Refuses a consumer that would take the pusher's dead letters."""
    with db.transaction(write=False):
        if consumer == queue.NAME and lease.is_on(db):
            raise Error(f"`push` uses the name {consumer} on this database;"
                        " choose another --consumer")


def is_bypassed(db: Database) -> bool:
    """Whether pushing is on, and a handler takes the place of storing. Only
    the default consumer can be without a handler."""
    with db.transaction(write=False):
        if not lease.is_on(db):
            return False
        (workers, default, handling), = db.run("""
            SELECT count(*), count(*) FILTER (WHERE consumer = 'default'),
              count(worker) FILTER (WHERE consumer = 'default')
            FROM postbag_worker_state LEFT JOIN postbag_handler ON worker = id
            WHERE state <> 'dead'""")
    return bool(handling or workers and not default)
