# SPDX-License-Identifier: MIT
# ctest: Short
# In the gate, test_recent.py runs Long on paho-mqtt 2.
# ctest: Long search NAME=backend_settings_long
"""Tests that no option of the back end silently destroys or duplicates data,
and that the back end's output is true and readable."""
import ast
import contextlib
import fcntl
import json
import os
import pty
import resource
import signal
import struct
import subprocess
import termios
import time
from pathlib import Path

import backend
import rig
import samples
import scene
import workers
from postbag_backend.cli.verbs import open_database
from postbag_backend.mqtt.broker import CAN_DELAY_ACKS
from postbag_backend.store import schema
from test_command import PROGRAM

HANDLERS = """
import logging.config, time
def configure(settings):
    logging.config.dictConfig({"version": 1, **settings})
def ignore(db, message):
    pass
def other(db, message):
    pass
def slow(db, message):
    open("called", "w").close()
    time.sleep(25)
def late(db, message):
    configure({"root": {"handlers": []}})
    raise ValueError("after the configuration")
"""
IGNORE = "--handler=app:ignore"


class Case(workers.Case):
    """Uses SQLite, until a test calls `use` with another database."""

    def setUp(self):
        super().setUp()
        Path("app.py").write_text(HANDLERS)
        self.use("backend.db")

    def use(self, place):
        self.place = place
        self.db = self.enterContext(
            contextlib.closing(open_database(place, True)))
        schema.create(self.db)

    def sql(self, text):
        with self.db.transaction():
            return self.db.run(text)

    def wait_rows(self, source, count=1):
        rig.wait_for(lambda: len(self.sql(f"SELECT 1 FROM {source}")) == count,
                     f"{count} rows of {source}", interval=0.05)

    def run_worker(self, *words, **options):
        return self.worker("--alone", *words, url=self.place, **options)

    def result(self, *words, **options):
        return subprocess.run(
            [*PROGRAM, *words, "--db", self.place], capture_output=True,
            text=True, timeout=rig.WAIT_S, check=False, **options)

    def on_terminal(self, *words):
        """Returns what the command prints on a terminal of 80 columns."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
        process = subprocess.Popen(
            [*PROGRAM, *words], stdout=theirs, stderr=theirs,
            env={**os.environ, "COLUMNS": ""})
        os.close(theirs)
        text = b""
        with contextlib.suppress(OSError):  # at the end of the output
            while part := os.read(ours, 4096):
                text += part
        self.assertEqual(process.wait(), 0, text)
        return text.decode().replace("\r\n", "\n")


class Short(Case):
    def test_sqlite_path_with_quotes_or_control_characters_is_refused(self):
        before = set(Path().iterdir())
        for place in ('"a.db"', "'a.db'", f"{self.folder}/a.db\r", "./a\nb",
                      "\ufeffa.db", "\u201ca.db\u201d"):
            with self.subTest(place), self.assertRaisesRegex(
                    Exception, "in quotes|control character"):
                open_database(place, True)
        self.assertEqual(set(Path().iterdir()), before)
        self.call("init", "--db=./'a.db'")

    def test_dead_show_subcommand_prints_the_attributes_and_payload(self):
        scene.receive(self.db, samples.message(1, b"21.5\x1b[2J"),
                      samples.message(2, b"\xff"), error=KeyError("level"))
        text = self.call("dead", "show", "1")
        for part in "gw/a/data", "KeyError", '"id": "id1"', r"21.5\x1b[2J":
            self.assertIn(part, text)
        first, second = json.loads(
            self.call("dead", "show", "--all", "-ojson"))
        self.assertEqual(
            (first["payload"], second["payload_base64"], second["attributes"]),
            ("21.5\x1b[2J", "/w==", samples.attributes(2)))
        self.assertIn("no dead letter 3",
                      self.call("dead", "show", "1", "3", code=1))

    def test_status_fits_the_terminal_and_shows_the_age_of_a_report(self):
        scene.ordinary(self.db)
        scene.receive(self.db, samples.health(gateway="0123456789abcdef" * 2))
        self.sql("UPDATE postbag_report SET reported_ms = {now} - 610000")
        self.sql("INSERT INTO postbag_consumer(name) VALUES ('idle')")
        text = self.on_terminal("status")
        self.assertLessEqual(max(map(len, text.splitlines())), 80, text)
        for part in "0123456789abcdef" * 2, "18204", "pressure", "10min":
            self.assertIn(part, text)
        self.assertRegex(self.call("status"), r"\npump-0412 .* 10min +\S+Z\n")

    def test_each_public_class_and_function_has_a_docstring(self):
        def missing(scope):
            for node in scope.body:
                if (isinstance(node, ast.FunctionDef | ast.ClassDef)
                        and not node.name.startswith("_")):
                    if not ast.get_docstring(node):
                        yield node.name
                    if isinstance(node, ast.ClassDef):
                        yield from missing(node)

        self.assertEqual(
            [f"{path.name}: {name}" for path in backend.PACKAGE.rglob("*.py")
             for name in missing(ast.parse(path.read_text("utf-8")))], [])


class Long(Case):
    def test_worker_logs_a_short_retention_time_and_its_first_purge(self):
        for place in "backend.db", self.url:
            self.use(place)
            scene.receive(self.db, samples.message(1))
            self.sql("INSERT INTO postbag_message(received_ms, gateway, topic,"
                     " source, unprotected, attributes, payload) SELECT 0,"
                     " name, '', '', true, '1', '' FROM postbag_gateway")
            self.sql("UPDATE postbag_gateway SET day = 9")
            scene.receive(self.db, *map(samples.message, range(2, 600)))
            worker = self.run_worker("--keep-messages=6m", "--keep-days=1",
                                     "--keep-commands=2h")
            for text in ("WARNING: --keep-messages is only 6 minutes",
                         "WARNING: --keep-commands is only 2 hours",
                         "purge has deleted 1 rows of postbag_message",
                         "purge of ids has begun with 1 "):
                worker.wait_err(text)
            self.assertEqual(worker.end(), 0)
        self.assertNotIn("is only",
                         self.run_worker("--keep-messages=1d").err())

    def test_consumer_rename_that_would_reapply_messages_is_refused(self):
        for place in "backend.db", self.url:
            self.use(place)
            worker = self.run_worker(IGNORE)
            self.feed("x")
            self.wait_rows("postbag_id")
            self.assertEqual(worker.end(), 0)
            rename = "run", self.mosquitto.uri(), IGNORE, "--consumer=levels"
            for _ in range(2):  # before and after "default" is retired
                refusal = self.result(*rename)
                self.assertEqual(refusal.returncode, 1)
                self.assertIn("keep --consumer default", refusal.stderr)
                self.result("retire", "default")

            # A different handler may start under a new consumer name. Renaming
            # the first handler's consumer must be refused even then.
            audit = self.run_worker("--handler=app:other", "--consumer=audit")
            self.assertIn("keep --consumer default",
                          self.result(*rename).stderr)
            self.assertEqual(audit.end(), 0)
            self.assertEqual(self.result("retire", "audit").returncode, 0)

            # Simulate a database of release 0.5.0, which does not record the
            # handler of each consumer.
            self.sql("DELETE FROM postbag_setup")
            self.sql("INSERT INTO postbag_consumer VALUES ('default', 0)")
            self.assertIn("keep --consumer default",
                          self.result(*rename).stderr)
            self.sql("INSERT INTO postbag_consumer"
                     " VALUES ('levels', {now} + 1)")
            self.assertIn("keep --consumer default",
                          self.result("retire", "default").stderr)
            self.assertEqual(self.result("retire", "levels").returncode, 0)

    def test_stop_during_a_long_handler_is_not_recorded_as_a_crash(self):
        worker = self.run_worker("--handler=app:slow")
        self.feed("x")
        rig.wait_for(Path("called").exists, "the handler runs")
        self.assertEqual(worker.end(), 0)
        for table in "worker", "attempt", "postponed", "dead", "id":
            self.assertEqual(self.sql(f"SELECT 1 FROM postbag_{table}"), [])

    def test_old_topic_filter_is_removed_even_if_it_overlaps_the_new_one(self):
        self.assertEqual(self.run_worker().end(), 0)
        self.run_worker("--topics=gw/eu/{gateway}/#")
        for gateway in "ab":
            self.publish(self.mosquitto, f"gw/eu/{gateway}/data", "x")
        rig.wait_for(lambda: self.sql(
            "SELECT 1 FROM postbag_message WHERE gateway = 'b'"), "the last")
        self.assertEqual(
            self.sql("SELECT 1 FROM postbag_message WHERE gateway = 'a'"),
            [(1,)])

    def test_files_that_are_too_large_are_refused_without_being_read(self):
        def limit():
            resource.setrlimit(resource.RLIMIT_DATA, (200 << 20, 200 << 20))

        self.result("init")
        with open("huge", "wb") as file:
            file.truncate(2**28)
        login = "run", "mqtts://127.0.0.1:1", "--username=u"
        for path in "huge", "/dev/zero":
            for cause, *words in (
                    ("MQTT cannot carry", "send", "a", "n", "-f"),
                    ("65535 bytes", *login, "--password-file"),
                    ("PEM file of at most", *login, "--ca-file"),
                    ("PEM file of at most", *login, "--cert-file")):
                done = self.result(*words, path, preexec_fn=limit)
                self.assertEqual(done.returncode, 1)
                self.assertIn(cause, done.stderr)
        self.assertEqual(self.sql("SELECT 1 FROM postbag_command"), [])
        for size in 65536, 65537:
            done = self.result("send", "a", "n", "-f-", input="x" * size)
            self.assertEqual((done.returncode, "max_payload" in done.stderr),
                             (0, size > 65536))
        self.assertIn("max_payload", self.result(
            "send", "a", "n", "--structured", "-f-",
            input="\1" * 20000).stderr)

    def test_changing_the_topics_option_causes_no_dead_letters(self):
        for place in "backend.db", self.url:
            self.use(place)
            self.assertEqual(self.run_worker().end(), 0)
            self.feed("queued under the old filter")
            before = self.mosquitto.err().count("\tgw/+/#\n")
            worker = self.run_worker("--topics=new/{gateway}/#")
            self.publish(self.mosquitto, "new/a/data", "x")
            self.wait_rows("postbag_message")
            self.assertEqual(self.sql("SELECT 1 FROM postbag_dead"), [])
            self.mosquitto.wait_err("\tgw/+/#\n", before + 1)  # UNSUBSCRIBE
            self.feed("no longer delivered")
            self.publish(self.mosquitto, "new/a/data", "x")
            self.wait_rows("postbag_message", 2)
            (name,), = self.sql("SELECT name FROM postbag_name")
            self.assertEqual(len([
                line for line in self.mosquitto.err().splitlines()
                if f"PUBLISH to {name}" in line and "'gw/" in line]), 1)
            self.assertEqual(worker.end(), 0)
            self.assertEqual(worker.err().count("outside --topics"), 1)

    def test_log_survives_when_the_application_configures_logging(self):
        """Django passes its setting LOGGING to dictConfig."""
        console = {"handlers": {"h": {"class": "logging.StreamHandler"}},
                   "root": {"handlers": ["h"], "level": "ERROR"}}
        for number, settings in enumerate(({}, console)):
            Path(f"app{number}.py").write_text(
                f"from app import *\nconfigure({settings})")
            worker = self.run_worker(f"--handler=app{number}:late")
            self.feed("x")
            worker.wait_err("WARNING: dead letter on 'gw/a/data/level'")
            self.assertEqual(worker.end(), 0)
            self.assertEqual(worker.err().count("subscribed to"), 1)
        self.assertEqual("WARNING: paho-mqtt 1.6" in worker.err(),
                         not CAN_DELAY_ACKS)

    def test_reason_of_a_disconnect_is_logged_instead_of_a_guess(self):
        mock = self.fake_broker("discafter=1:0x97", "words=over%20quota")
        worker = self.run_worker(uri=mock.uri())
        mock.tell("publish gw/a/data x")
        for count in 1, 2:
            worker.wait_err("subscribed", count)
            self.call("send", "a", f"n{count}")
        worker.wait_err("subscribed", 3)
        self.assertIn("Quota exceeded (over quota)", worker.err())
        self.assertNotIn("another worker", worker.err())

    def test_status_shows_that_the_broker_refuses_receipts(self):
        def shows(expected):
            self.send(samples.question([1, 1]))
            time.sleep(0.3)  # a gateway also waits between receipt requests
            return expected == ("gw/a/receipts/answer"
                                in self.result("status").stderr)

        for place, mode in ("backend.db", ["--alone"]), (self.url, []):
            self.use(place)
            acl = ("topic readwrite $share/#\ntopic read gw/#\n"
                   "topic write gw/+/receipts/ask\n")
            Path("acl").write_text(acl)
            self.mosquitto = self.broker(lines=["acl_file acl"])
            worker = self.worker(*mode, url=place)
            rig.wait_for(lambda: shows(True), "the refusal is shown")
            Path("acl").write_text(acl + "topic write gw/#\n")
            self.mosquitto.signal(signal.SIGHUP)
            rig.wait_for(lambda: shows(False), "the refusal has ended")
            self.assertEqual(worker.end(), 0)

    def test_reply_is_printed_with_a_final_newline_only_on_a_terminal(self):
        send = "send", "a", "n", "--id=1"
        self.call(*send)
        self.sql("UPDATE postbag_command SET state = 'answered',"
                 " reply = CAST('hi' AS blob)")
        self.assertTrue(self.on_terminal(*send, "--wait").endswith("\nhi\n"))
        self.assertEqual(self.call(*send, "--wait"), "hi")


if __name__ == "__main__":
    rig.main()
