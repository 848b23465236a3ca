# SPDX-License-Identifier: MIT
# ctest: Short
# In the gate, test_recent.py runs Long on paho-mqtt 2.
# ctest: Long search NAME=backend_mistakes_long
"""Tests the back end with a new user's typical mistakes, and with examples
pasted from the manual."""
import contextlib
import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from unittest import mock

import backend
import pages
import psycopg
import rig
import workers
from postbag_backend.cli.verbs import open_database
from postbag_backend.model import Error
from postbag_backend.store import schema
from test_command import PROGRAM

STORE = "--handler=app:store"
REFUSAL = "--observe needs its own database"
RULES = backend.ROOT / "port/dist/prometheus/postbag-backend.rules.yml"
ORM_REMEDY = "use --transaction"
READ_ONLY = "POSTBAG_BACKEND_READ_ONLY_ORM"
LATE_ORM = """
import app, contextlib, psycopg
def store(db, message):
    import sqlalchemy
    app.store(db, message)
@contextlib.contextmanager
def begin():
    with psycopg.connect(open("url").read()) as db, db.transaction():
        yield db, db
"""


class Case(workers.Case):
    def stderr(self, *words):
        return subprocess.run([*PROGRAM, *words, "--db", self.url], text=True,
                              capture_output=True, check=True).stderr

    def assert_refused(self, observer):
        self.assertEqual(observer.popen.wait(rig.WAIT_S), 2)
        self.assertIn(REFUSAL, observer.err())
        self.assertNotIn("Traceback", observer.err())


class Short(Case):
    def refusals(self, place):
        """Returns the errors of the subcommands that may change tables."""
        return [self.call(*words, "--db", place, code=1) for words in (
            ["run", self.mosquitto.uri()], ["recover"], ["status"],
            ["push", f"http://127.0.0.1:{self.mosquitto.port}"])]

    def test_only_init_creates_a_file(self):
        for said in self.refusals("backend.db"):
            self.assertIn(f"{Path.cwd()}/backend.db does not exist", said)
            self.assertRegex(said, "check --db.* init")
        self.assertEqual(list(Path().glob("backend.db*")), [])

    def test_only_init_creates_tables(self):
        Path("empty.db").touch()
        for place, name in (("empty.db", f"{Path.cwd()}/empty.db"),
                            (self.url + "&password=tulip", "dbname=postgres")):
            for said in self.refusals(place):
                self.assertRegex(said, f"{re.escape(name)} has no tables.*"
                                 "check --db.* init")
                self.assertNotIn("tulip", said)
        self.assertNotIn("New client", self.mosquitto.err())

    def test_run_recover_and_push_still_upgrade_the_tables(self):
        def recover():
            self.stderr("recover", "--dismiss=*")

        def push():
            self.start("push", f"http://127.0.0.1:{self.mosquitto.port}",
                       "--db", self.url, until="is active")
        self.call("init", "--db", self.url)
        for verb in recover, self.worker, push:
            with psycopg.connect(self.url) as db:
                db.execute(f"DROP TABLE {schema.NEWEST_TABLE}")
            verb()
            self.call("commands", "--db", self.url)

    def test_database_that_has_vanished_is_not_created_again(self):
        self.call("init", "--db", "./a?b%20#.db")
        with contextlib.closing(open_database("./a?b%20#.db", False)) as db:
            schema.upgrade(db)
            db.close()  # as after any error
            Path("a?b%20#.db").unlink()
            self.assertRaises(Error, schema.upgrade, db)
        self.assertFalse(Path("a?b%20#.db").exists())

    def test_close_after_the_shm_file_was_deleted_keeps_all_commits(self):
        for place, endings, count in (("a.db", ["-shm"], 2),
                                      ("b.db", ["-shm", "-wal"], 1)):
            self.call("init", "--db", place)
            with contextlib.closing(open_database(place, False)) as db:
                db.run("CREATE TABLE sale AS SELECT 1")
                for ending in endings:
                    os.remove(place + ending)
                if count == 2:
                    subprocess.run(["sqlite3", place,
                                    "INSERT INTO sale VALUES (2)"], check=True)
            with contextlib.closing(open_database(place, False)) as db:
                self.assertEqual(len(db.run("SELECT * FROM sale")), count)

    def test_observe_mode_refuses_a_database_that_a_real_worker_has_used(self):
        self.assertEqual(self.worker(STORE, "--alone").end(), 0)
        self.server.sql("UPDATE postbag_answering"
                        " SET heartbeat_ms = heartbeat_ms - 3600000")
        self.feed(*"x" * 20)
        self.assert_refused(self.worker("--observe", "--alone", until="using"))
        self.worker(STORE, "--alone")
        self.wait_count("effect", 20)
        self.assertEqual(self.count("postbag_message"), 0)

    def test_worker_in_observe_mode_stops_when_a_real_worker_starts(self):
        self.worker(STORE, "--alone").popen.kill()
        refused = self.worker("--observe", "--alone", until="using")
        self.assert_refused(refused)
        self.server.sql(re.search("`(DELETE.*)`", refused.err())[1])
        observer = self.worker("--observe", "--alone")
        self.feed("x")
        self.wait_count("postbag_message", 1)
        self.worker(STORE, "--consumer=other")
        self.feed(*"x" * 20)
        self.wait_count("effect", 20)
        self.assert_refused(observer)
        self.assertEqual(self.count("postbag_message"), 1)

    def test_ordering_example_in_the_readme_accepts_a_keyless_message(self):
        Path("example.py").write_text(
            pages.only_block("docs/backend/README.md", "### Order", "py"))
        self.worker("--handler=example:handle", "--alone")
        self.feed("x")
        self.feed("x", subtopic="res/backend")
        self.wait_count("postbag_id", 2)
        self.assertEqual(self.count("postbag_dead"), 0)

    def write_orm_handlers(self):
        """An empty module is the mock of the ORM."""
        Path("sqlalchemy.py").touch()
        Path("early.py").write_text("import sqlalchemy\nfrom app import store")
        Path("late.py").write_text(LATE_ORM)
        Path("url").write_text(self.url)

    def test_worker_refuses_an_orm_without_a_transaction(self):
        self.write_orm_handlers()
        self.call("init")
        run = "run", self.mosquitto.uri(), "--handler=early:store"
        for value in "", "no":
            with mock.patch.dict(os.environ, {READ_ONLY: value}):
                self.assertRegex(self.call(*run, code=1),
                                 f"sqlalchemy.*{ORM_REMEDY}.*{READ_ONLY}=1")
        with mock.patch.dict(os.environ, {READ_ONLY: "maybe"}):
            self.assertIn(READ_ONLY, self.call(*run, code=2))

    def test_worker_warns_once_of_an_orm_that_a_call_imports(self):
        self.write_orm_handlers()
        for done, (words, read_only, warnings) in enumerate((
                ([STORE], "", 0), (["--handler=early:store"], "1", 0),
                (["--handler=late:store"], "", 1),
                (["--handler=early:store", "--transaction=late:begin"], "", 0)
        )):
            with mock.patch.dict(os.environ, {READ_ONLY: read_only}):
                worker = self.worker(*words, "--alone")
            self.assertNotRegex(worker.err(), "ORM")
            self.feed("x", "x")
            self.wait_count("effect", 2 * done + 2)
            self.assertEqual(worker.end(), 0)
            self.assertEqual(worker.err().count(ORM_REMEDY), warnings)


class Long(Case):
    def test_retry_of_a_hung_handler_waits_ten_times_the_handler_timeout(self):
        self.worker(STORE, "--alone", "--handler-timeout=0.5")
        self.feed("sleep 600")
        self.wait_count("postbag_postponed", 1)
        self.assertGreater(self.value(
            "SELECT due_ms - contact_ms"
            " FROM postbag_postponed, postbag_gateway"), 4900)

    def test_worker_warns_of_a_consumer_name_that_may_be_mistyped(self):
        first = self.worker(STORE, "--consumer=billing")
        self.assertEqual(first.end(), 0)
        self.assertNotIn("retire", first.err())
        second = self.worker(STORE, "--consumer=biling")
        self.assertRegex(second.err(), "billing.*retire biling")
        self.assertEqual(second.end(), 0)
        self.assertNotIn("retire",
                         self.worker(STORE, "--consumer=billing").err())

    def test_dead_subcommand_names_other_consumers_with_dead_letters(self):
        self.stderr("init")
        self.assertEqual(self.stderr("dead", "list"), "")
        self.server.sql(
            "INSERT INTO postbag_consumer(name) VALUES ('idle');"
            "INSERT INTO postbag_consumer_dead(consumer, gateway, topic,"
            " attributes, payload, error, malformed)"
            " VALUES ('retired', 'a', 't', '{}', '', 'e', false)")
        hint = "--consumer retired"
        self.assertIn(hint, self.stderr("dead", "list", "--consumer=idle"))
        self.assertIn(hint, self.stderr("dead", "retry", "--all"))
        self.assertEqual(self.stderr("dead", "list", "--consumer=retired"), "")
        refusal = self.call("dead", "list", "--consumer=bb", "--db", self.url,
                            code=1)
        self.assertIn("there is no consumer bb", refusal)
        self.assertIn(hint, refusal)

    def test_alert_fires_when_a_consumer_has_no_worker(self):
        if not shutil.which("promtool"):
            self.skipTest("not installed: promtool")
        self.assertEqual(self.worker().end(), 0)
        samples = re.findall(r"(?m)^(\w\S+) (\S+)$",
                             self.call("metrics", "--db", self.url))
        Path("test.yml").write_text(json.dumps({
            "rule_files": [str(RULES)], "tests": [{
                "interval": "1m",
                "input_series": [{"series": name, "values": f"{value}+0x10"}
                                 for name, value in samples],
                "promql_expr_test": [{
                    "expr": 'count(ALERTS{alertstate="firing",consumer='
                            '"default",alertname="PostbagBackendNoWorker"})',
                    "eval_time": "6m", "exp_samples": [{"value": 1}]}]}]}))
        self.call("test", "rules", "test.yml", program=["promtool"])


if __name__ == "__main__":
    rig.main()
