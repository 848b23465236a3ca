# SPDX-License-Identifier: MIT
"""Reads what a health report says about a gateway's sequence numbers."""
import functools
from typing import Any, NamedTuple

from ..model import Message
from . import control, remote

CLOCK_SET_MS = 1704067200000  # A gateway takes an earlier time as unset.
CACHED_REPORTS = 1024  # A report is read again with each question.
MAX_COUNT = 2**60  # so that the database can store the sum of all counts


class Totals(NamedTuple):
    """Each member is 0 if the report lacks it."""
    time_ms: int
    unsent: int  # dropped, dead or held; a floor passes these too
    settled: int  # unsent or delivered
    pending: int
    unconfirmed: int


@functools.lru_cache(maxsize=CACHED_REPORTS)
def read(health: str | None) -> Totals:
    """The totals of a stored report."""
    report = control.members((health or "{}").encode())
    pending, unconfirmed, delivered, *unsent = [
        count if type(count) is int and 0 < count < MAX_COUNT else 0
        for count in map(report.get, (
            "pending", "unconfirmed", "delivered", "dropped", "dead", "held"))]
    return Totals(time_ms(report), sum(unsent), delivered + sum(unsent),
                  pending, unconfirmed)


def time_ms(report: dict[str, Any]) -> int:
    """When the gateway wrote the report, or 0 if its clock was unset."""
    time = Message("", "", {"time": str(report.get("time"))}, b"").time
    found_ms = int(time.timestamp() * 1000) if time else 0
    return found_ms if CLOCK_SET_MS <= found_ms <= remote.MAX_TIME_MS else 0
