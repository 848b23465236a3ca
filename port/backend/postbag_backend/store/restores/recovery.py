# SPDX-License-Identifier: MIT
"""Asks the gateways to resend after `recover`, and follows each resend.

A reply has a higher number than all that its gateway resends. So a resend is
over once the database has each number up to it, or the floor has passed it.
docs/backend/tour.md has the table of a resend's states.

A gateway can resend an expired message if that was put by plain SQL, or with
an unset clock before a reboot.
"""
import json
import secrets

from ...db.database import Database, json_array
from ...protocol import control, remote
from ...remedies import Alarm
from .. import behind, settings_events
from ..commands import dispatch
from . import breaks, losses

STEP_GATEWAYS = 100  # asked in each step, while the workers keep up
SILENT_MS = 60_000  # without a reply to the request
QUIET_MS = 3000
HOUR_MS = 3_600_000
NEWEST_GATEWAYS = 1000  # among which each step looks for late ones
IS_OPEN = "state IN ('checking', 'due', 'asked', 'arriving')"
STANDING = f"postbag_recovery WHERE started_ms > {{now}} - {breaks.WEEK_MS}"
HAS_WORK = f"""(EXISTS (SELECT 1 FROM {STANDING})
  OR (SELECT min(state) FROM postbag_resend WHERE {IS_OPEN}) IS NOT NULL)"""
# A mark counts a number as stored once any of the consumers has it.
HAS_SEVERAL_CONSUMERS = "(SELECT count(*) FROM postbag_consumer) > 1"
IS_ASKABLE = "length(g.name) BETWEEN 1 AND 255"
STARTED = "coalesce((SELECT started_ms FROM postbag_recovery), 0)"
IS_DISMISSED = f"""EXISTS (SELECT 1 FROM postbag_dismissal AS d
  WHERE d.gateway = r.gateway AND recovery_ms = {STARTED})"""
# The time is that of the last report before the break, from the latest outbox.
ENROL = f"""
INSERT INTO postbag_resend(gateway, since_ms) SELECT name, coalesce((
  SELECT CASE WHEN m.asked_ms >= {breaks.UNRECOVERED} THEN m.since_ms
    ELSE report_ms END FROM postbag_mark AS m WHERE m.gateway = name
  ORDER BY m.asked_ms DESC LIMIT 1), ?)
FROM postbag_gateway AS g WHERE {IS_ASKABLE} ON CONFLICT DO NOTHING"""
ENROL_LATE = f"""
INSERT INTO postbag_resend(gateway, since_ms) SELECT name, backup_ms
FROM postbag_gateway AS g, {STANDING} AND {IS_ASKABLE}
  AND number > (SELECT max(number) FROM postbag_gateway) - ?
ON CONFLICT DO NOTHING"""
# The second column says whether receipt_progress.py may have missed a loss.
FINISHED = f"""
SELECT name, passed_ms >= coalesce((SELECT backup_ms FROM {STANDING}),
    r.since_ms) OR {HAS_SEVERAL_CONSUMERS},
  r.outbox, r.since_ms, purged_before_ms, floor >= target
FROM postbag_resend AS r JOIN postbag_mark USING (gateway, outbox)
JOIN postbag_gateway ON name = gateway
WHERE state = 'arriving' AND checked >= target AND (floor >= target
  OR NOT EXISTS (SELECT 1 FROM postbag_loss AS l WHERE l.gateway = name
    AND NOT is_final))"""
# The probes of gateways without receipts, whose replies have no number.
PROBED = """
SELECT r.gateway, (SELECT outbox FROM postbag_mark WHERE gateway = r.gateway
  ORDER BY asked_ms DESC LIMIT 1), since_ms, q.purged_before_ms, p.reply
FROM postbag_resend AS r JOIN postbag_request AS q ON q.id = request
JOIN postbag_request AS p ON p.gateway = r.gateway AND p.name = 'inspect'
  AND p.state = 'answered' AND p.created_ms > q.settled_ms
WHERE r.state = 'asked'"""
# The gateways whose board changed across a break that the recovery covers.
REPLACED = """
SELECT DISTINCT name FROM postbag_gateway JOIN (SELECT gateway, first_ms,
  max(asked_ms) OVER (PARTITION BY gateway ORDER BY first_ms
    ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier_ms
  FROM postbag_mark) AS m ON gateway = name
WHERE EXISTS (SELECT 1 FROM postbag_break, postbag_recovery
  WHERE heartbeat_ms >= backup_ms AND noted_ms <= started_ms
    AND noted_ms <= first_ms AND noted_ms > earlier_ms) ORDER BY 1"""


def start(db: Database) -> int:
    """Makes each gateway due that has not resent, or has a new loss. After a
    break, all are due. Returns the backup's last heartbeat."""
    dispatch.lock(db)
    (has_break, last_ms, standing_ms, now_ms), = db.run(
        f"SELECT {breaks.UNRECOVERED}, {breaks.LAST},"
        f" (SELECT backup_ms FROM {STANDING}), {{now}}")
    backup_ms: int = min([standing_ms or now_ms,
                          *(start_ms for start_ms, _ in breaks.recent(db))])
    if has_break or not standing_ms:
        breaks.raise_alarm(db)
        db.run("DELETE FROM postbag_resend WHERE state = 'done'")
        # The gateway may have finished the others for the lost database.
        db.run("UPDATE postbag_resend SET state = 'due'")
        db.run(ENROL, backup_ms)
        settings_events.forget_reports(db)
        if not has_break:  # A snapshot of a few minutes' age leaves none.
            backup_ms -= HOUR_MS
            db.run("UPDATE postbag_resend SET since_ms = ? WHERE since_ms > ?",
                   backup_ms, backup_ms)
        db.run("DELETE FROM postbag_recovery")
        db.run("INSERT INTO postbag_recovery(started_ms, backup_ms)"
               " VALUES (?, ?)", max(now_ms, last_ms), backup_ms)
    db.run("UPDATE postbag_resend AS r SET state = 'due' WHERE state IN"
           " ('failed', 'checking') OR state = 'done' AND EXISTS (SELECT 1"
           " FROM postbag_loss WHERE gateway = r.gateway AND NOT is_final)")
    db.run("DELETE FROM postbag_dismissal WHERE gateway IN"
           " (SELECT gateway FROM postbag_loss WHERE NOT is_final)")
    db.run(ENROL_LATE, control.MAX_INTEGER)
    return backup_ms


def step(db: Database) -> None:
    """A worker's periodic share of the recovery."""
    with db.transaction():
        if not db.try_lock("commands"):
            return
        db.run(ENROL_LATE, NEWEST_GATEWAYS)
        states = {state for state, in db.run(
            f"SELECT DISTINCT state FROM postbag_resend WHERE {IS_OPEN}")}
        if "asked" in states:
            db.run("UPDATE postbag_resend SET state = 'failed'"
                   " WHERE state = 'asked' AND NOT EXISTS (SELECT 1"
                   " FROM postbag_request AS q WHERE id = request"
                   " AND q.state IN ('waiting', 'answered'))")
        if states & {"asked", "arriving"}:
            _finish(db)
        if states:
            # A worker may stay behind for longer than gateways keep messages.
            is_behind = behind.has_any(db)
            _probe(db, 1 if is_behind else control.MAX_INTEGER)
            _ask(db, 1 if is_behind else STEP_GATEWAYS)


def note_resend(db: Database, name: str, request: str, since_ms: int) -> None:
    """Follows an operator's own `resend` if it covers all that is due."""
    start_ms = _loss_start(db, name)
    if start_ms is not None and since_ms <= start_ms:
        db.run("INSERT INTO postbag_resend AS r(gateway, state, since_ms,"
               " request, began_ms, probe_ms) VALUES (?, 'asked', ?, ?, {now},"
               " {now}) ON CONFLICT (gateway) DO UPDATE SET state = 'asked',"
               " since_ms = excluded.since_ms, request = excluded.request,"
               " began_ms = {now}, probe_ms = {now} WHERE r.since_ms >= ?"
               f" OR NOT r.{IS_OPEN}", name, start_ms, request, start_ms)


def note_reply(db: Database, name: str, outbox: str, number: int) -> None:
    """The reply to the resend gives its end. In a database of 0.7.0, which
    has not noted that reply, the one to a probe does."""
    if db.run("UPDATE postbag_resend AS r SET state = 'arriving', outbox = ?,"
              " target = ?, purged_before_ms = q.purged_before_ms,"
              " began_ms = {now} FROM postbag_request AS q WHERE id = request"
              " AND r.gateway = ? AND r.state = 'asked'"
              " AND q.state = 'answered' RETURNING 1", outbox, number, name):
        # A gateway whose own database was restored uses numbers again.
        db.run("UPDATE postbag_mark SET watch = ?, floor = 0, passed_ms = CASE"
               " WHEN checked >= ? THEN {now} ELSE passed_ms END"
               f" {losses.ONE}", number, number, name, outbox)


def note_new_outbox(db: Database, name: str, outbox: str) -> None:
    """A replacement is asked too, if the old board has already answered."""
    db.run("DELETE FROM postbag_resend WHERE gateway = ? AND outbox <> ?"
           " AND state IN ('arriving', 'done', 'checking')", name, outbox)
    db.run("INSERT INTO postbag_resend(gateway, since_ms) SELECT ?, backup_ms"
           f" FROM {STANDING} ON CONFLICT DO NOTHING", name)


def problems(db: Database) -> list[Alarm]:
    """A gateway shows no loss before it has been heard, so this warns."""
    with db.transaction(write=False):
        if not db.run("SELECT 1 FROM postbag_resend LIMIT 1"):
            return []  # Each page asks, so this saves it the other queries.
        query = (f"FROM postbag_resend AS r WHERE {IS_OPEN}"
                 f" AND NOT {IS_DISMISSED}")
        (count,), = db.run(f"SELECT count(*) {query}")
        names = [f"{name!r:.42}" for name, in db.run(
            f"SELECT gateway {query} ORDER BY 1 LIMIT 3")]
    if count > len(names):
        names.append(f"and {count - len(names)} more")
    return [Alarm("recovery_waits", f"a recovery waits for {count} of the"
                  f" gateways ({', '.join(names)}), which may lack messages"
                  " even if listed as OK")] if count else []


def replaced(db: Database) -> list[str]:
    """The gateways whose old board cannot resend. Nothing shows whether it
    has delivered anything after the backup."""
    return [name for name, in db.run(REPLACED)]


def forget_old_boards(db: Database, names: set[str]) -> None:
    """Takes the gateways off the list of `replaced`."""
    db.run("""DELETE FROM postbag_mark WHERE {row_id} IN (SELECT id FROM (
        SELECT {row_id} AS id, asked_ms < max(first_ms)
          OVER (PARTITION BY gateway) AS is_old
        FROM postbag_mark WHERE gateway {among}) AS m WHERE is_old)""",
           json_array(names))


def give_up(db: Database, name: str | None) -> set[str]:
    """Stops waiting for this gateway, or for all, if it is away, is silent or
    has refused. It still resends if it returns. Returns those names."""
    return {each for each, in db.run(
        f"INSERT INTO postbag_dismissal AS d SELECT gateway, {STARTED}"
        " FROM postbag_resend WHERE gateway = coalesce(?, gateway)"
        " AND state <> 'done' AND (state = 'failed' OR state = 'asked' AND"
        " began_ms <= {now} - ? OR NOT (SELECT online FROM postbag_presence"
        " WHERE name = gateway)) ON CONFLICT (gateway) DO UPDATE"
        " SET recovery_ms = excluded.recovery_ms"
        " WHERE d.recovery_ms <> excluded.recovery_ms RETURNING gateway",
        name, 0 if name else SILENT_MS)}


def _loss_start(db: Database, name: str) -> int | None:
    """Release 0.7.0 has stored no start. Its loss begins at the backup if it
    was found later, and otherwise at 0."""
    (start_ms,), = db.run(f"""SELECT coalesce(
      (SELECT min(since_ms) FROM postbag_loss WHERE gateway = ?
        AND NOT is_final),
      (SELECT coalesce((SELECT backup_ms FROM {STANDING}
          AND backup_ms < found_ms), 0)
        FROM postbag_gap AS g WHERE gateway = ? AND lost AND NOT EXISTS
          (SELECT 1 FROM postbag_loss WHERE gateway = g.gateway)))""",
                          name, name)
    return None if start_ms is None else int(start_ms)


def _lock(db: Database, name: str) -> bool:
    """False while another worker commits messages of this gateway."""
    return bool(db.run("SELECT 1 FROM postbag_gateway WHERE name = ?"
                       " {skip_locked}", name))


def _finish(db: Database) -> None:
    for name, has_doubt, outbox, since_ms, purged_ms, has_passed in db.run(
            FINISHED):
        if has_passed or not has_doubt:
            _conclude(db, name, outbox, since_ms, purged_ms, has_doubt)
    for name, outbox, since_ms, purged_ms, reply in db.run(PROBED):
        if control.members(reply)["counts"].get("unconfirmed") == 0:
            _conclude(db, name, outbox or "", since_ms, purged_ms, True)


def _conclude(db: Database, name: str, outbox: str, since_ms: int,
              purged_ms: int | None, has_doubt: bool) -> None:
    if not _lock(db, name):
        return
    losses.conclude(db, name, outbox, since_ms, purged_ms, has_doubt)
    # The resend itself can reveal a loss that began earlier.
    is_short = db.run(f"SELECT 1 FROM postbag_loss, {STANDING}"
                      " AND gateway = ? AND NOT is_final", name)
    db.run("UPDATE postbag_resend SET state = ? WHERE gateway = ?",
           "due" if is_short else "done", name)
    db.run("DELETE FROM postbag_dismissal WHERE gateway = ?", name)
    losses.judge(db, [name])


def _probe(db: Database, most: int) -> None:
    """A gateway shows its floor only after it has sent something. So a quiet
    one is made to send a reply, at doubling intervals."""
    for name, in db.run(
            "SELECT name FROM postbag_resend AS r JOIN postbag_presence"
            " ON name = gateway WHERE (state = 'asked' OR state = 'arriving'"
            " AND coalesce(asked_ms, 0) < {now} - ? AND began_ms < {now} - ?)"
            " AND online AND probe_ms < {now} AND NOT EXISTS (SELECT 1"
            " FROM postbag_request AS q WHERE q.gateway = r.gateway"
            " AND q.state = 'waiting') ORDER BY probe_ms LIMIT ?",
            QUIET_MS, QUIET_MS, most):
        if _lock(db, name):
            _request(db, name, "inspect", {})
            db.run("UPDATE postbag_resend SET probe_ms = 2 * {now} - began_ms"
                   " + ? WHERE gateway = ?", QUIET_MS, name)


def _ask(db: Database, most: int) -> None:
    for name, since_ms, earlier in db.run(
            "SELECT name, since_ms, request FROM postbag_resend"
            " JOIN postbag_presence ON name = gateway WHERE online"
            " AND state IN ('checking', 'due') LIMIT ?", most):
        if not _lock(db, name):
            continue
        if (start_ms := _loss_start(db, name)) is not None:
            since_ms = min(since_ms, start_ms)
        db.run("DELETE FROM postbag_request WHERE id = ?"
               " AND state = 'waiting'", earlier)
        db.run("UPDATE postbag_resend SET state = 'asked', since_ms = ?,"
               " request = ?, began_ms = {now}, probe_ms = {now}"
               " WHERE gateway = ?", since_ms,
               _request(db, name, "resend", {"since_ms": since_ms}), name)


def _request(db: Database, name: str, verb: str, given: dict[str, int]) -> str:
    request = remote.ID_PREFIX + secrets.token_hex(8)
    db.run("INSERT INTO postbag_request(id, gateway, name, payload)"
           " VALUES (?, ?, ?, ?)", request, name, verb,
           json.dumps(given).encode())
    return request
