# SPDX-License-Identifier: MIT
"""Decides whether an unsent command has certainly not run, and never will.

On ordinary days, `sends = 0` proves that. But an older copy of the database
lacks the later sends, and even the later commands, which an application may
insert again. So an *alarm*, which is a break or the start of a recovery, puts
every gateway in *doubt*. A gateway's doubt has one of three states:

    cleared  The server has all of the gateway's replies. Unsent commands
             expire at their deadline. This is the state before any alarm.
    open     Replies may be missing. A command that ends unsent is *held*: it
             is `unknown`, and expires when the doubt is cleared. A gateway
             without a row in postbag_doubt has this state after an alarm.
    lost     Missing replies will never come. Held commands stay `unknown`.

    cleared -> open   An alarm.
    open -> cleared   A fact: the gateway's resend is done, or it shows no gap
                      and no recovery has started. If it has no receipts, its
                      report suffices.
    open -> lost      Its loss is dismissed, or another database reports.
    lost -> open      An alarm, at least a week later.

A week after the last alarm, no further command is held, whatever the state.

REASON also lists the commands that only the gateway's verdict can settle;
withdrawals.py asks for it, and unsent.py has the cases that can do without.
OF_OLD_BOARD and `may_deny` keep a replacement from running or denying what its
predecessor may have run.

After a restore, a command that runs can show as `expired` in these cases:

- A worker or `cancel` ends it on a snapshot, before `recover` is run. The
  resent reply corrects the state later.
- The snapshot is under 20 s old, `recover` ran in the week before it, and
  PostgreSQL has not restarted since.
- The restore revives a cancelled command that has no deadline, one that
  `forget` has cancelled, or one that exceeded a limit which is higher now.
- An expired id is inserted again, with a later deadline.
- The restore has removed the command, and the doubt ends without its reply. It
  is then inserted again before its deadline, and ends unsent. An insert after
  the deadline does the same if the board was replaced between the doubt's end
  and that deadline, and `recover` was then run.
- The backup does not know the gateway, whose board has been replaced.
"""
from collections.abc import Iterable

from ...db.database import Database, json_array
from ...protocol import settings_document
from .deadlines import NEVER

DAY_MS = 86_400_000
WEEK_MS = 7 * DAY_MS  # after which a gateway has forgotten the ids anyway
STEP_COMMANDS = 5000
STREAM_DIGITS = 6  # with which a mark and an outbox both begin
VOID = ""  # replaces a mark once another database has used the gateway's name
HELD = "the replies of its gateway may be missing after a restore"

BREAK = "(SELECT coalesce(max(noted_ms), 0) FROM postbag_break)"
NOTED = "(SELECT coalesce(max(noted_ms), 0) FROM postbag_alarm)"
# An earlier release records a break without an alarm.
ALARM = f"""(SELECT max(ms) FROM (SELECT {BREAK} AS ms
  UNION ALL SELECT {NOTED}) AS alarms)"""
IS_RECENT = f"{ALARM} > {{now}} - {WEEK_MS}"
HAS_WORK = f"""({IS_RECENT} OR (SELECT min(gateway) FROM postbag_command
  WHERE state = 'unknown') IS NOT NULL)"""
# The mark must be in the stored report too, because restoring an earlier
# release's dump can leave the table of marks as it was. A relay that could not
# write has reported only the stream. That proves nothing, but the gateway can
# still be asked whether it has a command.
IS_REPORTED = """g.health <> replace(g.health, '"' || {} || '"', '')"""
STREAM = f"substr(m.mark, 1, {STREAM_DIGITS})"
REPORTED_MARK = f"""(SELECT CASE
    WHEN {IS_REPORTED.format("m.mark")} THEN m.mark
    WHEN {IS_REPORTED.format(STREAM)} THEN {STREAM} END
  FROM postbag_inbox_mark AS m WHERE m.gateway = g.name AND m.mark <> '')"""

# These expressions are for a row of postbag_command.
ITS_DOUBT = "postbag_doubt AS d WHERE d.gateway = postbag_command.gateway"
ITS_GATEWAY = "postbag_gateway AS g WHERE g.name = postbag_command.gateway"
# Settings are sent until the gateway has them, so they need no verdict.
IS_OWN = f"coalesce(key, '') <> '{settings_document.COMMAND_KEY}'"
IS_IN_DOUBT = f"""({IS_RECENT}
  AND NOT EXISTS (SELECT 1 FROM {ITS_DOUBT} AND cleared_ms >= {ALARM}))"""
PRECEDES_BREAK = f"created_ms < {BREAK}"
PRECEDES_ALARM = f"""({PRECEDES_BREAK} OR EXISTS (
  SELECT 1 FROM postbag_withdrawal AS w
  WHERE w.gateway = postbag_command.gateway AND w.id = postbag_command.id))"""
ITS_KEPT = """SELECT 1 FROM postbag_kept_reply AS k
  WHERE k.id = postbag_command.id AND k.gateway = postbag_command.gateway"""
IS_REPEAT = f"EXISTS ({ITS_KEPT})"
# An application cancels a command by lowering `expires_ms`.
DEADLINE = f"""coalesce((SELECT max(l.expires_ms) FROM postbag_deadline AS l
  WHERE l.id = postbag_command.id
  AND l.expires_ms > postbag_command.expires_ms), expires_ms, {NEVER})"""
IS_OVERDUE = f"{DEADLINE} <= created_ms"
CAN_WITHDRAW = f"""EXISTS (SELECT 1 FROM {ITS_GATEWAY} AND EXISTS (SELECT 1
  FROM postbag_inbox_mark AS m WHERE m.gateway = g.name AND mark <> ''))"""
WATCHED_SINCE = """(SELECT coalesce(max(started_ms), {now})
  FROM postbag_worker_state WHERE state <> 'dead')"""
# Why a command that ends unsent now is `unknown`, or NULL.
REASON = f"""CASE WHEN NOT {IS_OWN} THEN NULL
  WHEN {IS_REPEAT} THEN 'its id was used before'
  WHEN {PRECEDES_ALARM}
    THEN 'it may have been sent before a restore of the database'
  WHEN {IS_OVERDUE} THEN CASE WHEN {IS_RECENT}
    THEN 'it was inserted after its deadline, and may repeat a command'
      || ' from before a restore' END
  WHEN {DEADLINE} BETWEEN {{now}} + 1 AND {NEVER - 1} AND {CAN_WITHDRAW}
    THEN 'cancelled before it was sent, which a restore would forget'
  WHEN {DEADLINE} < {WATCHED_SINCE} AND {CAN_WITHDRAW}
    THEN 'no worker ran at its deadline, as during a restore'
  WHEN {IS_IN_DOUBT} THEN '{HELD}' END"""
# For a gateway that is forgotten, and so will give no verdict.
LAST_REASON = REASON.replace(CAN_WITHDRAW, "false")
MAY_HAVE_LEFT = f"""({IS_OWN}
  AND ({IS_REPEAT} OR {PRECEDES_ALARM} OR {IS_IN_DOUBT}))"""
# The mark for its withdrawal, or NULL, or VOID. An unsent repeat gets none,
# since the gateway may have forgotten the first command of its id.
MARK = f"""CASE WHEN NOT (sends = 0 AND {IS_REPEAT})
  THEN coalesce((SELECT CASE WHEN {DEADLINE} < replaced_ms
      OR EXISTS ({ITS_KEPT} AND k.since_ms <= replaced_ms) THEN '{VOID}'
    WHEN {IS_RECENT} AND (cleared_ms < {ALARM} OR {IS_OVERDUE}) THEN d.mark END
    FROM {ITS_DOUBT}),
  (SELECT {REPORTED_MARK} FROM {ITS_GATEWAY})) END"""
# It may have been sent to a database that another one has replaced since. The
# first test only makes the search quick.
OF_OLD_BOARD = f"""gateway IN (SELECT gateway FROM postbag_doubt
    WHERE replaced_ms > 0 AND replaced_ms > {{now}} - {DAY_MS})
  AND {IS_OWN} AND EXISTS (SELECT 1 FROM {ITS_DOUBT}
    AND created_ms <= replaced_ms AND (first_sent_ms <= replaced_ms
      OR d.mark = '{VOID}' AND created_ms <= {ALARM}))"""

# These are for a row `d` of postbag_doubt.
IS_SAME_BOARD = f"""(substr(outbox, 1, {STREAM_DIGITS})
  <> substr(d.mark, 1, {STREAM_DIGITS})) IS NOT true"""
# An outbox that is new to the database may have had no watch.
SHOWS_NO_GAP = f"""EXISTS (SELECT 1 FROM postbag_mark AS m
  WHERE m.gateway = d.gateway AND m.asked_ms >= {ALARM} AND checked >= watch
  AND (first_ms < {BREAK} OR watch > 0 OR passed_ms = 0)
  AND {IS_SAME_BOARD})"""
# Only a gateway with receipts reports `unconfirmed`.
REPORTS_WITHOUT_RECEIPTS = f"""EXISTS (SELECT 1 FROM postbag_gateway AS g
  WHERE g.name = d.gateway AND contact_ms >= {ALARM} AND g.asked_ms IS NULL
  AND health = replace(health, '"unconfirmed"', ''))"""
ITS_RESEND = "SELECT 1 FROM postbag_resend AS r WHERE r.gateway = d.gateway"
# A snapshot starts no watch, so a recovery needs the resend, unless the
# gateway takes no requests.
HAS_FACT = f"""CASE
  WHEN NOT EXISTS (SELECT 1 FROM postbag_inbox_mark AS m
    WHERE m.gateway = d.gateway AND m.mark <> '')
    THEN {SHOWS_NO_GAP} OR {REPORTS_WITHOUT_RECEIPTS}
  WHEN EXISTS (SELECT 1 FROM postbag_recovery WHERE started_ms >= {BREAK})
    AND EXISTS ({ITS_RESEND})
    THEN EXISTS ({ITS_RESEND} AND state = 'done' AND {IS_SAME_BOARD})
  WHEN EXISTS (SELECT 1 FROM postbag_recovery
    WHERE started_ms >= {BREAK} AND started_ms > {{now}} - {WEEK_MS})
    THEN false
  ELSE ({SHOWS_NO_GAP} OR {REPORTS_WITHOUT_RECEIPTS})
    AND NOT EXISTS ({ITS_RESEND} AND state <> 'done') END
  AND NOT EXISTS (SELECT 1 FROM postbag_loss WHERE gateway = d.gateway)"""
# The doubt has ended that was open at `settled_ms`.
HAS_ENDED = f"d.cleared_ms >= {ALARM} AND since_ms <= settled_ms"

OPEN = f"""
INSERT INTO postbag_doubt AS d(gateway, since_ms, mark)
SELECT name, ?, {REPORTED_MARK} FROM postbag_gateway AS g WHERE number > ?
ON CONFLICT (gateway) DO UPDATE
SET since_ms = excluded.since_ms, mark = excluded.mark, lost_ms = 0
WHERE d.cleared_ms >= ? OR d.lost_ms BETWEEN 1 AND ?"""
CLEAR = f"""
UPDATE postbag_doubt SET cleared_ms = {ALARM} WHERE gateway IN (
  SELECT gateway FROM postbag_doubt AS d
  WHERE cleared_ms < {ALARM} AND lost_ms = 0 AND {HAS_FACT} {{skip_locked}})"""
RELEASE = f"""
UPDATE postbag_command SET state = 'expired', detail = 'never sent',
  settled_ms = {{now}}
WHERE number IN (SELECT number FROM postbag_command WHERE state = 'unknown'
  AND detail = '{HELD}' AND NOT {IS_REPEAT} AND EXISTS (SELECT 1
    FROM {ITS_DOUBT} AND {HAS_ENDED})
  LIMIT {STEP_COMMANDS} {{skip_locked}})"""
ADD = """INSERT INTO postbag_doubt(gateway) SELECT value->>0 FROM {rows}
WHERE true ON CONFLICT DO NOTHING"""
# This leaves a cleared doubt so, and the next alarm resets its `lost_ms`.
LOSE = "UPDATE postbag_doubt SET lost_ms = {now} WHERE gateway {among}"
# A cleared doubt keeps the old board's mark, which an overdue command needs.
REPLACE = f"""UPDATE postbag_doubt SET replaced_ms = {{now}},
  mark = CASE WHEN cleared_ms < {ALARM} THEN '{VOID}' ELSE mark END
WHERE gateway = ?"""
# The parameters are the gateway, the stream, the gateway, and twice the id.
CANNOT_DENY = f"""
SELECT 1 FROM postbag_inbox_mark WHERE gateway = ?
  AND substr(mark, 1, {STREAM_DIGITS}) NOT IN ('', CAST(? AS text))
UNION ALL SELECT 1 FROM postbag_doubt AS d WHERE gateway = ? AND (
  mark = '{VOID}' AND {IS_RECENT}
  OR EXISTS (SELECT 1 FROM postbag_command AS c WHERE id = ?
    AND c.gateway = d.gateway AND created_ms <= replaced_ms
    AND coalesce(first_sent_ms, 0) <= replaced_ms)
  OR EXISTS (SELECT 1 FROM postbag_kept_reply AS k WHERE id = ?
    AND k.gateway = d.gateway AND k.since_ms <= replaced_ms))"""


def raise_alarm(db: Database) -> None:
    """Opens each gateway's doubt. Call this before storing a newer mark."""
    (now_ms, break_ms, noted_ms), = db.run(f"SELECT {{now}}, {BREAK}, {NOTED}")
    _open(db, max(now_ms, break_ms, noted_ms + 1), noted_ms)


def step(db: Database) -> None:
    """Inside a transaction, clears the doubts that a fact has answered, and
    lets some of their held commands expire."""
    (break_ms, noted_ms), = db.run(f"SELECT {BREAK}, {NOTED}")
    if break_ms > noted_ms:
        _open(db, break_ms, noted_ms)
    elif noted_ms:
        _add_new_gateways(db)
    if break_ms or noted_ms:
        db.run(CLEAR)
        db.run(RELEASE)


def note_dismissal(db: Database, gateways: Iterable[str]) -> None:
    """An operator has accepted that these gateways' messages are lost."""
    names = sorted(gateways)
    db.run(ADD, json_array([name] for name in names))
    db.run(LOSE, json_array(names))


def note_replacement(db: Database, gateway: str) -> None:
    """Another database has reported under this name."""
    note_dismissal(db, [gateway])
    db.run(REPLACE, gateway)


def may_deny(db: Database, gateway: str, command: str,
             stream: str | None) -> bool:
    """Whether a reply from this stream can show that a command has not run. A
    replacement's reply can overtake its first health report."""
    return not db.run(CANNOT_DENY, gateway, stream and stream[:STREAM_DIGITS],
                      gateway, command, command)


def prune(db: Database) -> None:
    """Deletes the rows of the gateways that were forgotten long ago."""
    for table in "postbag_doubt", "postbag_inbox_mark":
        db.run(f"DELETE FROM {table} AS t WHERE NOT EXISTS (SELECT 1"
               " FROM postbag_gateway WHERE name = t.gateway) AND gateway"
               " NOT IN (SELECT name FROM postbag_forgotten)")


def _open(db: Database, alarm_ms: int, earlier_ms: int) -> None:
    """A doubt that is still open keeps its older mark."""
    db.run("INSERT INTO postbag_alarm SELECT 1, ?, coalesce(max(number), 0)"
           " FROM postbag_gateway WHERE true ON CONFLICT (one) DO UPDATE SET"
           " noted_ms = excluded.noted_ms,"
           " last_gateway = excluded.last_gateway", alarm_ms)
    db.run(OPEN, alarm_ms, 0, earlier_ms, alarm_ms - WEEK_MS)


def _add_new_gateways(db: Database) -> None:
    for alarm_ms, after, last in db.run(
            "SELECT noted_ms, last_gateway, newest FROM postbag_alarm, (SELECT"
            " max(number) AS newest FROM postbag_gateway) AS g"
            " WHERE newest > last_gateway"):
        db.run("UPDATE postbag_alarm SET last_gateway = ?", last)
        db.run(OPEN, alarm_ms, after, NEVER, 0)
