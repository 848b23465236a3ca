# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: gate
# The first test leaves these classes out, to keep CI short.
# ctest: Postgresql040 Postgresql050 Postgresql060 Postgresql070 Postgresql080
#   Postgresql090 Postgresql0110 Postgresql0120 Postgresql0130 prove
#   NAME=compat_backend_postgresql
"""Tests the current postbag-backend on the databases of earlier releases.

A release's folder `backend` has, for each of sqlite and postgresql:

  NAME.db or NAME.sql  the back end's database, with rows in every table.  It
                       has a command in each state, a malformed dead letter,
                       and a dead letter whose handler failed.
  NAME-gateway.db      the database of its gateway gw1.  The message
                       "committed" awaits its receipt, "lost" never reached the
                       back end, and "pending" is unsent.  The command "sent"
                       is due.

Since 0.5.0, the database also has the consumer "audit" with a killed worker,
dead letters, a key's version and the postponed message "later".  The command
"versioned" waits for gw5, and in 0.5.0, gw4 has a gap.

In 0.6.0, it also has a push queue with three messages, a killed pusher and
the dead letter "unwanted".  The gateway gw6 has refused one of its settings,
and is away.  A document with two later changes waits for it.

The databases of 0.7.0 have other contents. The back end was restored from a
backup, and gw1 was killed while it resent its 30 readings. It has answered
`inspect`, `resend '*'` and the broadcast "all", and `dismiss` waits for it.
The gateway gw2 is away, so its resend and its copy of the broadcast wait.

In 0.8.0, the worker was killed in the middle of `recover`. Each gateway has a
database, such as NAME-gw1.db, and its readings count from 0. The backup had
ten readings of each.

  gw1  was killed while it resent. It has 61 readings.
  gw2  is away, and has not been asked. It has 30 readings.
  gw3  has resent, but had purged the readings 10 to 255 of its 281.
  gw4  was forgotten, and has no database.

0.9.0 has the same recovery, but gw2 was dismissed. Its own `note_pauses` has
stored pauses for ten more minutes, without a real overload.

In 0.11.0, the worker and gw1 were killed while their link stalled. The gateway
has the readings 0 to 5, of which three have arrived, and gw2 reports a loss.

  withdrawn  is a command that gw1 has withdrawn.
  lost       never arrived, and its withdrawal waits. Its deadline was lowered.
  resent     never arrived, and still waits.

In 0.12.0, they were killed likewise, after a restore of the back end. gw1 has
resent since. gw2 is away and in doubt, and its database is NAME-gw2.db. The
board of gw3 was replaced.

  deleted    has run, and was deleted. Its id is kept.
  forgotten  has run, and the restore has erased it. Its reply is kept.
  result     was answered, and then got the result "not started".
  held       reached its deadline unsent, while gw2 was in doubt.
  old-board  was sent to the old board of gw3.
  first      has no key, and never arrived. "second" waits behind it.

In 0.13.0, the worker and gw1 were killed. The firmware of gw1 is pumps.py. The
gateway gw2 is away, and has no database.

  0.ok.done       is an action that has ended.
  0.hold.running  is an action that was running past its deadline.
  cancelled       was never sent to gw2, and has nine minutes to its deadline.

The lists in the last release's folder have the results for each database.
"""
import contextlib
import functools
import http.client
import http.server
import io
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import threading
import time
import unittest.mock
from pathlib import Path

import git_history
import release
import released
import rig
import test_cli
import test_setup

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import backend
import psycopg
import samples
import scene
from postbag_backend import RetryLater
from postbag_backend.cli import arguments
from postbag_backend.cli.verbs import open_database

PROGRAM = [sys.executable, "-B", "-m", "postbag_backend"]
HANDLERS = release.FROZEN / "backend"
GATEWAY = {
    "client_id": "gw1", "source": "/gateways/gw1", "receipt_s": 1,
    "receipt_topic": "gw/gw1/receipts", "health_topic": "gw/gw1/health",
    "reply_topics": "gw/gw1/res/#",
    "sections": "[consumer valve]\nfilter = gw/gw1/cmd/valve\nexec = cat"}
MESSAGES = ("SELECT topic, CAST(attributes AS text), payload"
            " FROM postbag_message ORDER BY number")
COMMANDS = "SELECT id, state, reply FROM postbag_command ORDER BY number"


def get(port, path):
    """Sends a GET request to the HTTP port of a back-end worker. Returns the
    status and the body of the response."""
    with contextlib.closing(http.client.HTTPConnection(
            "127.0.0.1", port, timeout=rig.WAIT_S)) as server:
        server.request("GET", path)
        answer = server.getresponse()
        return answer.status, answer.read().decode()


class Endpoint(http.server.BaseHTTPRequestHandler):
    """Accepts each pushed event, and adds it to the server's list `events`."""

    def do_POST(self):
        self.server.events.append(json.loads(
            self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()


class Flags(unittest.TestCase):
    POSITIONAL = {"run": "URL", "send": "gw1 echo", "dead": "list",
                  "forget": "gw1", "retire": "audit", "push": "URL",
                  "set": "gw1 label 1", "unset": "gw1 label",
                  "cancel": "gw1", "resend": "gw1", "inspect": "gw1",
                  "requeue": "gw1", "dismiss": "gw1", "messages": "gw1",
                  "discard": "gw1 0190a1b2-0000-7000-8000-00000000000a"}

    def parse(self, *words, env=()):
        """Returns the parsed arguments, or None if they are refused."""
        with unittest.mock.patch("sys.argv", ["", *words]), \
                unittest.mock.patch.dict(os.environ, env), \
                contextlib.redirect_stderr(io.StringIO()), \
                contextlib.suppress(SystemExit):
            return arguments.parse()
        return None

    def accepts(self, verb, flag):
        return self.parse(verb, *self.POSITIONAL.get(verb, "").split(), flag)

    def test_released_subcommands_and_flags_are_still_accepted(self):
        self.assertFalse(self.accepts("init", "--no-such-flag"))
        self.assertEqual([
            (verb, flag)
            for verb, flags in test_cli.groups("backend/flags.txt").items()
            for flag in flags if not self.accepts(verb, flag)], [])

    def test_each_environment_variable_has_the_same_effect_as_its_flag(self):
        for line in release.lines("backend/environment.txt"):
            variable, flag = line.split()
            with self.subTest(variable):
                self.assertEqual(
                    vars(self.parse("run", env=[
                        ("POSTBAG_BACKEND_BROKER", "URL"),
                        variable.split("=")])),
                    vars(self.parse("run", "URL", flag)))


class Tests:
    """Tests that run on both SQLite and PostgreSQL. A subclass sets `name`,
    the stem of the released files, and `DEFINITIONS`, a query for the table
    definitions. Its `load` opens a copy of the released database, and its
    `empty` switches to an empty database."""

    def setUp(self):
        super().setUp()
        self.frozen = release.HERE / self.version / "backend"
        self.load()
        self.env = {"POSTBAG_BACKEND_DB": self.place,
                    "PYTHONPATH": f"{backend.PACKAGE}:{HANDLERS}"}

    def lines(self, name):
        """Returns the results in the list `name` for this database."""
        return test_cli.groups(f"backend/{name}")[self.version]

    def rows(self, sql):
        with contextlib.closing(self.connect()) as db:
            return db.execute(sql).fetchall()

    def renew(self, table, column):
        """Sets the times in a column to the present, since the frozen rows
        age."""
        with contextlib.closing(self.connect()) as db, db:
            db.execute(f"UPDATE {table} SET {column} = {time.time():.0f}000"
                       f" WHERE {column} IS NOT NULL")

    def call(self, line):
        return subprocess.run(
            [*PROGRAM, *line.split()], env={**os.environ, **self.env},
            capture_output=True, text=True, timeout=rig.WAIT_S, check=False)

    def output(self, line):
        done = self.call(line)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    @functools.cached_property
    def mosquitto(self):
        return self.broker()

    def start_worker(self, *words):
        """Starts a back-end worker. The commands in the released database are
        old, and the worker would normally no longer resend them. So
        --resend-for is set to 100 years."""
        subscribed = "Sending SUBACK to postbag-backend"
        before = self.mosquitto.err().count(subscribed)
        worker = self.keep(rig.Process(self.folder, f"worker{before}", [
            *PROGRAM, "run", self.mosquitto.uri("mqtt"), "--resend-for",
            "36500d", *words], self.env))
        self.mosquitto.wait_err(subscribed, before + 1)
        return worker

    def start_other_consumers(self):
        """Does nothing here.  If a release's database has more than one
        consumer, the subclass overrides this to start a worker for each extra
        consumer.  Those workers are needed because the back end confirms a
        message only when every consumer has committed it."""

    def create_tables(self):
        self.output("init")

    def roll_back(self):
        """Makes later workers and verbs those of the last release."""
        self.env["PYTHONPATH"] = old = os.path.join(self.folder, "old")
        git_history.extract(released.LAST, old, "port/backend")

    def repeat(self, topic, attributes, payload):
        self.publish(self.mosquitto, topic, payload.decode(), *(
            word for pair in json.loads(attributes).items()
            for word in ("-D", "publish", "user-property", *pair)))

    def test_current_schema_keeps_every_table_definition_of_the_release(self):
        frozen = self.rows(self.DEFINITIONS)
        self.assertTrue(frozen)
        self.output("init")
        upgraded = self.rows(self.DEFINITIONS)
        self.assertLessEqual(set(frozen), set(upgraded))
        self.empty()
        self.create_tables()
        self.assertCountEqual(
            self.rows(self.DEFINITIONS), upgraded,
            "changed tables need a new version and a migration")

    def test_released_json_keys_and_metrics_are_still_printed(self):
        self.renew("postbag_gateway", "unprotected_ms")  # It lasts a day.
        self.output("init")
        lists = {heading.split(" ", 1)[1]: keys for heading, keys
                 in test_cli.groups("backend/json-keys.txt").items()
                 if heading.split()[0] == self.version}
        self.assertTrue(lists)
        for line, keys in lists.items():
            self.assert_kept(keys,
                             test_cli.json_keys(json.loads(self.output(line))))
        self.assert_kept(self.lines("metrics.txt"),
                         test_cli.metrics(self.output("metrics")))


class Sqlite:
    name = "sqlite"
    # Two views gain new problems, and keep their columns.
    DEFINITIONS = """
    SELECT sql FROM sqlite_schema WHERE name GLOB 'postbag_*'
      AND name NOT IN ('postbag_status', 'postbag_fleet') UNION ALL
    SELECT cid || name FROM pragma_table_info('postbag_fleet') UNION ALL
    SELECT cid || name FROM pragma_table_info('postbag_status')"""
    COLUMNS = """
    SELECT t.name, c.name FROM sqlite_schema AS t, pragma_table_info(t.name) c
    WHERE t.type = 'table'"""

    def empty(self):
        self.env["POSTBAG_BACKEND_DB"] = self.place = self.place + ".new"

    def load(self):
        self.place = str(shutil.copyfile(self.frozen / "sqlite.db",
                                         Path(self.folder, "backend.db")))

    def seal(self):
        """Writes the release's seal for this copy."""
        witness = Path(self.place + "-seal")
        witness.touch()
        times = witness.stat()
        with contextlib.closing(self.connect()) as db, db:
            db.execute("UPDATE postbag_seal SET seal = ?",
                       [f"{times.st_ctime_ns} {times.st_mtime_ns}"])

    def connect(self):
        return sqlite3.connect(self.place)

    def test_released_exit_codes_are_unchanged(self):
        self.output("init")
        for item in self.lines("exit-codes.txt"):
            code, line = item.split(" ", 1)
            done = self.call(line)
            self.assertEqual(done.returncode, int(code), line + done.stderr)


class Postgresql:
    name = "postgresql"
    DEFINITIONS = """
    SELECT concat_ws(' ', table_name, column_name, data_type, is_nullable,
      is_identity, column_default) FROM information_schema.columns
    WHERE table_name LIKE 'postbag%' UNION ALL
    SELECT indexdef FROM pg_indexes WHERE tablename LIKE 'postbag%'"""
    COLUMNS = """
    SELECT table_name, column_name FROM information_schema.columns
    JOIN pg_tables ON tablename = table_name WHERE schemaname = 'public'"""

    def empty(self):
        self.place = backend.empty_postgresql().url()

    def load(self):
        self.empty()
        backend.postgresql().sql(
            (self.frozen / "postgresql.sql").read_text("utf-8"))

    def seal(self):
        """Writes the release's seal for this copy."""
        with self.connect() as db:
            db.execute("""UPDATE postbag_seal SET seal = concat_ws(' ',
              txid_current(), CAST(to_regclass('postbag_mark') AS oid), oid)
              FROM pg_database WHERE datname = current_database()""")

    def connect(self):
        return psycopg.connect(self.place)


class Tests040(Tests):
    version = "0.4.0"

    def test_gateway_and_worker_finish_pending_work_after_an_upgrade(self):
        before = self.rows(MESSAGES)
        commands = self.rows(COMMANDS)
        worker = self.start_worker()
        self.start_other_consumers()
        sent = self.subscriber(self.mosquitto, topic="gw/gw1/t")
        shutil.copyfile(self.frozen / f"{self.name}-gateway.db", self.db_path)
        self.pass_for_original()
        relay = self.relay(self.mosquitto.uri(), **GATEWAY)
        rig.wait_for(lambda: len(self.rows(MESSAGES)) >= len(before) + 4,
                     "two messages and two replies", interval=.05)
        rig.wait_for(lambda: not json.loads(self.ok("status", "-o", "json"))[
            "destinations"][0]["unconfirmed"], "receipts", interval=.05)
        self.assertEqual(relay.end(), 0, relay.err())
        self.publish(self.mosquitto, "gw/gw1/t", "end")
        sent.wait_payload("end")
        self.assertEqual(set(sent.payloads()), {"lost", "pending", "end"})

        for row in before:
            if row[0].startswith("gw/gw1/"):
                self.repeat(*row)
        self.publish(self.mosquitto, "gw/gw1/t", "last")
        rig.wait_for(lambda: self.rows(MESSAGES)[-1][-1] == b"last",
                     "the repeats are processed", interval=.05)
        self.assertEqual(worker.end(), 0, worker.err())
        after = self.rows(MESSAGES)
        self.assertEqual(after[:len(before)], before)
        self.assertCountEqual(
            [payload for *_, payload in after[len(before):]],
            [b"lost", b"pending", b"first", b"second", b"end", b"last"])
        self.assertEqual(self.rows(COMMANDS), [
            *commands[:-2], ("sent", "answered", b"first"),
            ("unsent", "answered", b"second")])

    def test_handler_written_for_a_release_can_retry_its_dead_letters(self):
        (attributes,), = self.rows("SELECT CAST(attributes AS text)"
                                   " FROM postbag_dead WHERE NOT malformed")
        self.output("init")
        self.output("dead retry --all")
        worker = self.start_worker("--handler", "handler:record")
        rig.wait_for(
            lambda: not self.rows("SELECT 1 FROM postbag_dead WHERE retry"),
            "the retries", interval=.05)
        self.assertEqual(worker.end(), 0)
        self.assertEqual(
            [json.loads(row) for row, in self.rows("SELECT * FROM handled")],
            [["gw1", "gw/gw1/t", "/gateways/gw1", json.loads(attributes)["id"],
              "postbag.message", "refused"]])
        self.assertEqual(self.rows("SELECT topic FROM postbag_dead"),
                         [("gw/gw2/malformed",)])


class Sqlite040(Tests040, Sqlite, test_cli.Case):
    pass


class Postgresql040(Tests040, Postgresql, test_cli.Case):
    pass


class Tests050(Tests040):
    version = "0.5.0"

    def start_other_consumers(self):
        self.start_worker("--consumer", "audit", "--handler", "handler:audit",
                          "--transaction", "handler:begin")

    def audited(self):
        return [tuple(json.loads(row))
                for row, in self.rows("SELECT * FROM audited")]

    def test_upgrade_keeps_the_seen_ids_key_versions_and_pending_retries(self):
        before = self.audited()
        self.output("init")
        self.output("dead retry 1 --consumer audit")
        self.start_other_consumers()
        rig.wait_for(lambda: len(self.audited()) >= len(before) + 2,
                     "the retries", interval=.05)
        for row in self.rows(MESSAGES):
            if row[0].startswith("gw/gw1/"):
                self.repeat(*row)
        for version in ("1", "4"):
            self.repeat("gw/gw1/t", json.dumps({
                "id": version, "partitionkey": "door", "keyversion": version}),
                version.encode())
        rig.wait_for(lambda: ("4", 3) in self.audited(), "the last message",
                     interval=.05)
        self.assertCountEqual(self.audited(), [
            *before, ("later", 2), ("refused", None), ("4", 3)])
        self.assertEqual(self.rows("SELECT * FROM postbag_postponed"), [])

    def test_upgrade_keeps_the_client_id_and_stored_command_attributes(self):
        (name,), = self.rows("SELECT name FROM postbag_name")
        port = rig.free_port()
        self.start_worker("--listen", str(port))
        self.assertIn(f" as {name}", self.mosquitto.err())
        commands = self.subscriber(self.mosquitto, topic="gw/gw5/cmd/#")
        self.repeat("gw/gw5/t", '{"id": "1"}', b"here")
        command = rig.wait_for(commands.messages, "the command")[0]
        self.assertEqual(
            [command.payload, *map(command.property,
                                   ("id", "keyversion", "correlationid"))],
            ["eco", "versioned", "7", "c1"])

        rig.wait_for(lambda: get(port, "/ready")[0] == 200, "the probe")
        self.assert_kept(release.lines("backend/metrics-worker.txt"),
                         test_cli.metrics(get(port, "/metrics")[1]))


class Sqlite050(Tests050, Sqlite, test_cli.Case):
    pass


class Postgresql050(Tests050, Postgresql, test_cli.Case):
    pass


class Tests060(Tests050):
    version = "0.6.0"

    def start_pusher(self):
        """Starts a pusher and its endpoint. Returns the pusher, and the list
        of the events that arrive."""
        server = http.server.HTTPServer(("127.0.0.1", 0), Endpoint)
        server.events = []
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        port = server.server_port
        return self.keep(rig.Process(
            self.folder, f"pusher{port}",
            [*PROGRAM, "push", f"http://127.0.0.1:{port}/"], self.env)
        ), server.events

    def create_tables(self):
        """The first pusher adds a trigger."""
        super().create_tables()
        self.start_pusher()
        rig.wait_for(lambda: self.rows("SELECT 1 FROM postbag_pusher"),
                     "the pusher has started", interval=.05)

    def assert_pushes(self, expected):
        pusher, events = self.start_pusher()
        rig.wait_for(lambda: len(events) >= len(expected) and not self.rows(
            "SELECT 1 FROM postbag_push"), "an empty queue", interval=.05)
        self.assertEqual(pusher.end(), 0, pusher.err())
        self.assertCountEqual([event["data"] for event in events], expected)

    def store(self, payload):
        self.repeat("gw/gw2/t", json.dumps({"id": payload}), payload.encode())
        rig.wait_for(lambda: self.rows(MESSAGES)[-1][-1] == payload.encode(),
                     "the message is stored", interval=.05)

    def assert_document_is_sent(self, values):
        """Plays the gateway gw6. It reports its settings, gets a document with
        `values`, and accepts them."""
        commands = self.subscriber(self.mosquitto, topic="gw/gw6/cmd/#",
                                   name=f"gw6-{values['interval_s']}")
        self.repeat("gw/gw6/postbag/settings",
                    json.dumps({"id": commands.name}), b'{"values":{}}')
        command = rig.wait_for(lambda: [
            one for one in commands.messages()
            if json.loads(one.payload) == {"values": values}], "a document")[0]
        self.repeat("gw/gw6/res/backend", json.dumps({
            "id": commands.name + "-reply",
            "causationid": command.property("id")}), command.payload.encode())
        rig.wait_for(lambda: not any(row["problem"] for row in json.loads(
            self.output("settings gw6 -o json"))), "equal settings")

    def test_push_queue_and_settings_survive_an_upgrade_and_a_rollback(self):
        worker = self.start_worker()
        self.store("new")
        self.output("dead retry --all --consumer push")
        self.assert_pushes(["unwanted", "queued", "first of its run",
                            "committed", "new"])
        self.assert_document_is_sent(
            {"colour": "red", "interval_s": 600, "label": None})

        self.store("before the rollback")
        self.assertEqual(worker.end(), 0, worker.err())
        self.output("set * interval_s 900")
        self.roll_back()
        self.start_worker()
        self.store("after the rollback")
        self.assert_pushes(["before the rollback", "after the rollback"])
        self.assert_document_is_sent(
            {"colour": "red", "interval_s": 900, "label": None})


class Sqlite060(Tests060, Sqlite, test_cli.Case):
    pass


class Postgresql060(Tests060, Postgresql, test_cli.Case):
    pass


class RemoteTests(Tests):
    """For the releases whose gateways answer requests."""

    def start_gateway(self, name):
        """It keeps messages by their number, since the frozen ones age."""
        options = {**GATEWAY, "keep_rows": 999, "sections": GATEWAY["sections"]
                   + "\n[consumer postbag]\nfilter = gw/gw1/postbag/do/+"}
        return self.relay(self.mosquitto.uri(), **{
            key: str(value).replace("gw1", name)
            for key, value in options.items()})

    def readings(self, name="gw1"):
        return [int(payload) for topic, _, payload in self.rows(MESSAGES)
                if topic == f"gw/{name}/t"]


class Tests070(RemoteTests):
    version = "0.7.0"

    def wait_answers(self, line, count):
        rig.wait_for(lambda: count * ["answered"] == [
            row["state"] for row in json.loads(self.output(line + " -ojson"))
        ], line, interval=.1)

    def test_resend_and_broadcast_survive_an_upgrade_and_a_rollback(self):
        self.assertLess(len(self.readings()), 30)
        worker = self.start_worker()
        shutil.copyfile(self.frozen / f"{self.name}-gateway.db", self.db_path)
        self.pass_for_original()
        relay = self.start_gateway("gw1")
        rig.wait_for(lambda: len(self.readings()) >= 30 and not json.loads(
            self.ok("status", "-o", "json"))["destinations"][0]["unconfirmed"],
            "the resend ends", interval=.05)
        self.wait_answers("requests gw1", 3)
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertCountEqual(self.readings(), range(30))
        self.verify()

        self.output("send * valve -m open --id all --yes")
        self.assertEqual(self.call("inspect gw2 --timeout 0.01").returncode, 6)
        self.assertEqual(worker.end(), 0, worker.err())
        self.roll_back()
        self.finish_gw2(requests=2)

    def test_ids_of_a_forgotten_gateway_survive_a_rollback(self):
        before = self.rows(MESSAGES)
        self.assertEqual(self.start_worker("--max-silence", "1s").end(), 0)
        self.output("forget gw1")
        self.roll_back()
        self.start_worker()
        self.repeat(*next(row for row in before if row[0] == "gw/gw1/t"))
        self.publish(self.mosquitto, "gw/gw1/t", "last")
        rig.wait_for(lambda: self.rows(MESSAGES)[-1][-1] == b"last",
                     "the repeat is processed", interval=.05)
        self.assertEqual(self.rows(MESSAGES)[:-1], before)
        self.assertIn("gw1", self.output("status"))

    def finish_gw2(self, requests):
        self.start_worker()
        self.new_path()
        self.ok("init")
        self.start_gateway("gw2")
        self.wait_answers("requests gw2", requests)
        self.wait_answers("commands --id all", 2)

    def test_returning_gateway_gets_its_request_and_the_broadcast(self):
        self.finish_gw2(requests=1)


class Sqlite070(Tests070, Sqlite, test_cli.Case):
    def test_released_unit_test_of_a_handler_passes(self):
        subprocess.run([sys.executable, "-B", HANDLERS / "handler_test.py"],
                       env={**os.environ, **self.env}, check=True)


class Postgresql070(Tests070, Postgresql, test_cli.Case):
    pass


class KilledTests(RemoteTests):
    """For the databases of a worker that was killed."""
    # These times are on the clocks of the frozen gateways.
    UNSHIFTED = ("since_ms", "report_ms", "purged_before_ms")

    def load(self):
        """Shifts the server's times, so that the worker was killed a minute
        ago. Otherwise its unfinished work would expire after a week."""
        super().load()
        (killed_ms,), = self.rows("SELECT heartbeat_ms FROM postbag_answering")
        shift_ms = int(time.time() - 60) * 1000 - killed_ms
        with contextlib.closing(self.connect()) as db, db:
            for table, column in self.rows(self.COLUMNS):
                if column.endswith("_ms") and column not in self.UNSHIFTED:
                    # A smaller value is a duration, or 0 for "never".
                    db.execute(f"UPDATE {table} SET {column} = {column} +"
                               f" {shift_ms} WHERE {column} > 1e12")


class Tests080(KilledTests):
    version = "0.8.0"

    def resume_gateway(self, name):
        """Starts a frozen gateway, and waits until its resend is done."""
        self.new_path()
        shutil.copyfile(self.frozen / f"{self.name}-{name}.db", self.db_path)
        self.pass_for_original()
        self.start_gateway(name)
        rig.wait_for(lambda: (name, "done") in self.rows(
            "SELECT gateway, state FROM postbag_resend"), name, interval=.1)

    def losses(self):
        return {row["gateway"]: problem
                for row in json.loads(self.output("status -o json"))
                for problem in row["problems"]
                if problem in ("lost_confirmed", "may_lack")}

    def assert_recovered(self):
        self.assertCountEqual(self.readings("gw1"), range(61))
        self.assertCountEqual(self.readings("gw2"), range(30))
        self.assertCountEqual(self.readings("gw3"),
                              [*range(10), *range(256, 281)])
        self.assertEqual(self.losses(), {"gw3": "lost_confirmed"})

    def test_recovery_goes_on_after_an_upgrade(self):
        self.assertEqual(len(self.readings()), 25)
        self.start_worker()
        self.assertEqual(self.losses(), {"gw1": "lost_confirmed",
                                         "gw3": "lost_confirmed"})
        for name in "gw3", "gw1", "gw2":
            self.resume_gateway(name)
        self.assert_recovered()
        done = self.call("recover --wait")
        self.assertEqual(done.returncode, 3, done.stdout + done.stderr)
        self.assertRegex(done.stdout, "gw3: .*lost for good")
        self.output("recover --dismiss gw3")
        self.assertEqual(self.losses(), {})

    def test_recovery_goes_on_after_an_upgrade_a_kill_and_a_rollback(self):
        worker = self.start_worker()
        self.resume_gateway("gw1")
        worker.kill()
        self.roll_back()
        self.start_worker()
        self.resume_gateway("gw2")
        self.assert_recovered()

    def test_ids_of_a_forgotten_gateway_survive_an_upgrade(self):
        before = self.rows(MESSAGES)
        self.start_worker()
        self.repeat(*next(row for row in before if row[0] == "gw/gw4/t"))
        self.publish(self.mosquitto, "gw/gw4/t", "1")
        rig.wait_for(lambda: 1 in self.readings("gw4"),
                     "the repeat is processed", interval=.05)
        self.assertEqual(self.readings("gw4"), [0, 1])


class Sqlite080(Tests080, Sqlite, test_cli.Case):
    pass


class Postgresql080(Tests080, Postgresql, test_cli.Case):
    pass


class Tests090(Tests080):
    version = "0.9.0"
    BREAKS = "SELECT * FROM postbag_break"

    def load(self):
        super().load()
        self.seal()

    def test_upgrade_and_rollback_are_no_break(self):
        before = self.rows(self.BREAKS)
        self.assertEqual(self.start_worker().end(), 0)
        self.roll_back()
        self.start_worker()
        self.assertEqual(self.rows(self.BREAKS), before)

    def test_restored_copy_is_a_break(self):
        super().load()
        before = self.rows(self.BREAKS)
        self.start_worker()
        self.assertEqual(len(self.rows(self.BREAKS)), len(before) + 1)

    def test_dismissal_and_pauses_survive_an_upgrade(self):
        self.start_worker()
        self.assertIn("1 dismissed",
                      self.call("recover --timeout 0.01").stdout)
        self.assertIn('workers_behind{consumer="default"} 1',
                      self.output("metrics"))


class Sqlite090(Tests090, Sqlite, test_cli.Case):
    pass


class Postgresql090(Tests090, Postgresql, test_cli.Case):
    pass


class SetupTests(KilledTests):
    """For the releases whose gateways have the file from `setup`."""
    STATES = "SELECT id, state FROM postbag_command WHERE id NOT LIKE 'probe%'"

    def load(self):
        super().load()
        self.seal()

    def resume(self, name="gw1", file="gateway",
               consumer="exec = printenv POSTBAG_ID"):
        shutil.copyfile(self.frozen / f"{self.name}-{file}.db", self.db_path)
        self.pass_for_original()
        self.install("setup-remote.ini",
                     ("uri = .*", f"uri = {self.mosquitto.uri()}"),
                     ("start_jitter_ms = 5s", "start_jitter_ms = 1"),
                     ("keep_s = 7d", "keep_rows = 99\ninbox_keep_s = 3650d"),
                     ("receipt_s = 1m", "receipt_s = 1"),
                     ("(filter = .*cmd/#)", rf"\1\n{consumer}"))
        self.ini.write_text(self.ini.read_text("utf-8").replace("gw1", name),
                            "utf-8")
        self.keep(rig.Process(self.folder, "relay",
                              [rig.COMMAND, "relay", "--config", self.ini]))


class Tests0110(SetupTests):
    version = "0.11.0"

    def test_open_withdrawal_and_command_finish_after_an_upgrade(self):
        self.start_worker()
        sent = json.loads(self.output("commands --id lost -o json"))[0]
        self.assertGreater(sent["deadline_ms"], time.time() * 1000)
        self.resume()
        rig.wait_for(lambda: dict(self.rows(self.STATES)) == {
            "withdrawn": "expired", "lost": "expired", "resent": "answered"
        } and len(self.readings()) >= 6, "all is finished", interval=.05)
        self.assertCountEqual(self.readings(), range(6))

        replies = self.subscriber(self.mosquitto, topic="gw/gw1/res/late")
        for name in "withdrawn", "lost":
            self.publish(self.mosquitto, "gw/gw1/cmd/open", "", *(
                word for one in (f"user-property id {name}",
                                 "user-property source postbag-backend",
                                 "response-topic gw/gw1/res/late")
                for word in ("-D", "publish", *one.split())))
        rig.wait_for(lambda: len(replies.messages()) >= 2, "two replies")
        self.assertEqual([one.property("status") for one
                          in replies.messages()], 2 * ["expired"])


class Sqlite0110(Tests0110, Sqlite, test_setup.Case):
    suffix = "-0110"


class Postgresql0110(Tests0110, Postgresql, test_setup.Case):
    suffix = "-0110"


class Tests0120(SetupTests):
    version = "0.12.0"

    def test_waiting_commands_finish_and_a_kept_reply_prevents_a_repeat(self):
        self.start_worker()
        self.output("send gw1 open --id forgotten --key forgotten --wait")
        self.resume()
        rig.wait_for(lambda: dict(self.rows(self.STATES)) == {
            "forgotten": "answered", "result": "expired", "held": "unknown",
            "old-board": "unknown", "first": "answered", "second": "answered"
        } and len(self.readings()) >= 6, "all is finished", interval=.05)
        self.assertCountEqual(self.readings(), range(6))
        self.assertIn(("forgotten", 0),
                      self.rows("SELECT id, sends FROM postbag_command"))

    def test_held_command_expires_once_its_gateway_is_back(self):
        self.start_worker()
        self.resume("gw2", "gw2")
        rig.wait_for(lambda: ("held", "expired") in self.rows(self.STATES),
                     "the doubt is cleared", interval=.05)


class Sqlite0120(Tests0120, Sqlite, test_setup.Case):
    suffix = "-0120"


class Postgresql0120(Tests0120, Postgresql, test_setup.Case):
    suffix = "-0120"


class Tests0130(SetupTests):
    version = "0.13.0"

    def test_running_action_raises_no_warning_and_gets_its_result(self):
        self.start_worker()
        self.assertEqual([row["gateway"] for row
                          in json.loads(self.output("status -o json"))
                          if "unknown_commands" in row["problems"]], ["gw2"])
        Path(self.folder, "hardware").write_text(
            "begin 0.hold.running\nend 0.hold.running\n", "ascii")
        self.resume(consumer="")
        self.keep(rig.Process(
            self.folder, "pumps",
            [sys.executable, "-B", release.PUMPS, self.ini],
            release.CLIENT_ENV, cwd=self.folder))
        rig.wait_for(lambda: ("0.hold.running", "answered")
                     in self.rows(self.STATES), "the result", interval=.05)

    def test_cancelled_command_expires_at_its_deadline(self):
        self.start_worker()
        self.assertIn(("cancelled", "unknown"), self.rows(self.STATES))
        with contextlib.closing(self.connect()) as db, db:
            db.execute("UPDATE postbag_unsent"
                       f" SET deadline_ms = {time.time() + 2:.0f}000")
        rig.wait_for(lambda: ("cancelled", "expired")
                     in self.rows(self.STATES), "it expires", interval=.05)

    def test_messages_that_wait_for_their_key_survive_a_rollback(self):
        def keyed(seq):
            return samples.message(seq, b"%d" % seq, partitionkey="k",
                                   sequenceafter="0")

        def wait_stored(*payloads):
            rig.wait_for(lambda: [
                row[-1] for row in self.rows(MESSAGES) if row[0] == "gw/a/data"
            ] == [*payloads], "they are stored", interval=.05)

        self.create_tables()
        with contextlib.closing(open_database(self.place, False)) as db:
            scene.receive(db, keyed(1), keyed(2), error=RetryLater())
        with unittest.mock.patch.dict(self.env):
            self.roll_back()
            worker = self.start_worker()
        wait_stored(b"1")
        self.renew("postbag_postponed", "due_ms")
        wait_stored(b"1", b"2")
        worker.end()
        self.start_worker()
        self.repeat("gw/a/data", json.dumps(keyed(3).properties), b"3")
        wait_stored(b"1", b"2", b"3")


class Sqlite0130(Tests0130, Sqlite, test_setup.Case):
    suffix = "-0130"


class Postgresql0130(Tests0130, Postgresql, test_setup.Case):
    suffix = "-0130"


load_tests = released.only_in_proof(
    Postgresql040, Postgresql050, Postgresql060, Postgresql070, Postgresql080,
    Postgresql090, Postgresql0110, Postgresql0120, Postgresql0130)

if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
