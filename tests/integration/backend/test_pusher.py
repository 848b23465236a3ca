# SPDX-License-Identifier: MIT
# ctest: Sqlite prove NAME=backend_pusher_sqlite
# ctest: Postgresql prove NAME=backend_pusher_postgresql
"""Tests the process `postbag-backend push`, beside real workers."""
import contextlib
import http.client
import json
import os
import re
import sqlite3
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path
from unittest import mock

import backend
import events
import git_history
import psycopg
import rig
import samples
import scene
import workers
from receiver import Receiver
from test_command import PROGRAM

MIB = 1024 * 1024
INSERT = ("INSERT INTO postbag_message(gateway, topic, source, unprotected,"
          " attributes, payload) VALUES ({0}, 'gw/a/t', '', true, {0}, {0})")
READ_EVENTS = """
const { HTTP } = require("cloudevents");
const requests = JSON.parse(require("fs").readFileSync(0));
console.log(JSON.stringify(requests.flatMap(HTTP.toEvent).map((event) => {
  event.validate();
  return [event.id, ArrayBuffer.isView(event.data)
    ? { data_base64: Buffer.from(event.data).toString("base64") }
    : { data: event.data }];
})));
"""


class Case(workers.Case):
    def setUp(self):
        super().setUp()
        self.receiver = self.enterContext(Receiver())

    def pusher(self, *words, until="is active", url=None):
        return self.start("push", self.receiver.url + "/secret?secret", "--db",
                          url or self.url, *words, until=until)

    def command(self, *words, code=0):
        done = subprocess.run([*PROGRAM, *words, "--db", self.url], text=True,
                              capture_output=True, timeout=rig.WAIT_S)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def wait_data(self, *data):
        rig.wait_for(lambda: len(self.receiver.accepted) >= len(data),
                     "the events arrive")
        self.assertEqual(self.receiver.data(), list(data))

    def old(self, *words, until):
        """Starts a process of the last release, from the git history."""
        git_history.extract(git_history.LAST, "old", "port/backend")
        process = self.keep(rig.Process(self.folder, f"old-{words[0]}",
                                        [*PROGRAM, *words], cwd="old"))
        process.wait_err(until)
        return process

    def old_worker(self, url):
        return self.old("run", self.mosquitto.uri(), "--db", url,
                        until="subscribed")

    def refuse(self, status):
        self.receiver.answer = lambda request: (
            status if b'"bad' in request.body else 200)

    def wait_status(self, text):
        rig.wait_for(lambda: text in self.command("status"), text)


class Both:
    """Tests that run on both SQLite and PostgreSQL."""

    def test_stalled_queue_is_reported_and_survives_deletion_of_messages(self):
        self.worker()
        self.feed("0")
        self.wait_count("postbag_message", 1)
        self.receiver.answer = lambda _: 401
        Path("headers").write_text("Authorization: secret\n")
        pusher = self.pusher("--headers-file=headers")
        self.feed("1", "2")
        self.wait_count("postbag_message", 3)
        self.sql(re.search("NOT pushed.*`(.*)`", pusher.err())[1])
        self.sql("DELETE FROM postbag_message")
        rig.wait_for(lambda: "HTTP 401" in self.command("status"), "a stall")
        with scene.served(self.url) as port, urllib.request.build_opener(
                urllib.request.ProxyHandler({})).open(
                f"http://127.0.0.1:{port}/") as answer:
            page = answer.read().decode()
        self.assertRegex(page, r'"Waiting">3<.*"Oldest">\d+ s<.*HTTP 401')
        self.assertEqual(pusher.end(), 0)
        status = self.command("status")
        self.assertRegex(status, r"push: 3 waiting, the oldest for \d+ s\n"
                         ".*no pusher is running")
        self.assertRegex(self.command("metrics"),
                         r"(?s)push_waiting 3\n.*push_up 0\n")
        self.assertNotIn("secret", pusher.err() + page + status)
        self.receiver.answer = lambda _: 200
        self.assertNotIn("first start", self.pusher().err())
        self.wait_data(1, 2, 0)

    def test_dead_retry_subcommand_pushes_a_refused_message_again(self):
        self.refuse(422)
        pusher = self.pusher("--batch=10")
        self.store((b"1", {}), (b"bad", {}), (b"2", {}))
        pusher.wait_err("dead letter")
        self.assertIn("HTTP 422", self.command("dead", "list",
                                               "--consumer=push"))
        self.assertNotIn("secret", self.command(
            "dead", "show", "--all", "--consumer=push"))
        refused, = json.loads(self.receiver.requests[-1][2])
        self.receiver.answer = lambda _: 200
        self.command("dead", "retry", "--all", "--consumer=push")
        self.wait_data(1, 2, "bad")
        self.assertEqual(self.receiver.accepted[-1], refused)
        self.assertEqual(self.count("postbag_message"), 3)

    def test_standby_takes_over_after_a_kill_and_after_a_stop(self):
        url = self.pooler() if self.url.startswith("postgres") else None
        first, release = self.pusher(url=url), threading.Event()
        self.addCleanup(release.set)
        second = self.pusher(url=url, until="standing by")
        self.receiver.answer = lambda _: release.wait() and None
        self.store((b"1", {}), (b"2", {}))
        rig.wait_for(lambda: self.receiver.requests, "a request")
        self.assertIn("stop it first", self.command("retire", "push", code=1))
        self.assertEqual(len(self.receiver.requests), 1)
        first.kill()
        self.receiver.answer = lambda _: 200
        self.wait_data(1, 2)
        third = self.pusher(url=url, until="standing by")
        self.assertEqual(second.end(), 0)
        third.wait_err("is active", seconds=7)

    def test_released_worker_runs_while_push_is_on_and_once_it_is_off(self):
        pusher = self.pusher()
        worker = self.old_worker(self.url)
        self.feed("1")
        self.wait_data(1)
        self.assertEqual(pusher.end(), 0)
        self.feed("2")
        self.wait_count("postbag_message", 2)
        self.assertIn("1 messages still wait", self.command("retire", "push"))
        self.feed("3")
        self.wait_count("postbag_message", 3)
        self.assertEqual(self.count("postbag_push"), 1)
        self.assertNotIn("push", self.command("status"))
        with contextlib.chdir("old"):
            self.assertIn("yes", self.call("status", "--db", self.url))
        self.assertNotIn("trying again", worker.err())

    def test_refused_gateway_is_named_and_does_not_hold_up_another(self):
        self.refuse(503)
        pusher = self.pusher("--batch=500")
        self.store(*((b"bad%d" % each, {}) for each in range(3000)),
                   gateway="it's\x1b")
        for count in range(1, 4):
            self.store((b"%d" % count, {}))
            self.wait_data(*range(1, count + 1))
        named = """gateway "it's\\x1b" (HTTP 503"""
        self.wait_status(named)
        pusher.wait_err(named)
        self.assertNotIn("stalled", self.command("status"))
        self.receiver.answer = lambda _: 200
        self.wait_data(1, 2, 3, *(f"bad{each}" for each in range(3000)))
        rig.wait_for(lambda: "refuses" not in self.command("status"),
                     "the warning ends")

    def test_released_processes_run_beside_these_and_take_over(self):
        self.refuse(500)
        pusher, worker = self.pusher(), self.old_worker(self.url)
        self.old("push", self.receiver.url, "--db", self.url,
                 until="standing by")
        self.store((b"bad1", {}), (b"bad2", {}), gateway="b")
        self.feed("1")
        self.wait_data(1)
        self.wait_status("gateway 'b'")
        with contextlib.chdir("old"):
            self.assertIn("push: 2 waiting", self.command("status"))
        self.assertEqual((pusher.end(), worker.end()), (0, 0))
        self.receiver.answer = lambda _: 200
        self.wait_data(1, "bad1", "bad2")
        self.worker()
        self.feed("2")
        self.wait_data(1, "bad1", "bad2", 2)
        self.assertNotIn("refuses", self.command("status"))

    def test_advice_for_a_handler_works_and_stores_each_message_once(self):
        """The first message comes again, as if it had got no receipt."""
        Path("app.py").write_text("def ignore(db, message): pass")
        storing = self.worker()
        self.feed("1")
        self.wait_count("postbag_message", 1)
        self.assertEqual(storing.end(), 0)
        handling = self.worker("--handler=app:ignore")
        self.pusher()
        advice = re.search("NOT pushed.*`(--consumer .*)`",
                           self.command("status"))[1]
        self.worker(*advice.split())
        self.assertNotIn("NOT pushed", self.command("status"))
        self.seq = 0
        self.feed("1", "2")
        self.wait_data(2)
        self.wait_count("postbag_id", 4)
        self.assertEqual(handling.end(), 0)
        for name in "default", "third":
            self.assertRegex(self.command(
                "run", self.mosquitto.uri(), "--consumer", name, code=1),
                "consumer store already stores")
        self.assertEqual(self.count("postbag_message"), 2)
        self.assertEqual(self.count("postbag_consumer"), 2)

    def test_no_second_consumer_stores_beside_the_default_one(self):
        self.command("init")
        for start in (lambda: self.old_worker(self.url)), self.worker:
            worker = start()
            self.assertIn("consumer default", self.command(
                "run", self.mosquitto.uri(), "--consumer=store", code=1))
            self.assertEqual(worker.end(), 0)

    def test_missing_trigger_is_reported_and_a_restart_restores_it(self):
        pusher = self.pusher()
        self.sql("ALTER TABLE postbag_message RENAME TO earlier")
        self.sql("CREATE TABLE postbag_message AS SELECT * FROM earlier")
        self.sql("ALTER TABLE postbag_message DROP COLUMN received_ms")
        self.sql("ALTER TABLE postbag_message ADD received_ms int DEFAULT 1")
        self.assertIn("lacks the trigger", self.command("status"))
        pusher.wait_err("lacks the trigger")
        self.assertEqual(pusher.end(), 0)
        self.pusher()
        self.store((b"1", {}))
        self.wait_data(1)
        self.assertNotIn("trigger", self.command("status"))

    def test_message_beyond_a_limit_is_a_dead_letter_with_its_payload(self):
        self.pusher("--batch=10")
        largest = {f"h{each}": "x" * 65535 for each in range(64)}
        self.store((bytes(16 * MIB + 1), {}),
                   (b"1", dict.fromkeys(range(100_001), "")),
                   (b"22", {"a": "x" * 32 * MIB}), (b"x" * 16 * MIB, largest))
        self.wait_count("postbag_consumer_dead", 3)
        self.wait_data("x" * 16 * MIB)
        for size, cause in ((16 * MIB + 1, "payload"), (1, "100,000"),
                            (2, "attributes exceed")):
            self.assertIn(cause, self.value(
                "SELECT error FROM postbag_consumer_dead"
                f" WHERE length(payload) = {size}"))

    def store(self, *messages, gateway="a"):
        with contextlib.closing(self.connect()) as db:
            for payload, attributes in messages:
                db.execute(INSERT.format(self.MARK),
                           (gateway, json.dumps(attributes), payload))
            db.commit()

    def sql(self, text):
        with contextlib.closing(self.connect()) as db:
            db.execute(text)
            db.commit()

    def value(self, sql):
        with contextlib.closing(self.connect()) as db:
            return db.execute(sql).fetchone()[0]


class Sqlite(Both, Case):
    MARK = "?"

    def setUp(self):
        super().setUp()
        self.url = os.path.abspath("backend.db")

    def connect(self):
        return sqlite3.connect(self.url)

    def test_https_needs_a_trusted_certificate_and_uses_no_proxy(self):
        self.call("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj",
                  "/CN=a", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout",
                  "key", "-out", "pem", program=["openssl"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("pem", "key")
        proxy = self.receiver
        self.enterContext(mock.patch.dict(os.environ, https_proxy=proxy.url))
        self.receiver = self.enterContext(Receiver(context))
        pusher = self.pusher()
        self.store((b"1", {}))
        pusher.wait_err("certificate is not trusted")
        self.assertEqual((pusher.end(), self.receiver.requests), (0, []))
        self.pusher("--ca-file=pem")
        self.wait_data(1)
        self.assertEqual(proxy.connections, 0)

    def test_header_on_the_command_line_is_refused_and_not_printed(self):
        text = self.call("push", self.receiver.url, "-H", "A: secret", code=2)
        self.assertIn("--headers-file", text)
        self.assertNotIn("secret", text)

    def test_sigterm_lets_the_request_finish_so_nothing_is_repeated(self):
        pusher = self.pusher()
        self.receiver.answer = lambda _: (
            pusher.popen.terminate() or time.sleep(0.5) or 200)
        self.store((b"1", {}), (b"2", {}))
        self.assertEqual(pusher.popen.wait(rig.WAIT_S), 0)
        self.receiver.answer = lambda _: 200
        self.pusher()
        self.wait_data(1, 2)

    def test_worker_pusher_and_status_warn_that_a_handler_stores_nothing(self):
        pusher, warning = self.pusher(), "--handler stores nothing"
        worker = self.worker("--handler=app:store")
        self.assertIn(warning, worker.err())
        self.assertIn(warning, self.command("status"))
        pusher.wait_err(warning)
        self.assertEqual(worker.end(), 0)
        self.worker()
        self.worker("--handler=app:store", "--consumer=other")
        self.assertNotIn(warning, self.command("status"))
        self.assertIn("another --consumer", self.command(
            "run", self.mosquitto.uri(), "--handler=app:store",
            "--consumer=push", code=1))

    def test_example_endpoint_applies_an_event_once_and_needs_its_token(self):
        port = rig.free_port()
        self.keep(rig.Process(self.folder, "endpoint", [
            sys.executable,
            backend.ROOT / "boards/host/examples/backend/endpoint.py",
            str(port), "backend.db"], {"PUSH_TOKEN": "t"}))
        rig.wait_for(lambda: rig.listens(port), "it listens")

        def post(token, *values):
            with contextlib.closing(
                    http.client.HTTPConnection("127.0.0.1", port)) as link:
                link.request("POST", "/", json.dumps([
                    {"gateway": "a'", "source": "s", "id": str(number),
                     "topic": "gw/a/data/temperature", "receivedtime": "r",
                     "time": "t", "data": {"celsius": value}}
                    for number, value in enumerate(values)]),
                    {"Authorization": f"Bearer {token}"})
                return link.getresponse().status
        self.assertEqual(
            [post("ü", 9), post("t", 8, "bad"), post("t", 1), post("t", 1, 2)],
            [401, 422, 204, 204])
        self.assertEqual(self.rows(2, "SELECT * FROM reading"),
                         [("a'", "t", "r", 1), ("a'", "t", "r", 2)])

    def test_javascript_sdk_accepts_single_events_and_arrays(self):
        sys.path.append(str(backend.ROOT / "tests/integration"))
        import test_cloudevents
        try:
            test_cloudevents.get_sdk()
        except SystemExit:
            self.skipTest("not installed: the CloudEvents SDK")
        messages = [(payload, events.typed(declared))
                    for payload, declared, *_ in events.PAYLOADS]
        messages += [(b"1", given) for given, _ in events.ATTRIBUTES]
        data = [each[-1] for each in events.PAYLOADS]
        data += [{"data": 1}] * len(events.ATTRIBUTES)
        for count, batch in enumerate((1, 100), 1):
            pusher = self.pusher(f"--batch={batch}")
            self.store(*messages)
            rig.wait_for(lambda: len(self.receiver.accepted)
                         == count * len(messages), "the events arrive")
            self.assertEqual(pusher.end(), 0)
        self.assertEqual(len(self.receiver.requests), len(messages) + 1)
        read = subprocess.check_output(
            ["node", "-e", READ_EVENTS], cwd=test_cloudevents.FOLDER,
            text=True, input=json.dumps([
                {"headers": dict(headers), "body": body.decode()}
                for _, headers, body in self.receiver.requests]))
        self.assertEqual(json.loads(read), [
            [event["id"], expected] for event, expected
            in zip(self.receiver.accepted, 2 * data)])


class Postgresql(Both, Case):
    MARK = "%s"

    def connect(self):
        return psycopg.connect(self.url)

    def limited_url(self):
        """Returns the database URL for a new role that has no rights on the
        three tables that were added for `push`."""
        self.sql("DROP ROLE IF EXISTS limited; CREATE ROLE limited LOGIN;"
                 "GRANT USAGE ON SCHEMA public TO limited;"
                 "GRANT ALL ON ALL TABLES IN SCHEMA public TO limited;"
                 "REVOKE ALL ON postbag_push, postbag_pusher, postbag_handler"
                 " FROM limited")
        return self.url.replace("user=app", "user=limited")

    def test_row_that_commits_after_a_later_one_is_pushed(self):
        self.pusher("--batch=10")
        with self.connect() as slow:
            slow.execute(INSERT.format("%s"), ("a", "{}", b"1"))
            self.store((b"2", {}))
            self.wait_data(2)
        self.wait_data(2, 1)

    def test_disabled_trigger_is_reported(self):
        self.pusher()
        self.sql("ALTER TABLE postbag_message DISABLE TRIGGER USER")
        self.assertIn("lacks the trigger", self.command("status"))

    def test_database_crash_during_an_http_request_repeats_nothing(self):
        self.pusher()
        self.worker("--alone")
        states = []

        def answer(_):
            self.receiver.answer = lambda _: 200
            states.append(self.count(
                "pg_stat_activity WHERE query LIKE '%FROM postbag_push %'"
                " AND xact_start IS NOT NULL AND pid <> pg_backend_pid()"))
            self.server.stop()
            return 200
        self.receiver.answer = answer
        self.send(samples.message(1, b"1"))
        self.wait_data(1)
        self.server.start()
        self.send(samples.message(1, b"1"), samples.message(2, b"2"))
        self.wait_data(1, 2)
        self.assertEqual(states, [0])

    def test_only_the_first_pusher_start_needs_the_owner_of_the_tables(self):
        self.command("init")
        url = self.limited_url()
        self.sql("GRANT ALL ON ALL TABLES IN SCHEMA public TO limited")
        self.assertIn("as the owner", self.call(
            "push", self.receiver.url, "--db", url, code=1))
        self.assertEqual(self.pusher().end(), 0)
        self.pusher(url=url)
        self.store((b"1", {}))
        self.wait_data(1)


if __name__ == "__main__":
    rig.main()
