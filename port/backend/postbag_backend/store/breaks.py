# SPDX-License-Identifier: MIT
"""Records the periods without a heartbeat. Each may be a restore, since an
older copy of the database looks like one whose workers were stopped."""
from ..db.database import Database

RESTART_MS = 2000
SILENCE_MS = 10_000  # Two heartbeats of a running worker are closer.
OUTAGE_MS = 600_000
WEEK_MS = 7 * 86_400_000


def note(db: Database, is_certain: bool) -> None:
    """Call this before a heartbeat replaces the last one. Unless a worker has
    just started or had a fault, only a long period counts."""
    db.run("INSERT INTO postbag_break(heartbeat_ms) SELECT last_ms FROM"
           " (SELECT max(heartbeat_ms) AS last_ms FROM postbag_answering) AS a"
           " WHERE last_ms <= {now} - ? ON CONFLICT DO NOTHING",
           0 if is_certain else SILENCE_MS)


def recent(db: Database) -> list[tuple[int, int]]:
    """The starts and ends of the last week's breaks, the oldest first."""
    return [(start, end) for start, end in db.run(
        "SELECT heartbeat_ms, noted_ms FROM postbag_break"
        " WHERE noted_ms > {now} - ? ORDER BY 1", WEEK_MS)]


def may_hide_a_board(breaks: list[tuple[int, int]], now_ms: int) -> bool:
    """Whether an unknown board may have delivered during a break. An outage
    counts for a week, a shorter break in proportion, and a restart not."""
    return any(end - start > RESTART_MS
               and (now_ms - end) / WEEK_MS < (end - start) / OUTAGE_MS
               for start, end in breaks)


def backup_ms(breaks: list[tuple[int, int]]) -> int | None:
    """The backup's last heartbeat: the start of the first outage, or else of
    the longest break. A later restart therefore does not advance it."""
    if not breaks:
        return None
    return max(breaks, key=lambda each: min(each[1] - each[0], OUTAGE_MS))[0]
