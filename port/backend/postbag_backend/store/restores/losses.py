# SPDX-License-Identifier: MIT
"""Keeps a loss until its messages are back, or an operator dismisses it.

A certain loss is the problem `lost_confirmed`, by a row in postbag_gap that
the views and release 0.7.0 read. Any other is `may_lack`.

A loss goes unnoticed in these cases:

- The database is new and empty, or the gateway has not connected since.
- The gateway has dropped enough messages to explain the gap, just before the
  backup or before its first report after the restore.
- It has restarted since the backup, and counts replaced values as dropped
  again. Each extra count hides one lost message.
- Another consumer has the lost messages.
- On SQLite, the worker was killed within five seconds of the backup.

A loss can be reported falsely in these cases:

- PostgreSQL crashes while a gateway first uses a topic outside the
  subscription, or replaces a value after an earlier recovery.
- On SQLite, a worker is killed while it sends a command.
- `recover` takes expired or replaced messages for lost. That needs an unset
  clock on the gateway, or a gateway that has delivered nothing for `keep_s`
  and starts again only after the backup.
"""
import logging
from typing import NamedTuple

from ...db.database import Database, json_array
from ...model import Range
from ...protocol import totals
from .. import ranges
from ..commands import doubts

OPEN = "open"  # No health report has covered its numbers yet.
GUESSED = "guessed"  # The numbers cannot show whether anything is lost.
POSSIBLE = "possible"  # The gateway may have had other reasons for the gap.
CERTAIN = "certain"
# A gateway can have several rows, of which the highest counts.
SEVERITIES = f"""
SELECT gateway, 1 AS severity FROM postbag_loss WHERE verdict <> '{CERTAIN}'
UNION ALL SELECT gateway, 2 FROM postbag_gap WHERE lost"""
MAY_LACK = (f"SELECT gateway FROM ({SEVERITIES}) AS s GROUP BY gateway"
            " HAVING max(severity) = 1")
ONE = "WHERE gateway = ? AND outbox = ?"
PASS = "UPDATE postbag_mark SET passed_ms = {now} WHERE gateway {among}"
log = logging.getLogger(__name__)


class Loss(NamedTuple):
    """A loss for display. Release 0.7.0 has stored no start."""
    gateway: str
    since_ms: int | None
    until_ms: int
    is_certain: bool
    is_final: bool


def add(db: Database, name: str, outbox: str, gaps: list[Range], since_ms: int,
        verdict: str, unsent: int) -> None:
    """Begins or extends the outbox's loss."""
    db.insert("postbag_missing", "gateway, outbox, low, high",
              [(name, outbox, *gap) for gap in gaps])
    (verdict,), = db.run(
        "INSERT INTO postbag_loss(gateway, outbox, since_ms, verdict, unsent)"
        " VALUES (?, ?, ?, ?, ?) ON CONFLICT (gateway, outbox) DO UPDATE"
        " SET until_ms = {now}, is_final = false RETURNING verdict",
        name, outbox, since_ms, verdict, unsent)
    if verdict == CERTAIN:
        _confirm(db, name, outbox)


def note_stored(db: Database, name: str, outbox: str,
                stored: list[Range]) -> None:
    """Ends the loss if these were its last missing numbers."""
    missing = _missing(db, name, outbox)
    rest = ranges.without(missing, stored)
    if rest != missing:
        db.run(f"DELETE FROM postbag_missing {ONE}", name, outbox)
        db.insert("postbag_missing", "gateway, outbox, low, high",
                  [(name, outbox, *gap) for gap in rest])
        if not rest:
            _end(db, name, outbox)


def judge(db: Database, names: list[str]) -> None:
    """Decides by these gateways' health reports whether unsent messages
    explain their gaps. A resend drops more, so it defers that."""
    if not names:
        return
    for name, outbox, unsent, health, is_final, has_gaps in db.run(
            "SELECT gateway, outbox, l.unsent, health, is_final,"
            " usual_gap > 0 OR unprotected_ms > {now} - 86400000"
            " FROM postbag_loss AS l JOIN postbag_mark"
            " USING (gateway, outbox) JOIN postbag_gateway ON name = gateway"
            " WHERE verdict = ? AND gateway {among} AND NOT EXISTS (SELECT 1"
            " FROM postbag_resend AS r WHERE r.gateway = name"
            " AND state = 'arriving')", OPEN, json_array(names)):
        report, missing = totals.read(health), _missing(db, name, outbox)
        if report.settled < missing[-1][1]:
            continue
        excused = max(report.unsent - unsent, 0)
        if ranges.size(missing) <= excused and not is_final:
            _end(db, name, outbox)
            db.run(PASS, json_array([name]))
            # The same drops must not explain the next gap too.
            unsent += ranges.size(missing)
            db.run(f"UPDATE postbag_mark SET unsent = ? {ONE} AND unsent < ?",
                   unsent, name, outbox, unsent)
            continue
        if ranges.size(missing) <= excused + report.unconfirmed:
            continue  # Held messages may be on their way.
        db.run(f"UPDATE postbag_loss SET verdict = ?, excused = ? {ONE}",
               POSSIBLE, excused, name, outbox)
        # Raw messages leave gaps too, and a test bench one at the start.
        if not has_gaps and missing[0][0] > 1:
            _confirm(db, name, outbox)


def conclude(db: Database, name: str, outbox: str, since_ms: int,
             purged_before_ms: int | None, has_doubt: bool) -> None:
    """The outbox has resent all that it has kept since that time. If it has
    deleted nothing of a loss's period, the rest was not meant to arrive.

    With `has_doubt`, the missing numbers are not exact, so only times count.
    """
    if has_doubt and (purged_before_ms or 0) > since_ms and db.run(
            "SELECT 1 FROM postbag_break WHERE heartbeat_ms < ? AND"
            " heartbeat_ms >= coalesce((SELECT backup_ms"
            " FROM postbag_recovery), 0)", purged_before_ms):
        add(db, name, outbox, [], since_ms, GUESSED, 0)
    for lost_outbox, start_ms in db.run(
            "SELECT outbox, since_ms FROM postbag_loss"
            " WHERE gateway = ? AND since_ms >= ? AND NOT is_final",
            name, since_ms):
        if lost_outbox != outbox:
            pass  # The board has been replaced.
        elif (purged_before_ms or 0) > start_ms:
            db.run(f"UPDATE postbag_loss SET until_ms = ? {ONE}"
                   " AND until_ms > ?", purged_before_ms, name, outbox,
                   purged_before_ms)
        else:
            _end(db, name, outbox)
        db.run(f"UPDATE postbag_loss SET is_final = true {ONE}",
               name, lost_outbox)
    if (purged_before_ms or 0) <= since_ms:
        _clear_gap(db, name)


def dismiss(db: Database, names: set[str]) -> None:
    """Ends the gateways' losses, although their messages are not back."""
    for rows in "loss WHERE", "missing WHERE", "gap WHERE lost AND":
        db.run(f"DELETE FROM postbag_{rows} gateway {{among}}",
               json_array(names))
    db.run(PASS, json_array(names))
    doubts.note_dismissal(db, names)


def read(db: Database) -> list[Loss]:
    """The losses that are problems, by gateway."""
    return [Loss(*row) for row in db.run(
        "SELECT gateway, since_ms, until_ms, false, is_final FROM postbag_loss"
        " WHERE verdict <> ? UNION ALL SELECT g.gateway, since_ms,"
        " coalesce(until_ms, found_ms), true, is_final IS true"
        " FROM postbag_gap AS g LEFT JOIN postbag_loss AS l"
        " ON l.gateway = g.gateway AND verdict = ? WHERE lost ORDER BY 1, 3",
        CERTAIN, CERTAIN)]


def _missing(db: Database, name: str, outbox: str) -> list[Range]:
    return ranges.merge((low, high) for low, high in db.run(
        f"SELECT low, high FROM postbag_missing {ONE}", name, outbox))


def _confirm(db: Database, name: str, outbox: str) -> None:
    db.run(f"UPDATE postbag_loss SET verdict = ? {ONE}", CERTAIN, name, outbox)
    first = _missing(db, name, outbox)[0][0]
    if db.run("INSERT INTO postbag_gap AS g(gateway, first_missing, lost)"
              " VALUES (?, ?, true) ON CONFLICT (gateway) DO UPDATE"
              " SET lost = true WHERE NOT g.lost RETURNING 1", name, first):
        log.warning("the database lacks messages that %r no longer waits for,"
                    " from number %d; if it was restored or has failed over,"
                    " get them back with `recover`", name, first)


def _end(db: Database, name: str, outbox: str) -> None:
    db.run(f"DELETE FROM postbag_missing {ONE}", name, outbox)
    if (CERTAIN,) in db.run(
            f"DELETE FROM postbag_loss {ONE} RETURNING verdict", name, outbox):
        _clear_gap(db, name)


def _clear_gap(db: Database, name: str) -> None:
    db.run("DELETE FROM postbag_gap WHERE gateway = ? AND lost"
           " AND NOT EXISTS (SELECT 1 FROM postbag_loss WHERE gateway = ?"
           " AND verdict = ?)", name, name, CERTAIN)
