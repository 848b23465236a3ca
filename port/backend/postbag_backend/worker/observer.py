# SPDX-License-Identifier: MIT
"""Keeps an observer out of the database of answering workers, where it would
store the ids of their messages first."""
from ..db.database import Database


class InUse(BaseException):
    """Ends the observer. No retry may catch this."""


def check(db: Database) -> None:
    """Raises InUse if a worker without --observe has used the database."""
    if db.peek("SELECT count(*) FROM postbag_answering")[0]:
        raise InUse("--observe needs its own database, but a worker without"
                    f" it has used {db.name}; check --db and"
                    " POSTBAG_BACKEND_DB. If this is a copy, run `DELETE FROM"
                    " postbag_answering` in it")
