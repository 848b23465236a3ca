# SPDX-License-Identifier: MIT
"""Gathers the back end's own alarms."""
from .db.database import Database
from .push import state
from .remedies import Alarm
from .store import consumers
from .store.overview import Record
from .store.restores import recovery


def read(db: Database, workers: list[Record] | None = None) -> list[Alarm]:
    """The alarms of the workers, a recovery and the pusher. Call it outside a
    transaction."""
    return (consumers.problems(db, workers) + recovery.problems(db)
            + state.problems(db, state.read(db)))
