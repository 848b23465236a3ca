# SPDX-License-Identifier: MIT
"""Remembers which `unknown` commands are actions that still run.

An action may outlast its deadline, which only limits its start. The gateway
then answers the withdrawal that the action is running. That is healthy, so the
command raises no warning for a day.
"""
from ...db.database import Database
from .doubts import DAY_MS

# Whatever settles the command again also ends this, even in a worker that does
# not know the table. CROSS JOIN makes SQLite begin with the few actions.
RUNNING = f"""
SELECT c.gateway FROM postbag_running AS r CROSS JOIN postbag_command AS c
WHERE c.id = r.id AND c.settled_ms = r.settled_ms AND c.state = 'unknown'
  AND c.reply IS NULL AND r.settled_ms > {{now}} - {DAY_MS}"""


def note(db: Database, command: str, settled_ms: int) -> None:
    """The gateway's answer has just given the command this `settled_ms`."""
    db.run("INSERT INTO postbag_running VALUES (?, ?) ON CONFLICT (id)"
           " DO UPDATE SET settled_ms = excluded.settled_ms",
           command, settled_ms)


def take(db: Database, gateway: str) -> list[str]:
    """Forgets the gateway's running actions, and returns their ids."""
    return [command for command, in db.run(
        "DELETE FROM postbag_running WHERE id IN (SELECT id"
        " FROM postbag_command WHERE gateway = ? AND state = 'unknown')"
        " RETURNING id", gateway)]


def prune(db: Database) -> None:
    """Deletes the rows whose day is over."""
    db.run("DELETE FROM postbag_running WHERE settled_ms <= {now} - ?", DAY_MS)
