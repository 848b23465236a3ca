# SPDX-License-Identifier: MIT
# ctest: slow_asan
"""Tests the connection checks of `postbag setup` and `postbag doctor
--end-to-end`, against mosquitto and postbag-backend."""
import contextlib
import json
import os
import re
import shutil
import signal
import socket
import sqlite3
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

from harness import OK, POSTBAG, REFUSED, USAGE, Relay, RelayCase, need, rig

import mqtt5
import pages

# The system's Python, which can import Debian's paho-mqtt.
PYTHON = "/usr/bin/python3"
USUAL_ACL = "pattern readwrite gw/%u/#"
ALL_STEPS = ["lookup", "connect", "tls", "login", "publish", "subscribe",
             "receipt"]


def setUpModule():
    """Creates the certificates. The name in client.pem is "client"."""
    global CERTIFICATES
    CERTIFICATES = tempfile.mkdtemp(prefix="postbag-certificates-")
    unittest.addModuleCleanup(shutil.rmtree, CERTIFICATES)
    subprocess.run([os.path.join(rig.HERE, "certificates.sh")],
                   cwd=CERTIFICATES, check=True, capture_output=True)


def pem(name):
    return os.path.join(CERTIFICATES, name)


class EndToEnd(RelayCase):
    """A base class whose broker has two ports. Gateways use the TLS port. The
    back end and the test use the plain port, where all of gw/# is allowed."""

    def setUp(self):
        super().setUp()
        self.db = self.path("new.db")
        self.ini = self.path("new.ini")
        self.tls_port = rig.free_port()

    def start_broker(self, acl=USUAL_ACL):
        acl = self.write("acl", f"topic readwrite gw/#\n{acl}\n")
        self.mosquitto = self.broker(
            "allow_anonymous true", "log_type all", f"acl_file {acl}",
            f"listener {self.tls_port} 127.0.0.1", f"cafile {pem('ca.pem')}",
            f"certfile {pem('server.pem')}", f"keyfile {pem('server.key')}",
            "require_certificate true", "use_identity_as_username true")
        rig.wait_for(lambda: rig.listens(self.tls_port), "the TLS port")

    def start_back_end(self):
        rig.init_backend(self.path("backend.db"), PYTHON)
        back_end = rig.Process(
            self.folder, "backend",
            [PYTHON, "-B", "-m", "postbag_backend", "run", "--db",
             self.path("backend.db"), self.mosquitto.uri("mqtt")],
            {"PYTHONPATH": os.path.join(pages.ROOT, "port/backend")})
        self.addCleanup(back_end.clean_up)
        self.mosquitto.wait_err("Sending SUBACK to postbag-backend")
        return back_end

    def setup(self, *flags, url=None):
        return self.run_cli(
            "setup", url or f"mqtts://localhost:{self.tls_port}",
            "--db", self.db, "--config", self.ini, "--ca-file", pem("ca.pem"),
            "--cert-file", pem("client.pem"), "--key-file", pem("client.key"),
            *flags)

    def assert_fails(self, result, step, words):
        self.assertEqual(result.returncode, REFUSED, result.err)
        self.assertRegex(result.out, rf"(?m)^\[FAIL\] {step}: .*{words}")
        self.assertRegex(result.err, words)
        self.assertEqual(result.out.count("[FAIL]"), 1)
        self.assertFalse(os.path.exists(self.ini) or os.path.exists(self.db))

    def configure(self, *flags, **changes):
        """Writes a configuration with setup --offline, and then changes or
        adds these options."""
        self.assertEqual(self.setup(*rig.offline(*flags)).returncode, OK)
        changes = {"run_dir": self.run_dir, "start_jitter_ms": 1, **changes}
        with open(self.ini, encoding="utf-8") as file:
            text = re.sub(rf"(?m)^({'|'.join(changes)}) =.*", "", file.read())
        self.write("new.ini", text + "[postbag]\n" + "".join(
            f"{key} = {value}\n" for key, value in changes.items()))

    def steps(self, code=OK):
        result = self.run_cli("doctor", "-c", self.ini, "--end-to-end",
                              "-o", "json")
        self.assertEqual(result.returncode, code, result.out)
        self.report = json.loads(result.out)
        self.said = result.err
        return {step["step"]: step["state"] for step in self.report["steps"]}

    def start_relay(self):
        relay = Relay(self.ini, self.path("relay.log"))
        self.addCleanup(relay.close)
        relay.wait_err("relay owns")
        rig.wait_for(self.live_state, "the live state")

    def live_state(self):
        return "".join(path.read_text("utf-8")
                       for path in Path(self.run_dir).glob("*.state"))


class Setup(EndToEnd):
    def test_setup_enables_receipts_and_uses_the_name_in_the_certificate(self):
        self.start_broker()
        self.start_back_end()
        result = self.setup()
        self.assertEqual((result.returncode, result.stderr), (OK, b""))
        self.assertEqual(
            re.findall(r"(?m)^\[(.*)\] ([\w ]+):", result.out),
            [(" ok ", step) for step in (
                "name lookup", "connection", "TLS", "login", "publish",
                "subscription", "receipt", "database", "configuration")])
        self.assertIn(f"\n    {USUAL_ACL}\n", result.out)
        with open(self.ini, encoding="utf-8") as file:
            self.assertLessEqual(
                {"client_id = client", "source = /gateways/client",
                 "receipt_topics = gw/client/#", "keep_s = 7d",
                 "[consumer postbag]"}, set(file.read().split("\n")))

    def test_setup_fails_without_a_back_end_unless_receipts_are_off(self):
        self.start_broker()
        for flags in [], ["--receipts"]:
            result = self.setup(*flags)
            self.assert_fails(result, "receipt",
                              "no back end subscribes.*start postbag-backend")
            self.assertIn("add --no-receipts", result.err)
        logged = len(self.mosquitto.err())
        result = self.setup("--no-receipts")
        self.assertEqual(result.returncode, OK, result.err)
        self.assertNotIn("/receipts/", self.mosquitto.err()[logged:])
        self.assertIn("safe only as far as the broker", result.out)
        self.assertNotIn("receipt", self.steps())

    def test_metered_setup_writes_bundles_if_the_back_end_reads_them(self):
        self.start_broker()
        self.start_back_end()
        for flags in [], ["--receipts"]:
            self.ini = self.path(f"{flags}.ini")
            result = self.setup("--metered", *flags)
            self.assertEqual((result.returncode, result.stderr), (OK, b""))
            self.assertIn("Other subscribers will not see", result.out)
            self.assertIn("\nbundle_topic = gw/client/bundle\n",
                          Path(self.ini).read_text("utf-8"))
        self.assertEqual(self.steps(), dict.fromkeys(ALL_STEPS, "ok"))

    def start_mock_server(self, members):
        """Mocks another server, which adds `members` to each answer."""
        def answer(message):
            question = json.loads(message.payload)
            server.publish("gw/client/receipts/answer", json.dumps({
                "stream": question["stream"], "nonce": question["nonce"],
                "have": [], **members}))

        def serve():
            while not is_over.is_set():
                server.pump(0.1)

        is_over = threading.Event()
        server = mqtt5.Client(self.mosquitto.port, "mock",
                              "gw/+/receipts/ask", answer)
        thread = threading.Thread(target=serve)
        thread.start()
        for step in server.close, thread.join, is_over.set:
            self.addCleanup(step)

    def test_metered_setup_writes_no_bundles_unless_the_answer_has_them(self):
        self.start_broker()
        members = {}
        self.start_mock_server(members)
        self.setup("--metered", "--receipts", "--offline")
        usual = Path(self.ini).read_text("utf-8")
        for i, more in enumerate(({}, {"bundles": 0}, {"bundles": "1"},
                                  {"bundles": None, "x": {"bundles": 1}})):
            with self.subTest(more):
                members.update(more)
                self.ini = self.path(f"{i}.ini")
                result = self.setup("--metered", "--receipts")
                self.assertEqual(result.returncode, OK, result.err)
                self.assertIn("reads no bundles", result.out)
                self.assertNotIn("Other subscribers", result.out)
                written = Path(self.ini).read_text("utf-8")
                # The limit depends on the disk's free space.
                self.assertEqual(*(re.sub(r"max_bytes = .*", "", each)
                                   for each in (written, usual)))

    def test_doctor_warns_if_the_back_end_reads_no_bundles(self):
        self.start_broker()
        self.start_mock_server({})
        self.configure("--metered", "--remote")
        self.assertEqual(self.steps()["receipt"], "warning")

    def setup_with_mock(self, *settings, flags=()):
        mock = rig.FakeBroker(self.folder, *settings)
        self.addCleanup(mock.clean_up)
        return self.run_cli("setup", mock.uri(), "--name", "gw1", "--db",
                            self.db, "--config", self.ini, "--no-receipts",
                            *flags)

    def test_setup_falls_back_to_mqtt_311_unless_mqtt_5_is_demanded(self):
        self.assert_fails(
            self.setup_with_mock("v3only=1", flags=["--mqtt-version=5"]),
            "login", "support MQTT 5")
        result = self.setup_with_mock("v3only=1")
        self.assertEqual(result.returncode, OK, result.err)
        self.assertIn("MQTT 3.1.1 has these costs", result.out)
        self.assertIn("\nmqtt_version = 4\n",
                      Path(self.ini).read_text("utf-8"))

    def test_setup_suggests_the_offline_flag_after_a_refused_login(self):
        result = self.setup_with_mock("refuse=0x86")
        self.assert_fails(result, "login", "bad user name")
        self.assertNotIn("3.1.1", result.out)
        self.assertIn("add --offline, edit the file", result.out)

    def test_setup_names_the_failed_step_and_the_cause_of_each_mistake(self):
        self.start_broker()
        for step, words, *flags in (
                ("TLS", "unknown CA", "--ca-file", pem("other-ca.pem")),
                ("TLS", "ca_file: .*No such file", "--ca-file", pem("none")),
                ("TLS", "not the key[^;\n]*\n",
                 "--key-file", pem("server.key")),
                ("TLS", "refused our certificate",
                 "--cert-file", pem("client-other.pem")),
                ("publish", 'gw/gw1/health.*name "gw1" differs.*name "client"',
                 "--name", "gw1")):
            with self.subTest(words):
                self.assert_fails(self.setup(*flags), step, words)
        for step, words, url in (
                ("TLS", "is for localhost, not for 127.0.0.1",
                 f"ssl://127.0.0.1:{self.tls_port}"),
                ("TLS", "speak TLS", self.mosquitto.uri("ssl")),
                ("connection", "refused.*host and port",
                 f"ssl://localhost:{self.nowhere()}")):
            with self.subTest(words):
                self.assert_fails(self.setup(url=url), step, words)

    def test_setup_passes_once_the_broker_has_the_acl_that_it_suggested(self):
        self.start_broker("")
        result = self.setup("--name", "gw1")
        self.assert_fails(result, "publish", "not authorized")
        self.mosquitto.end()
        self.start_broker("\n".join(re.findall(r"(?m)^    (.*)", result.out)))
        self.start_back_end()
        result = self.setup("--name", "gw1", "--receipts")
        self.assertEqual(result.returncode, OK, result.err)

    def test_setup_detects_a_write_only_acl_despite_a_successful_suback(self):
        self.start_broker("pattern write gw/%u/#")
        self.assert_fails(self.setup(), "receipt", "write, but not read.*ACL")

    def test_a_wrong_password_fails_the_login_and_is_not_shown(self):
        passwords = self.write("passwords", "gw1:right\n", 0o600)
        subprocess.run(["mosquitto_passwd", "-U", passwords], check=True)
        broker = self.broker(f"password_file {passwords}")
        result = self.run_cli(
            "setup", broker.uri(), "--db", self.db, "-c", self.ini, "--name",
            "gw1", "--password-file", self.write("pw", "wr0ng\n", 0o600))
        self.assert_fails(result, "login", "not authorized.*password_file")
        self.assertNotIn("wr0ng", result.out + result.err)

    def test_setup_reports_the_host_name_that_it_cannot_resolve(self):
        isolated = ["unshare", "--map-root-user", "--net"]
        if subprocess.run([*isolated, "true"], capture_output=True,
                          check=False).returncode != 0:
            self.skipTest("not permitted: unshare --net")
        done = subprocess.run(
            [*isolated, POSTBAG, "setup", "ssl://broker.invalid", "--name=a",
             "--db", self.db, "-c", self.ini], capture_output=True, text=True,
            check=False)
        self.assertEqual(done.returncode, REFUSED)
        self.assertRegex(done.stdout,
                         r"^\[FAIL\] name lookup: .*broker.invalid.*DNS\n"
                         r"To set an option.*\n.*\n$")

    def test_setup_does_not_use_the_host_name_as_the_device_name(self):
        result = self.run_cli("setup", f"tcp://127.0.0.1:{self.nowhere()}",
                              "--db", self.db, "-c", self.ini, *rig.offline())
        self.assertEqual(result.returncode, OK, result.err)
        with open(self.ini, encoding="utf-8") as file:
            text = file.read()
        self.assertIn("\ndevice = machine-id\n", text)
        self.assertNotRegex(text, rf"= {re.escape(socket.gethostname())}\n")

    @unittest.skipUnless(os.geteuid() == 0, "not permitted: setuid")
    def test_setup_fails_if_the_given_owner_cannot_read_the_tls_files(self):
        self.start_broker()
        self.assert_fails(self.setup("--owner", "nobody"), "TLS",
                          "Permission denied.*chown")


class Doctor(EndToEnd):
    def test_doctor_fails_if_the_login_works_but_publishing_is_refused(self):
        self.start_broker()
        self.configure("--name", "gw1")
        self.assertIn("sound", self.ok("doctor", "-c", self.ini))
        self.assertEqual(self.steps(REFUSED)["publish"], "failed")
        self.assertFalse(self.report["verify"]["sound"])
        self.assertNotIn("sound", self.run_cli(
            "doctor", "-c", self.ini, "--end-to-end").out)

    def leaves_no_trace(self, **changes):
        self.start_broker()
        self.configure("--receipts", **changes)
        self.start_back_end()
        self.assertEqual(self.steps(), dict.fromkeys(ALL_STEPS, "ok"))
        for i in range(3):
            subprocess.run(self.mosquitto.client(
                "mosquitto_pub", "-V", "5", "-t", "gw/client/cmd/c", "-m", "x",
                "-D", "publish", "user-property", "id", str(i)), check=True)
        for _ in range(2):
            self.assertEqual(self.steps(), dict.fromkeys(ALL_STEPS, "ok"))
        self.assertIn("q1, r0, m1, 'gw/client/cmd/c'", self.mosquitto.err())
        self.assertNotIn("PUBACK from client", self.mosquitto.err())
        retained = []
        watcher = mqtt5.Client(self.mosquitto.port, "w", "gw/+/#",
                               retained.append)
        self.addCleanup(watcher.close)
        watcher.publish("gw/w/cmd/last", "x")
        rig.wait_for(lambda: watcher.read() or retained, "a message")
        self.assertEqual([each.topic for each in retained], ["gw/w/cmd/last"])
        stored = self.path("backend.db")
        with contextlib.closing(sqlite3.connect(stored)) as db:
            self.assertEqual(db.execute(
                "SELECT topic FROM postbag_message UNION"
                " SELECT topic FROM postbag_dead").fetchall(), [])
        self.assertEqual(self.sql("SELECT count(*) FROM outbox UNION"
                                  " SELECT count(*) FROM inbox"), [(0,)])
        self.start_relay()
        rig.wait_for(lambda: len(self.json("inbox", "ls", self.db)) == 3,
                     "the commands that the broker has kept")

    def test_doctor_has_no_side_effects_in_single_connection_mode(self):
        self.leaves_no_trace()

    def test_doctor_has_no_side_effects_in_two_connection_mode(self):
        self.leaves_no_trace(single_connection=0)

    def test_doctor_does_not_consume_commands_queued_at_the_broker(self):
        broker = self.broker()
        self.db = self.path("gw.db")
        self.ini = self.config(
            broker.port, more="[postbag]\nsingle_connection = 1\n")
        firmware = broker.client("mosquitto_sub", "-V", "5", "-i", "gw", "-c",
                                 "-t", "cmd")
        subprocess.run([*firmware, "-E"], check=True)
        subprocess.run(broker.client("mosquitto_pub", "-t", "cmd", "-m", "c1"),
                       check=True)
        self.steps()
        self.assertEqual(subprocess.run(
            [*firmware, "-C", "1", "-W", "5"], capture_output=True,
            check=False).stdout, b"c1\n")

    def test_doctor_works_before_there_is_a_database(self):
        self.start_broker()
        self.configure(db=self.path("later.db"))
        self.assertEqual(self.steps(), dict.fromkeys(ALL_STEPS[:-1], "ok"))
        self.assertFalse(os.path.exists(self.path("later.db")))

    def test_doctor_runs_only_the_steps_that_the_configuration_needs(self):
        self.db = self.path("gw.db")
        self.ini = self.config(self.broker().port)
        self.assertEqual(self.steps(), {
            "connect": "ok", "login": "ok", "publish": "untested"})
        self.refused(USAGE, "--config", "doctor", self.db, "--end-to-end")

    def test_doctor_blames_the_acl_if_subscribing_or_publishing_fails(self):
        for step, setting in (("subscribe", "subrefuse=135"),
                              ("subscribe", "subcut=c"),
                              ("publish", "cuttopic=h")):
            broker = rig.FakeBroker(self.folder, setting)
            self.addCleanup(broker.clean_up)
            self.db = self.path("gw.db")
            self.ini = self.config(broker.port, more=(
                "[postbag]\nhealth_topic = h\n[consumer c]\nfilter = c"))
            self.assertEqual(self.steps(REFUSED)[step], "failed")
            self.assertIn("ACL", self.said)

    def test_doctor_starts_each_line_with_its_result_on_a_terminal(self):
        self.start_broker()
        self.configure()
        terminal = self.at_terminal("doctor", "-c", self.ini, "--no-color")
        self.assertEqual(terminal.end(), OK)
        for line in terminal.text.splitlines():
            self.assertRegex(line, r"^\[( ok |warn|FAIL| -- )\] \S")
        self.assertNotIn("sound", terminal.text)
        self.assertIn("--end-to-end", terminal.text)
        self.assertNotIn("[ ok ]", self.ok("doctor", "-c", self.ini))


class BesideRelay(EndToEnd):
    def test_doctor_opens_no_connection_while_a_relay_is_running(self):
        self.start_broker()
        self.configure("--receipts")
        self.start_back_end()
        self.start_relay()
        self.put("gw/client/data/x", "1")
        rig.wait_for(lambda: self.steps() == dict.fromkeys(ALL_STEPS, "ok"),
                     "all steps", interval=0.2)
        self.assertEqual(self.mosquitto.err().count(" as client "), 1)

    def test_doctor_reports_a_wrong_acl_before_any_message_is_put(self):
        self.start_broker()
        self.configure("--name", "gw1")
        self.start_relay()
        self.assertEqual(self.steps(REFUSED)["publish"], "failed")
        self.assertIn("ACL", self.said)

    def test_doctor_blames_the_acl_if_a_disconnect_follows_a_refusal(self):
        self.db = self.path("gw.db")
        acl = self.write("acl", "topic read #\n")
        broker = self.broker("allow_anonymous true", f"acl_file {acl}",
                             "max_queued_messages 0")
        self.put("t", "x")
        relay = self.relay(broker.port)
        self.ini = self.path("gw.ini")
        rig.wait_for(lambda: "refusal=t: " in self.live_state(), "a refusal")
        for error in ("the connection was lost",
                      "the broker hung up over a refused message"):
            self.rewrite_state(relay, connected=0, link="down", error=error)
            self.assertEqual(self.steps(REFUSED), {"publish": "failed"})
            self.assertRegex(self.said, "t: not authorized.*ACL")
            relay.process.send_signal(signal.SIGCONT)

    def test_doctor_only_warns_if_the_health_message_is_refused(self):
        self.db = self.path("gw.db")
        self.put("t", "x")
        relay = self.relay(self.broker().port)
        self.ini = self.path("gw.ini")
        self.wait_for_status(link="up", pending=0)
        self.rewrite_state(relay, health="refused", delivered=1, unsaved=0)
        self.assertEqual(self.steps()["publish"], "warning")

    def test_doctor_reports_an_absent_back_end(self):
        self.start_broker()
        self.configure("--receipts")
        self.start_relay()
        self.put("gw/client/data/x", "1")
        rig.wait_for(lambda: "question=open" in self.live_state(),
                     "a receipt question")
        self.assertEqual(self.steps(REFUSED)["receipt"], "failed")

    def test_doctor_reports_the_step_at_which_the_relay_fails(self):
        self.start_broker()
        self.configure("--ca-file", pem("other-ca.pem"))
        self.start_relay()
        self.assertEqual(self.steps(REFUSED), {"tls": "failed"})
        self.assertIn("unknown CA", self.said)

    def test_doctor_warns_if_the_configuration_changed_after_relay_start(self):
        self.db = self.path("gw.db")
        relay = self.relay(self.broker().port)
        self.wait_for_status(link="up")
        self.rewrite_state(relay, since_s=1)
        self.ini = self.config(self.nowhere(), more="username = other\n")
        self.assertEqual(self.steps()["connect"], "warning")
        self.assertNotIn("other", str(self.report["steps"]))


if __name__ == "__main__":
    need("openssl", "mosquitto_passwd", "mosquitto_pub", PYTHON)
    if subprocess.run([PYTHON, "-c", "import paho.mqtt"], check=False,
                      capture_output=True).returncode != 0:
        print("skipped: not installed: python3-paho-mqtt")
        raise SystemExit(77)
    unittest.main()
