# SPDX-License-Identifier: MIT
"""Records the *breaks*, at which the database may have become an older copy.

The *seal* is a row that no copy keeps valid. Only a snapshot of the whole
machine can, so a long period without a heartbeat is a break too.
"""
import logging
import zlib

from ...db.database import Database, Unavailable
from ..commands import doubts, withdrawals

RESTART_MS = 2000
OUTAGE_MS = 600_000
WEEK_MS = 7 * 86_400_000
LAST = doubts.BREAK
IS_SEALED = "(SELECT seal = {seal} || ? FROM postbag_seal)"
# The end of the last week's first break that no `recover` has followed.
UNRECOVERED = f"""(SELECT min(noted_ms) FROM postbag_break
  WHERE noted_ms > {{now}} - {WEEK_MS}
  AND noted_ms > coalesce((SELECT started_ms FROM postbag_recovery), 0))"""
# A break ends after each earlier event, even if a standby's clock is behind.
NOTE = f"""
INSERT INTO postbag_break SELECT ?, max(ms) + 1 FROM (SELECT {{now}} AS ms
  UNION SELECT {LAST} UNION SELECT max(asked_ms) FROM postbag_mark
  UNION SELECT started_ms FROM postbag_recovery) AS events WHERE true
ON CONFLICT (heartbeat_ms) DO UPDATE SET noted_ms = CASE WHEN ?
  THEN postbag_break.noted_ms ELSE excluded.noted_ms END RETURNING noted_ms"""
# A heartbeat from before the database server's start may be a snapshot's. That
# start lies ahead if the clock has stepped back.
HAS_WORKER = """EXISTS (SELECT 1 FROM postbag_worker_state
  WHERE state <> 'dead' AND {started} NOT BETWEEN heartbeat_ms AND {now})"""
log = logging.getLogger(__name__)


class Seal:
    """One process's use of the seal. Both methods record a new break, and
    return the end of the last one. Call one before a heartbeat or a question
    changes the database."""

    def __init__(self) -> None:
        # If it cannot write the seal, the last break before that failure.
        self._failed_after_ms: int | None = None

    def check(self, db: Database) -> int:
        """Only reads, unless there is a break."""
        db.run("SAVEPOINT seal")
        try:
            is_whole, _, last_ms = (
                _read(db, "true") if self._failed_after_ms is not None
                else _read(db, IS_SEALED, db.witness()))
        except Exception:  # The renewal meets the cause too, and reports it.
            db.run("ROLLBACK TO seal")
            return self.renew(db)
        return last_ms if is_whole else self.renew(db)

    def renew(self, db: Database) -> int:
        """Also makes the seal of each earlier copy invalid."""
        db.run("SELECT {locked}", zlib.crc32(b"postbag seal"))
        has_no_outage, beat_ms, last_ms = _read(db, "true")
        was_sealed = write(db, logs_failure=self._failed_after_ms is None)
        if was_sealed is not None:
            self._failed_after_ms = None
        else:  # All failures in a row count as one break.
            if self._failed_after_ms is None:
                self._failed_after_ms = last_ms
            was_sealed = last_ms > self._failed_after_ms
        is_alarm = _may_be_older(was_sealed, has_no_outage, beat_ms)
        if is_alarm:
            withdrawals.record_waiting(db)
        if beat_ms and not (was_sealed and has_no_outage):
            (last_ms,), = db.run(NOTE, beat_ms, was_sealed)
            log.warning("the database may be an older copy, because %s; after"
                        " a restore or failover, run `recover`",
                        "no worker has run for ten minutes" if was_sealed
                        else "its seal is invalid")
        if is_alarm:
            doubts.raise_alarm(db)
        return last_ms


def raise_alarm(db: Database) -> None:
    """Puts every gateway in doubt, without recording a break."""
    withdrawals.record_waiting(db)
    doubts.raise_alarm(db)


def note_snapshot(db: Database) -> None:
    """`recover` calls this. A snapshot may contain a finished recovery. So
    while no worker runs, this records a break, which asks for a new one."""
    if db.run(f"SELECT 1 FROM postbag_recovery WHERE NOT {HAS_WORKER}") and (
            beat_ms := _read(db, "true")[1]):
        withdrawals.record_waiting(db)
        db.run(NOTE, beat_ms, True)


def is_unrecorded(db: Database) -> bool:
    """Whether the next worker will find a break. This only reads."""
    is_sealed = bool(db.run(f"SELECT {IS_SEALED}", db.witness())[0][0])
    return _may_be_older(is_sealed, *_read(db, "true")[:2])


def is_new_to(db: Database, consumer: str) -> bool:
    """Whether there is a break, recorded or not, after which no worker of the
    consumer has run. This only reads."""
    with db.attempt():
        return is_unrecorded(db) or bool(db.run(
            "SELECT 1 FROM postbag_break WHERE heartbeat_ms >= ? LIMIT 1",
            last_beat(db, consumer)))
    return True  # A seal that cannot be read is not valid.


def last_beat(db: Database, consumer: str) -> int:
    """The time of the consumer's last heartbeat, or 0."""
    return int(db.run("SELECT coalesce(max(heartbeat_ms), 0) FROM"
                      " postbag_answering WHERE consumer = ?", consumer)[0][0])


def _may_be_older(is_sealed: bool, has_no_outage: bool, beat_ms: int) -> bool:
    """A copy from before the first heartbeat can have commands too."""
    return not is_sealed or bool(beat_ms) and not has_no_outage


def write(db: Database, logs_failure: bool = True) -> bool | None:
    """Returns whether the old seal was valid, or None after a failure."""
    db.run("SAVEPOINT seal")
    try:
        was_sealed = bool(db.run(f"SELECT {IS_SEALED}", db.witness())[0][0])
        db.run("INSERT INTO postbag_seal VALUES (1, '')"
               " ON CONFLICT (one) DO UPDATE SET seal = ''")
        db.run("UPDATE postbag_seal SET seal = {seal} || ?",
               db.witness(renew=True))
        return was_sealed
    except Exception as error:
        if isinstance(db.translate(error), Unavailable):
            raise
        db.run("ROLLBACK TO seal")
        if logs_failure:
            log.warning("cannot write the database's seal, so each start"
                        " counts as a possible restore: %s", error)
        return None


def _read(db: Database, test: str, *values: object) -> tuple[bool, int, int]:
    """Whether the test holds without an outage, the last beat, and LAST."""
    (holds, beat_ms, last_ms, now_ms), = db.run(
        f"SELECT {test}, coalesce(max(heartbeat_ms), 0), {LAST}, {{now}}"
        " FROM postbag_answering", *values)
    return (bool(holds) and now_ms - max(beat_ms, last_ms) <= OUTAGE_MS,
            beat_ms, last_ms)


def recent(db: Database) -> list[tuple[int, int]]:
    """The starts and ends of the last week's breaks, the oldest first."""
    return [(start, end) for start, end in db.run(
        "SELECT heartbeat_ms, noted_ms FROM postbag_break"
        " WHERE noted_ms > {now} - ? ORDER BY 1", WEEK_MS)]


def may_hide_a_board(breaks: list[tuple[int, int]], now_ms: int) -> bool:
    """Whether an unknown board may have delivered during a break. An outage
    counts for a week, a shorter break in proportion, and a moment not."""
    return any(end - start > RESTART_MS
               and (now_ms - end) / WEEK_MS < (end - start) / OUTAGE_MS
               for start, end in breaks)
