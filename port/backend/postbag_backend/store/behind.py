# SPDX-License-Identifier: MIT
"""Records which workers are behind."""
from ..db.database import Database

WORKERS = "postbag_behind JOIN postbag_worker_state ON id = worker"


def note(db: Database, worker: str, is_behind: bool,
         is_overloaded: bool) -> None:
    """Stores a worker's state, inside the transaction of its heartbeat."""
    db.run("DELETE FROM postbag_behind WHERE worker = ?", worker)
    if is_behind or is_overloaded:
        db.run("INSERT INTO postbag_behind VALUES (?, ?)", worker,
               is_overloaded)


def has_colleague(db: Database, consumer: str, worker: str) -> bool:
    """Whether another live worker of this consumer is behind."""
    return bool(db.run(f"SELECT 1 FROM {WORKERS} WHERE state <> 'dead'"
                       " AND consumer = ? AND id <> ?", consumer, worker))


def has_any(db: Database) -> bool:
    """Whether a live worker of any consumer is behind or overloaded."""
    return bool(db.run(f"SELECT 1 FROM {WORKERS} WHERE state <> 'dead'"))


def overloaded(db: Database) -> dict[str, int]:
    """How many running workers of each consumer have long been behind."""
    if not db.has_table("postbag_behind"):
        return {}
    return {name: count for name, count in db.run(
        f"SELECT consumer, count(*) FROM {WORKERS} WHERE overloaded"
        " AND state = 'running' GROUP BY consumer ORDER BY consumer")}
