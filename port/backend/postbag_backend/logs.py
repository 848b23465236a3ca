# SPDX-License-Identifier: MIT
"""Sets up the log on standard error."""
import logging
import os
import time

LEVELS = ("debug", "info", "warning", "error")


class _Formatter(logging.Formatter):
    """Indents further lines, so that a gateway's text cannot forge a record
    through a traceback."""

    def format(self, record: logging.LogRecord) -> str:
        return "\n    ".join(
            "".join(char if char.isprintable() else " " for char in line)
            for line in super().format(record).split("\n"))


def for_command() -> None:
    logging.basicConfig(format="postbag-backend: %(message)s", level="INFO")


def for_worker(level: str) -> None:
    """The journal adds the time itself."""
    when = "" if os.environ.get("JOURNAL_STREAM") else "%(asctime)s "
    formatter = _Formatter(
        f"{when}postbag-backend: %(levelname)s: %(message)s",
        "%Y-%m-%dT%H:%M:%SZ")
    formatter.converter = time.gmtime
    handler = logging.StreamHandler()
    handler.setFormatter(formatter)
    # The debug output of a handler's libraries could contain secrets.
    logging.basicConfig(handlers=[handler],
                        level="INFO" if level == "debug" else level.upper())
    logging.getLogger("postbag_backend").setLevel(level.upper())
