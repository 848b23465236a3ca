# SPDX-License-Identifier: MIT
# ctest: Short
# In the gate, test_recent.py runs Long on paho-mqtt 2.
# ctest: Long search NAME=backend_operation_long
"""Tests what an operator of the back end uses: the readiness probe, metrics,
alerts, options, logs, retention, the systemd unit and the Python wheel."""
import contextlib
import http.client
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import tomllib
import zipfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest import mock

import backend
import pages
import rig
import workers
from postbag_backend.mqtt.broker import CAN_DELAY_ACKS
from test_command import PROGRAM

GUIDE = pages.read("docs/backend/operations.md")
DIST = backend.ROOT / "port/dist"
RULES = DIST / "prometheus/postbag-backend.rules.yml"
UNIT = DIST / "systemd/postbag-backend@.service"
PREFIX = "POSTBAG_BACKEND_"
SHOW_LEVEL = """
import logging
from postbag_backend import cli
cli.main()
print(logging.getLevelName(cli.verbs.log.level))
"""
HANDLER = """
def handle(db, message):
    if message.payload.startswith(b"bad"):
        raise ValueError(message.payload.decode())
"""


class Case(workers.Case):
    def setUp(self):
        super().setUp()
        Path("app.py").write_text(HANDLER)
        os.environ.pop("JOURNAL_STREAM", None)
        self.port = rig.free_port()

    def get(self, path, host="127.0.0.1"):
        with contextlib.closing(http.client.HTTPConnection(
                host, self.port, timeout=rig.WAIT_S)) as client, \
                contextlib.suppress(ConnectionError):
            client.request("GET", path)
            response = client.getresponse()
            return response.status, response.read().decode()
        return None, ""

    def wait_probe(self, status):
        rig.wait_for(lambda: self.get("/ready")[0] == status,
                     f"the probe returns {status}", interval=0.05)

    def wait_metrics(self, *lines):
        def scrape():
            text = self.get("/metrics")[1]
            return all(f"\npostbag_backend_{line}\n" in text
                       for line in lines) and text
        return rig.wait_for(scrape, str(lines), interval=0.1)

    def need(self, program):
        if not shutil.which(program):
            self.skipTest(f"not installed: {program}")


class Short(Case):
    def test_worker_activity_shows_in_the_metrics_the_page_and_the_log(self):
        worker = self.worker(f"--listen={self.port}", "--alone",
                             "--handler=app:handle")
        self.wait_probe(200)
        self.server.sql(
            "INSERT INTO postbag_command(gateway, name, created_ms)"
            " VALUES (E'dark\"\\\\\\n', 'n', 0)")
        put = (datetime.now(UTC) - timedelta(seconds=100)).isoformat()
        for payload in "good", "good", "bad\nforged", "bad 2":
            self.publish(self.mosquitto, "gw/a/data", payload, *(
                word for pair in (("id", repr(payload)), ("time", put))
                for word in ("-D", "publish", "user-property", *pair)))
        text = self.wait_metrics(
            "worker_messages_total 1", "worker_duplicates_total 1",
            "worker_dead_letters_total 2", "fleet_dead_letters 2",
            'put_to_commit_seconds_bucket{le="60"} 0',
            'put_to_commit_seconds_bucket{le="300"} 1',
            'workers{consumer="default",state="running"} 1', "fleet_away 1",
            r'online{gateway="dark\"\\\n"} 0', "worker_ready 1")
        self.assertRegex(text, r"oldest_command_age_seconds \d{10}")
        self.assertRegex(text, "worker_errors_total [1-9]")
        self.assertIn("running", self.get("/")[1])
        with self.subTest("promtool accepts the metrics"):
            self.need("promtool")
            subprocess.run(["promtool", "check", "metrics"], input=text,
                           text=True, check=True)

        names = set(re.findall(r"# TYPE postbag_backend_(\w+)", text))
        self.assertEqual(names, set(re.findall(
            r"(?m)^\| `postbag_backend_(\w+)`",
            pages.read("docs/metrics.md"))))
        self.assertLessEqual(set(re.findall(
            r"postbag_backend_(\w+?)(?:_bucket)?\b", RULES.read_text())),
            names)
        self.assertEqual(
            re.findall(r"alert: (\w+)\n(?:.+\n)+? +problem: ",
                       RULES.read_text()),
            re.findall(r"alert: (\w+)", RULES.read_text()))

        self.assertEqual(worker.end(), 0)
        self.assertEqual(worker.err().count("Traceback"), 1)
        for line in worker.err().splitlines():
            self.assertRegex(
                line, r"^(\d{4}-\S+Z postbag-backend: (INFO|WARNING): |    )")

    def test_the_environment_file_of_the_guide_starts_a_worker(self):
        options = dict(re.findall(
            "(.*?)=(.*)", *pages.blocks(GUIDE, "properties")))
        Path("password").touch(0o600)
        Path("password").write_text("secret\n")
        options |= {
            PREFIX + name: value for name, value in dict(
                BROKER=self.mosquitto.uri(), DB=self.url, HANDLER="",
                PASSWORD_FILE="password", LISTEN=str(self.port), NAME="lost",
                LOG_LEVEL="warning", OBSERVE="0", PORT="tcp://x").items()}
        self.call("init", "--db", self.url)
        worker = self.keep(rig.Process(
            self.folder, "worker", [*PROGRAM, "run", "--name=won"], options))
        self.wait_probe(200)
        self.assertRegex(self.mosquitto.err(), "as won .*u'backend'")
        self.assertRegex(worker.err(), r"\A\Z" if CAN_DELAY_ACKS
                         else r"\A.*WARNING: paho-mqtt 1\.6 .*\n\Z")

    def test_invalid_environment_variable_or_busy_port_gives_an_error(self):
        for name, value in (("ALONE", "maybe"), ("MQTT_VERSION", "4"),
                            ("KEEP_MESSAGES", "30"), ("LISTEN", "::1")):
            name = PREFIX + name
            with mock.patch.dict(os.environ, {name: value}):
                self.assertIn(f"error: {name}", self.call(
                    "run", self.mosquitto.uri(), code=2))
        self.call("init")
        self.assertIn("cannot listen", self.call(
            "run", self.mosquitto.uri(), f"--listen={self.mosquitto.port}",
            code=1))

    def test_error_for_a_bad_environment_variable_lists_the_valid_values(self):
        for name, choices in (("LOG_LEVEL", "debug, info, warning, error"),
                              ("MQTT_VERSION", "5, 3.1.1"),
                              ("ALONE", "1, true, yes, 0, false, no")):
            with mock.patch.dict(os.environ, {PREFIX + name: "loud"}):
                self.assertIn(f"'loud' is not one of {choices}\n", self.call(
                    "run", self.mosquitto.uri(), code=2))

    def test_misspelt_environment_variable_causes_a_warning(self):
        typos = {"HANDELR": "HANDLER", "PASSWORD": "PASSWORD_FILE",
                 "DBB": "DB", "keep_days": "KEEP_DAYS"}
        of_kubernetes = {
            "PORT": "tcp://127.0.0.1:80", "SERVICE_HOST": "127.0.0.1",
            "PORT_80_TCP_PROTO": "tcp", "DB_SERVICE_PORT_SQL": "5432"}
        given = dict.fromkeys(typos, "secret") | of_kubernetes | {"ALONE": "1"}
        self.enterContext(mock.patch.dict(os.environ, {
            PREFIX + name: value for name, value in given.items()}))
        done = subprocess.run([*PROGRAM, "init"], capture_output=True,
                              text=True, check=True)
        self.assertEqual(done.stdout, "")
        for log in done.stderr, self.worker().err():
            self.assertEqual(
                dict(re.findall(rf"{PREFIX}(\w+) .*{PREFIX}(\w+)", log)),
                typos)
            self.assertNotIn("secret", log)

    def test_log_level_flag_overrides_the_environment_variables(self):
        for variables, flags, level in (
                ({"VERBOSE": "1"}, ["--log-level=error"], "error"),
                ({"LOG_LEVEL": "error"}, ["-v"], "debug"),
                ({"LOG_LEVEL": "error", "VERBOSE": "0"}, [], "error"),
                ({"LOG_LEVEL": "error", "VERBOSE": "1"}, [], "debug"),
                ({}, [], "info")):
            with mock.patch.dict(os.environ, {
                    PREFIX + name: text for name, text in variables.items()}):
                self.assertEqual(self.call(
                    "-c", SHOW_LEVEL, "run", "wrong", *flags,
                    program=[sys.executable]), f"{level.upper()}\n")

    def test_systemd_unit_restarts_slowly_and_never_gives_up(self):
        self.call("init")
        for wrong in ["htp://x"], [self.mosquitto.uri(), "--handler=no:such"]:
            self.call("run", *wrong, code=1)
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)", UNIT.read_text()))
        self.assertGreaterEqual(int(unit["RestartSec"]), 30)
        self.assertEqual(unit["StartLimitIntervalSec"], "0")

    def test_systemd_unit_stops_the_worker_before_its_children(self):
        self.assertIn("\nKillMode=mixed\n", UNIT.read_text())

    def test_wheel_contains_the_package_licence_and_readme(self):
        self.call("-c", f"import os; os.chdir({str(backend.PACKAGE)!r});"
                  " import wheel_builder;"
                  f" wheel_builder.build_wheel({self.folder!r})",
                  program=["env", f"PYTHONPATH={backend.PACKAGE}",
                           sys.executable, "-B"])
        version = tomllib.loads(pages.read("port/backend/pyproject.toml"))[
            "project"]["version"]
        info = f"postbag_backend-{version}.dist-info"
        with zipfile.ZipFile(*Path().glob("*.whl")) as wheel:
            self.assertLessEqual(
                {str(path) for path in Path("postbag_backend").rglob("*.*")
                 if path.suffix != ".pyc"}, set(wheel.namelist()))
            self.assertEqual(wheel.read(f"{info}/LICENSE").decode(),
                             pages.read("LICENSE"))
            self.assertIn(b"\n\n# postbag-backend\n",
                          wheel.read(f"{info}/METADATA"))
        self.assertEqual(self.call("--version"),
                         f"postbag-backend {version}\n")

    def test_each_alert_rule_has_a_passing_promtool_test(self):
        self.need("promtool")
        tests = RULES.with_suffix(".test.yml")
        self.call("test", "rules", tests, program=["promtool"])
        self.assertEqual(
            set(re.findall(r"alert: (\w+)", RULES.read_text())),
            set(re.findall(r"alertname: (\w+)", tests.read_text())))


class Long(Case):
    def test_readiness_probe_fails_while_database_or_broker_is_down(self):
        self.worker(f"--listen={self.port}", "--alone")
        self.wait_probe(200)
        self.server.stop()
        try:
            self.wait_probe(503)
            self.wait_metrics("database_up 0", "worker_ready 0")
        finally:
            self.server.start()
        self.wait_probe(200)
        self.mosquitto.kill()
        self.wait_probe(503)
        self.wait_metrics("database_up 1", "worker_ready 0")

    def test_gateway_is_not_ok_after_a_crash_of_the_broker_until_heard(self):
        def wait_badge(text):
            rig.wait_for(lambda: f">{text}<" in self.get("/gateway?name=a")[1],
                         text, interval=0.1)

        def report():
            self.publish(self.mosquitto, "gw/a/health",
                         '{"state": "online", "interval_s": 900}')
        self.worker(f"--listen={self.port}", "--alone")
        self.wait_probe(200)
        report()
        wait_badge("OK")
        self.mosquitto.kill()
        wait_badge("NOT KNOWN")
        self.mosquitto.restart()
        rig.wait_for(lambda: "alarm" not in self.get("/")[1], "no alarm",
                     interval=0.1)
        self.assertIn(">NOT KNOWN<", self.get("/gateway?name=a")[1])
        report()
        wait_badge("OK")

    def test_worker_with_a_wrong_database_name_is_not_ready(self):
        self.worker(f"--listen={self.port}", url=self.server.url("wrong"),
                    until="does not exist")
        self.assertEqual(self.get("/ready")[0], 503)

    def test_old_messages_and_commands_are_deleted_only_if_configured(self):
        self.call("init", "--db", self.url)
        self.server.sql(
            "INSERT INTO postbag_command(gateway, name, state, created_ms,"
            " settled_ms) VALUES ('a', 'n', 'answered', 0, 0)")
        worker = self.worker("--alone", "--keep-messages=1s")
        self.feed("x")
        self.wait_count("postbag_message", 1)
        rig.wait_for(lambda: self.count(
            "postbag_message WHERE received_ms < date_part('epoch', now())"
            " * 1000 - 1000"), "the message is old", interval=0.1)
        self.assertEqual(worker.end(), 0)
        worker = self.worker("--alone", "--keep-messages=1s")
        rig.wait_for(lambda: not self.count("postbag_message"),
                     "the message is deleted",
                     interval=0.1)
        self.assertEqual(self.count("postbag_command"), 1)
        self.assertEqual(self.count("postbag_id"), 1)
        self.assertEqual(worker.end(), 0)
        self.worker("--alone", "--keep-commands=1d")
        rig.wait_for(lambda: not self.count("postbag_command"),
                     "the command is deleted",
                     interval=0.1)

    def test_an_idle_worker_runs_few_sql_statements(self):
        worker = self.worker(
            "--alone", url=self.url + "&options=-clog_statement%3Dall")
        rig.wait_for(
            lambda: "DELETE FROM postbag_deadline" in self.server.output(),
            "the clean-up at the start has ended", interval=0.1)
        before, began = len(self.server.output()), time.monotonic()
        time.sleep(6)
        statements = len(re.findall("LOG:|;", self.server.output()[before:]))
        rate = statements / (time.monotonic() - began)
        print(f"{rate:.0f} statements a second")
        self.assertTrue(0 < rate < 15 and worker.is_running(), rate)

    def test_metrics_server_answers_on_an_ipv6_address(self):
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("no IPv6")
        self.call("init")
        self.start("metrics", f"--listen=[::1]:{self.port}", until="")
        rig.wait_for(lambda: self.get("/any", "::1")[0] == 200,
                     "the metrics server answers",
                     10, 0.05)

    def test_back_end_running_as_pid_1_exits_on_sigterm(self):
        unshare = ["unshare", "--map-root-user", "--pid", "--kill-child"]
        if subprocess.run([*unshare, "true"], check=False).returncode:
            self.skipTest("not permitted: unshare --pid")
        self.call("init")
        parent = self.keep(rig.Process(self.folder, "first", [
            *unshare, *PROGRAM, "metrics", f"--listen={self.port}"]))
        rig.wait_for(lambda: self.get("/")[0] == 200,
                     "the metrics server answers")
        os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children")
                    .read_text()), signal.SIGTERM)
        self.assertEqual(parent.popen.wait(10), 128 + signal.SIGTERM)

    def test_editable_pip_install_gives_a_working_command(self):
        self.call("-m", "venv", "--without-pip", "--system-site-packages",
                  "venv", program=["/usr/bin/python3"])
        self.call("-m", "pip", "install", "--no-index", "-e", backend.PACKAGE,
                  program=["venv/bin/python"])
        Path("postbag_backend").unlink()
        self.call("init", program=["venv/bin/postbag-backend"])

    def test_systemd_analyze_accepts_the_unit_file(self):
        self.need("systemd-analyze")
        for given in UNIT, UNIT.with_stem("postbag-backend-push@"):
            unit = Path(f"{given.stem}main.service").absolute()
            unit.write_text(
                re.sub("/opt/\\S+", "/bin/true", given.read_text()))
            done = subprocess.run(["systemd-analyze", "verify", unit],
                                  capture_output=True, text=True, check=True)
            self.assertNotIn(unit.name, done.stderr)


if __name__ == "__main__":
    rig.main()
