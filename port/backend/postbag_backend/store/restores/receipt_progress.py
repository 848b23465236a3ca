# SPDX-License-Identifier: MIT
"""Notices that the database has lost messages that it had confirmed.

A gateway's floor then passes numbers that the database lacks. It also passes
unsent messages, and those for other destinations. So a gap counts only during
a *watch*, which covers the numbers that were delivered before the first
question after a break.
"""
import functools
import re
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field, fields

from ...db.database import Database, json_array
from ...model import Question, Range
from ...protocol import totals
from .. import ranges
from ..commands import withdrawals
from . import breaks, losses, recovery

STREAM = re.compile("[0-9a-f]{32}")
OUTBOX_DIGITS = 12  # of a stream
NEWEST_OUTBOXES = 4  # that stay of a gateway, between two breaks


@dataclass
class Progress:
    """What the database knows of one outbox, across its restarts."""
    first_ms: int
    stream: int = 0  # the key, the floor and the time of the last question
    floor: int = 0
    asked_ms: int = 0
    checked: int = 0  # Each number up to this is stored, missing or passed.
    watch: int = 0  # the last number that a restore can have lost
    usual_gap: int = 0  # not 0 if it has had a gap outside a watch
    passed_ms: int = 0  # when a floor last passed numbers without a record
    report_ms: int = 0  # from the last health report outside a watch
    unsent: int = 0
    since_ms: int = 0  # `report_ms` at the first break since `recover`


@dataclass
class Gateway:
    """What `check` needs to know of a gateway."""
    name: str
    report: totals.Totals
    now_ms: int
    asked_ms: int  # now, but after its earlier questions and the last break
    read_breaks: Callable[[], list[tuple[int, int]]]  # once for a group
    outboxes: dict[str, Progress] = field(default_factory=dict)  # by outbox
    with_loss: set[str] = field(default_factory=set)
    # The streams and floors that release 0.7.0 has stored.
    old_floors: dict[int, int] = field(default_factory=dict)

    def earlier_streams(self, question: Question) -> set[int]:
        """The keys under which the outbox may have unchecked numbers."""
        seen = self.outboxes.get(question.stream[:OUTBOX_DIGITS])
        return {*self.old_floors, *([seen.stream] if seen else [])}


COLUMNS = [each.name for each in fields(Progress)]
LOADED = ("number, name, health, (SELECT {now}), f.stream, f.floor, m.outbox,"
          " l.until_ms, " + ", ".join(f"m.{name}" for name in COLUMNS))
SOURCE = """
postbag_gateway LEFT JOIN postbag_floor AS f ON f.gateway = number
LEFT JOIN postbag_mark AS m ON m.gateway = name
LEFT JOIN postbag_loss AS l ON l.gateway = name AND l.outbox = m.outbox
WHERE name {among}"""
SAVE = f"""
INSERT INTO postbag_mark(gateway, outbox, {", ".join(COLUMNS)})
SELECT value->>0, value->>1, {", ".join(
    f"CAST(value->>{n + 2} AS bigint)" for n in range(len(COLUMNS)))}
FROM {{rows}} WHERE true ON CONFLICT (gateway, outbox) DO UPDATE
SET {", ".join(f"{name} = excluded.{name}" for name in COLUMNS)}"""


def load(db: Database, names: set[str], break_ms: int) -> dict[int, Gateway]:
    """The gateways by their numbers. Call this with their rows locked."""
    found: dict[int, Gateway] = {}
    read_breaks = functools.cache(lambda: breaks.recent(db))
    for (number, name, health, now_ms, stream, floor, outbox, has_loss,
         *seen) in db.select(LOADED, SOURCE,
                             json_array(map(db.storable, names))):
        gateway = found.setdefault(number, Gateway(
            name, totals.read(health), now_ms, max(now_ms, break_ms),
            read_breaks))
        if stream:
            gateway.old_floors[stream] = floor
        if outbox:
            gateway.outboxes[outbox] = last = Progress(*seen)
            gateway.asked_ms = max(gateway.asked_ms, last.asked_ms + 1)
        if has_loss:
            gateway.with_loss.add(outbox)
    return found


def save(db: Database, gateways: dict[int, Gateway]) -> None:
    """Stores the progress, which replaces the floors of release 0.7.0."""
    db.run(SAVE, json_array(
        (each.name, outbox, *vars(seen).values()) for each in gateways.values()
        for outbox, seen in each.outboxes.items()
        if seen.asked_ms == each.asked_ms))
    # With a backlog, an earlier report may not count the gap's messages yet.
    losses.judge(db, [each.name for each in gateways.values()
                      if each.with_loss and not each.report.pending])
    if old := [[number] for number in gateways if gateways[number].old_floors]:
        db.run("DELETE FROM postbag_floor WHERE gateway IN (SELECT"
               " CAST(value->0 AS integer) FROM {rows})", json_array(old))


def prune(db: Database) -> None:
    """Deletes the rows of replaced outboxes, but the newest only after a
    week. A gateway with its database in RAM has a new outbox at each boot."""
    db.run("""DELETE FROM postbag_mark AS m WHERE {row_id} IN (
        SELECT id FROM (SELECT {row_id} AS id, asked_ms,
            max(first_ms) OVER own AS newest_ms, max(first_ms)
              FILTER (WHERE first_ms < {now} - ?) OVER own AS old_ms,
            row_number() OVER (PARTITION BY gateway, (SELECT count(*)
              FROM postbag_break WHERE noted_ms > asked_ms)
              ORDER BY asked_ms DESC) AS place
          FROM postbag_mark WINDOW own AS (PARTITION BY gateway)) AS ranked
        WHERE asked_ms < CASE WHEN place > ? THEN newest_ms ELSE old_ms END)
      AND NOT EXISTS (SELECT 1 FROM postbag_loss
        WHERE gateway = m.gateway AND outbox = m.outbox)""",
           breaks.WEEK_MS, NEWEST_OUTBOXES)


def check(db: Database, gateway: Gateway, question: Question, stream: int,
          stored: list[Range], break_ms: int) -> None:
    """Compares a question's floor with the outbox's stored numbers."""
    if not STREAM.fullmatch(question.stream):
        return
    outbox, report = question.stream[:OUTBOX_DIGITS], gateway.report
    if outbox not in gateway.outboxes:
        gateway.outboxes[outbox] = _first_progress(db, gateway, outbox)
    seen = gateway.outboxes[outbox]
    if seen.asked_ms < break_ms:
        if seen.report_ms < seen.since_ms or not db.run(
                f"SELECT 1 WHERE {breaks.UNRECOVERED} <= ?", seen.asked_ms):
            seen.since_ms = seen.report_ms
        seen.watch = max(seen.watch, report.settled + report.pending,
                         question.floor, question.newest,
                         *(high for _, high in question.ask))
    for old_stream, floor in gateway.old_floors.items():
        if old_stream not in (stream, seen.stream):  # maybe of another board
            floor = min(floor, question.floor)
        seen.checked, seen.passed_ms = max(seen.checked, floor), gateway.now_ms
    if outbox in gateway.with_loss:
        losses.note_stored(db, gateway.name, outbox, stored)
    if question.floor > seen.checked:
        _note_gaps(db, gateway, outbox, ranges.without(
            [(seen.checked + 1, question.floor)], stored))
        seen.checked = question.floor
    for low, high in stored:
        if low <= seen.checked + 1 <= high:
            seen.checked = high
    if seen.checked >= seen.watch:
        seen.report_ms = report.time_ms or gateway.now_ms
        # Drops that the floor has yet to pass must still explain their gap.
        last = max([seen.checked, *(high for _, high in question.ask)])
        ahead = ranges.size(ranges.without([(seen.checked + 1, last)], stored))
        if (seen.checked < report.settled
                and report.pending > ranges.size(question.ask)):
            ahead = report.unsent  # The rest of a backlog may have them all.
        seen.unsent = min(max(seen.unsent, report.unsent - ahead),
                          report.unsent)
    seen.stream, seen.floor = stream, question.floor
    seen.asked_ms = gateway.asked_ms


def _note_gaps(db: Database, gateway: Gateway, outbox: str,
               gaps: list[Range]) -> None:
    seen = gateway.outboxes[outbox]
    ambiguous: list[Range] = []
    if gaps and gaps[0][0] <= seen.watch:
        # A run of the relay that asked no question has left its numbers under
        # a key that names no outbox. So has an earlier board, but its numbers
        # hardly ever fit between two questions of this one.
        runs, last = _runs(db, gateway), max(seen.watch, gaps[-1][1])
        gaps = ranges.without(gaps, ranges.merge(
            run for run in runs if seen.floor < run[0] and run[1] <= last))
        ambiguous = ranges.common(gaps, ranges.merge(runs))
    if watched := ranges.common(gaps, [(0, seen.watch)]):
        losses.add(db, gateway.name, outbox, watched, seen.report_ms,
                   losses.GUESSED if ambiguous else losses.OPEN, seen.unsent)
        gateway.with_loss.add(outbox)
        gaps = ranges.without(gaps, watched)
    if gaps:
        seen.passed_ms = gateway.now_ms
        seen.usual_gap |= gaps[-1][0] > 1


def _runs(db: Database, gateway: Gateway) -> list[Range]:
    """The stored ranges of each stream that no outbox names."""
    named = {seen.stream for seen in gateway.outboxes.values()}
    streams = defaultdict(list)
    for stream, low, high in db.select(
            "stream, low, high", "postbag_sequence JOIN postbag_gateway"
            " ON gateway = number WHERE name = ?", gateway.name):
        if stream not in named:
            streams[stream].append((low, high))
    return [run for each in streams.values() for run in ranges.merge(each)]


def _first_progress(db: Database, gateway: Gateway, outbox: str) -> Progress:
    """A new outbox gets a watch only if a break can have hidden messages."""
    recent = gateway.read_breaks()
    since_ms = recent[0][0] if recent else gateway.now_ms
    # Release 0.7.0 has recorded whether it has gaps.
    old_gaps = db.run("SELECT lost FROM postbag_gap WHERE gateway = ?",
                      gateway.name) if gateway.old_floors else []
    if gateway.old_floors:
        is_watched = not old_gaps
    else:
        is_watched = breaks.may_hide_a_board(recent, gateway.now_ms)
    if gateway.outboxes:
        recovery.note_new_outbox(db, gateway.name, outbox)
        withdrawals.note_new_outbox(db, gateway.name)
    return Progress(gateway.asked_ms,
                    asked_ms=0 if is_watched else gateway.asked_ms,
                    usual_gap=int((False,) in old_gaps),
                    report_ms=since_ms, since_ms=since_ms)
