# SPDX-License-Identifier: MIT
"""A program's database, the script mirror.py and the server's copies, for the
tests of all three."""
import base64
import contextlib
import json
import os
import sqlite3
import subprocess
import sys
from pathlib import Path

import backend
import fleet
import mirror_handler
import rig
import test_command

SCRIPT = backend.ROOT / "boards/host/examples/mirror.py"
CLIENT = backend.ROOT / "port/python"
ENV = {"PYTHONPATH": str(CLIENT),
       "PATH": f"{Path(rig.COMMAND).parent}:{os.environ['PATH']}"}
# Runs the script with a mock clock, and kills it before its Nth SQL statement.
WRAPPER = """
import os, runpy, sqlite3, sys, time
left, offset = int(sys.argv.pop(1)), float(sys.argv.pop(1))
clock, last = time.time, None
time.time = lambda: clock() + offset

def before(statement):
    global left, last
    left -= statement != last  # triggers repeat their statement
    last = statement
    if left == 0:
        os.kill(os.getpid(), 9)

class Traced(sqlite3.Connection):
    def __init__(self, *words, **options):
        super().__init__(*words, **options)
        self.set_trace_callback(before)

sqlite3.connect = sqlite3.Connection = Traced
runpy.run_path(sys.argv.pop(1), run_name="__main__")
"""


def decoded(data):
    return data.decode(errors="surrogateescape")


def untagged(value):
    match value:
        case {"base64": text}:
            return base64.b64decode(text)
        case {"text_base64": text}:
            return decoded(base64.b64decode(text))
        case {"real": text}:
            return float(text)
    return value


def exactly(rows):
    """A form in which 1 and 1.0 differ, and NULL is like a missing column."""
    return sorted(ascii(sorted(pair for pair in row if pair[1] is not None))
                  for row in rows)


def copy_database(source, target):
    with (contextlib.closing(sqlite3.connect(source)) as old,
          contextlib.closing(sqlite3.connect(target)) as new):
        old.backup(new)


class Case(test_command.Case):
    """The gateway is `gw1`, and the server's database is SQLite."""
    source = "program #1?.db"
    consumer = ("yield_to_narrower = 1\n"
                "[consumer mirror]\nfilter = gw/gw1/cmd/mirror\n")

    def setUp(self):
        super().setUp()
        self.db_path = os.path.join(self.folder, "gw1.db")
        self.copies = {}
        self.open_program()
        self.url = self.create_server()

    def create_server(self):
        test_command.create_if_new(["--db", "backend.db"])
        self.server = self.enterContext(contextlib.closing(sqlite3.connect(
            "backend.db", timeout=rig.WAIT_S, isolation_level=None)))
        self.server.execute("PRAGMA synchronous = OFF")
        self.run_on_server = self.server.executescript
        return "backend.db"

    def open_program(self):
        self.program = self.enterContext(contextlib.closing(
            sqlite3.connect(self.source, isolation_level=None)))
        self.program.text_factory = decoded
        self.program.execute("PRAGMA synchronous = OFF")

    def name_copy(self, table):
        self.copies[table] = f"copy_{len(self.copies)}"
        self.run_on_server(mirror_handler.schema(table, self.copies[table]))

    def start_relay(self, port, *options):
        Path("gw1.ini").write_text(fleet.GATEWAY_CONFIG.format(
            name="gw1", port=port, version=5, window=500,
            options="\n".join([*rig.LAST_LIFE, *options])) + self.consumer)
        if not os.path.exists("gw1.db"):
            self.call("init", "gw1.db", program=[rig.COMMAND])
        relay = self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", "gw1.ini"]))
        rig.wait_for(lambda: self.on_gateway(
            "SELECT value FROM outbox_meta WHERE key = 'schema_version'")
            == [(2,)], "receipts are on")
        rig.wait_for(lambda: self.on_gateway(
            "SELECT 1 FROM outbox_meta WHERE key = 'consumers/main'"),
            "the consumers are stored")
        return relay

    def on_gateway(self, sql, *values):
        with contextlib.closing(rig.Database("gw1.db").connection) as db:
            return db.execute(sql, values).fetchall()

    def start_script(self, *words, kill_at=-1, offset_s=0):
        script = self.enterContext(subprocess.Popen(
            [sys.executable, "-c", WRAPPER, str(kill_at), str(offset_s),
             SCRIPT, "gw1.ini", self.source, *words],
            env=os.environ | ENV, stderr=subprocess.PIPE, text=True))
        self.addCleanup(script.kill)
        return script

    def finish(self, script, *codes):
        _, said = script.communicate(timeout=4 * rig.WAIT_S)
        self.assertNotIn("Traceback", said)
        self.assertIn(script.returncode, codes, said)
        return said

    def in_source(self, table, omitted=()):
        cursor = self.program.execute(
            'SELECT * FROM "%s"' % table.replace('"', '""'))
        names = [column[0] for column in cursor.description]
        return exactly([pair for pair in zip(names, row)
                        if pair[0] not in omitted] for row in cursor)

    def in_copy(self, table, deleted=False, omitted=("rowid",)):
        return exactly(
            [(name, untagged(value)) for name, value
             in json.loads(data or "{}").items() if name not in omitted]
            for data, in self.server.execute(
                f"SELECT CAST(data AS text) FROM {self.copies[table]}"
                f" WHERE deleted = {deleted}").fetchall())

    def status(self):
        """Maps each table to its problem, its number of missing messages, and
        whether it has been swept."""
        return {name: tuple(rest) for name, *rest in self.server.execute(
            "SELECT name, problem, missing, swept_ms IS NOT NULL"
            " FROM mirror_status").fetchall()}


class OnPostgresql:
    def create_server(self):
        import psycopg
        url = backend.postgresql_with_tables()
        self.server = self.enterContext(psycopg.connect(url, autocommit=True))
        self.run_on_server = self.server.execute
        return url
