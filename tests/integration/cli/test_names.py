# SPDX-License-Identifier: MIT
"""Tests the device's name. A configuration that a whole fleet shares must find
each device's name, and programs must be able to read that name. If the broker
refuses topics because the name is wrong, Postbag must report that."""
import contextlib
import glob
import json
import os
import re
import shlex
import signal
import sqlite3
import subprocess
import tempfile
import unittest

from harness import (NOT_FOUND, OK, POSTBAG, USAGE, Relay, RelayCase, need,
                     rig, wait_for)

import pages

FIRMWARE = os.path.join(os.path.dirname(POSTBAG), "postbag_example_gateway")
GUIDE = pages.read("docs/guides/fleet.md")


class NameCase(RelayCase):
    """A base class whose temporary folder takes the place of /etc/postbag."""

    def setUp(self):
        super().setUp()
        self.ini = self.path("gateway.ini")
        self.tls_port = rig.free_port()
        self.certify("ca", "localhost")

    def certify(self, file, name):
        signer = ["-CA", "ca.pem", "-CAkey", "ca.key"] * (file != "ca")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-utf8", "-subj",
             name if name.startswith("/") else f"/CN={name}", *signer,
             "-addext", "subjectAltName=DNS:localhost",
             "-keyout", f"{file}.key", "-out", f"{file}.pem"],
            cwd=self.folder, check=True, capture_output=True)

    def start_broker(self):
        """Starts a broker with two ports. On the plain port, clients may
        publish only below gw/gw1. On the TLS port, they may publish only below
        gw/NAME, where NAME comes from the client's certificate."""
        self.acl = self.write("acl", "topic readwrite gw/gw1/#\n"
                              "topic read #\npattern readwrite gw/%u/#\n")
        self.mosquitto = self.broker(
            "allow_anonymous true", "log_type all",
            f"acl_file {self.acl}", f"listener {self.tls_port} 127.0.0.1",
            f"cafile {self.path('ca.pem')}", f"certfile {self.path('ca.pem')}",
            f"keyfile {self.path('ca.key')}", "require_certificate true",
            "use_identity_as_username true")
        wait_for(lambda: rig.listens(self.tls_port), "the TLS port")

    def set_up_image(self, *flags):
        """Runs the `postbag setup` command that the fleet guide gives for
        a fleet's image, with the test's paths. Returns its result."""
        command, = (block[block.index("postbag setup"):]
                    for block in pages.blocks(GUIDE, "sh")
                    if "${certificate}" in block)
        words = shlex.split(command.replace("\\\n", "").replace(
            "broker.example.com:8883", f"localhost:{self.tls_port}").replace(
            "/etc/postbag", self.folder))
        words[words.index("--db") + 1] = self.db
        words[words.index("--config") + 1] = self.ini
        result = self.run_cli(*words[1:], *flags)
        if result.returncode == OK:
            self.edit(start_jitter_ms=f"1\nrun_dir = {self.run_dir}")
        return result

    def edit(self, **changes):
        with open(self.ini, encoding="utf-8") as file:
            self.write("gateway.ini", pages.edited(file.read(), **changes))

    def name(self):
        return self.ok("config", "name", "-c", self.ini)


class Image(NameCase):
    def test_device_name_is_read_from_the_certificate_at_each_start(self):
        result = self.set_up_image()
        self.assertEqual((result.returncode, result.stderr), (OK, b""))
        self.assertRegex(result.out, r"cannot start before")
        self.start_broker()
        for serial in "SN-0001", "Zähler 2":
            self.certify("device", serial)
            self.assertEqual(self.name(), serial + "\n")
            firmware = rig.Process(self.folder, serial, [FIRMWARE, self.ini])
            self.addCleanup(firmware.clean_up)
            wait_for(lambda serial=serial: re.search(
                f"Received PUBLISH from {serial} .*'gw/{serial}/data/level'",
                self.mosquitto.err()), "a reading")
            firmware.kill()
            self.assertIn(f"\tgw/{serial}/cmd/# (QoS 1)", self.mosquitto.err())
            # Delete the database, as a factory reset would.
            for suffix in "", "-wal", "-shm":
                os.unlink(self.db + suffix)
        self.assertNotIn("Denied", self.mosquitto.err())

    def page_size_after_a_start(self, command):
        with tempfile.TemporaryDirectory() as logs:
            process = rig.Process(logs, "first", [*command, self.ini])
            try:
                process.wait_err("next try")
            finally:
                process.clean_up()
        with contextlib.closing(sqlite3.connect(self.db)) as db:
            size, = db.execute("PRAGMA page_size").fetchone()
        for path in glob.glob(self.db + "*"):
            os.unlink(path)
        return size

    def test_first_start_chooses_the_page_size(self):
        self.db = self.path("new.db")
        self.set_up_image()
        self.certify("device", "gw1")
        starters = [POSTBAG, "relay", "-c"], [FIRMWARE]
        for command in starters:
            self.assertEqual(self.page_size_after_a_start(command), 1024)
            self.write(self.db, "")  # as a power cut may leave it
            self.assertEqual(self.page_size_after_a_start(command), 1024)
            self.ok("init", "-c", self.ini)
            self.assertEqual(self.page_size_after_a_start(command), 4096)
        self.edit(start_jitter_ms="1\nsector_padding = 1")
        for command in starters:
            self.assertEqual(self.page_size_after_a_start(command), 4096)

    def test_relay_and_firmware_need_a_usable_certificate_to_start(self):
        self.set_up_image()
        path = self.path("device.pem")
        for words, prepare in (
                (f"{path}: No such file", lambda: None),
                ("is empty", lambda: self.write("device.pem", "")),
                ("in PEM form", lambda: self.write("device.pem", "x")),
                ("no common name", lambda: self.certify("device", "/O=Acme")),
                ('contains "#"', lambda: self.certify("device", "a#"))):
            with self.subTest(words):
                prepare()
                self.refused(USAGE, words, "relay", "-c", self.ini)
                done = subprocess.run([FIRMWARE, self.ini], text=True,
                                      capture_output=True, check=False)
                self.assertEqual(done.returncode, 1)
                self.assertIn(words, done.stderr)
                self.ok("status", "-c", self.ini)

    def test_setup_refuses_a_name_with_an_unsupported_variable(self):
        for name in ("${serial}", "gw-${device}", "${certificate}-1", "${",
                     "${Certificate}"):
            with self.subTest(name):
                result = self.set_up_image("--name", name)
                self.assertEqual(result.returncode, USAGE)
                self.assertIn("--name contains ${", result.err)
        setup = ("setup", "ssl://localhost:1", "--db", self.db, "-c", self.ini)
        self.refused(USAGE, "--username contains ${", *setup, "--offline",
                     "--username", "${serial}")
        for flags in [], ["--cert-file", "/${device}.pem"]:
            self.refused(USAGE, "needs a --cert-file", *setup, "--offline",
                         "--name", "${certificate}", *flags)
        self.refused(USAGE, "${certificate} is for a fleet's image", *setup,
                     "--name", "${certificate}", "--cert-file", "device.pem")
        self.assertFalse(os.path.exists(self.ini))

    def test_setup_warns_that_a_variable_in_username_is_not_replaced(self):
        result = self.set_up_image("--username", "${serial}")
        self.assertIn("username has a ${ that stays as it is", result.err)

    def test_device_name_can_come_from_a_file_as_the_guide_describes(self):
        said = self.set_up_image("--name=${device}", "--password-file=/no").out
        self.assertIn("give --name '${certificate}'", said)
        line, = re.findall(r"`device = (file:\S+)`", GUIDE)
        self.edit(device=line.replace("/etc/postbag", self.folder))
        self.write("name", "SN-0004\r\n")
        self.assertEqual(self.name(), "SN-0004\n")
        with open(self.ini, encoding="utf-8") as file:
            self.assertIn("\nusername = ${device}\n", file.read())


class Config(NameCase):
    def file(self, mqtt, db="/data/a b.db"):
        return self.write(
            "gateway.ini", "[variables]\nserial = env:SERIAL\n"
            f"secret = file:/none\n[postbag]\ndb = {db}\n[mqtt]\n"
            f"password = ${{secret}}\n{mqtt}")

    def test_config_subcommand_prints_values_with_variables_replaced(self):
        flags = "-c", self.file("client_id = gw-${serial}", "/${serial}.db")
        for words, out in ((["name"], "gw-it's \"7\"\n"),
                           (["db"], "/it's \"7\".db\n"),
                           (["-o", "json"], '{"name":"gw-it\'s \\"7\\"",'
                                            '"db":"/it\'s \\"7\\".db"}\n')):
            self.assertEqual(self.ok("config", *words, *flags,
                                     env={"SERIAL": "it's \"7\""}), out)

    def test_config_subcommand_needs_no_device_name_to_print_the_db_path(self):
        self.assertEqual(
            self.ok("config", "db", "-c", self.file("client_id = ${serial}")),
            "/data/a b.db\n")

    def test_config_subcommand_names_the_cause_of_each_failure(self):
        for words, mqtt, db in (
                ("SERIAL is not set", "client_id = ${serial}", "a.db"),
                ("client_id is missing", "", "a.db"),
                ("db has a *", "client_id = %n", "*.db")):
            self.refused(USAGE, words, "config", "name", "-c",
                         self.file(mqtt, db))
        self.refused(USAGE, "give name or db", "config", "uri", "-c", self.ini)
        self.refused(NOT_FOUND, "No such file", "config", "-c", self.ini + "x")


class WrongName(NameCase):
    def setUp(self):
        super().setUp()
        self.certify("device", "SN-0003")
        self.start_broker()
        self.set_up_image()
        self.edit(device=f"file:{self.path('name')}", reconnect_cap_ms="100",
                  ack_delay_ms="10\nretry_base_ms = 10\nretry_cap_ms = 100")

    def without_certificate(self, port=None):
        self.edit(uri=f"tcp://127.0.0.1:{port or self.mosquitto.port}",
                  ca_file="", cert_file="", key_file="")

    def start(self, name):
        self.write("name", name)
        self.running = Relay(self.ini, self.path("relay.log"))
        self.addCleanup(self.running.close)
        self.running.wait_err("relay owns")

    def ran_offline_as(self, name):
        self.without_certificate(self.nowhere())
        self.start(name)
        self.running.wait_err("next try")
        self.assertEqual(self.running.stop(), OK)

    def findings(self):
        report = self.run_cli("check", "-c", self.ini, "-o", "json").out
        return {found["check"]: found["text"]
                for found in json.loads(report)["findings"]}

    def assert_says(self, words):
        wait_for(lambda: "name" in self.findings(), "the finding")
        self.assertIn(words, self.findings()["name"])
        self.assertIn(words, self.ok("status", "-c", self.ini))
        self.assertEqual(self.running.log_text().count(words), 1)

    def test_a_name_that_differs_from_the_certificate_is_reported(self):
        words = 'name "0a1b" differs from its certificate\'s name "SN-0003"'
        self.put("gw/0a1b/data", "x")
        self.start("0a1b")
        self.running.wait_err("refused a message on gw/0a1b/data")
        self.assert_says(words)
        self.assertEqual(self.running.stop(), OK)
        self.assertRegex(
            self.run_cli("doctor", "-c", self.ini, "--end-to-end").out,
            '"0a1b" differs from the certificate\'s name "SN-0003"')

    def test_even_an_idle_relay_reports_a_changed_name_at_each_start(self):
        self.ran_offline_as("gw1")
        self.without_certificate()
        for _ in range(2):
            self.start("0a1b")
            self.assert_says('name "0a1b" differs from its earlier name "gw1"')
            self.assertEqual(self.running.stop(), OK)

    def test_name_change_is_reported_until_the_old_topics_are_accepted(self):
        self.ran_offline_as("0a1b")
        self.put("gw/0a1b/data", "x")
        self.without_certificate()
        self.start("gw1")
        self.assert_says('name "gw1" differs from its earlier name "0a1b"')
        self.write("acl", "topic readwrite gw/#\n")
        self.mosquitto.popen.send_signal(signal.SIGHUP)
        wait_for(lambda: "name" not in self.findings(),
                 "the finding is cleared")

    def test_a_changed_name_is_reported_if_the_login_is_refused(self):
        """The mock broker refuses the login. A real broker may do that if the
        wrong name is part of the topic of the MQTT will message."""
        mock = rig.FakeBroker(self.folder, "refuse=0x87")
        self.addCleanup(mock.clean_up)
        self.ran_offline_as("gw1")
        self.without_certificate(mock.port)
        self.start("0a1b")
        self.assert_says('name "0a1b" differs from its earlier name "gw1"')

    def test_relay_logs_a_wrong_device_name_even_on_mqtt_311(self):
        self.edit(keepalive_s="60\nmqtt_version = 4", receipt_s="1")
        self.put("gw/0a1b/data", "x")
        self.start("0a1b")
        self.running.wait_err('"0a1b" differs from its certificate\'s name')

    def test_changed_name_is_not_reported_if_all_messages_are_accepted(self):
        self.edit(topic_prefixes="")
        self.ran_offline_as("0a1b")
        self.without_certificate()
        self.put("gw/gw1/data", "x")
        self.start("gw1")
        wait_for(lambda: self.status()["unconfirmed"] == 1, "the delivery")
        self.assertNotIn("name", self.findings())
        self.assertNotIn("differs", self.running.log_text())

    def test_acl_is_also_blamed_for_a_refusal_if_the_name_has_changed(self):
        self.edit(topic_prefixes="")
        self.ran_offline_as("bench")
        self.without_certificate()
        self.put("other/topic", "x")
        self.start("gw1")
        wait_for(lambda: "device's name" in self.findings().get("refused", ""),
                 "check points to the name")
        self.assertIn("the broker's ACL", self.findings()["refused"])

    def test_acl_is_blamed_for_a_refusal_if_the_device_name_is_right(self):
        self.put("other/topic", "x")
        self.start("SN-0003")
        wait_for(lambda: "ACL" in self.findings().get("refused", ""),
                 "check points to the ACL")
        self.assertNotIn("name", self.findings())


if __name__ == "__main__":
    need("openssl")
    unittest.main()
