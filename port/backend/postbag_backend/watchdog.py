# SPDX-License-Identifier: MIT
"""Limits the time of a handler and of a stop, from a thread."""
import faulthandler
import logging
import math
import os
import signal
import threading
import time
from collections.abc import Callable

STOP_S = 8  # a container is killed after 10 s by default
ORDERLY_S = 1  # of that time are left for a rollback
GRACE_S = 5  # for an interrupted handler, before the process ends
TICK_S = 0.2
STDERR = 2
log = logging.getLogger(__name__)


def _block_sigterm() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])


def _unblock_sigterm() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


class Overdue(KeyboardInterrupt):
    """Interrupts a handler. psycopg cancels its query for this base class."""


class Watchdog:
    """Interrupts a handler at its time limit, and ends the process if that
    has no effect. The timer of faulthandler does the latter, because it works
    even while C code holds the interpreter's lock."""

    def __init__(self, handler_limit_s: float = 30) -> None:
        self.handler_limit_s = handler_limit_s
        self.has_interrupted = False  # since the last `begin`
        self.stop_by: float | None = None
        self._due = math.inf
        self._needs_timer = False  # the thread sets this at each tick
        self._timer_lock = threading.Lock()

    def start(self, tick: Callable[[], None],
              interrupt: Callable[[], None]) -> None:
        """`interrupt` ends a query that a signal cannot end."""
        # SIGALRM is left to the handlers.
        signal.signal(signal.SIGURG, self._raise_if_overdue)
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, self._stop)
        # A handler must be able to terminate its forked child. SIGTERM is
        # blocked during the fork, because the child would lose an early one.
        os.register_at_fork(before=_block_sigterm,
                            after_in_parent=_unblock_sigterm,
                            after_in_child=self._release_child)
        self._needs_timer = True
        threading.Thread(target=self._watch, args=(tick, interrupt),
                         daemon=True).start()

    def begin(self) -> None:
        """Starts the time limit again. The timer is costly to set, so the
        calls within one tick share it."""
        self.has_interrupted = False
        self._due = time.monotonic() + self.handler_limit_s
        if self._needs_timer:
            with self._timer_lock:
                self._needs_timer = False
                faulthandler.dump_traceback_later(
                    min(self.handler_limit_s + GRACE_S, 2**31),
                    file=STDERR, exit=True)

    def end(self) -> None:
        """Ends the time limit."""
        self._due = math.inf

    def _stop(self, *_: object) -> None:
        """A second signal ends the process at once."""
        self.stop_by = time.monotonic() + (0 if self.stop_by else STOP_S)

    def _release_child(self) -> None:
        if signal.getsignal(signal.SIGTERM) == self._stop:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        _unblock_sigterm()

    def _raise_if_overdue(self, *_: object) -> None:
        if (now := time.monotonic()) > self._due:
            self._due = now + self.handler_limit_s  # it may catch this
            self.has_interrupted = True
            raise Overdue

    def _watch(self, tick: Callable[[], None],
               interrupt: Callable[[], None]) -> None:
        while True:
            time.sleep(TICK_S)
            if self.stop_by and time.monotonic() > self.stop_by:
                log.warning("stopping with unfinished work; the session or"
                            " the receipts must recover it")
                os._exit(0)
            # Interrupt a handler in time for an orderly stop. Otherwise the
            # next worker would count a crash against its message.
            if (self.stop_by and self._due != math.inf
                    and time.monotonic() > self.stop_by - ORDERLY_S):
                self._due = 0
            with self._timer_lock:
                self._needs_timer = True
                if self._due == math.inf:
                    faulthandler.cancel_dump_traceback_later()
            if time.monotonic() > self._due:
                signal.pthread_kill(threading.main_thread().ident or 0,
                                    signal.SIGURG)
                interrupt()
            tick()
