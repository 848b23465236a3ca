# SPDX-License-Identifier: MIT
"""The process of `push`: its signals, its lease, and its waits."""
import contextlib
import logging
import math
import os
import signal
import threading
import time
from collections.abc import Callable
from typing import Concatenate

from ..db.database import Database, Unavailable
from ..model import Error, printable
from ..protocol import batches, wire
from ..remedies import Alarm
from ..watchdog import STOP_S
from . import event, lease, queue, state
from .channel import P, T
from .client import TICK_S, Client, Failure
from .sender import Sender

FINISH_S = 5  # for the last request, after SIGTERM
RETRY_S = 1
CHECK_S = 5
LOG_AGAIN_S = 60
log = logging.getLogger(__name__)


class Interrupted(BaseException):
    """The process stops, or another pusher has the lease."""


class Pusher:
    """Runs a Sender while it has the lease, and outlasts database outages."""

    def __init__(self, db: Database, client: Client, batch: int) -> None:
        self._db, self._client, self._batch = db, client, batch
        db.limits_lock_waits = True
        self._lease = lease.Lease(db)
        self._stopped_at = math.inf
        self._stalled: tuple[float, str] | None = None
        self._check_at = 0.0
        self._sender = Sender(self, batch)
        self._gaps: list[Alarm] = []
        self._name_refusals_at = 0.0
        self._logged = "", 0.0

    def run(self) -> None:
        """Runs in the main thread, until SIGTERM or SIGINT."""
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, self._stop)
        with contextlib.suppress(Interrupted):
            self._persist(lambda: lease.turn_on(self._db))
            log.info("pushing from %s to %s", self._db.name, self._client.name)
        while self._stopped_at == math.inf:
            self._sender, self._stalled = Sender(self, self._batch), None
            with contextlib.suppress(Interrupted):
                while True:
                    self._go_on()
                    self._sender.step()
            time.sleep(TICK_S)
        with contextlib.suppress(Error):
            self._lease.release()

    def post(self, entries: list[queue.Entry]) -> Failure | None:
        """Makes one request, and removes the entries after a 2xx."""
        self._go_on()
        content_type, body = wire.EVENT_TYPE, b",".join(
            event.encode(each.message, each.received_ms) for each in entries)
        if self._batch > 1:
            content_type, body = batches.EVENTS_TYPE, b"[%s]" % body
        failure = self._client.post(content_type, body, self._during_call)
        if not failure:
            self.transact(True, queue.remove, entries)
            if self._stalled:
                log.info("the endpoint accepts messages again")
            self._stalled = None
        elif len(entries) > 1 and not failure.is_outage:
            self._warn(f"{self._client.name}: {failure.reason}, for an array")
        return failure

    def transact(self, write: bool,
                 work: Callable[Concatenate[Database, P], T],
                 *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls `work` in a transaction, once the database is available."""
        def attempt() -> T:
            with self._db.transaction(write):
                return work(self._db, *args, **kwargs)
        return self._persist(attempt)

    def wait(self, seconds: float, reason: str | None = None) -> None:
        """Waits. A reason marks the pusher as stalled until the next 2xx."""
        now = time.monotonic()
        if reason:
            reason = printable(f"{self._client.name}: {reason}")
            self._stalled = self._stalled[0] if self._stalled else now, reason
            self._warn(reason)
        else:
            self._stalled = None  # nothing is left to wait for
        while (left := now + seconds - time.monotonic()) > 0:
            time.sleep(min(left, TICK_S))
            self._go_on()

    def _go_on(self) -> None:
        """Raises Interrupted unless this pusher may begin a request."""
        if self._stopped_at < math.inf or not self._persist(
                lambda: self._lease.hold(self._report)):
            raise Interrupted
        if time.monotonic() > self._check_at:
            self._check_at = time.monotonic() + CHECK_S
            self._check()

    def _check(self) -> None:
        """Logs why messages do not reach the queue, or do not leave it."""
        gaps = self._persist(lambda: state.gaps(self._db))
        for gap in gaps:
            if gap not in self._gaps:
                log.warning("%s", gap)
        self._gaps = gaps
        if time.monotonic() > self._name_refusals_at and (
                refusals := self._refusals()):
            self._name_refusals_at = time.monotonic() + LOG_AGAIN_S
            log.warning("%s", refusals)

    def _refusals(self) -> str | None:
        names = self._sender.refusals()
        return names and printable(
            f"{self._client.name} refuses the messages of {names}")

    def _report(self) -> lease.Report:
        stalled_at, reason = self._stalled or (None, None)
        return stalled_at, "; ".join(
            filter(None, (reason, self._refusals()))) or None

    def _during_call(self) -> None:
        if time.monotonic() > self._stopped_at + FINISH_S:
            raise Interrupted
        with contextlib.suppress(Unavailable):
            self._lease.hold(self._report)

    def _persist(self, attempt: Callable[[], T]) -> T:
        while True:
            try:
                return attempt()
            except Unavailable as error:
                self._warn(" ".join(str(error).split()))
            if self._stopped_at < math.inf:
                raise Interrupted
            time.sleep(RETRY_S)

    def _warn(self, text: str) -> None:
        now = time.monotonic()
        if text != self._logged[0] or now > self._logged[1] + LOG_AGAIN_S:
            log.warning("%s; trying again", text)
            self._logged = text, now

    def _stop(self, *_: object) -> None:
        """The timer ends a process that hangs in the database. A second signal
        ends it at once."""
        if self._stopped_at < math.inf:
            os._exit(0)
        self._stopped_at = time.monotonic()
        timer = threading.Timer(STOP_S, os._exit, [0])
        timer.daemon = True
        timer.start()
