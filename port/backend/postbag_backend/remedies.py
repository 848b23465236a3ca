# SPDX-License-Identifier: MIT
"""What each problem and alarm means, and what to do about it. The texts are in
remedies.ini, which also explains the fields."""
import configparser
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from importlib import resources
from typing import Any

LINK = re.compile(r"\[([^]]+)\]\(([^)]+)\)")
# Only such a name is put into a command that someone may paste into a shell.
PLAIN_NAME = re.compile(r"\w[\w.:-]{0,63}", re.ASCII)
# These past events need no action, so they make no gateway a warning.
HARMLESS = ("lease", "sessions_lost")


@dataclass(frozen=True)
class Problem:
    """A row of the table. Backticks in its texts enclose code."""
    name: str
    group: str
    meaning: str
    remedy: str
    shown_as: str = ""
    event: str = ""
    text: str = ""
    gateway: str = ""
    server: str = ""
    note: str = ""

    @property
    def is_event(self) -> bool:
        """Whether this is a past event, and not a present state."""
        return bool(self.event)

    @property
    def duration(self) -> str:
        """For an event, a sentence to append that says how long it shows."""
        return self.event and (f" It is reported for {self.event} after the"
                               " event.")

    def advice(self, gateway: str = "", has_shell: bool = True) -> str:
        """The remedy for a reader at the server. One without a shell learns
        that the commands are for someone else."""
        parts = [self.remedy]
        if self.server:
            parts.append(self.server if has_shell
                         else f"For an operator on the server: {self.server}")
        elif self.gateway:
            parts.append(f"For an operator on the gateway: {self.gateway}")
        return with_name(" ".join(parts) + self.duration, gateway)


@dataclass(frozen=True)
class Alarm:
    """A present fault of the back end itself. Its text can quote anyone, such
    as a gateway or an endpoint."""
    name: str
    text: str

    @property
    def problem(self) -> Problem:
        """Its row of the table."""
        return TABLE[self.name]

    def __str__(self) -> str:
        return f"{self.text.removesuffix('.')}. {self.problem.advice()}"


def with_name(text: str, gateway: str) -> str:
    """Puts the gateway in the place of NAME, if that is safe in a shell."""
    if PLAIN_NAME.fullmatch(gateway):
        return text.replace("NAME", gateway)
    return text + " For NAME, put in the gateway's name, in quotes." * bool(
        gateway and "NAME" in text)


def read(link: Callable[[re.Match[str]], str] = lambda found: found[1]
         ) -> dict[str, Problem]:
    """The table. `link` rewrites each link, by default to its text."""
    parser = configparser.ConfigParser(interpolation=None)
    parser.read_string(resources.files("postbag_backend").joinpath(
        "remedies.ini").read_text("utf-8"))
    return {name: Problem(name, **{
        key: LINK.sub(link, value.replace("\n", " "))
        for key, value in parser.items(name)}) for name in parser.sections()}


TABLE = read()
# The names that can stand among a gateway's problems.
PROBLEMS = {name: each for name, each in TABLE.items()
            if each.group != "alarms" and not each.shown_as}


def find(name: str, gateway: Mapping[str, Any] | None = None) -> Problem:
    """The row for a gateway's problem, even for one of a later release. The
    gateway's record, as from `overview.read`, selects a special case."""
    record = gateway or {}
    if name == "settings_differ":
        return TABLE.get(f"settings_{record.get('settings_cause')}",
                         TABLE[name])
    if name == "away" and "contact_ms" in record and not any(map(
            record.get, ("contact_ms", "reported_ms", "dead_letters"))):
        return TABLE["never_seen"]
    if name == "away" and record.get("contact_ms") and all(
            record.get(key, 0) is None
            for key in ("reported_ms", "message_ms", "backlog")):
        return TABLE["not_started"]
    return PROBLEMS.get(name) or Problem(
        name, "", f"The gateway reports the problem {name}.",
        "Upgrade the back end, which does not know this problem.",
        gateway="`postbag check DB` gives the remedy.")
