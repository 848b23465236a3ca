# SPDX-License-Identifier: MIT
"""The rules for a run on an emulated SD card.

P1. The application's commits, alarms and commands wait only briefly.  Time
    does not count while the card stalls, the checker has the write lock, or
    a script fills the gaps that Postbag's loops leave (up to
    FILLED_GAP_LIMITS).
P2. A slow card costs no connection.
"""
from collections import namedtuple

from model import rule

Span = namedtuple("Span", "began ended")
# The longest wait of each kind, in seconds.  Each allows for a loaded machine.
# Postbag's loops leave the lock free once a second, and a commit may miss that
# twice.  It must stay clear of the usual busy timeout of 5 s.
LIMITS = {"commit": 3.5, "alarm": 2.5, "command": 4}
# Two relays on one database fill each other's gaps while both mark oversized
# messages as dead.  A commit must then stay clear of the busy timeout that
# docs/guides/existing-application.md asks for with two relays.
RIVAL_LIMITS = {**LIMITS, "commit": 10}
# The loops leave their gap within this time after each full second since boot.
GAP_S = .31
# The longest waits when filled gaps are no excuse.
FILLED_GAP_LIMITS = dict.fromkeys(LIMITS, 10)


def filled_seconds(commits, boot_at):
    """Returns a Span for each second in whose gap a script has committed.  Its
    short-lived commands cannot know of the gap (src/db/rest.h).
    `commits` are seconds since boot, and the boot was at `boot_at`."""
    return [Span(boot_at + second, boot_at + second + 1) for second in
            sorted({int(at) for at in commits if at % 1 <= GAP_S})]


def unexcused(wait, excuses):
    """Returns the seconds of `wait` that no Span in `excuses` covers."""
    seconds, at = 0, wait.began
    for began, ended in sorted(excuses):
        seconds += max(0, min(began, wait.ended) - at)
        at = max(at, ended)
    return seconds + max(0, wait.ended - at)


def longest(waits, excuses):
    """`waits` maps each kind to its Spans.  Returns the longest unexcused wait
    of each kind that has any."""
    return {kind: max(unexcused(wait, excuses) for wait in spans)
            for kind, spans in waits.items() if spans}


@rule("P1", "a wait is too long for the card's stalls")
def too_slow(waits, excuses, start, limits=LIMITS):
    for kind, spans in waits.items():
        for wait in spans:
            if (seconds := unexcused(wait, excuses)) > limits[kind]:
                yield (f"{kind} at {wait.began - start:.1f} s: {seconds:.1f} s"
                       f" of {wait.ended - wait.began:.1f} s have no excuse")


@rule("P2", "the relay has reconnected without a fault")
def reconnected(trails, since):
    return (trail.name for trail in trails if trail.connected_at > since)
