# SPDX-License-Identifier: MIT
"""Decides whether a gateway needs its document, and why it differs."""
import hashlib
import uuid
from dataclasses import dataclass
from typing import NamedTuple

from ..model import one_line
from ..protocol.settings_document import (ID_PREFIX, UNKNOWN_REPORT, Document,
                                          parse_report)

MAX_REASON_LENGTH = 300
# After more sends, an unanswered document no longer holds back a newer one.
PATIENT_SENDS = 2


class Command(NamedTuple):
    """A gateway's latest command with a document."""
    id: str
    state: str
    sends: int
    detail: str | None
    reply: bytes | None


@dataclass
class State:
    """A row of postbag_setting_state, which additions.sql explains."""
    gateway: str
    report: bytes
    digest: str | None = None
    command: str | None = None
    failure: str | None = None
    differs_ms: int | None = None
    cause: str | None = None
    reason: str | None = None

    def __post_init__(self) -> None:
        self.has_new_report = False

    def note_report(self, report: bytes) -> None:
        """The firmware may be new, so a refused document gets another try."""
        self.report, self.has_new_report = report, True

    def note_outcome(self, command: Command) -> None:
        """Only a command without a reply is repeated, so no loop arises."""
        self.has_new_report, self.failure = False, None
        if command.state in ("unknown", "expired"):
            self.digest = ""  # the gateway may hold any document
        elif command.state == "rejected":
            self.failure = command.detail or "the command was rejected"
        else:
            try:
                parse_report(command.reply or b"")
                self.report = command.reply or b""
            except ValueError as error:
                self.failure = f"its reply is not valid: {error}"

    def update(self, document: Document, command: Command | None,
               now_ms: int) -> bytes | None:
        """Returns the payload if `self.command` is new and must be queued.
        The earlier command is obsolete once `self.command` has changed."""
        report = parse_report(self.report)
        names = document.differences(report)
        errors = [f"{name}: {text}" for name, text in document.errors.items()]
        waits = command is not None and command.state == "waiting"
        # The reply to any document, even an empty one, lists all values.
        is_unknown = self.report == UNKNOWN_REPORT
        try:
            payload = (document.encode() if document.values or is_unknown
                       else None)
        except ValueError as error:
            payload, errors = None, [str(error), *errors]
        if payload is None:
            self.digest, self.command = "", None
        elif command and waits and 0 < command.sends <= PATIENT_SENDS:
            payload = None  # its outcome comes first, which keeps the order
        elif self._needs(payload, bool(names) or is_unknown, waits):
            self.command = ID_PREFIX + uuid.uuid4().hex
            self.failure, waits = None, True
        else:
            payload = None
        refused = [f"{name}: {report.refused[name]}" for name in names
                   if name in report.refused]
        if errors:
            self._differ(now_ms, "invalid", "; ".join(sorted(errors)))
        elif not names:
            self.differs_ms = self.cause = self.reason = None
        elif waits:
            self._differ(now_ms, "waiting", "it has not yet confirmed "
                         + ", ".join(names))
        elif self.failure:
            self._differ(now_ms, "failed", self.failure)
        elif refused:
            self._differ(now_ms, "refused", "; ".join(refused))
        else:
            self._differ(now_ms, "ignored", "it has neither taken nor refused "
                         + ", ".join(names))
        return payload

    def _needs(self, payload: bytes, differs: bool, waits: bool) -> bool:
        """A first report needs no document if it already matches."""
        before, self.digest = self.digest, hashlib.sha256(payload).hexdigest()
        return before not in (None, self.digest) or (
            differs and self.has_new_report and not waits)

    def _differ(self, now_ms: int, cause: str, reason: str) -> None:
        self.differs_ms, self.cause = self.differs_ms or now_ms, cause
        self.reason = one_line(reason[:MAX_REASON_LENGTH])
