# SPDX-License-Identifier: MIT
"""Delays answers with gaps while another shared worker is behind.

The missing messages may be in that worker's queue, and the answer would make
the gateway send them again. The question is kept and looked up again, because
the gateway may not repeat it for minutes.
"""
import itertools
import time

from ..db.database import Database
from ..store import behind, receipts
from ..store.receipts import Asked

MOST_WAIT_S = 300  # The broker may really have dropped the messages.
MAX_QUESTIONS = 100_000
STEP_QUESTIONS = 500


class Withheld:
    """The last question of each topic whose answer waits."""

    def __init__(self) -> None:
        self._waiting: dict[str, tuple[Asked, float]] = {}  # with a deadline

    def __bool__(self) -> bool:
        return bool(self._waiting)

    def sift(self, db: Database, asked: list[Asked], consumer: str,
             worker: str) -> list[Asked]:
        """Returns the questions to answer now, and keeps the others."""
        may_wait = False
        if any(each.has_gaps for each in asked):
            with db.transaction(write=False):
                may_wait = behind.has_colleague(db, consumer, worker)
        now, due = time.monotonic(), []
        for each in asked:
            earlier, deadline = self._waiting.pop(each.message.topic,
                                                  (None, 0.0))
            if not earlier or earlier.question.nonce != each.question.nonce:
                deadline = now + MOST_WAIT_S
            if (may_wait and each.has_gaps and now < deadline
                    and len(self._waiting) < MAX_QUESTIONS):
                self._waiting[each.message.topic] = each, deadline
            else:
                due.append(each)
        return due

    def look_up(self, db: Database, consumer: str) -> list[Asked]:
        """The next questions in turn, with what is committed by now."""
        return receipts.refresh(db, [each for each, _ in itertools.islice(
            self._waiting.values(), STEP_QUESTIONS)], consumer)
