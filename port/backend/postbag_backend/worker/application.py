# SPDX-License-Identifier: MIT
"""Runs the worker's transaction on the application's own connection."""
import logging
import secrets
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any

from ..db.database import Database, Unavailable
from ..model import Error

# Begins a transaction. Yields its connection, and the handler's `db`.
Begin = Callable[[], AbstractContextManager[tuple[Any, Any]]]
log = logging.getLogger(__name__)


@contextmanager
def transaction(db: Database, begin: Begin, worker: str) -> Iterator[Any]:
    """Checks the outcome on the worker's own connection: a framework can roll
    back without an exception, and a hook can raise one after the commit."""
    token = None
    try:
        with db.translate_errors(), ExitStack() as stack:
            yield _enter(stack, db, begin, worker)
            token = secrets.randbits(62)
            db.run("UPDATE postbag_worker SET commit_token = ? WHERE id = ?",
                   token, worker)
    except BaseException as error:
        if token is None or not _has_committed(db, worker, token):
            raise
        log.warning("the application has failed after the commit: %.1000r",
                    error)
    else:
        if token is None or not _has_committed(db, worker, token):
            raise Error("the application has rolled the transaction back")


def _enter(stack: ExitStack, db: Database, begin: Begin, worker: str) -> Any:
    """No message can cause a failure here."""
    try:
        connection, for_handler = stack.enter_context(begin())
        stack.enter_context(db.borrow(connection))
        if not (db.has_table("postbag_worker") and db.run(
                "SELECT 1 FROM postbag_worker WHERE id = ?", worker)):
            raise Error("it does not use the database of --db")
    except Exception as error:
        raise Unavailable(f"--transaction: {error}") from error
    return for_handler


def _has_committed(db: Database, worker: str, token: int) -> bool:
    with db.transaction(write=False):
        return bool(db.run("SELECT 1 FROM postbag_worker"
                           " WHERE id = ? AND commit_token = ?",
                           worker, token))
