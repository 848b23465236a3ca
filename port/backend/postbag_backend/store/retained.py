# SPDX-License-Identifier: MIT
"""Decides what a retained health report or last will still proves.

A broker that has crashed publishes no wills, and may retain an older report
than the stored one. So a retained report counts only if it is new to the
database, and only as a sign of life at its own time.

A gateway that is newer than the database's backup may have a slow clock. So if
a command waits for an unknown gateway, its report is believed once at any age.
"""
from ..db.database import Database, json_array
from ..model import Arrival, Health
from ..protocol import control, totals
from .gateways import MISSED_REPORTS

SILENCE_MS = 900_000  # postbag_presence allows this without an interval.
# A will has no time. If a gateway went on without reports, it has not replaced
# an old one.
WERE_REPORTING = f"""
SELECT name FROM postbag_gateway JOIN postbag_report ON gateway = number
WHERE contact_ms < reported_ms + coalesce(away_after_ms, {SILENCE_MS})
  AND name {{among}}"""
AWAITED = """SELECT DISTINCT gateway FROM postbag_command
WHERE state = 'waiting' AND gateway {among}"""


def sift(db: Database, group: list[Arrival]) -> list[Arrival]:
    """The group without the retained reports and wills that are no news."""
    if not any(map(_is_retained, group)):
        return group
    last = {each.message.gateway: each for each in group
            if isinstance(each.control, Health)}
    names = json_array(map(db.storable, last))
    stored = {name: report for name, report in db.run(
        "SELECT name, coalesce(health, '') FROM postbag_gateway"
        " WHERE name {among}", names)}
    forgotten_ms = {name: time_ms for name, time_ms in db.run(
        "SELECT name, max(forgotten_ms) FROM postbag_forgotten"
        " WHERE name {among} GROUP BY name", names) if name not in stored}
    reporting = {name for name, in db.run(WERE_REPORTING, names)}
    awaited = {name for name, in db.run(AWAITED, names) if name not in stored}
    now_ms = db.now_ms()

    def counts(arrival: Arrival) -> bool:
        name = db.storable(arrival.message.gateway)
        return arrival is last[arrival.message.gateway] and _is_news(
            arrival, stored.get(name, ""), name in reporting,
            forgotten_ms.get(name, 0)) and (
                name in awaited or not _is_old(arrival, now_ms))
    return [each for each in group if not _is_retained(each) or counts(each)]


def note_times(db: Database, arrivals: list[Arrival]) -> None:
    """Dates the retained reports among these, once they are stored."""
    for each in filter(_is_retained, arrivals):
        report = control.members(each.message.payload)
        if report["state"] != "online":
            continue
        now_ms = db.now_ms()
        time_ms = (now_ms if _is_old(each, now_ms)
                   else min(totals.time_ms(report) or now_ms, now_ms))
        for number, in db.run(
                "UPDATE postbag_gateway SET contact_ms = CASE WHEN contact_ms"
                " > ? THEN contact_ms ELSE ? END WHERE name = ?"
                " RETURNING number", time_ms, time_ms,
                db.storable(each.message.gateway)):
            db.run("UPDATE postbag_report SET reported_ms = ?"
                   " WHERE gateway = ?", time_ms, number)


def _is_retained(arrival: Arrival) -> bool:
    return isinstance(arrival.control, Health) and arrival.control.is_retained


def _is_news(arrival: Arrival, stored: str, was_reporting: bool,
             forgotten_ms: int) -> bool:
    """`stored` is the last report, or empty."""
    health = arrival.control
    assert isinstance(health, Health)
    if not health.online:
        return was_reporting
    report = control.members(arrival.message.payload)
    before = control.members(stored.encode())
    return report != before and totals.time_ms(report) >= max(
        totals.time_ms(before), forgotten_ms)


def _is_old(arrival: Arrival, now_ms: int) -> bool:
    """Without a clock, the age is unknown. Such a report is believed once."""
    health = arrival.control
    assert isinstance(health, Health)
    time_ms = totals.time_ms(control.members(arrival.message.payload))
    return health.online and 0 < time_ms <= now_ms - (
        MISSED_REPORTS * 1000 * health.interval_s or SILENCE_MS)
