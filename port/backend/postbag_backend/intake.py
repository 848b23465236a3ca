# SPDX-License-Identifier: MIT
"""Commits arrivals in groups, and isolates those that fail."""
import logging
import sys
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from . import application
from .counters import Counters
from .database import Unavailable
from .model import Arrival, Error, Publish, RetryLater, printable
from .watchdog import Overdue
from .writer import Writer, Written

SUSPECT_ATTEMPTS = 3
OVERDUE_ATTEMPTS = 5
OVERDUE_DELAY = 10  # times the handler's limit, which others have waited
log = logging.getLogger(__name__)


@dataclass
class Backlog:
    """Uncommitted arrivals."""
    arrivals: list[Arrival] = field(default_factory=list)
    groups: deque[int] = field(default_factory=deque)  # the next sizes
    faults: int = 0  # that the first arrival may have caused

    def remove(self, count: int) -> None:
        del self.arrivals[:count]
        self.faults = 0
        self.groups[0] -= count
        if not self.groups[0]:
            self.groups.popleft()

    def split(self, *sizes: int) -> None:
        self.groups.popleft()
        self.groups.extendleft(reversed(sizes))


@dataclass
class Intake:
    writer: Writer
    wait: Callable[[BaseException], None]  # before the database is tried again
    begin: application.Begin | None = None
    counters: Counters = field(default_factory=Counters)
    _traced: set[type] = field(default_factory=set)
    _largest_group: int = sys.maxsize

    def commit(self, arrivals: list[Arrival]) -> list[Publish]:
        """Returns the answers to publish, once every arrival is committed."""
        backlog, answers = Backlog(list(arrivals)), []
        while backlog.arrivals:
            answers += self.step(backlog)
        return answers

    def step(self, backlog: Backlog) -> list[Publish]:
        """Runs one transaction, and returns the answers to publish.

        A group that fails is split. Each part has its own transaction, not a
        savepoint, because a deferred constraint fails only at the commit."""
        if not backlog.groups:
            backlog.groups.append(len(backlog.arrivals))
        if (excess := backlog.groups[0] - self._largest_group) > 0:
            backlog.split(self._largest_group, excess)
        size, written = backlog.groups[0], Written()
        try:
            self._write(backlog.arrivals[:size], written)
        except BaseException as error:  # a handler can raise anything
            self.counters.errors += 1
            self._trace(error)
            self._recover(backlog, error, written.has_called)
            return []
        # A slow handler cuts a group short, and the rest is claimed in vain.
        if written.count < size or size == self._largest_group:
            self._largest_group = 2 * written.count
        backlog.remove(written.count)
        self._count(written)
        return self.writer.answers(written)

    def _trace(self, error: BaseException) -> None:
        """The first traceback of each class of a handler's exceptions is a
        warning."""
        is_new = not (isinstance(error, Error | RetryLater | Overdue)
                      or type(error) in self._traced)
        self._traced.add(type(error))
        log.log(logging.WARNING if is_new else logging.DEBUG,
                "a transaction has failed", exc_info=error)

    def _write(self, group: list[Arrival], written: Written) -> None:
        writer = self.writer
        if self.begin and not all(a.error or a.control for a in group):
            with application.transaction(writer.db, self.begin,
                                         writer.worker) as written.for_handler:
                writer.write(group, written)
        else:
            with writer.db.transaction():
                writer.write(group, written)

    def _recover(self, backlog: Backlog, error: BaseException,
                 has_called: bool) -> None:
        size, first = backlog.groups[0], backlog.arrivals[0]
        is_suspect = isinstance(error, Overdue)
        if isinstance(error, Overdue):
            self.writer.db.close()  # it may be inside a statement
            error = RetryLater("the handler has exceeded --handler-timeout",
                               OVERDUE_ATTEMPTS)
            first = replace(first, least_delay_ms=int(
                OVERDUE_DELAY * self.writer.watchdog.handler_limit_s * 1000))
        elif isinstance(error, Unavailable):
            self.writer.note_break()
            is_suspect = has_called and error.is_suspect
            if not is_suspect:
                self.wait(error)
                return

        if size > 1 and is_suspect:  # halving would repeat the slow failure
            backlog.split(*[1] * size)
        elif size > 1:
            backlog.split(size // 2, size - size // 2)
        elif first.error:  # not even a dead letter can be stored
            self.wait(error)
        elif isinstance(error, Unavailable):
            backlog.faults += 1
            if first.attempts or backlog.faults >= SUSPECT_ATTEMPTS:
                backlog.arrivals[0] = _failed(first, error, postpone=True)
            else:
                self.wait(error)
        else:
            backlog.arrivals[0] = _failed(first, error, postpone=(
                isinstance(error, RetryLater)
                and first.attempts + 1 < error.attempts))

    def _count(self, written: Written) -> None:
        counters = self.counters
        counters.note_commit(written.applied)
        counters.duplicates += written.duplicates
        for each in written.failed:
            counters.postponed += each.postpone
            counters.dead_letters += not each.postpone
            if not (each.postpone and each.attempts):
                log.warning(
                    "%s on %.200r: %s",
                    "postponed a message" if each.postpone else "dead letter",
                    each.message.topic, printable(each.error or ""))

    def retry(self, arrivals: list[Arrival], seconds: float) -> None:
        """Tries stored messages, one at a time, for about this long."""
        end = time.monotonic() + seconds
        for arrival in arrivals:
            self.commit([arrival])
            if time.monotonic() > end:
                break


def _failed(arrival: Arrival, error: BaseException, postpone: bool) -> Arrival:
    kind = "" if isinstance(error, Error) else f"{type(error).__name__}: "
    try:
        text = f"{kind}{error}"
    except Exception:  # from the __str__ of a handler's exception
        text = kind
    return replace(
        arrival, error=text or repr(error), control=None, postpone=postpone,
        malformed=arrival.malformed or arrival.control is not None)
