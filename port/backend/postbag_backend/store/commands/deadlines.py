# SPDX-License-Identifier: MIT
"""Finds the latest deadline that a gateway can have got with a command.

An application may lower `expires_ms` to end the resends, but the gateway keeps
the deadline of its copy. So a trigger saves the old value, whatever `sends`
says, which a restore can reset.
"""
import contextlib
from collections.abc import Iterable

from ...db.database import Database, json_array
from ...model import Error
from ..triggers import Trigger

NEVER = 2**62  # stands for NULL
OLD = f"coalesce(OLD.expires_ms, {NEVER})"
TRIGGER = Trigger(
    "postbag_deadline_lowered", "UPDATE OF expires_ms",
    f"NEW.expires_ms < {OLD}", "postbag_deadline",
    "", ("OLD.id", OLD),
    "the back end shows no deadlines of commands")
# No command is sent after its deadline. So if that seems to have happened, the
# deadline was lowered before the trigger existed.
LATEST = f"""
SELECT id, nullif(max(ms), {NEVER}) FROM (
  SELECT id, coalesce(expires_ms, {NEVER}) AS ms, last_sent_ms
  FROM postbag_command WHERE id {{among}} UNION ALL
  SELECT id, expires_ms, NULL FROM postbag_deadline WHERE id {{among}}) AS d
GROUP BY id HAVING max(ms) > coalesce(max(last_sent_ms), 0)"""


def read(db: Database, ids: Iterable[str]) -> dict[str, int | None]:
    """None means that a command has no deadline. A command is left out if its
    deadline is not known, as for a role that may not read the table."""
    among = json_array(map(str, ids))
    with contextlib.suppress(Error), db.transaction(write=False):
        if TRIGGER.exists(db):
            return {each: ms for each, ms in db.run(LATEST, among, among)}
    return {}
