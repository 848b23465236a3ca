# SPDX-License-Identifier: MIT
"""The topic layout, which gives each gateway its name."""
import re

from ..model import Error

MAX_NAME_LENGTH = 255
MAX_FILTER_LEVELS = 8


class Topics:
    """Maps between topics and gateways. A wrong pattern raises Error."""

    def __init__(self, pattern: str = "gw/{gateway}/#", commands: str = "cmd",
                 replies: str = "res/backend", health: str = "health") -> None:
        parts = re.fullmatch(
            r"((?:[^+#{}]*/)?)\{gateway\}(/(?:[^+#{}]*/)?)#", pattern)
        if not parts or pattern.startswith("$share/"):
            raise Error(f"{pattern!r} is not like gw/{{gateway}}/#: it needs"
                        " one level {gateway}, a final #, and no + or $share")
        for subtopic in (commands, replies, health):
            if not re.fullmatch(r"[^+#{}/]+(/[^+#{}/]+)*", subtopic):
                raise Error(f"{subtopic!r} is not a subtopic like cmd or a/b")
        self._before, self._after = parts.groups()
        self.filter = self.join("+", "#")
        self.commands = commands + "/"
        self.replies = replies
        self.health = health

    def join(self, gateway: str, subtopic: str) -> str:
        """The topic of a gateway's subtopic."""
        return self._before + gateway + self._after + subtopic

    def matches(self, topic: str) -> bool:
        """Whether the filter matches this topic."""
        gateway = topic[len(self._before):].partition("/")[0]
        return f"{topic}/".startswith(self.join(gateway, ""))

    def split(self, topic: str) -> tuple[str, str]:
        """Returns the gateway, which is empty if invalid, and the subtopic."""
        gateway = topic[len(self._before):].partition("/")[0]
        prefix = self.join(gateway, "")
        if len(gateway) <= MAX_NAME_LENGTH and f"{topic}/".startswith(prefix):
            return gateway, topic[len(prefix):]
        return "", topic


def possible_filters(topic: str) -> list[str]:
    """The filters of all short patterns that match this topic."""
    levels = topic.split("/")[:MAX_FILTER_LEVELS]
    return ["/".join([*levels[:gateway], "+", *levels[gateway + 1:end], "#"])
            for end in range(1, len(levels) + 1) for gateway in range(end)]
