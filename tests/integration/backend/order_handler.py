# SPDX-License-Identifier: MIT
"""The handler of test_key_order_random.py. It lists each message in `effect`,
once the time that the message names has passed since its first call."""
import json
import os
import sqlite3
import time
from typing import Any

from postbag_backend import RetryLater
from postbag_backend.model import Message

first_calls: dict[str | None, float] = {}


def handle(db: Any, message: Message) -> None:
    given, now = json.loads(message.payload), time.monotonic()
    if now < first_calls.setdefault(message.id, now) + given["retry_s"]:
        raise RetryLater("the test wants that")
    marks = "?, ?, ?, ?"
    if not isinstance(db, sqlite3.Connection):
        marks = marks.replace("?", "%s")
        # Without the usual wait, a short lock suffices to postpone a message.
        db.execute("LOCK effect IN ROW EXCLUSIVE MODE NOWAIT")
    db.execute(
        f"INSERT INTO effect(consumer, gateway, lane, n) VALUES ({marks})",
        (os.environ["POSTBAG_BACKEND_CONSUMER"], message.gateway,
         given["lane"], given["n"]))
