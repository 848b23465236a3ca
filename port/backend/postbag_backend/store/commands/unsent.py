# SPDX-License-Identifier: MIT
"""Lets an unsent command expire although its gateway gives no verdict.

Two kinds of `unknown` command wait only for time to pass:

- A cancelled one waits for its original deadline, since until then a restore
  could revive it. It must then pass the tests of a command that ends unsent.
- A held one waits for the end of its gateway's doubt. If the gateway was asked
  about it, it also waits for that answer, but only for a while.

A command can be both. If its gateway answers that it has the command, neither
rule applies. Any other outcome of the question changes nothing.
"""
from collections.abc import Iterable

from ...db.database import Database, json_array
from . import doubts
from .deadlines import NEVER
from .doubts import ALARM, DEADLINE, IS_REPEAT, STEP_COMMANDS

ANSWER_MS = 3_600_000  # after the end of the doubt

# Whatever settles a command again also ends its row here, even in a worker
# that does not know the table.
IS_ITS_ROW = """u.id = postbag_command.id AND state = 'unknown'
  AND u.settled_ms = postbag_command.settled_ms"""
INSERT = """INSERT INTO postbag_unsent AS u
  (id, gateway, settled_ms, deadline_ms, alarm_ms, cleared_ms)"""
OR_REPLACE = """ON CONFLICT (id) DO UPDATE SET gateway = excluded.gateway,
  settled_ms = excluded.settled_ms, deadline_ms = excluded.deadline_ms,
  alarm_ms = excluded.alarm_ms, cleared_ms = excluded.cleared_ms,
  request = NULL WHERE u.settled_ms <> excluded.settled_ms"""
NOTE_CANCELLED = f"""
{INSERT} SELECT id, gateway, settled_ms, {DEADLINE}, {ALARM},
  CASE WHEN NOT {doubts.IS_IN_DOUBT} THEN 0 END
FROM postbag_command WHERE id {{among}}
  AND {DEADLINE} BETWEEN settled_ms + 1 AND {NEVER - 1}
  AND NOT {IS_REPEAT}
  AND NOT {doubts.PRECEDES_ALARM}
{OR_REPLACE}"""
NOTE_HELD = f"""
{INSERT} SELECT id, gateway, settled_ms, NULL, NULL, NULL
FROM postbag_command WHERE id {{among}} {OR_REPLACE}"""
NOTE_REQUESTS = """
UPDATE postbag_unsent SET request = given.request
FROM (SELECT value->>0 AS command, value->>1 AS request FROM {rows}) AS given
WHERE id = given.command"""
IS_DUE = f"""deadline_ms BETWEEN {doubts.WATCHED_SINCE} AND {{now}}
  AND alarm_ms = {ALARM}"""
PASS_DEADLINES = f"""
UPDATE postbag_unsent SET deadline_ms = NULL WHERE id IN (
  SELECT id FROM postbag_unsent WHERE {IS_DUE} {{skip_locked}})"""
END_HOLDS = f"""
UPDATE postbag_unsent SET cleared_ms = {{now}} WHERE id IN (
  SELECT id FROM postbag_unsent AS u WHERE cleared_ms IS NULL AND EXISTS (
    SELECT 1 FROM postbag_doubt AS d WHERE d.gateway = u.gateway
    AND {doubts.HAS_ENDED}) {{skip_locked}})"""
# An answer that was not noted as in vain may be that the gateway has it.
EXPIRE = f"""
UPDATE postbag_command SET state = 'expired', detail = 'never sent',
  settled_ms = {{now}}
WHERE number IN (SELECT number FROM postbag_command WHERE id IN (
    SELECT id FROM postbag_unsent WHERE deadline_ms IS NULL
    AND cleared_ms IS NOT NULL)
  AND EXISTS (SELECT 1 FROM postbag_unsent AS u WHERE {IS_ITS_ROW}
    AND NOT EXISTS (SELECT 1 FROM postbag_request AS q WHERE q.id = u.request
      AND (q.reply IS NOT NULL
        OR q.state = 'waiting' AND cleared_ms > {{now}} - {ANSWER_MS})))
  AND reply IS NULL AND NOT {IS_REPEAT}
  LIMIT {STEP_COMMANDS} {{skip_locked}})
RETURNING id"""


def note_ended(db: Database, ids: list[str]) -> None:
    """These commands have just become `unknown` unsent. Call this before their
    withdrawals are recorded, which would look like the trace of an alarm."""
    db.run(NOTE_CANCELLED, json_array(ids))


def note_asked(db: Database, requests: Iterable[tuple[str, str]],
               held: list[str]) -> None:
    """Each pair is a command and the id of the request for its withdrawal."""
    if held:
        db.run(NOTE_HELD, json_array(held))
    db.run(NOTE_REQUESTS, json_array(requests))


def note_no_verdict(db: Database, gateway: str, command: str) -> bool:
    """Returns whether the command can still expire without one. It must then
    keep its `settled_ms`."""
    return bool(db.run(
        "UPDATE postbag_unsent AS u SET request = NULL WHERE id = ?"
        " AND gateway = ? AND EXISTS (SELECT 1 FROM postbag_command"
        f" WHERE {IS_ITS_ROW}) RETURNING 1", command, gateway))


def note_verdict(db: Database, gateway: str, command: str) -> None:
    """The gateway has withdrawn the command, or has got it."""
    db.run("DELETE FROM postbag_unsent WHERE id = ? AND gateway = ?",
           command, gateway)


def has_rows(db: Database) -> bool:
    """Whether `step` may have work."""
    return bool(db.run("SELECT 1 FROM postbag_unsent LIMIT 1"))


def step(db: Database) -> None:
    """Inside a transaction that has checked the seal, lets some expire."""
    db.run(PASS_DEADLINES)
    db.run(END_HOLDS)
    if expired := db.run(EXPIRE):
        db.run("DELETE FROM postbag_unsent WHERE id {among}",
               json_array(each for each, in expired))


def prune(db: Database) -> None:
    """Deletes the rows that no longer count."""
    db.run("DELETE FROM postbag_unsent AS u WHERE NOT EXISTS (SELECT 1"
           f" FROM postbag_command WHERE {IS_ITS_ROW})")
