# SPDX-License-Identifier: MIT
"""Commits a group of arrivals, and isolates those that fail."""
import json
import logging
from collections.abc import Callable
from dataclasses import dataclass, replace

from . import commands, dead, gateways, ids, receipts, wire
from .database import Database, Unavailable
from .model import Arrival, Error, Handler, Message, Publish, Question
from .topics import Topics

log = logging.getLogger(__name__)


@dataclass
class Intake:
    db: Database
    topics: Topics
    handler: Handler | None
    shared: bool
    wait: Callable[[BaseException], None]  # before the database is tried again

    def commit(self, group: list[Arrival]) -> list[Publish]:
        """Returns the answers to publish, once every arrival is committed.

        A group that fails is halved. Each half has its own transaction, not a
        savepoint, because a deferred constraint fails only at the commit."""
        while group:
            try:
                with self.db.transaction():
                    answers = self._write(group)
                return answers
            except Unavailable as error:
                self.wait(error)
                continue
            except BaseException as error:  # a handler can raise anything
                if len(group) == 1:
                    group = [self._failed(group[0], error)]
                    continue
            half = len(group) // 2
            return self.commit(group[:half]) + self.commit(group[half:])
        return []

    def _failed(self, arrival: Arrival, error: BaseException) -> Arrival:
        if arrival.error:  # not even a dead letter can be stored
            self.wait(error)
            return arrival
        log.debug("the transaction has failed", exc_info=error)
        kind = "" if isinstance(error, Error) else f"{type(error).__name__}: "
        return replace(
            arrival, error=f"{kind}{error}", control=None,
            malformed=arrival.malformed or arrival.control is not None)

    def _write(self, group: list[Arrival]) -> list[Publish]:
        if group[0].dead_number is None:
            return self._receive(group)
        for arrival in group:
            if dead.take(self.db, arrival):
                self._retry(arrival)
        return []

    def _receive(self, group: list[Arrival]) -> list[Publish]:
        db = self.db
        known = gateways.register(db, {each.message.gateway for each in group})
        valid = [each for each in group
                 if not each.control and not each.malformed]
        new = ids.claim(db, known, valid)
        receipts.note(db, known, (each.message for each in group))
        commands.note_replies(db, self.topics,
                              (each.message for each in valid))
        self._apply([each.message for each in new if not each.error])
        failed = [each for each in new if each.error]
        failed += [each for each in group if each.malformed]
        dead.add(db, failed)
        for each in failed:
            log.warning("dead letter on %.200r: %s", each.message.topic,
                        dead.reason(each))
        gateways.note_contact(db, known, group, new, self.shared)
        return [receipts.answer(db, known, each.message, each.control)
                for each in group if isinstance(each.control, Question)]

    def _retry(self, arrival: Arrival) -> None:
        message = arrival.message
        if not arrival.malformed:  # its id is already claimed
            self._apply([message])
            return
        arrivals = wire.decode_again(self.topics, message)
        if len(arrivals) == 1 and arrivals[0].error:
            raise Error(arrivals[0].error)
        self._receive(arrivals)

    def _apply(self, messages: list[Message]) -> None:
        if self.handler:
            # Copies, because a handler may change a message and then fail.
            self.db.call(self.handler, [
                Message(m.gateway, m.topic, dict(m.attributes), m.payload)
                for m in messages])
            return
        self.db.insert(
            "postbag_message",
            "gateway, topic, source, id, unprotected, attributes, payload",
            [(m.gateway, m.topic, m.source, m.id, m.id is None,
              json.dumps(m.attributes), m.payload) for m in messages])
