# SPDX-License-Identifier: MIT
# The imports exist only in your project.
# mypy: disable-error-code=import
"""A handler for postbag-backend that writes through Django.

Save this as ingest.py in your project's folder. There, run the worker with
`--transaction ingest:begin --handler ingest:handle`, and with the ORM's
database as `--db`.

PostgreSQL needs Django 4.2 or later. Write only to the database `default`,
since no other is in the transaction. Declare the model's `time` as
`DateTimeField(null=True)`, with `USE_TZ = True`.
"""
import contextlib
import os
from collections.abc import Iterator
from typing import Any

import django
from django.db import connection, transaction
from postbag_backend import Message

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "mysite.settings")
django.setup()

from readings.models import Reading  # noqa: E402 (only after setup)


@contextlib.contextmanager
def begin() -> Iterator[tuple[Any, Any]]:
    try:
        with transaction.atomic():
            yield connection.connection, connection
    except BaseException:
        connection.close()  # Django does not replace a broken connection
        raise


def handle(db: Any, message: Message) -> None:
    if message.topic.endswith("/data/level"):
        Reading.objects.create(gateway=message.gateway, time=message.time,
                               value=float(message.payload))
