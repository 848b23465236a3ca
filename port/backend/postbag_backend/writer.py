# SPDX-License-Identifier: MIT
"""Writes a group of arrivals, inside a transaction."""
import json
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from . import (commands, consumers, dead, floors, gateways, ids, order,
               postponed, receipts, wire)
from .database import Database
from .model import (DEFAULT_CONSUMER, Arrival, Error, Handler, Message,
                    Publish, Question)
from .topics import Topics
from .watchdog import Watchdog

HANDLERS_S = 0.5  # after this, a transaction starts no further handler
# A last will has no time. This bounds how long it is assumed to have queued.
LEAST_LAG_S, MOST_LAG_S = 1, 30


@dataclass
class Written:
    """The progress of one transaction."""
    for_handler: Any = None  # replaces the connection as the handler's `db`
    has_called: bool = False
    count: int = 0  # of arrivals, from the start of the group
    applied: list[Message] = field(default_factory=list)
    failed: list[Arrival] = field(default_factory=list)
    duplicates: int = 0
    asked: list[receipts.Asked] = field(default_factory=list)
    others: list[str] = field(default_factory=list)  # consumers


@dataclass
class Writer:
    db: Database
    topics: Topics
    handler: Handler | None
    shared: bool
    consumer: str = DEFAULT_CONSUMER
    worker: str = ""
    observe: bool = False
    watchdog: Watchdog = field(default_factory=Watchdog)
    # When the broker last had nothing for this worker.
    caught_up: float = field(default_factory=time.monotonic)
    _break: floors.Break | None = None

    def note_break(self) -> None:
        """The database may have been replaced by an older copy."""
        self._break = None

    def write(self, group: list[Arrival], written: Written) -> None:
        first = group[0]
        if first.dead_number is None and first.postponed_number is None:
            written.count = self._receive(group, written)
            return
        written.count = 1
        if (postponed.take(self.db, first) if first.dead_number is None
                else dead.take(self.db, self.consumer, first)):
            self._retry(first, written)

    def answers(self, written: Written) -> list[Publish]:
        """Call this after the commit. Of two consumers that commit at the
        same time, at least one then sees the other's numbers."""
        asked = written.asked
        if asked and written.others:
            try:
                with self.db.transaction(write=False):
                    asked = receipts.agree(self.db, asked, written.others)
            except Error:  # the gateways ask again
                return []
        return [receipts.answer(each, self.worker) for each in asked]

    def _receive(self, group: list[Arrival], written: Written) -> int:
        db = self.db
        self._break = last_break = self._break or floors.Break.now(db)
        known = gateways.register(db, {each.message.gateway for each in group})
        valid = _valid(group)
        new = ids.claim(db, known, valid, self.consumer)
        commands.note_replies(db, self.topics,
                              (each.message for each in valid))
        good = [each for each in new if not each.error]
        done = self._apply([each.message for each in good], written)
        if done < len(good):  # the rest is for the next transaction
            group, _ = _cut(group, good[done])
            new, rest = _cut(new, good[done])
            ids.release(db, rest, self.consumer)
            valid = _valid(group)
        written.duplicates += len(valid) - len(new)
        receipts.note(db, known, (each.message for each in group),
                      self.consumer)
        if failed := ([each for each in new if each.error]
                      + [each for each in group if each.malformed]):
            self._set_aside(failed, written)
        lag_s = min(time.monotonic() - self.caught_up, MOST_LAG_S)
        gateways.note_contact(db, known, group, new, self.shared)
        gateways.note_health(db, known, group, self.worker,
                             LEAST_LAG_S + lag_s)
        if questions := [(each.message, each.control) for each in group
                         if isinstance(each.control, Question)]:
            asked = receipts.look_up(db, known, questions, self.consumer,
                                     None if self.observe else last_break)
            others = consumers.others(db, self.consumer)
            if all(others.values()) and not self.observe:
                written.asked, written.others = asked, list(others)
        return len(group)

    def _retry(self, arrival: Arrival, written: Written) -> None:
        if arrival.error:
            self._set_aside([arrival], written)
        elif not arrival.malformed:  # its id is already claimed
            self._apply([arrival.message], written)
        else:
            arrivals = wire.decode_again(self.topics, arrival.message)
            if len(arrivals) == 1 and arrivals[0].error:
                raise Error(arrivals[0].error)
            while arrivals:
                del arrivals[:self._receive(arrivals, written)]

    def _set_aside(self, failed: list[Arrival], written: Written) -> None:
        dead.add(self.db, self.consumer,
                 (each for each in failed if not each.postpone))
        for each in failed:
            if each.postpone:
                postponed.add(self.db, self.consumer, each)
        written.failed += failed

    def _apply(self, messages: list[Message], written: Written) -> int:
        """Returns how many were applied, which is at least the first."""
        before = len(written.applied)
        if self.handler is None:
            self.db.insert(
                "postbag_message",
                "gateway, topic, source, id, unprotected, attributes, payload",
                [(m.gateway, m.topic, m.source, m.id, m.id is None,
                  json.dumps(m.attributes), m.payload) for m in messages])
            written.applied += messages
        elif messages:
            self._call(self.handler, messages, written)
        return len(written.applied) - before

    def _call(self, handler: Handler, messages: list[Message],
              written: Written) -> None:
        def in_time() -> Iterator[Message]:
            end = time.monotonic() + HANDLERS_S
            for m in messages:
                written.has_called = True
                self.watchdog.handler_since = time.monotonic()
                # A copy, because a handler may change it and then fail.
                yield Message(m.gateway, m.topic, dict(m.attributes),
                              m.payload)
                self.watchdog.handler_since = None
                written.applied.append(m)
                if time.monotonic() > end:
                    break

        given = written.for_handler
        token = order.current.set((self.db, self.consumer))
        try:
            self.db.call(handler if given is None
                         else lambda _, message: handler(given, message),
                         in_time())
        finally:
            self.watchdog.handler_since = None
            order.current.reset(token)


def _valid(group: list[Arrival]) -> list[Arrival]:
    return [each for each in group if not each.control and not each.malformed]


def _cut(arrivals: list[Arrival],
         at: Arrival) -> tuple[list[Arrival], list[Arrival]]:
    """By identity, because a duplicate is equal."""
    index = next(n for n, each in enumerate(arrivals) if each is at)
    return arrivals[:index], arrivals[index:]
