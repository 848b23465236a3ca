# SPDX-License-Identifier: MIT
"""Limits the time of a handler and of a stop, from a thread."""
import logging
import os
import signal
import threading
import time
from collections.abc import Callable

STOP_S = 8  # a container is killed after 10 s by default
TICK_S = 0.2
log = logging.getLogger(__name__)


class Overdue(KeyboardInterrupt):
    """Interrupts a handler. psycopg cancels its query for this base class."""


class Watchdog:
    def __init__(self, handler_limit_s: float = 30) -> None:
        self.handler_limit_s = handler_limit_s
        self.handler_since: float | None = None
        self.stop_by: float | None = None

    def start(self, tick: Callable[[], None],
              interrupt: Callable[[], None]) -> None:
        """`interrupt` ends a query that a signal cannot end."""
        # SIGALRM is left to the handlers.
        signal.signal(signal.SIGURG, self._raise_if_overdue)
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, self._stop)
        threading.Thread(target=self._watch, args=(tick, interrupt),
                         daemon=True).start()

    def _stop(self, *_: object) -> None:
        """A second signal ends the process at once."""
        self.stop_by = time.monotonic() + (0 if self.stop_by else STOP_S)

    def _is_overdue(self) -> bool:
        since = self.handler_since
        return bool(since and time.monotonic() > since + self.handler_limit_s)

    def _raise_if_overdue(self, *_: object) -> None:
        if self._is_overdue():
            self.handler_since = time.monotonic()  # it may catch this
            raise Overdue

    def _watch(self, tick: Callable[[], None],
               interrupt: Callable[[], None]) -> None:
        while True:
            time.sleep(TICK_S)
            if self.stop_by and time.monotonic() > self.stop_by:
                log.warning("stopping with unfinished work; the session or"
                            " the receipts must recover it")
                os._exit(0)
            if self._is_overdue():
                signal.pthread_kill(threading.main_thread().ident or 0,
                                    signal.SIGURG)
                interrupt()
            tick()
