# SPDX-License-Identifier: MIT
"""Retries the messages that later ones of their gateway have overtaken."""
import time

from . import queue
from .channel import LONGEST_WAIT_S, Channel
from .client import Failure

PERIOD_S = 1
# A message is dead after so many failures, with waits of 1, 2, 4 s and so on.
SHORT_SERIES, LONG_SERIES = 4, 10


def next_wait_s(failures: int, failure: Failure) -> int | None:
    """The wait after so many counted failures, or None to give up."""
    most = SHORT_SERIES if failure.is_verdict else LONG_SERIES
    return 1 << (failures - 1) if failures < most else None


class Postponed:
    """Uses at most half of the pusher's time."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._due = 0.0
        self._is_slow = False  # the last request

    def step(self) -> None:
        """Posts the messages whose time has come, for a limited time."""
        channel, now = self._channel, time.monotonic()
        if now < self._due or self._is_slow and now < channel.slow_until:
            return
        self._is_slow = False
        while time.monotonic() < now + PERIOD_S and self._retry():
            pass
        # A slow gateway that is held gets the turn before the next one here.
        self._due = (time.monotonic() + PERIOD_S
                     + self._is_slow * channel.pause_s)

    def _retry(self) -> bool:
        """Returns whether another request may follow at once."""
        channel, transact = self._channel, self._channel.process.transact
        if not (due := transact(False, queue.due)):
            return False
        entry, was_accepted = due[0], channel.was_accepted
        if not (failure := channel.post(due, is_retry=True)):
            return True
        self._is_slow = channel.pause_s > 0
        if (failure.reason != entry.error and not was_accepted
                or channel.trouble and not failure.is_verdict):  # an outage
            transact(True, queue.postpone, entry, LONGEST_WAIT_S)
            return False
        entry.failures += 1
        if wait_s := next_wait_s(entry.failures, failure):
            transact(True, queue.postpone, entry, wait_s)
        else:
            channel.dead_letter(entry, failure.reason)
        return not self._is_slow
