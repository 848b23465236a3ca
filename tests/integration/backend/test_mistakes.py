# SPDX-License-Identifier: MIT
"""Tests the back end with a new user's typical mistakes, and with examples
pasted from the manual."""
import json
import re
import shutil
import subprocess
from pathlib import Path

import backend
import pages
import rig
import workers
from test_command import PROGRAM

STORE = "--handler=app:store"
REFUSAL = "--observe needs its own database"
RULES = backend.ROOT / "port/dist/prometheus/postbag-backend.rules.yml"
ORM_REMEDY = "use --transaction"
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
    def test_worker_warns_only_when_it_creates_the_database(self):
        first = self.worker("--alone")
        self.assertEqual(first.end(), 0)
        name = re.search("using (.*)", first.err())[1]
        self.assertIn(f"WARNING: created a new database at {name};",
                      first.err())
        self.assertNotIn("new database", self.worker("--alone").err())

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

    def test_worker_warns_once_of_an_orm_without_a_transaction(self):
        """An empty module is the mock of the ORM."""
        Path("sqlalchemy.py").touch()
        Path("early.py").write_text("import sqlalchemy\nfrom app import store")
        Path("late.py").write_text(LATE_ORM)
        Path("url").write_text(self.url)
        for done, (words, at_start, in_all) in enumerate((
                ([STORE], 0, 0), (["--handler=early:store"], 1, 1),
                (["--handler=late:store"], 0, 1),
                (["--handler=late:store", "--transaction=late:begin"], 0, 0))):
            worker = self.worker(*words, "--alone")
            self.assertEqual(worker.err().count(ORM_REMEDY), at_start)
            self.feed("x", "x")
            self.wait_count("effect", 2 * done + 2)
            self.assertEqual(worker.end(), 0)
            self.assertEqual(worker.err().count(ORM_REMEDY), in_all)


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
