#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A consumer that keeps all its state in PostgreSQL, so several can share the
work. Load consumer_postgresql.sql first.

    consumer_postgresql.py HOST PORT CLIENT_ID TOPIC_FILTER CONNECTION_STRING
"""
import sys
from typing import Any

import psycopg2

import postbag_events
from postbag_wire import Event, Question


class PostgresqlStore:
    def __init__(self, connection_string: str) -> None:
        db = psycopg2.connect(connection_string, client_encoding="UTF8")
        db.autocommit = True  # each function call is one transaction
        self.cursor = db.cursor()

    def select(self, call: str, *values: object) -> Any:
        self.cursor.execute(f"SELECT {call}", values)
        return self.cursor.fetchall()[0][0]

    def take(self, event: Event) -> str | None:
        remark: str | None = self.select(
            "take(%s, %s, %s, %s, %s, %s, %s)", event.source, event.id,
            event.key, event.version, event.payload, event.stream, event.seq)
        return remark

    def answer(self, question: Question) -> list[int]:
        committed: list[int] = self.select(
            "answer(%s, %s, %s, %s::bigint[])", question.source,
            question.stream, question.floor, question.numbers)
        return committed

    def prune(self) -> None:
        self.select("prune()")


def main(host: str, port: str, client_id: str, topic_filter: str,
         connection_string: str) -> None:
    postbag_events.run(PostgresqlStore(connection_string), host, int(port),
                       client_id, topic_filter)


if __name__ == "__main__":
    if len(sys.argv) != 6:
        sys.exit(__doc__)
    main(*sys.argv[1:])
