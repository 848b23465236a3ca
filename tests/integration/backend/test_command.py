# SPDX-License-Identifier: MIT
# ctest: Short
# ctest: Short NAME=backend_command_paho2 VIA=with_paho2.py
# In the gate, test_recent.py runs Long on paho-mqtt 2.
# ctest: Long search NAME=backend_command_long
"""Tests the program postbag-backend, with mosquitto and real gateways."""
import argparse
import contextlib
import http.client
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

import backend
import bytecode
import rig
from postbag_backend.cli.verbs import open_database
from postbag_backend.model import Error
from postbag_backend.store import schema

PROGRAM = (sys.executable, "-m", "postbag_backend")
GATEWAY = """\
[postbag]
db = {name}.db
run_dir = .
source = /gateways/{name}
health_topic = gw/{name}/health
reply_topics = gw/{name}/res/#
reply_dead = 1
reconnect_base_ms = 100
{options}
[mqtt]
uri = {uri}
client_id = {name}
{mqtt}
[consumer echo]
filter = gw/{name}/cmd/echo
identity = id
exec = cat
[consumer refuse]
filter = gw/{name}/cmd/refuse
exec = sh -c "exit 65"
[consumer dose]
filter = gw/{name}/cmd/dose
exec = sh -c "echo 0.1 to 100 litres; exit 65"
"""
HANDLER = """
import os, signal
def handle(db, message):
    db.execute("CREATE TABLE IF NOT EXISTS effect(payload)")
    db.execute("INSERT INTO effect VALUES (?)", (message.payload,))
    if os.path.exists(message.payload):
        if message.payload == b"crash":
            os.kill(os.getpid(), signal.SIGKILL)
        raise KeyError("no such sensor")
async def later(db, message):
    pass
"""
# A worker whose paho reads the properties by itself, and so refuses U+FEFF.
STRICT_PAHO = """
import sys
from paho.mqtt import properties
own = properties.readUTF
from postbag_backend.cli import main
from postbag_backend.mqtt import texts  # This replaces readUTF.
properties.readUTF = own
sys.exit(main())
"""
# A mock of paho-mqtt 2.2, which ends the connection instead of raising.
SILENT_PAHO = """
from paho.mqtt import client
from paho.mqtt.properties import MQTTException
handle = client.Client._handle_publish
def handle_silently(self):
    try:
        return handle(self)
    except (LookupError, ValueError, MQTTException):
        return client.MQTT_ERR_PROTOCOL
client.Client._handle_publish = handle_silently
"""


def create_if_new(words):
    """Does what `init` does, but saves a process. It leaves an older release's
    tables to the worker, and also a database that it cannot reach."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument(
        "--db", default=os.environ.get("POSTBAG_BACKEND_DB", "backend.db"))
    place = parser.parse_known_args(words)[0].db
    if "://" not in place and os.path.exists(place + "-seal"):
        return
    with contextlib.suppress(Error), \
            contextlib.closing(open_database(place, True)) as db:
        with db.transaction(write=False):
            is_new = not db.has_table("postbag_version")
        if is_new:
            schema.create(db)


class Case(rig.Case):
    def setUp(self):
        super().setUp()
        self.enterContext(contextlib.chdir(self.folder))
        bytecode.symlink(backend.PACKAGE / "postbag_backend",
                         "postbag_backend")
        Path("app.py").write_text(HANDLER)
        self.starts = 0

    def call(self, *words, code=0, program=PROGRAM):
        done = subprocess.run([*program, *words], capture_output=True,
                              text=True, timeout=2 * rig.WAIT_S)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertNotIn("Traceback", done.stderr)
        return done.stderr if code else done.stdout

    def start(self, *words, until="subscribed", program=PROGRAM):
        """Before a worker or pusher starts, this creates a missing database.
        An earlier release, which starts through `env`, creates its own."""
        if words[0] in ("run", "push") and program[0] != "env":
            create_if_new(words)
        self.starts += 1
        process = self.keep(rig.Process(self.folder, f"backend{self.starts}",
                                        [*program, *words]))
        process.wait_err(until)
        return process

    def relay(self, name, uri, payloads, options="", mqtt="", has_health=True):
        text = GATEWAY if has_health else GATEWAY.replace("health_", "# ")
        Path(f"{name}.ini").write_text(text.format(**locals()))
        self.call("init", f"{name}.db", program=[rig.COMMAND])
        with contextlib.closing(sqlite3.connect(f"{name}.db")) as db, db:
            db.executemany("INSERT INTO outbox(topic, payload) VALUES (?, ?)",
                           ((f"gw/{name}/data", each) for each in payloads))
        return self.keep(rig.Process(self.folder, name, [
            rig.COMMAND, "relay", "--config", f"{name}.ini"]))

    def rows(self, count, sql):
        def enough():
            with contextlib.closing(sqlite3.connect("backend.db")) as db, \
                    contextlib.suppress(sqlite3.OperationalError):
                rows = db.execute(sql).fetchall()
                return len(rows) >= count and rows
        return rig.wait_for(enough, f"{count} rows of {sql}", interval=0.05)

    def put(self, broker, payload, *options):
        self.publish(broker, "gw/a/data", payload, "-D", "publish",
                     "user-property", "id", payload, *options)


class Short(Case):
    def test_only_new_files_get_the_mode_0640_less_the_umask(self):
        def assert_modes(name, mode):
            self.call("init", "--db", name)
            worker = self.start("run", broker.uri(), "--db", name)
            self.assertEqual(
                {each.name: each.stat().st_mode & 0o777
                 for each in Path().glob(f"{name}*")},
                {name + ending: mode for ending in (
                    "", "-wal", "-shm", "-worker")}
                | {f"{name}-seal": mode & 0o640})
            self.assertEqual(worker.end(), 0)

        broker = self.keep(rig.DefaultBroker(self.folder))
        self.addCleanup(os.umask, os.umask(0o077))
        assert_modes("private.db", 0o600)
        os.umask(0)
        assert_modes("new.db", 0o640)
        for name in "new.db", "new.db-worker":
            os.chmod(name, 0o664)
        assert_modes("new.db", 0o664)
        os.symlink("target.db", "link.db")
        self.call("init", "--db", "link.db")
        self.assertEqual(os.stat("target.db").st_mode & 0o777, 0o640)

    def test_receipts_and_commands_work_in_clean_sessions(self):
        broker = self.broker()
        self.start("run", broker.uri())
        for name, single, version in ("a", 0, 5), ("b", 1, 5), ("c", 1, 4):
            relay = self.relay(
                name, broker.uri(), ["1"],
                f"clean_session = 1\nsingle_connection = {single}\n"
                f"receipt_topic = gw/{name}/receipts\nreceipt_s = 1",
                f"mqtt_version = {version}")
            relay.wait_err("inbound link: subscribed")
            relay.signal(signal.SIGHUP)
            relay.wait_err("outbound link: connected", 2)
            self.call("put", f"{name}.db", f"gw/{name}/data", "-m2",
                      program=[rig.COMMAND])

            def is_confirmed():
                status, = json.loads(self.call(
                    "status", f"--config={name}.ini", "-o", "json",
                    program=[rig.COMMAND]))["destinations"]
                return (status["delivered"], status["unconfirmed"]) == (2, 0)
            rig.wait_for(is_confirmed, "the receipts", interval=0.1)
        self.assertEqual(self.call("send", "b", "echo", "-mhi", "--wait"),
                         "hi")

    def test_reply_replaces_the_gateways_own_done_but_no_other_reply(self):
        broker = self.broker()
        self.start("run", broker.uri())
        self.call("send", "a", "slow", "-mx", "--id", "c1")
        for number, (payload, status, outcome) in enumerate((
                ("", "done", (b"", "the gateway reports: done")),
                ("result", "", (b"result", None)),
                ("", "done", (b"result", None))), 1):
            self.publish(broker, "gw/a/res/backend", payload, *(
                word for pair in (("id", str(number)), ("causationid", "c1"),
                                  ("status", status))
                for word in ("-D", "publish", "user-property", *pair)))
            self.rows(number, "SELECT 1 FROM postbag_message")
            self.assertEqual(self.rows(
                1, "SELECT reply, detail FROM postbag_command"), [outcome])

    def test_gateway_that_drains_an_old_backlog_and_stops_is_only_away(self):
        """The broker refuses a message of gateway b, which must show."""
        Path("acl").write_text("topic readwrite gw/#\n")
        broker = self.broker(lines=("acl_file acl",))
        self.start("run", broker.uri())
        broker.wait_err("Sending SUBACK")
        for name, topic in ("a", "gw/a/data"), ("b", "forbidden"):
            Path(f"{name}.ini").write_text(GATEWAY.format(
                name=name, uri=broker.uri(), options="max_attempts = 1",
                mqtt=""))
            self.call("init", f"{name}.db", program=[rig.COMMAND])
            with contextlib.closing(sqlite3.connect(f"{name}.db")) as db, db:
                db.execute("INSERT INTO outbox(topic, payload, created_ms)"
                           " VALUES (?, '', (unixepoch() - 7200) * 1000)",
                           (topic,))
            subprocess.run(
                [rig.COMMAND, "relay", "--once", f"--config={name}.ini"],
                capture_output=True, check=False, timeout=rig.WAIT_S)
        self.rows(2, "SELECT 1 FROM postbag_presence WHERE NOT online")
        status = self.call("status")
        self.assertRegex(status, r"\na +WARNING +no .* away +\d")
        self.assertRegex(status, r"\nb +WARNING +no .*dead")

    def test_production_ini_works_with_an_acl_that_isolates_each_gateway(self):
        Path("acl").write_text("pattern readwrite gw/%u/#\n"
                               "user backend\ntopic readwrite gw/#\n")
        Path("password").touch(0o600)
        Path("password").write_text("secret\n")
        Path("users").touch(0o600)
        for user in "gw1", "backend":
            self.call("-b", "users", user, "secret",
                      program=["mosquitto_passwd"])
        broker = self.broker(lines=(
            "allow_anonymous false", "password_file users", "acl_file acl"))
        self.start("run", broker.uri(), "--username=backend",
                   "--password-file=password")
        text = (backend.PACKAGE.parent / "dist/production.ini").read_text()
        for old, new in (
                ("= machine-id", "= file:name"), ("# receipt_", "receipt_"),
                ("/var/lib/postbag/gateway.db", "a.db\nrun_dir = ."),
                ("ssl://broker.example.com:8883", broker.uri()),
                ("ca_file", "# ca_file"), ("/etc/postbag/", ""),
                ("_ms = 5s", "_ms = 1"), ("_ms = 10s", "_ms = 1"),
                ("receipt_s = 1m", "receipt_s = 1")):
            self.assertIn(old, text)
            text = text.replace(old, new)
        Path("name").write_text("gw1\n")
        Path("a.ini").write_text(text + "exec = cat\n")
        self.call("init", "a.db", program=[rig.COMMAND])
        for topic in "data/level", "evt/alarm", "other":
            self.call("put", "a.db", f"gw/gw1/{topic}", "-mx",
                      program=[rig.COMMAND])
        relay = self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", "a.ini"]))
        self.rows(3, "SELECT 1 FROM postbag_message")
        self.assertEqual(self.call("send", "gw1", "echo", "-mhi", "--wait"),
                         "hi")

        def settled():
            status, = json.loads(self.call(
                "status", "--config=a.ini", "-o", "json",
                program=[rig.COMMAND]))["destinations"]
            return (status["delivered"], status["unconfirmed"]) == (
                4, 0) and status
        status = rig.wait_for(settled, "all is confirmed", interval=0.1)
        self.assertEqual(status["receipts_exempt"], 0)
        self.call("check", "--config=a.ini", program=[rig.COMMAND])
        self.assertNotIn("<4>", relay.err())
        self.assertEqual(len(self.rows(4, "SELECT 1 FROM postbag_message")), 4)
        self.assertRegex(self.call("status"), r"\ngw1 +OK +yes ")

    def test_every_envelope_and_batch_arrives_intact(self):
        broker = self.broker()
        self.start("run", broker.uri())
        payloads = [b'{"t":1.10}', b"[1]", b"x" * 300, b"\xff\0", b""]
        forms = [(version, envelope, batch) for version in (4, 5)
                 for envelope in ("cloudevents", "raw", "minimal")
                 for batch in ("", "batch_max = 9",
                               "batch_max = 9\ncompress = deflate")
                 if envelope != "minimal" or not batch]
        for name, (version, envelope, batch) in enumerate(forms):
            relay = self.relay(f"g{name}", broker.uri(), payloads,
                               f"envelope = {envelope}\n{batch}",
                               f"mqtt_version = {version}")
            has_id = envelope == "cloudevents" or (
                envelope == "minimal" and version == 5)
            self.assertEqual(
                self.rows(5, "SELECT payload, unprotected FROM postbag_message"
                          f" WHERE gateway = 'g{name}'"),
                [(each, not has_id) for each in payloads], forms[name])
            relay.kill()

    def test_receipts_and_commands_and_status_all_work_over_tls(self):
        self.call(program=["sh", f"{rig.HERE}/certificates.sh"])
        self.call("-c", "-b", "users", "u", "secret",
                  program=["mosquitto_passwd"])
        broker = self.broker(lines=(
            "cafile ca.pem", "certfile server-address.pem",
            "keyfile server.key", "require_certificate true",
            "allow_anonymous false", "password_file users"))
        Path("password").touch(0o600)
        Path("client.key").chmod(0o600)
        Path("password").write_text("secret \n")
        shutil.copy("other-ca.pem", "trusted.pem")
        worker = self.start(
            "run", broker.uri("mqtts"), "--ca-file=trusted.pem",
            "--cert-file=client.pem", "--key-file=client.key", "--username=u",
            "--password-file=password", until="certificate verify failed")
        shutil.copy("ca.pem", "trusted.pem")
        worker.wait_err("Not authorized; the password begins or ends with a")
        self.assertNotIn("secret", worker.err())
        Path("password").write_text("\nsecret\r\n \u00a0\n",
                                    encoding="utf-8-sig")
        worker.wait_err("subscribed")
        Path("password").write_text("secret\n")
        self.assertIn("never sent", self.call(
            "send", "a", "echo", "--ttl=0.1", "--wait", code=4))

        settings = ("receipt_topic = gw/a/receipts\nreceipt_s = 1",
                    "ca_file = ca.pem\ncert_file = client.pem\nusername = u\n"
                    "key_file = client.key\npassword_file = password")
        relay = self.relay("a", broker.uri("ssl"), [b"x" * 50000], *settings)
        self.assertEqual(self.call("send", "a", "echo", "-mhi", "--wait"),
                         "hi")
        self.call("send", "a", "refuse", "--wait", code=3)
        rig.wait_for(lambda: json.loads(self.call(
            "status", "a.db", "--run-dir=.", "-o", "json",
            program=[rig.COMMAND]))["destinations"][0]["unconfirmed"] == 0,
            "all is confirmed", interval=0.3)
        self.assertEqual(len(self.rows(3, "SELECT 1 FROM postbag_message")), 3)
        relay.end()
        self.rows(1, "SELECT 1 FROM postbag_fleet WHERE NOT online")
        self.relay("a", broker.uri("ssl"), [], *settings)
        self.call("pause", "a.db", program=[rig.COMMAND])
        self.rows(1, "SELECT 1 FROM postbag_fleet WHERE online AND severity")
        # The rejection was answered, so it is no problem.
        self.assertRegex(self.call("status"), r"\na +WARNING +yes .* paused ")

        port = rig.free_port()
        self.start("metrics", f"--listen={port}", until="")
        rig.wait_for(lambda: rig.listens(port),
                     "the metrics port is open", interval=0.05)
        with contextlib.closing(
                http.client.HTTPConnection("127.0.0.1", port)) as scraper:
            scraper.request("GET", "/metrics")
            self.assertIn(b'postbag_backend_online{gateway="a"} 1\n',
                          scraper.getresponse().read())
        self.assertEqual(worker.end(), 0)

    def test_send_subcommand_prints_why_a_command_was_rejected(self):
        broker = self.broker()
        self.start("run", broker.uri())
        for version in 4, 5:
            name = f"g{version}"
            self.relay(name, broker.uri(), [], mqtt=f"mqtt_version = {version}"
                       ).wait_err("subscribed")
            send = "send", "--wait", *["--structured"] * (version == 4), name
            self.assertIn("rejected (the gateway reports: 0.1 to 100 litres)",
                          self.call(*send, "dose", code=3))
            self.assertIn("is rejected (by the gateway)",
                          self.call(*send, "refuse", code=3))

    def test_undeliverable_command_is_refused_and_does_not_block_its_key(self):
        broker = self.broker()
        self.start("run", broker.uri())
        self.relay("a", broker.uri(), []).wait_err("subscribed")
        send, most = ("send", "--key=k", "--timeout=15", "a"), "x" * 65536
        for cause, *words in (
                ("levels", "/" * 198),
                ("--max-command", "echo", "-m", most + "x"),
                ("--max-command", "echo", "-m", most, "--structured")):
            self.assertIn(cause, self.call(*send, *words, code=3))
        self.assertEqual(self.call(*send, "echo", "-m", most), most)

    def test_gateway_rejects_an_oversized_command_and_runs_the_next(self):
        broker = self.broker()
        self.start("run", broker.uri(), "--max-command=200000")
        self.relay("a", broker.uri(), []).wait_err("subscribed")
        send = "send", "--timeout=15", "a", "echo", "-m"
        for form in [], ["--structured"]:
            self.assertIn("payload is larger than max_payload",
                          self.call(*send, "x" * 100000, *form, code=3))
        self.assertEqual(self.call(*send, "small"), "small")

    def test_crash_loses_no_message_and_a_dead_letter_can_be_retried(self):
        broker = self.broker()
        run = "run", broker.uri(), "--handler=app:handle"
        worker = self.start(*run)
        self.assertIn("already has a worker",
                      self.call(*run, "--alone", code=1))
        for payload in ("crash", "raise"):
            Path(payload).touch()
            self.put(broker, payload)
        self.put(broker, "good")
        worker.popen.wait(rig.WAIT_S)
        Path("crash").unlink()
        worker = self.start(*run)
        self.rows(2, "SELECT 1 FROM effect")
        self.assertRegex(self.call("dead", "list"),
                         r"\n1 .* gw/a/data +KeyError: 'no such sensor'\n$")
        Path("raise").unlink()
        self.call("dead", "retry", "--db=backend.db", "1")
        self.assertEqual(self.rows(3, "SELECT payload FROM effect"),
                         [(b"crash",), (b"good",), (b"raise",)])
        self.call("forget", "a")
        self.assertEqual(self.rows(2, "SELECT count(*) FROM postbag_id UNION"
                                   " SELECT count(*) FROM postbag_fleet"),
                         [(0,), (3,)])
        self.assertEqual(worker.end(), 0)
        with contextlib.closing(sqlite3.connect("backend.db")) as db, db:
            db.execute("UPDATE postbag_forgotten SET forgotten_ms = 0")
        self.start(*run)
        self.rows(1, "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM postbag_id)")

    def test_message_that_paho_refuses_does_not_block_others(self):
        broker = self.broker()
        worker = self.start("run", broker.uri(), program=[
            sys.executable, "-c", SILENT_PAHO + STRICT_PAHO])
        worker.pause()
        self.put(broker, "before")
        self.put(broker, "bom", "-D", "publish", "user-property",
                 "partitionkey", "\ufeffkey", "--retain")
        after = [f"after{number}" for number in range(30)]
        for payload in after:
            self.put(broker, payload)
        worker.resume()
        self.assertEqual(self.rows(31, "SELECT id FROM postbag_message"),
                         [(each,) for each in ("before", *after)])
        self.assertEqual(self.rows(1, "SELECT payload FROM postbag_dead"),
                         [(b"bom",)])


class Long(Case):
    def test_commands_work_on_mqtt_311_after_a_broker_restart(self):
        broker = self.broker()
        worker = self.start("run", broker.uri(), "--mqtt-version=3.1.1")
        broker.restart()
        worker.wait_err("subscribed", 2)
        self.relay("a", broker.uri(), [], mqtt="mqtt_version = 4")
        self.assertEqual(json.loads(self.call(
            "send", "a", "echo", "-mhi", "--wait"))["data"], "hi")
        self.call("send", "a", "refuse", "--wait", code=3)

    def test_command_is_resent_if_the_gateway_has_lost_its_session(self):
        broker = self.broker()
        self.start("run", broker.uri())
        relay = self.relay("a", broker.uri(), [b"x"], "session_expiry_s = 1")
        relay.wait_err("subscribed")
        self.rows(1, "SELECT 1 FROM postbag_message")
        relay.pause()
        send = "send", "a", "echo", "-mhi", "--id=7"
        self.call(*send, "--timeout=0.1", code=6)
        broker.wait_err("'gw/a/cmd/echo'")
        relay.kill()
        # Wait until the gateway's session has expired. mosquitto 2.0.11 does
        # not log the expiry, so the test cannot wait for a log line.
        time.sleep(3)
        self.relay("a", broker.uri(), [])
        self.assertEqual(self.call(*send, "--wait"), "hi")
        (sends,), = self.rows(1, "SELECT sends FROM postbag_command")
        self.assertGreater(sends, 1)

    def test_quiet_gateway_without_health_reports_gets_a_lost_command(self):
        broker = self.broker()
        worker = self.start("run", broker.uri())
        relay = self.relay("a", broker.uri(), [b"x"], has_health=False)
        self.rows(1, "SELECT 1 FROM postbag_message")
        self.assertEqual(relay.end(), 0)
        send = "send", "a", "echo", "-mhi", "--id=7"
        self.call(*send)
        broker.wait_err("'gw/a/cmd/echo'")
        broker.restart()
        worker.wait_err("subscribed", 2)
        self.relay("a", broker.uri(), [], has_health=False)
        self.assertEqual(self.call(*send, "--wait"), "hi")

    def test_init_refuses_an_invalid_db_option_and_creates_no_file(self):
        before = set(Path().iterdir())
        for place in "host=127.0.0.1 user=app", "service=prod", "$DB", "":
            for program in ([*PROGRAM, "init", f"--db={place}"], [
                    "env", f"POSTBAG_BACKEND_DB={place}", *PROGRAM, "init"]):
                with self.subTest(program=program):
                    self.assertIn("a file name or",
                                  self.call(program=program, code=1))
        self.assertEqual(set(Path().iterdir()), before)

    def test_wrong_arguments_get_an_error_that_names_the_cause(self):
        url = self.broker().uri()
        Path("wide").write_text("secret", encoding="utf-16")
        Path("bare").write_text("secret", encoding="utf-16-le")
        Path("long").write_text("x" * 65536)
        Path("lines").write_text("one\ntwo\n")
        Path("empty").write_text("")
        self.call("init")
        login = "run", url, "--username=u", "--password-file"
        for cause, *words in (
                ("one line", *login, "lines"), ("one line", *login, "empty"),
                ("save it as UTF-8", *login, "wide"),
                ("save it as UTF-8", *login, "bare"),
                ("65535 bytes", *login, "long"),
                ("other.db does not exist", "status", "--db=other.db"),
                ("need --handler", "run", url, "--consumer=a", "--observe"),
                ("not a database", "run", url, "--db=app.py"),
                ("need a URL with mqtts", "run", url, "--ca-file=ca.pem"),
                ("one level {gateway}", "run", url, "--topics=gw/#"),
                ("must not be async", "run", url, "--handler=app:later")):
            self.assertIn(cause, self.call(*words, code=1))


if __name__ == "__main__":
    rig.main()
