# SPDX-License-Identifier: MIT
"""Queues a command or request for a gateway or the fleet, and waits for it."""
import base64
import contextlib
import hashlib
import logging
import signal
import sys
import time
from collections.abc import Iterator

from ..db.database import Database, Unavailable, json_array
from ..model import Error
from ..protocol.settings_document import FLEET
from ..protocol.topics import MAX_NAME_LENGTH
from ..report import plural, safe
from ..store.commands.dispatch import MAY_LISTEN, Queue
from ..store.commands.listing import FLEET_MARK, Selection

EXIT_CODES = {"answered": 0, "rejected": 3, "expired": 4, "unknown": 5,
              "waiting": 6}
POLL_S = 0.1
POLL_SHARE = 0.2  # of the time, at most
MAX_FLEET_ID, ENDING_LENGTH = 52, 10  # with the mark, an id's 63 characters
# The empty name has the messages whose topic names no gateway.
KNOWN = "postbag_gateway WHERE name <> ''"
log = logging.getLogger(__name__)


def check_gateway(name: str) -> None:
    """Raises Error unless a gateway can have this name."""
    if not 0 < len(name) <= MAX_NAME_LENGTH or set(name) & set("/+#"):
        raise Error(f"a gateway is one topic level of 1 to {MAX_NAME_LENGTH}"
                    " characters, without + or #")


def fleet_size(db: Database) -> int:
    """Raises Error if no gateway is known."""
    with db.transaction(write=False):
        (size,), = db.run(f"SELECT count(*) FROM {KNOWN}")
    if not size:
        raise Error(f"'{FLEET}' means all known gateways, and there are none")
    return int(size)


def confirm(name: str, size: int) -> None:
    """Raises Error unless the operator agrees."""
    what = f"{safe(name)} to {plural(size, 'gateway')}"
    if not sys.stdin or not sys.stdin.isatty():
        raise Error(f"this would send {what}; confirm that with --yes")
    print(f"Send {what}? [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Error("nothing was queued")


def add(db: Database, queue: Queue, gateway: str, given_id: str,
        values: dict[str, object]) -> tuple[Selection, list[int]]:
    """Returns the rows with this id, and the numbers of the new ones."""
    marks = ", ?" * len(values)
    source = f"VALUES (?, ?{marks})"
    given = (given_id, gateway, *values.values())
    rows = Selection(queue, "id = ?", (given_id,))
    if gateway == FLEET:
        if not 0 < len(given_id) <= MAX_FLEET_ID:
            raise Error(f"an id for the fleet has 1 to {MAX_FLEET_ID}"
                        " characters")
        rows = Selection(queue).with_id(given_id)
        # Ids that 0.7.0 has stored end in the gateway's number instead.
        served = {name for name, in rows.read(db, "gateway")}
        source = f"SELECT value->>0, value->>1{marks} FROM {{rows}} WHERE true"
        given = (*values.values(), json_array(
            (_fleet_id(given_id, name), name)
            for name, in db.run(f"SELECT name FROM {KNOWN} ORDER BY number")
            if name not in served))
    return rows, [number for number, in db.run(
        f"INSERT INTO {queue.table}(id, gateway, {', '.join(values)})"
        f" {source} ON CONFLICT (id) DO NOTHING RETURNING number", *given)]


def _fleet_id(given_id: str, gateway: str) -> str:
    """Derives a gateway's id from its name, which a restore cannot change."""
    ending = base64.urlsafe_b64encode(
        hashlib.sha256(gateway.encode()).digest()).decode()
    return given_id + FLEET_MARK + ending[:ENDING_LENGTH]


def warn_if_absent(db: Database, queue: Queue, gateway: str) -> None:
    """Says why a new row is not sent at once."""
    if gateway == FLEET:
        (away,), = db.run("SELECT count(*) FROM postbag_presence AS g"
                          f" WHERE name <> '' AND NOT {MAY_LISTEN}")
        if away:
            log.warning("the %s waits for the return of %s", queue.noun,
                        plural(away, "gateway"))
    elif not (found := db.run(f"SELECT {MAY_LISTEN} FROM postbag_presence AS g"
                              " WHERE name = ?", gateway)):
        log.warning("%s has never been seen; the %s waits for it. If the name"
                    " is wrong, `forget` it", safe(gateway), queue.noun)
    elif not found[0][0]:
        log.warning("%s is away; the %s waits for its return", safe(gateway),
                    queue.noun)


@contextlib.contextmanager
def logging_interrupts(queue: Queue, given_id: str) -> Iterator[None]:
    """Logs the id before a signal has its usual effect."""
    def on_signal(number: int, _frame: object) -> None:
        log.warning("interrupted, but %s %s stays queued; see `%ss --id %s`"
                    " before you send it again", queue.noun, safe(given_id),
                    queue.noun, safe(given_id))
        signal.signal(number, usual[number])
        signal.raise_signal(number)

    usual = {int(number): signal.signal(number, on_signal)
             for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
             if signal.getsignal(number) != signal.SIG_IGN}
    try:
        yield
    finally:
        for number, handler in usual.items():
            signal.signal(number, handler)


def wait(db: Database, rows: Selection, timeout_s: float) -> dict[str, int]:
    """Returns the counts by state, once none waits or the time is over."""
    end = time.monotonic() + timeout_s
    counts = {"waiting": 1}
    while True:
        began = time.monotonic()
        with contextlib.suppress(Unavailable), db.transaction(write=False):
            counts = rows.counts(db)
        if not counts:
            raise Error(f"the {rows.queue.noun} has been deleted")
        now = time.monotonic()
        if "waiting" not in counts or now >= end:
            return counts
        time.sleep(min(max(POLL_S, (now - began) / POLL_SHARE), end - now))


def wait_for_one(db: Database, row: Selection, given_id: str,
                 timeout_s: float) -> tuple[str, str | None, bytes]:
    """Returns the state, the detail and the reply. Logs a failure."""
    state, detail, reply = "waiting", None, b""
    if "waiting" not in wait(db, row, timeout_s):
        with db.transaction(write=False):
            found = row.read(db, "state, detail, reply")
        if not found:
            raise Error(f"the {row.queue.noun} has been deleted")
        state, detail, reply = found[0]
    if state != "answered":
        reason = safe(detail or "it stays queued").replace(
            f"reports: {state}: ", "reports: ", 1)
        if reason == f"the gateway reports: {state}":
            reason = "by the gateway"
        log.error("%s %s is %s (%s)", row.queue.noun, given_id, state, reason)
    return state, detail, reply


def summary(counts: dict[str, int]) -> str:
    """Such as `1 waiting, 20 answered`."""
    return ", ".join(f"{count} {state}" for state, count in counts.items())


def wait_for_fleet(db: Database, rows: Selection, given_id: str,
                   timeout_s: float) -> int:
    """Sums up the outcomes, and returns the highest of their exit codes."""
    log.info("to see each gateway's outcome, run `%ss --id %s`",
             rows.queue.noun, given_id)
    counts = wait(db, rows, timeout_s)
    print(summary(counts))
    return max(EXIT_CODES[state] for state in counts)
