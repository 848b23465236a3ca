# SPDX-License-Identifier: MIT
"""Keeps an observer out of the database of answering workers, where it would
store the ids of their messages first. In a copy, their heartbeats stand still.
"""
import logging
import math
import time

from .database import Database

QUIET_S = 60  # outlasts a worker's restart
HEARTBEAT = "SELECT max(heartbeat_ms) FROM postbag_answering"
log = logging.getLogger(__name__)


class InUse(BaseException):
    """Ends the observer. No retry may catch this."""


class Guard:
    def __init__(self, db: Database) -> None:
        self._db = db
        with db.transaction(write=False):
            (self._heartbeat_ms,), = db.run(HEARTBEAT)
            now_ms = db.now_ms()
        age_s = (QUIET_S if self._heartbeat_ms is None
                 else max(now_ms - self._heartbeat_ms, 0) / 1000)
        self.quiet_at = time.monotonic() + QUIET_S - age_s
        if age_s < QUIET_S:
            log.warning("a worker without --observe has just used this"
                        " database; waiting %d s to see whether it is a copy",
                        math.ceil(QUIET_S - age_s))

    def check(self) -> None:
        if self._db.peek(HEARTBEAT)[0] != self._heartbeat_ms:
            raise InUse("--observe needs its own database, but a worker"
                        f" without it uses {self._db.name}; check --db and"
                        " POSTBAG_BACKEND_DB")
