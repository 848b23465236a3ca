# SPDX-License-Identifier: MIT
"""No part of a password in a URL reaches a log or an error.

A piece of a password can become a host's name. So the property tests connect
to nothing: a mock takes the place of psycopg.connect, and quotes its options.
"""
import contextlib
import io
import os
import random
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path
from unittest import mock
from urllib.parse import quote

import backend
import psycopg
import rig
import workers
from postbag_backend.cli import arguments, main
from postbag_backend.cli.verbs import open_database
from postbag_backend.model import Error

DELIMITERS = [*"@@@///::??&&==#,,%[] \t\n'\"\\;+\uff0f\udcff", "://", "%40",
              "%ff", "?user=", "?host=", "&host=", "&port=", "&dbname=",
              "&sslmode=", "?password=", "&connect_timeout="]
WORDS = "tulip", "wren", "4711", "60999", "Zq9x"
DATABASES = ("postgresql://app:{}@127.0.0.1/app",
             "postgres://app@corp:{}@127.0.0.1:5432/app?sslmode=require",
             "postgresql://:{}@[::1],127.0.0.1",
             "postgresql://127.0.0.1:5432/app?user=app&password={}",
             "postgresql://127.0.0.1:5432?password={}&user=app",
             "postgresql:///app?sslpassword={}",
             "postgresql://127.0.0.1/app&password={}")
BROKERS = ("mqtt://app:{}@127.0.0.1", "wss://127.0.0.1/mqtt?password={}",
           "mqtt://127.0.0.1,mqtt://app:{}@127.0.0.1:1", "app:{}@127.0.0.1")
TARGETS = ("https://app:{}@127.0.0.1/events", "http://app:{}@127.0.0.1:1",
           "https://127.0.0.1:1/events?password={}")
MISPLACED = ("status {}", "--db {} status", "run mqtt://127.0.0.1 --k={}",
             "run mqtt://127.0.0.1 --listen {}", "dead {}", "commands {}",
             "run mqtt://127.0.0.1 --ca-file {}", "messages a --limit {}",
             "push http://127.0.0.1 --timeout {}", "retire {}", "{}")


def mock_connect(**options):
    for secret in "password", "sslpassword":
        options.pop(secret, None)
    raise psycopg.OperationalError(" ".join(map(str, options.values())))


def mock_work(worker):
    raise Error(" ".join(each.name for each in worker.endpoints))


def mock_push(_db, client, _batch):
    raise Error(client.name)


class Properties(rig.Case):
    def setUp(self):
        super().setUp()
        self.enterContext(contextlib.chdir(self.folder))
        for name, stand_in in (
                ("psycopg.connect", mock_connect),
                ("postbag_backend.worker.loop.Worker.run", mock_work),
                ("postbag_backend.push.pusher.Pusher", mock_push)):
            self.enterContext(mock.patch(name, stand_in))
        # Nothing connects, so the hundreds of calls need not load the system's
        # CAs. Nor need argparse search for translations.
        self.enterContext(mock.patch.dict(os.environ, SSL_CERT_FILE=os.devnull,
                                          LANGUAGE="C"))
        self.random = random.Random(rig.SEED)

    def passwords(self, count):
        for _ in range(count):
            yield "".join(
                self.random.choice(self.random.choice((WORDS, DELIMITERS)))
                for _ in range(self.random.randint(2, 7)))

    def assert_hidden(self, text, given):
        self.assertEqual([word for word in WORDS if word in text], [],
                         f"{given!r} gave {text!r}")

    def output(self, *words, **variables):
        """Includes the whole chain of each error, as a traceback shows it."""
        said = io.StringIO()

        def log_error(*_):
            said.write(traceback.format_exc())
        # A missing database would be refused before the other options.
        with (tempfile.NamedTemporaryFile() as db,
              mock.patch.object(sys, "argv", ["postbag-backend", *words]),
              mock.patch.dict(os.environ, variables,
                              POSTBAG_BACKEND_DB=db.name),
              mock.patch("postbag_backend.cli.verbs.log",
                         mock.Mock(error=log_error)),
              contextlib.redirect_stderr(said),
              contextlib.suppress(SystemExit)):
            main()
        self.assertTrue(said.getvalue(), words)
        self.assert_hidden(said.getvalue(), (words, variables))
        return said.getvalue()

    def test_database(self):
        for password in self.passwords(3000):
            for url in (each.format(password) for each in DATABASES):
                said = ""
                try:
                    db = open_database(url, False)
                    said = db.name
                    db.peek("SELECT 1")
                except Error as error:
                    said += f"{error} {error.__cause__}"
                self.assert_hidden(said, url)

    def test_escaped_password_arrives_whole(self):
        for password in self.passwords(500):
            password = password.replace("\udcff", "")
            url = DATABASES[0].format(quote(password, safe=""))
            db = open_database(url, False)
            self.assertEqual(db.name, "PostgreSQL host=127.0.0.1 dbname=app")
            with (mock.patch("psycopg.connect", side_effect=mock_connect)
                  as connect, self.assertRaises(Error)):
                db.peek("SELECT 1")
            self.assertEqual(connect.call_args.kwargs.get("password", ""),
                             password)

    def test_brokers(self):
        for password in self.passwords(60):
            for url in BROKERS:
                self.output("run", url.format(password))

    def test_push_targets(self):
        for password in "4711/wren", "4711?wren", "4711/?user=wren", *list(
                self.passwords(100)):
            for url in TARGETS:
                self.output("push", url.format(password))

    def test_proxy(self):
        for password in "tulip/wren", "4711#wren", "[tulip]", "wren\uff0f":
            self.assertIn("%2F", self.output(
                "run", "mqtt://127.0.0.1",
                mqtt_proxy=f"http://app:{password}@127.0.0.1:1"))

    def test_url_in_the_wrong_place(self):
        for password in self.passwords(10):
            url = self.random.choice(DATABASES).format(password)
            for line in MISPLACED:
                self.output(*(word.format(url) for word in line.split()))
            for name in "BROKER", "LISTEN", "ALONE", "KEEP_DAYS", "HANDLER":
                self.output("run", **{"POSTBAG_BACKEND_BROKER": "mqtt://h",
                                      f"POSTBAG_BACKEND_{name}": url})

    def test_url_that_the_shell_has_split(self):
        self.output("status", "--db", "postgresql://app:tulip")
        self.output("status", "--db", "postgresql://app:tulip", "4711",
                    "wren@127.0.0.1/app")

    def test_other_mistakes_are_still_quoted(self):
        database = "--db", DATABASES[0].format("tulip")
        self.assertIn("--limt", self.output("status", *database, "--limt"))
        self.assertIn("'many'", self.output("status", "--limit=many"))

    def test_payload_may_be_such_a_url(self):
        url = TARGETS[0].format("tulip")
        with mock.patch.object(sys, "argv", ["", "send", "a", "b", "-m", url]):
            self.assertEqual(arguments.parse().message, url)


class Program(workers.Case):
    def test_each_kind_of_verb_says_how_to_escape(self):
        # The user's name is an address, in case it is taken for the host.
        url = "postgresql://127.0.0.1:tulip/wren@127.0.0.1/app"
        for words in (["run", self.mosquitto.uri()], ["status"], ["init"],
                      ["send", "a", "b"], ["push", "http://127.0.0.1:1"]):
            said = self.call(*words, "--db", url, code=1)
            self.assertIn("/ as %2F", said)
            self.assertNotRegex(said, "tulip|wren")

    def test_unambiguous_urls_keep_working(self):
        self.server.sql('CREATE ROLE "app@corp" LOGIN SUPERUSER')
        host = quote(str(self.server.log.parent), safe="")
        for url in (f"app%40corp:a?b#c,d:e@{host}/postgres",
                    f"{host}:5432/postgres?user=app@corp&password=a@b/c",
                    f"app:a@{host}:5432,{host}/postgres?application_name=a@b",
                    f"/postgres?password=a&host={host}&user=app"):
            self.call("init", "--db", f"postgresql://{url}")

    def test_failed_login_still_names_its_cause(self):
        said = self.call("status", "--db", self.url + "&user=nobody&password="
                         "tulip&sslmode=disable", code=1)
        self.assertIn('role "nobody" does not exist', said)

    def test_log_omits_the_query_of_a_broker(self):
        place = f"ws://127.0.0.1:{rig.free_port()}"
        worker = self.worker(uri=f"{place}/mqtt?token=tulip", until=place)
        self.assertNotIn("tulip", worker.err())

    def test_server_scripts_list_brokers_without_secrets(self):
        for name, brokers in (
                ("a", "mqtts://app:tulip,wren@one"),
                ("b", "wss://two/m?password=a,b, mqtts://three")):
            Path(name).write_text(f"POSTBAG_BACKEND_BROKER={brokers}\n")
        self.assertEqual(subprocess.check_output(
            ["sh", "-c", '. "$0"; broker_urls a b',
             backend.ROOT / "port/dist/server/postbag-server.sh"], text=True),
            "wss://two/m\nmqtts://three\n")


if __name__ == "__main__":
    rig.main()
