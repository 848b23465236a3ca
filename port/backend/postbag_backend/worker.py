# SPDX-License-Identifier: MIT
"""The main loop: receive, commit, acknowledge, and do the periodic work."""
import contextlib
import logging
import time
from dataclasses import dataclass

from . import broker, commands, dead, prune, rescue, schema, wire
from .database import Database, Unavailable
from .endpoint import Endpoint
from .intake import Intake
from .model import Arrival, Error, Handler, Publish
from .topics import Topics

# A group is committed at the first of these limits.
GROUP_MESSAGES = 500
GROUP_BYTES = 4 * 1024 * 1024
GROUP_S = 0.5
GROUP_PAUSE_S = 0.01

PERIOD_S = 0.25
PERIODIC_SHARE = 0.2  # of the worker's time, at most
RETRY_S = 1
LOG_AGAIN_S = 60
log = logging.getLogger(__name__)


class Stopped(BaseException):
    """Ends a wait. Uncommitted messages stay unacknowledged."""


@dataclass
class Worker:
    db: Database
    endpoint: Endpoint
    subscription: broker.Subscription
    topics: Topics
    handler: Handler | None
    resend_for_s: float
    keep_days: int
    max_command: int

    def __post_init__(self) -> None:
        self._intake = Intake(self.db, self.topics, self.handler,
                              self.subscription.group is not None, self._wait)
        self._group: list[Arrival] = []
        self._group_bytes = 0
        self._stopping = False
        self._blocked = False
        self._logged = "", 0.0

    def stop(self) -> None:
        """Safe in a signal handler."""
        self._stopping = True

    def run(self) -> None:
        with contextlib.suppress(Stopped):
            while not self._stopping:
                try:
                    schema.create(self.db)
                    commands.give_up(self.db, self.resend_for_s)
                    self._connect()
                except broker.Lost as error:
                    self._intake.commit(self._take_group())
                    self._wait(f"{self.endpoint.url}: {error}")
                except Unavailable as error:
                    self._wait(error)

    def _connect(self) -> None:
        was_blocked, self._blocked = self._blocked, False
        self._link = broker.Connection(self.subscription, self._receive)
        with contextlib.closing(self._link):
            self._link.open(self.endpoint)
            try:
                self._serve()
                return
            except broker.Unreadable as error:
                cause = error
            self._warn(cause)
            self._commit()
            self._link.acknowledge()
            time.sleep(rescue.LINGER_S)
        # If it comes first twice in a row, it is at the head of the session.
        if self._link.received or self.subscription.group:
            return
        self._blocked = not was_blocked
        if was_blocked:
            rescue.take_first(self.endpoint, self.subscription, self._intake,
                              cause)

    def _serve(self) -> None:
        due = time.monotonic() + PERIOD_S
        while not self._stopping:
            self._gather()
            self._commit()
            self._link.acknowledge()
            began = time.monotonic()
            if self._link.subscribed and began >= due:
                self._do_periodic_work()
                spent = min(time.monotonic() - began, 2)
                due = began + max(PERIOD_S, spent / PERIODIC_SHARE)

    def _gather(self) -> None:
        if not self._link.poll(PERIOD_S):
            return
        end = time.monotonic() + GROUP_S
        while (len(self._group) < GROUP_MESSAGES
               and self._group_bytes < GROUP_BYTES and time.monotonic() < end
               and self._link.poll(GROUP_PAUSE_S)):
            pass

    def _receive(self, publish: Publish) -> None:
        for arrival in wire.decode(self.topics, publish):
            message = arrival.message
            self._group.append(arrival)
            self._group_bytes += len(message.payload) + sum(
                map(len, message.attributes.values()))
        if not broker.CAN_DELAY_ACKS:
            self._commit()

    def _take_group(self) -> list[Arrival]:
        group, self._group, self._group_bytes = self._group, [], 0
        return group

    def _commit(self) -> None:
        for answer in self._intake.commit(self._take_group()):
            self._link.publish(answer, qos=0)  # the gateway asks again

    def _do_periodic_work(self) -> None:
        try:
            for command in commands.take_due(
                    self.db, self.topics, self.resend_for_s,
                    self.subscription.mqtt5, self._check_size):
                self._link.publish(command, qos=1)
            self._intake.commit(dead.to_retry(self.db))
            prune.step(self.db, self.keep_days)
        except Error as error:
            self._warn(error)

    def _check_size(self, command: Publish) -> None:
        if not self._link.fits(command):
            raise ValueError("it is too large for the broker")
        # A gateway does not reply to a command above its max_payload.
        if len(command.payload) > self.max_command:
            raise ValueError(f"it has {len(command.payload)} bytes, and"
                             f" --max-command is {self.max_command}")

    def _wait(self, reason: object) -> None:
        self._warn(reason)
        time.sleep(RETRY_S)
        if self._stopping:
            raise Stopped

    def _warn(self, reason: object) -> None:
        text, now = " ".join(str(reason).split()), time.monotonic()
        if text != self._logged[0] or now > self._logged[1] + LOG_AGAIN_S:
            log.warning("%s; trying again", text)
            self._logged = text, now
