# SPDX-License-Identifier: MIT
"""Reads the same times as postbag__iso8601_read_zoned on the gateway."""
import re
from datetime import UTC, date, datetime, time, timedelta

RFC_3339 = re.compile(r"\d{4}-\d\d-\d\dT([01]\d|2[0-3]):\d\d:[0-5]\d"
                      r"(\.\d+)?(Z|[+-]\d\d:[0-5]\d)", re.ASCII)
ZONED = re.compile(r"""
    (?P<year>\d{4}) -? (?: (?P<month>\d\d) -? (?P<day>\d\d)
                         | (?P<ordinal>\d{3})
                         | W (?P<week>\d\d) -? (?P<weekday>\d) )
    [T ] (?P<hours>[01]\d|2[0-4])
    (?: :? (?P<minutes>[0-5]\d) (?: :? (?P<seconds>[0-5]\d|60) )? )?
    (?: [.,] (?P<fraction>\d{1,9}) \d* )?
    [ ]? (?: Z | (?P<sign>[+-]) (?P<zone_hours>[01]\d|2[0-3])
                 (?: :? (?P<zone_minutes>[0-5]\d) )? )
    """, re.ASCII | re.IGNORECASE | re.VERBOSE)


def read(text: str) -> datetime | None:
    """The time in UTC. None unless the text has a possible date, a time of
    day and a zone. A leap second counts as the second after it."""
    try:
        if RFC_3339.fullmatch(text):  # the usual form, which is faster
            return datetime.fromisoformat(text).astimezone(UTC)
        if parts := ZONED.fullmatch(text):
            return (datetime.combine(_date(parts), time(), UTC)
                    + (_time_of_day(parts) - _offset(parts)))
    except (ValueError, OverflowError):
        pass
    return None


def _date(parts: re.Match[str]) -> date:
    year = int(parts["year"])
    if parts["month"]:
        return date(year, int(parts["month"]), int(parts["day"]))
    if parts["week"]:
        return date.fromisocalendar(year, int(parts["week"]),
                                    int(parts["weekday"]))
    day = date(year, 1, 1) + timedelta(days=int(parts["ordinal"]) - 1)
    if day.year != year:
        raise ValueError("the year has no such day")
    return day


def _time_of_day(parts: re.Match[str]) -> timedelta:
    units = {unit: float(parts[unit])
             for unit in ("hours", "minutes", "seconds") if parts[unit]}
    units[[*units][-1]] += float(f"0.{parts['fraction'] or 0}")
    since_midnight = timedelta(**units)
    if units["hours"] >= 24 and since_midnight >= timedelta(1, milliseconds=1):
        raise ValueError("the day has ended")
    return since_midnight


def _offset(parts: re.Match[str]) -> timedelta:
    offset = timedelta(hours=int(parts["zone_hours"] or 0),
                       minutes=int(parts["zone_minutes"] or 0))
    return -offset if parts["sign"] == "-" else offset
