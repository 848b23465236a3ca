# SPDX-License-Identifier: MIT
"""Records when the workers connected to the broker. Call these inside a
transaction."""
from ..db.database import Database
from .overview import Record


def note(db: Database, worker: str, connected_ms: int) -> None:
    """Stores when a worker has connected, by the database's clock."""
    db.run("INSERT INTO postbag_connection VALUES (?, ?) ON CONFLICT"
           " (worker) DO UPDATE SET connected_ms = excluded.connected_ms",
           worker, connected_ms)


def read(db: Database) -> dict[str, int]:
    """The time for each worker's id. It lacks those of earlier releases, and
    all if the role may not read the table."""
    with db.attempt():
        return {worker: ms for worker, ms in db.run(
            "SELECT worker, connected_ms FROM postbag_connection")}
    return {}


def listens_since_ms(db: Database, workers: list[Record]) -> int:
    """Since when a running one of these workers has been connected, or 0."""
    connected = read(db)
    return min((int(connected.get(each["id"]) or each["started_ms"])
                for each in workers if each["state"] == "running"), default=0)
