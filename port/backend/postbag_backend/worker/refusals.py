# SPDX-License-Identifier: MIT
"""Notices that the broker refuses the worker's receipts.

A receipt has QoS 0, which saves the gateway's bytes, and so a refusal is
silent. But the worker's subscription returns each receipt that the broker has
accepted. If one has not returned, the next on its topic is a probe with QoS 1.
"""
import logging
import time

from ..model import printable

MAX_TOPICS = 1000
PROBE_S = 2  # for a probe to return, and between two probes
REPORT_S = 3600  # unless a receipt on the same topic is accepted
log = logging.getLogger(__name__)


class Refusals:
    """The receipts whose fate is open, and the last one that was refused."""

    def __init__(self) -> None:
        self._unseen: set[str] = set()  # topics
        self._probe: str | None = None
        self._probed: float | None = None  # on the monotonic clock
        self._refused: str | None = None
        self._problem = ""
        self._until = 0.0

    def wants_probe(self, topic: str) -> bool:
        """Whether a receipt on this topic should go with QoS 1. The first
        receipt of a worker does, so a wrong ACL shows at once."""
        return self._probed is None or (
            topic in self._unseen
            and time.monotonic() > self._probed + 2 * PROBE_S)

    def note_sent(self, topic: str, is_probe: bool) -> None:
        """A receipt is being published."""
        if is_probe:
            self._probe, self._probed = topic, time.monotonic()
        if len(self._unseen) >= MAX_TOPICS:
            self._unseen.pop()
        self._unseen.add(topic)

    def note_outcome(self, topic: str, refusal: str | None = None) -> None:
        """A receipt has returned, or the broker has given its verdict."""
        if topic == self._probe:
            self._probe = None
        if refusal:
            self._note(topic, f"the broker refuses receipts on {topic!r:.200}:"
                       f" {refusal}")
            return
        self._unseen.discard(topic)
        if topic == self._refused:
            self._until = 0

    def note_break(self) -> None:
        """The connection has ended, so a probe may never return."""
        self._probe = None

    def problem(self, caught_up: float | None) -> str | None:
        """What `status` should show. `caught_up` is when the broker last had
        nothing for this worker, or None if others may get its receipts."""
        if (self._probe and self._probed and caught_up
                and caught_up > self._probed + PROBE_S):
            self._note(self._probe, "the broker has not passed on a receipt on"
                       f" {self._probe!r:.200}; its ACL may refuse receipts")
            self._probe = None
        return self._problem if time.monotonic() < self._until else None

    def _note(self, topic: str, problem: str) -> None:
        if time.monotonic() >= self._until:
            log.warning("%s", problem)
        self._refused, self._problem = topic, printable(problem)
        self._until = time.monotonic() + REPORT_S
