# SPDX-License-Identifier: MIT
# `models` is yours, and Debian has only SQLAlchemy 1.4 to check against.
# mypy: disable-error-code="import,attr-defined"
"""A handler for postbag-backend that writes through SQLAlchemy 2.

Save this as ingest.py in your project's folder. There, run the worker with
`--transaction ingest:begin --handler ingest:handle`, and with the ORM's
database as `--db`.

DATABASE_URL has the form postgresql+psycopg://db.example.com/app. If you use
Alembic, you also need alembic_env.py.
"""
import contextlib
import os
from collections.abc import Iterator
from typing import Any

from postbag_backend import Message
from sqlalchemy import create_engine
from sqlalchemy.orm import Session

from models import Reading

engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True)


@contextlib.contextmanager
def begin() -> Iterator[tuple[Any, Any]]:
    with Session(engine) as session, session.begin():
        yield session.connection().connection.driver_connection, session


def handle(session: Session, message: Message) -> None:
    if message.topic.endswith("/data/level"):
        session.add(Reading(gateway=message.gateway, time=message.time,
                            value=float(message.payload)))
