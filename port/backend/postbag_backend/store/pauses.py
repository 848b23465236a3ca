# SPDX-License-Identifier: MIT
"""Limits the time that the failures of one gateway take from the others.

After two slow failures in close succession, a gateway is paused: its messages
are postponed without an attempt. One message alone never causes a pause,
because its retry comes after the gateway is no longer watched.

Until its pause, a gateway delays the others by twice `--handler-timeout`. A
handler that ends the process, or that cannot be interrupted, costs six
restarts instead. With the defaults and the systemd unit, those take 3 or 6.5
minutes respectively.
"""
import logging
import time
from dataclasses import dataclass

SLOW_S = 0.1  # a failure that takes this long is slow
# Both are multiples of the time that a failure has taken.
PAUSE_FACTOR = 10
WATCH_FACTOR = 5
log = logging.getLogger(__name__)


@dataclass
class _Record:
    paused_until: float  # both on the monotonic clock
    watched_until: float
    end_ms: int = 0  # of the pause, on the database's clock


class Pauses:
    """The gateways that have recently held up this worker."""

    def __init__(self) -> None:
        self._records: dict[str, _Record] = {}

    def note_failure(self, gateway: str, lost_s: float) -> None:
        """Pauses the gateway if it is watched, and otherwise watches it."""
        if self.was_watched(gateway, lost_s):
            self.pause(gateway, lost_s)
        else:
            self._note(gateway, 0, lost_s)

    def pause(self, gateway: str, lost_s: float) -> None:
        """Pauses the gateway for a multiple of the time that it has cost."""
        self._note(gateway, PAUSE_FACTOR * lost_s, lost_s)
        log.warning("messages of %r keep holding up the others, so its"
                    " messages are postponed for %.0f s", gateway,
                    PAUSE_FACTOR * lost_s)

    def was_watched(self, gateway: str, ago_s: float) -> bool:
        """Whether the gateway was watched when an attempt began."""
        record = self._records.get(gateway)
        return bool(record and time.monotonic() - ago_s < record.watched_until)

    def paused(self) -> set[str]:
        """The gateways that are paused now."""
        now = time.monotonic()
        return {gateway for gateway, record in self._records.items()
                if now < record.paused_until}

    def end_ms(self, gateway: str, now_ms: int) -> int:
        """When the gateway's pause ends, or 0. The result does not vary, so
        the postponed messages keep their order."""
        record = self._records.get(gateway)
        if not record or (left := record.paused_until - time.monotonic()) <= 0:
            return 0
        record.end_ms = record.end_ms or now_ms + int(left * 1000) + 1
        return record.end_ms

    def _note(self, gateway: str, pause_s: float, lost_s: float) -> None:
        now = time.monotonic()
        self._records = {name: record for name, record in self._records.items()
                         if now < record.watched_until}
        self._records[gateway] = _Record(
            now + pause_s, now + pause_s + WATCH_FACTOR * lost_s)
