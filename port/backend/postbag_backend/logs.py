# SPDX-License-Identifier: MIT
"""Sets up the log on standard error."""
import logging
import os
import shutil
import sys
import textwrap
import time

from .model import one_line

LEVELS = ("debug", "info", "warning", "error")
_package = logging.getLogger("postbag_backend")
_handler = logging.StreamHandler()  # has a formatter only in a worker


class _Formatter(logging.Formatter):
    """Indents further lines, so that a gateway's text cannot forge a record
    through a traceback."""

    def format(self, record: logging.LogRecord) -> str:
        return "\n    ".join(map(one_line, super().format(record).split("\n")))


class _TerminalFormatter(logging.Formatter):
    """Breaks lines between words."""

    def format(self, record: logging.LogRecord) -> str:
        return textwrap.fill(
            super().format(record), shutil.get_terminal_size().columns,
            subsequent_indent="  ", break_on_hyphens=False,
            break_long_words=False)


def for_command() -> None:
    """Sets up the log of every verb except `run` and `push`."""
    kind = _TerminalFormatter if sys.stderr.isatty() else logging.Formatter
    handler = logging.StreamHandler()
    handler.setFormatter(kind("postbag-backend: %(message)s"))
    logging.basicConfig(handlers=[handler], level="INFO")


def for_worker(level: str) -> None:
    """The journal adds the time itself."""
    when = "" if os.environ.get("JOURNAL_STREAM") else "%(asctime)s "
    formatter = _Formatter(
        f"{when}postbag-backend: %(levelname)s: %(message)s",
        "%Y-%m-%dT%H:%M:%SZ")
    formatter.converter = time.gmtime
    _handler.setFormatter(formatter)
    # The debug output of a handler's libraries could contain secrets.
    logging.basicConfig(handlers=[_handler],
                        level="INFO" if level == "debug" else level.upper())
    _package.setLevel(level.upper())


def restore() -> None:
    """Undoes the side effects of an application's logging configuration, such
    as Django's LOGGING. It disables the loggers that it does not name, and it
    may replace the root's handlers."""
    if _package.disabled:
        for name in list(logging.root.manager.loggerDict):
            if name.partition(".")[0] == _package.name:
                logging.getLogger(name).disabled = False
    if (_handler.formatter and not _package.handlers
            and not (_package.propagate
                     and _handler in logging.root.handlers)):
        _package.addHandler(_handler)
        # A second handler for standard error would print each record twice.
        _package.propagate &= not any(
            getattr(each, "stream", None) is sys.stderr
            for each in logging.root.handlers)
