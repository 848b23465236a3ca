# SPDX-License-Identifier: MIT
"""The consumer in PostgreSQL, and its pipe."""
import contextlib
import os
import subprocess

import exchange
import proof
import rig
from proof import fleet
from test_sqlite import MARK_LATER, WORKER


def run_psql(database, *words):
    subprocess.run([*PSQL, f"{SERVER} dbname={database}", *words], check=True,
                   timeout=rig.WAIT_S)


class Session(rig.Process):
    """psql; its transaction ends with it."""

    def __init__(self, folder, name, database):
        super().__init__(folder, name, [*PSQL, f"{SERVER} dbname={database}"],
                         stdin=subprocess.PIPE, text=True)
        self.asked = self.known = 0

    def ask(self, text):
        self.begin(text)
        return self.answer()

    def begin(self, text):
        self.asked += 1
        self.popen.stdin.write(f"{text};\n\\echo done {self.asked}\n")
        self.popen.stdin.flush()

    def answer(self):
        """The lines that it says to what was begun."""
        self.wait_out(f"done {self.asked}\n")
        lines = self.out().splitlines()
        new, self.known = lines[self.known:-1], len(lines)
        return new

    def clean_up(self):
        self.popen.stdin.close()
        self.popen.wait(rig.WAIT_S)


class Postgresql(exchange.Exchange, proof.Proof, rig.Case):
    FILES = ("postbag_events.py", "postbag_wire.py", "consumer_postgresql.py",
             "consumer_postgresql.sql")
    OWN_MARKER = (
        ("consumer_postgresql.sql", """\
  INSERT INTO seen(source, id) VALUES (of_source, of_id)
    ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN
""", """\
  IF EXISTS (SELECT FROM seen WHERE source = of_source AND id = of_id) THEN
"""),
        ("consumer_postgresql.py", "    def prune(", """\
    def mark(self, event):
        self.cursor.execute("INSERT INTO seen(source, id) VALUES (%s, %s)"
                            " ON CONFLICT DO NOTHING",
                            (event.source, event.id))

    def prune("""), MARK_LATER)
    EARLY_ACK = (("postbag_events.py", *WORKER),)
    FORBID = ("ALTER TABLE reading ADD CONSTRAINT no"
              " CHECK (payload <> 'poison')")
    PERMIT = "ALTER TABLE reading DROP CONSTRAINT no"
    TEXT = "convert_from(payload, 'UTF8')"

    databases = 0

    def setUp(self):
        super().setUp()
        Postgresql.databases += 1
        self.name = f"case{self.databases}"
        run_psql("postgres", "-c", f"CREATE DATABASE {self.name}")
        self.loaded = False
        self.sql = self.session("asker").ask

    def session(self, name):
        return self.keep(Session(self.folder, name, self.name))

    def start(self, **options):
        if not self.loaded:
            run_psql(self.name, "-f", os.path.join(
                self.copy, "consumer_postgresql.sql"))
            self.loaded = True
        return super().start(**options)

    def command(self, folder):
        return [PYTHON, "-B", os.path.join(folder, "consumer_postgresql.py")]

    def place(self):
        return f"{SERVER} dbname={self.name}"

    @contextlib.contextmanager
    def locked(self):
        locker = self.session("locker")
        locker.ask("BEGIN; LOCK TABLE seen IN EXCLUSIVE MODE")
        yield
        locker.ask("ROLLBACK")

    def take_in_two_sessions(self, end):
        """What the second one gets for an event whose first is still open,
        and then ends so."""
        self.introduce()
        take = "SELECT coalesce(take('s', '1', NULL, NULL, 'x'), 'effect')"
        first, second = self.session("first"), self.session("second")
        self.assertEqual(first.ask(f"BEGIN; {take}"), ["effect"])
        second.begin(take)
        rig.wait_for(lambda: second.out() or self.sql(
            "SELECT 1 FROM pg_locks WHERE NOT granted"), "it waits, or not")
        first.ask(end)
        return second.answer()

    def test_two_sessions_with_one_event_have_one_effect(self):
        self.assertEqual(self.take_in_two_sessions("COMMIT"),
                         ["duplicate 1"])
        self.assertEqual(self.effects(), ["x"])

    def test_session_that_rolls_back_leaves_the_event_to_the_other(self):
        self.assertEqual(self.take_in_two_sessions("ROLLBACK"), ["effect"])
        self.assertEqual(self.effects(), ["x"])

    def test_control_without_the_constraint_two_sessions_have_two(self):
        proof.spoil(self.copy, self.OWN_MARKER[:1])
        self.assertEqual(self.take_in_two_sessions("COMMIT"), ["effect"])
        self.assertEqual(self.effects(), ["x", "x"])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "psql")
    PYTHON = proof.python_with("paho.mqtt.client, psycopg2",
                               "python3-paho-mqtt python3-psycopg2")
    proof.need_postgresql()
    PSQL = ["psql", "-qAtX", "-v", "ON_ERROR_STOP=1"]
    with contextlib.ExitStack() as STACK:
        SERVER = fleet.start_postgresql(STACK, "--fsync=off")
        rig.main()
