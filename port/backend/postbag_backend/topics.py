# SPDX-License-Identifier: MIT
"""The topic layout, which gives each gateway its name."""
import re

from .model import Error

MAX_NAME_LENGTH = 255


class Topics:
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
        return self._before + gateway + self._after + subtopic

    def split(self, topic: str) -> tuple[str, str]:
        """Returns the gateway, which is empty if invalid, and the subtopic."""
        gateway = topic[len(self._before):].partition("/")[0]
        prefix = self.join(gateway, "")
        if len(gateway) <= MAX_NAME_LENGTH and f"{topic}/".startswith(prefix):
            return gateway, topic[len(prefix):]
        return "", topic
