# SPDX-License-Identifier: MIT
"""Keeps a worker on a copy of the database from taking the live messages.

A copy has the original's client id, so its worker disconnects the live one,
which returns within a second. So the first worker of a consumer after a break
begins with a *trial*: it connects, and reads nothing for a while. If it is
disconnected, it yields for a pause. Otherwise it goes on with that connection,
and so loses none of the messages that have arrived, even with QoS 0.

A copy still wins if the live worker is down or busy during a trial. Shared
workers make no trial, nor does a snapshot under ten minutes old with its seal.
"""
import contextlib
import logging
import socket
import time
from collections.abc import Callable

from ..db.database import Database
from ..mqtt import broker
from ..mqtt.endpoint import Endpoint
from ..store.restores import breaks
from ..watchdog import Watchdog

TRIAL_S = 3
STEP_S = 0.25
# The pause doubles, because a trial succeeds if the live worker is just away.
FIRST_PAUSE_S, LONGEST_PAUSE_S = 60, 960
log = logging.getLogger(__name__)


def _is_listening(endpoint: Endpoint) -> bool:
    """A broker that stops has ended all connections. It then refuses a new
    one, or ends that too."""
    try:
        with socket.create_connection((endpoint.host, endpoint.port),
                                      STEP_S) as probe:
            return bool(probe.recv(1))
    except OSError as error:
        return isinstance(error, TimeoutError)


class Trial:
    """The trials of one worker."""

    def __init__(self, consumer: str, watchdog: Watchdog,
                 new_link: Callable[[], broker.Connection]) -> None:
        self._consumer, self._watchdog = consumer, watchdog
        self._new_link = new_link
        self._link: broker.Connection | None = None  # which has passed
        self._beat_ms: int | None = None  # the consumer's, at the last trial
        self._pause_s, self._pause_end = FIRST_PAUSE_S, 0.0
        # Only one trial is excused, since a proxy may hide a live broker.
        self._is_excused = False

    def must_wait(self, db: Database, endpoint: Endpoint) -> bool:
        """Call this before the worker's first heartbeat, which records the
        break. It raises Lost if the broker does not accept the worker."""
        if self._link:
            return False
        with db.transaction(write=False):
            beat_ms = breaks.last_beat(db, self._consumer)
            # After a new heartbeat, the rival is a worker of this database.
            if (self._beat_ms not in (None, beat_ms)
                    or not breaks.is_new_to(db, self._consumer)):
                self._beat_ms, self._pause_end = None, 0
                return False
        if time.monotonic() < self._pause_end:
            return True
        self._beat_ms = beat_ms
        with contextlib.ExitStack() as stack:
            link = stack.enter_context(contextlib.closing(self._new_link()))
            link.open(endpoint, subscribes=False)
            while not (link.is_accepted or self._watchdog.stop_by):
                link.poll(STEP_S)
            if not self._lasts(link, endpoint):
                return True
            stack.pop_all()
        self._link = link
        return False

    def take_link(self) -> broker.Connection | None:
        """The connection that has passed the trial. It has not subscribed."""
        link, self._link = self._link, None
        return link

    def _lasts(self, link: broker.Connection, endpoint: Endpoint) -> bool:
        for _ in range(round(TRIAL_S / STEP_S)):
            if self._watchdog.stop_by:
                return False
            if not link.stays_open(STEP_S):
                if not (self._is_excused or _is_listening(endpoint)):
                    self._is_excused = True
                    raise broker.Lost("it has stopped")
                self._pause()
                return False
        return True

    def _pause(self) -> None:
        log.warning("this database may be a copy, and another worker seems to"
                    " use its client id; leaving the messages to that worker,"
                    " and trying again in %d s", self._pause_s)
        self._pause_end = time.monotonic() + self._pause_s
        self._pause_s = min(2 * self._pause_s, LONGEST_PAUSE_S)
