# SPDX-License-Identifier: MIT
"""Finds the messages whose handler ends the process.

For a while after a worker has vanished, the others commit a note of their
messages before each transaction. A message in the note of a vanished worker is
a suspect, and gets a transaction of its own. Only a crash in such a
transaction counts against it. At other times, this costs a message nothing.
"""
import contextlib
import hashlib
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ..db.database import Database, Unavailable, json_array
from ..model import Arrival, Error, Message
from ..store import dead

ERROR = "the worker's process has repeatedly ended in this message's handler"
CRASHES = 3  # that make a dead letter; fewer may have had other causes
SILENT_MS = 12_000  # a live worker has a heartbeat sooner
WARY_S = 600
REPEAT_MS = 3600 * 1000
# The time until a restart counts as lost, within these bounds.
LEAST_LOST_S, MOST_LOST_S = 1, 120

SILENCE = """SELECT {now} - min(heartbeat_ms) FROM postbag_worker
WHERE consumer = ? AND id <> ?"""
SUSPECTS = """
SELECT digest, count(*) FILTER (WHERE alone), {now} - max(began_ms)
FROM postbag_attempt WHERE consumer = ? AND worker <> ? AND worker NOT IN (
  SELECT id FROM postbag_worker WHERE heartbeat_ms >= {now} - ?)
GROUP BY digest"""


@dataclass
class Suspect:
    """A message that was in the last transaction of a vanished worker."""
    crashes: int  # in transactions without other messages
    lost_s: float


class Crashes:
    """What one worker knows about the crashes of its consumer."""

    def __init__(self, consumer: str, worker: str) -> None:
        self._consumer, self._worker = consumer, worker
        self._wary_until = 0.0
        self._suspects: dict[str, Suspect] = {}

    def refresh(self, db: Database, uptime_ms: int) -> None:
        """Looks for vanished workers, in the transaction of a heartbeat. One
        that has been silent since this worker's start may be its predecessor,
        so it counts as vanished until its next heartbeat."""
        own, limit_ms = (self._consumer, self._worker), min(uptime_ms,
                                                            SILENT_MS)
        silence_ms = db.run(SILENCE, *own)[0][0] or 0
        self._suspects = {
            digest: Suspect(crashes,
                            min(max(age_ms / 1000, LEAST_LOST_S), MOST_LOST_S))
            for digest, crashes, age_ms in db.run(SUSPECTS, *own, limit_ms)}
        if silence_ms > limit_ms:
            wary_s = WARY_S if silence_ms > SILENT_MS else SILENT_MS / 1000
            self._wary_until = max(self._wary_until, time.monotonic() + wary_s)

    def suspect(self, arrival: Arrival) -> Suspect | None:
        """None unless the arrival must have a transaction of its own."""
        if not self._suspects or not arrival.needs_handler:
            return None
        return self._suspects.get(_digest(arrival.message))

    def has_record(self, db: Database, gateway: str) -> bool:
        """Whether a message of this gateway has recently caused crashes."""
        table, own, values = dead.place(self._consumer)
        with _transaction(db):
            return bool(db.run(
                f"SELECT 1 FROM {table} WHERE {own} AND gateway = ?"
                " AND error = ? AND received_ms > {now} - ? LIMIT 1",
                *values, db.storable(gateway), ERROR, REPEAT_MS))

    def note_attempt(self, db: Database, group: list[Arrival]) -> None:
        """Commits which messages the handler is about to get."""
        if (time.monotonic() > self._wary_until
                and not any(map(self.suspect, group))):
            return
        if digests := {_digest(each.message) for each in group
                       if each.needs_handler}:
            with _transaction(db):
                self.withdraw(db)
                db.insert("postbag_attempt", "consumer, worker, digest, alone",
                          [(self._consumer, self._worker, digest,
                            len(digests) == 1) for digest in digests])

    def withdraw(self, db: Database) -> None:
        """Deletes this worker's note, inside a transaction."""
        db.run("DELETE FROM postbag_attempt WHERE worker = ?", self._worker)

    def clear(self, db: Database, arrivals: Iterable[Arrival]) -> None:
        """Ends the suspicion of messages whose outcome is committed."""
        if not self._suspects:
            return
        digests = {_digest(each.message) for each in arrivals
                   if not each.is_held} & self._suspects.keys()
        if digests:
            with contextlib.suppress(Error), db.transaction():
                db.run("DELETE FROM postbag_attempt WHERE consumer = ? AND"
                       " digest {among}", self._consumer, json_array(digests))
            for digest in digests:
                self._suspects.pop(digest, None)


@contextlib.contextmanager
def _transaction(db: Database) -> Iterator[None]:
    """No message can cause a failure here."""
    try:
        with db.transaction():
            yield
    except Error as error:
        raise Unavailable(str(error)) from error


def _digest(message: Message) -> str:
    """Also identifies a message that has no id."""
    name = ascii((message.gateway, message.topic, message.source, message.id))
    content = b"" if message.id else message.payload
    return hashlib.sha256(name.encode() + content).hexdigest()[:32]
