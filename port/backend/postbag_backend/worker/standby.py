# SPDX-License-Identifier: MIT
"""Lets a worker *stand by* while another worker of its consumer is alive.

Both would use one MQTT session, and disconnect each other. That loses no
message, so a wrong verdict only causes a takeover, after which the
disconnected worker stands by.
"""
import contextlib
import fcntl
import functools
import logging
import os
import signal
import socket
import sys
import time
import zlib
from collections.abc import Iterator

from .. import __version__
from ..db.database import Database
from ..db.sqlite import FILE_MODE
from ..model import Error, printable

POLL_S = 0.25
SILENT_S = 20  # as in postbag_worker_state
# Without a row in postbag_answering, they are observers, which end by
# themselves once there is one.
OTHERS = """SELECT id, host, version, heartbeat_ms FROM postbag_worker_state
WHERE state <> 'dead' AND consumer = ? AND id <> ?
  AND consumer IN (SELECT consumer FROM postbag_answering)"""
log = logging.getLogger(__name__)


def hold_name(worker: str) -> socket.socket | None:
    """Takes a name on this host, which Linux frees when the process ends. None
    means that the name is taken, or that the system has no such names."""
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        held = stack.enter_context(socket.socket(socket.AF_UNIX))
        held.bind(f"\0postbag-backend-{worker}")
        stack.pop_all()
        return held
    return None


def _has_ended(worker: str, host: str, version: str) -> bool:
    """Another release may not hold its name."""
    if (host, version) != (socket.gethostname(), __version__):
        return False
    if held := hold_name(worker):
        held.close()
    return held is not None


class Standby:
    """Watches the other workers' heartbeats on PostgreSQL."""

    def __init__(self, consumer: str, worker: str) -> None:
        self._consumer, self._worker = consumer, worker
        # Each worker's last heartbeat, and until when that shows it as alive.
        # The monotonic clock decides, since the database's can step back.
        self._beats: dict[str, tuple[int, float]] = {}
        self._awaited: str | None = None

    def must_wait(self, db: Database) -> bool:
        """Call this inside a transaction, which it locks against the same call
        of other workers."""
        db.run("SELECT {locked}", zlib.crc32(b"postbag standby"))
        now, alive = time.monotonic(), {}
        for worker, host, version, beat_ms in db.run(OTHERS, self._consumer,
                                                     self._worker):
            # A new heartbeat refutes this, as from a host of the same name.
            if worker not in self._beats and _has_ended(worker, host, version):
                self._beats[worker] = beat_ms, now
            if worker not in self._beats or self._beats[worker][0] != beat_ms:
                self._beats[worker] = beat_ms, now + SILENT_S
            if now < self._beats[worker][1]:
                alive[worker] = host
        if self._awaited not in alive:
            self._awaited = min(alive, default=None)
            if self._awaited:
                log.warning("standing by while worker %s on %s serves consumer"
                            " %s; to run several workers at once, give each"
                            " --shared", self._awaited,
                            printable(alive[self._awaited]), self._consumer)
        return bool(alive)


@contextlib.contextmanager
def only_worker(path: str, ending: str, waits: bool) -> Iterator[None]:
    """Locks a file beside an SQLite database."""
    problem = f"{path} already has a worker"
    remedy = "several need PostgreSQL and --shared"
    with open(os.path.realpath(path) + "-worker" + ending, "ab", buffering=0,
              opener=functools.partial(os.open, mode=FILE_MODE)) as lock:
        # A handler's forked child would keep the lock of a dead worker.
        os.register_at_fork(after_in_child=lock.close)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if not waits:
                raise Error(f"{problem}; {remedy}") from None
            for number in signal.SIGTERM, signal.SIGINT:
                signal.signal(number, lambda *_: sys.exit(0))
            log.warning("standing by, because %s; %s", problem, remedy)
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield
