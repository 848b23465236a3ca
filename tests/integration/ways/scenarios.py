# SPDX-License-Identifier: MIT
"""The table of scenarios, and every place where the ways must differ."""
from datetime import UTC, datetime, timedelta, timezone
from typing import NamedTuple

from bench import BEGUN, Command

HANDLERS = ("c", "python", "node")
PULLERS = ("puller", "script")
WAYS = (*HANDLERS, *PULLERS, "sql", "program")


class Ending(NamedTuple):
    runs: int
    row: str  # done, dead, or expired for a dead row that counts as such
    reply: str | None  # the payload, or the status and the reason


class Scenario(NamedTuple):
    command: Command
    ending: Ending
    # Time is mocked by changes to the command's row.  These are the
    # assignments of an UPDATE while it waits, and of one after its first run.
    meanwhile: str = ""
    after_run: str = ""


DONE = Ending(1, "done", "ok")
EXPIRED = Ending(0, "expired", "expired")
NOW = datetime.now(UTC)
PAST, FUTURE = "2025-01-31T12:00:00Z", "2999-01-31T12:00:00Z"
HOUR_S = 3600
TIME_PASSES = "expires_ms = 2, mono_ms = mono_ms - 2"
# The command arrived in another boot, at this distance from the present clock.
REBOOT = "boot = zeroblob(16), received_ms = received_ms + {}"
# A gateway's clock is set if it shows 2024 or later.
REBOOT_AFTER_UNSET_CLOCK = "boot = zeroblob(16), received_ms = 5000"
LONG_AGO = "boot = zeroblob(16), received_ms = 1704067200000"


def until(*times: str) -> tuple[tuple[str, str], ...]:
    return tuple(("expirytime", time) for time in times)


def zoned(minutes: int, hours_east: int) -> str:
    return (NOW + timedelta(minutes=minutes)).astimezone(
        timezone(timedelta(hours=hours_east))).isoformat()


SPELLINGS = {
    "utc": "{}-01-31T12:00:00Z",
    "no-zone": "{}-01-31T12:00:00",
    "strftime": "{}-01-31T12:00:00+0100",
    "postgresql": "{}-01-31 12:00:00+00",
    "hours-east": "{}-01-31T12:00:00+01",
    "basic": "{}0131T120000Z",
    "comma": "{}-01-31T12:00:00,5Z",
    "no-seconds": "{}-01-31T12:00Z",
    "lower-case": "{}-01-31t12:00:00z",
    "leap-second": "{}-12-31T23:59:60Z",
    "end-of-day": "{}-01-31T24:00:00Z",
    "large-offset": "{}-01-31T12:00:00-23:59",
    "long-fraction": "{}-01-31T12:00:00." + "9" * 400 + "Z",
    # Only SQLite reads these.
    "trailing-space": "{}-01-31T12:00:00Z ",
    "two-spaces": "{}-01-31  12:00:00",
    "no-such-day": "{}-02-30T12:00:00Z",
}

# The crashes come first.  A handler's first crash is counted only until the
# handler has succeeded once in its process.
SCENARIOS = [
    Scenario(Command("crash-and-expire", "crash-1", until(FUTURE)),
             Ending(1, "expired",
                    "expired: the process ended while the handler ran"),
             after_run=TIME_PASSES),
    Scenario(Command("crash-often", "crash-3"), Ending(
        2, "dead", "failed: the process ended while the handler ran")),
    Scenario(Command("crash-once", "crash-1"), Ending(2, "done", "ok")),
    Scenario(Command("reply"), DONE),
    Scenario(Command("no-topic", wants_reply=False), Ending(1, "done", None)),
    Scenario(Command("reject", "reject", until(FUTURE)),
             Ending(1, "dead", "rejected: expired card")),
    Scenario(Command("reject-no-topic", "reject", wants_reply=False),
             Ending(1, "dead", None)),
    Scenario(Command("fail-twice", "fail-2"), Ending(3, "done", "ok")),
    Scenario(Command("fail-always", "fail-99"), Ending(12, "dead", "failed")),
    Scenario(Command("fail-and-expire", attributes=until(PAST)), EXPIRED,
             meanwhile="attempts = 1, error = 'jammed'"),

    *(Scenario(Command(f"{name}-{year}", attributes=until(form.format(year))),
               ending)
      for name, form in SPELLINGS.items()
      for year, ending in ((2025, EXPIRED), (2999, DONE))),
    Scenario(Command("east-past", attributes=until(zoned(-30, 15))), EXPIRED),
    Scenario(Command("west-ahead", attributes=until(zoned(30, -15))), DONE),
    Scenario(Command("year-0", attributes=until("0000-01-01T00:00:00Z")),
             EXPIRED),
    Scenario(Command("year-9999", attributes=until("9999-12-31T23:59:59-01")),
             DONE),
    Scenario(Command("not-a-time", attributes=until("1/2/2025")), DONE),
    Scenario(Command("only-a-date", attributes=until("2025-01-31")), DONE),
    Scenario(Command("twice-first", attributes=until(PAST, FUTURE)), EXPIRED),
    Scenario(Command("twice-last", attributes=until(FUTURE, PAST)), EXPIRED),
    Scenario(Command("twice-invalid", attributes=until("x", PAST)), EXPIRED),
    Scenario(Command("expire-no-topic", attributes=until(PAST),
                     wants_reply=False), Ending(0, "expired", None)),

    Scenario(Command("interval-ahead", message_expiry_s=HOUR_S), DONE),
    Scenario(Command("interval-past", message_expiry_s=HOUR_S), EXPIRED,
             meanwhile=TIME_PASSES),
    Scenario(Command("interval-and-past", attributes=until(PAST),
                     message_expiry_s=HOUR_S), EXPIRED),

    Scenario(Command("reboot"), DONE, REBOOT.format(HOUR_S * 1000)),
    Scenario(Command("reboot-ahead", attributes=until(FUTURE)), DONE,
             LONG_AGO),
    Scenario(Command("reboot-clock-back", attributes=until(FUTURE)), EXPIRED,
             REBOOT.format(HOUR_S * 1000)),
    Scenario(Command("reboot-interval", message_expiry_s=HOUR_S), EXPIRED,
             LONG_AGO),
    Scenario(Command("reboot-unset", message_expiry_s=HOUR_S), EXPIRED,
             REBOOT_AFTER_UNSET_CLOCK),
    Scenario(Command("reboot-unset-ahead", attributes=until(FUTURE)), DONE,
             REBOOT_AFTER_UNSET_CLOCK),
]

# For each scenario in which the ways differ: the ways, and their ending.  None
# means that the scenario does not apply.
DIFFERENCES: dict[str, dict[tuple[str, ...], Ending | None]] = {
    "crash-and-expire": {
        # A puller says "expired" only if nothing has fetched the command.
        PULLERS: Ending(1, "expired", None),
        # Plain SQL records no fetch, and the program itself chooses its reply.
        ("sql",): Ending(1, "expired", "expired"),
        # The relay survives a program's crash, and retries before a test can
        # let time pass.  The scenario fail-and-expire covers this.
        ("program",): None},
    # A puller's crashes are not counted, and a program's are failures.
    "crash-often": {(*PULLERS, "sql", "program"): Ending(4, "done", "ok")},
    # Only a handler's failed attempts are known to have been rolled back.
    "fail-always": {
        (*PULLERS, "sql", "program"): Ending(12, "dead", f"failed: {BEGUN}")},
    "fail-and-expire": {
        PULLERS: Ending(0, "expired", None),
        ("sql", "program"): Ending(0, "expired", f"expired: {BEGUN}")},
}


def table(way: str, mqtt_version: int) -> list[Scenario]:
    """Returns the scenarios that apply, each with its ending for this way."""
    rows = []
    for scenario in SCENARIOS:
        ending: Ending | None = scenario.ending
        for ways, other in DIFFERENCES.get(scenario.command.id, {}).items():
            if way in ways:
                ending = other
        if ending and (mqtt_version == 5
                       or not scenario.command.message_expiry_s):
            rows.append(scenario._replace(ending=ending))
    return rows
