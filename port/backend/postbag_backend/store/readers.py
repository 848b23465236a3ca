# SPDX-License-Identifier: MIT
"""Records what each worker can do with bundles, for the member `bundles` of
an answer. A worker has its row before it subscribes."""
from ..db.database import Database

UNREAD, READ, ORDERED = range(3)
# What holds for every live worker, of any consumer.
LEVEL = f"""(SELECT coalesce(min(CASE WHEN worker IS NULL THEN {UNREAD}
    WHEN checks_predecessors THEN {ORDERED} ELSE {READ} END), {READ})
  FROM postbag_worker_state LEFT JOIN postbag_reader ON worker = id
  WHERE state <> 'dead')"""


def note(db: Database, worker: str, checks_predecessors: bool) -> None:
    """Call this in the transaction of each heartbeat."""
    db.run("INSERT INTO postbag_reader VALUES (?, ?) ON CONFLICT DO NOTHING",
           worker, checks_predecessors)
