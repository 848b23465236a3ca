# SPDX-License-Identifier: MIT
"""Fetches the retained health reports when some may have been missed.

Reports and wills have no receipt. The survey asks for a few gateways at a time
and by name. A wildcard would overflow the broker's queue, and would return the
forgotten gateways too.

A gateway that is newer than the database's backup has no row, and may have
nothing to say. So its report is also fetched when a command first names it.
"""
import logging
import time
from collections import deque

from ..db.database import Database
from ..model import Arrival, Health
from ..mqtt import broker
from ..protocol.command import NOT_MQTT
from ..protocol.topics import Topics

STEP_GATEWAYS = 96
# RabbitMQ delivers no message while it stores subscriptions. So a step shrinks
# to this duration, and a pause of a multiple of its duration follows.
STEP_S, PAUSE_FACTOR, LONGEST_PAUSE_S = 0.25, 3, 10
# The rest after a survey grows with the fleet, which bounds the surveys' cost.
REST_S, REST_PER_GATEWAY_S = 2, 0.02
# Some brokers disconnect a client for a subscription that they do not allow.
MOST_BREAKS, AFTER_BREAKS_S = 2, 86400
# Gateways with waiting commands come first, even those that were never heard.
NAMES = """
SELECT name FROM (
  SELECT gateway AS name, 0 AS turn FROM postbag_command
    WHERE state = 'waiting'
  UNION ALL SELECT gateway, 0 FROM postbag_request WHERE state = 'waiting'
  UNION ALL SELECT name, CASE WHEN online THEN 2 ELSE 1 END
    FROM postbag_presence) AS names
GROUP BY name ORDER BY min(turn), name"""
UNKNOWN = """
SELECT gateway FROM (
  SELECT gateway FROM postbag_command WHERE state = 'waiting'
  UNION SELECT gateway FROM postbag_request WHERE state = 'waiting') AS named
WHERE NOT EXISTS (SELECT 1 FROM postbag_gateway WHERE name = gateway)"""
# The search for such names has this pause, and this share of the time at most.
SEARCH_S, SEARCH_SHARE = 1, 0.01
log = logging.getLogger(__name__)


class Survey:
    """The gateways that are yet to be fetched."""

    def __init__(self, topics: Topics) -> None:
        self._topics = topics
        self._names: deque[str] = deque()
        self._with_will: set[str] = set()  # at their last fetch
        self._unknown: set[str] = set()  # at the last search
        self._is_wanted = self._is_fetching = False
        self._start_at = self._step_at = self._search_at = 0.0
        self._step_size = STEP_GATEWAYS
        self._breaks = 0  # of connections, in successive fetches

    def note_connect(self) -> None:
        """Starts again, since any report may have been missed."""
        self._breaks += self._is_fetching
        if self._breaks < MOST_BREAKS:
            self._start_at = 0
        elif self._is_fetching:
            self._start_at = time.monotonic() + AFTER_BREAKS_S
            log.warning("cannot fetch the retained health reports, because"
                        " the broker disconnects; the next try is in a day")
        self._names.clear()
        self._with_will.clear()
        self._is_wanted, self._is_fetching = True, False

    def note_queue(self) -> None:
        """The broker may have dropped reports from a full queue."""
        self._is_wanted = True

    def admit(self, fetched: Arrival) -> bool:
        """Refuses what each survey would repeat: another program's message on
        the topic, and a will that the last one has found. A node of a cluster
        may retain that will although the gateway now uses another node."""
        health, name = fetched.control, fetched.message.gateway
        if not isinstance(health, Health):
            return False
        if health.online:
            self._with_will.discard(name)
            return True
        is_new = name not in self._with_will
        self._with_will.add(name)
        return is_new

    def step(self, db: Database, link: broker.Connection,
             has_waiting: bool = False) -> None:
        """Call this only while the worker keeps up. `has_waiting` says whether
        a command or a request waits."""
        if not link.subscribed or link.is_unsubscribing:
            return
        if self._is_fetching:
            self._is_fetching, self._breaks = False, 0
            self._adapt(link.fetch_s)
        if time.monotonic() < self._step_at:
            return
        if (self._is_wanted and not self._names
                and time.monotonic() >= self._start_at):
            self._start(db)
        if not has_waiting:
            self._unknown.clear()
        elif self._breaks < MOST_BREAKS:
            self._add_unknown(db)
        if count := min(len(self._names), self._step_size):
            self._is_fetching, self._step_at = True, time.monotonic()
            link.fetch_retained([
                self._topics.join(self._names.popleft(), self._topics.health)
                for _ in range(count)])

    def _adapt(self, fetch_s: float) -> None:
        self._step_at += fetch_s + min(PAUSE_FACTOR * fetch_s, LONGEST_PAUSE_S)
        size = int(self._step_size * STEP_S / max(fetch_s, STEP_S / 2))
        self._step_size = min(max(size, broker.MOST_FILTERS), STEP_GATEWAYS)

    def _add_unknown(self, db: Database) -> None:
        if (began := time.monotonic()) < self._search_at:
            return
        with db.transaction(write=False):
            unknown = {name for name, in db.run(UNKNOWN) if _is_level(name)}
        if new := unknown - self._unknown:
            self._names.extendleft(new.difference(self._names))
        self._unknown = unknown
        self._search_at = began + max(
            SEARCH_S, (time.monotonic() - began) / SEARCH_SHARE)

    def _start(self, db: Database) -> None:
        with db.transaction(write=False):
            self._names += (name for name, in db.run(NAMES) if _is_level(name))
        self._is_wanted = False
        self._start_at = (time.monotonic() + REST_S
                          + REST_PER_GATEWAY_S * len(self._names))


def _is_level(name: object) -> bool:
    """An application can insert a command for any name."""
    return (isinstance(name, str) and name != "" and not NOT_MQTT.search(name)
            and not any(char in name for char in "/+#"))
