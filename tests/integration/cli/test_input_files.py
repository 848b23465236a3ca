# SPDX-License-Identifier: MIT
"""Tests the relay's configuration files and secret files in the forms that
people write by hand, including their mistakes."""
import os
import subprocess
import unittest

from harness import OK, RelayCase, Relay, USAGE, need, wait_for

MQTT = "[mqtt]\nuri = tcp://127.0.0.1:1\n"


class Case(RelayCase):
    def setUp(self):
        super().setUp()
        self.head = f"[postbag]\ndb = {self.db}\nrun_dir = none\n"

    def file(self, name, data):
        with open(self.write(name, "", 0o600), "wb") as file:
            file.write(data if isinstance(data, bytes) else data.encode())
        return self.path(name)

    def check(self, data):
        return self.run_cli("relay", "--check", "-c", self.file("c.ini", data))

    def fails(self, cause, data):
        result = self.check(data)
        self.assertEqual(result.returncode, USAGE, result.err)
        self.assertIn("c.ini" + cause, result.err)

    def delivers(self, data):
        self.put("t", "x")
        result = self.once(self.file("c.ini", data))
        self.assertEqual(result.returncode, OK, result.err)
        self.assertEqual(self.status()["pending"], 0)
        return result.err


class Configuration(Case):
    def test_config_check_reports_missing_files_without_creating_any(self):
        text = (self.head + MQTT).replace("gw.db", "new.db")
        path = self.file("c.ini", text + "password_file = /no/such\n")
        before = sorted(os.listdir(self.folder))
        result = self.run_cli("relay", "--check", "-c", path)
        self.assertEqual(result.returncode, OK, result.err)
        self.assertIn("new.db is missing", result.err)
        self.assertIn("password_file: /no/such is missing", result.err)
        self.assertEqual(sorted(os.listdir(self.folder)), before)

    def test_config_errors_show_the_line_the_key_and_the_allowed_values(self):
        for line, cause in (
                ("envelope = plain", "option envelope is plain; it must be"),
                ("overflow = drop", "option overflow is drop; it must be"),
                ("keep_s = 1500ms", "keep_s must be a number, 0..31536000 s,"
                 " or a duration"),
                ("max_bytes = 4G", "max_bytes must be a number, 0..4000000000"
                 " bytes: 4G is 4294967296, which is too large"),
                ("mqtt.uri = x", 'there is no key "mqtt.uri" in [postbag]; did'
                 " you mean uri in [mqtt]?"),
                ("health_topic = #", "option health_topic must not contain"),
                ("reply_topics = a, #/b", "option reply_topics is not"),
                ("uri_ = x", 'there is no key "uri_" in [postbag]; did you'
                 " mean uri in [mqtt]?")):
            self.fails(":4: " + cause, f"{self.head}{line}\n{MQTT}")

    def test_config_file_is_refused_if_it_is_utf16_or_binary_or_huge(self):
        for encoding in ("utf-16", "utf-16-le", "utf-16-be", "utf-32"):
            self.fails(": is no text file in UTF-8; save it as UTF-8",
                       f"\r\n{self.head}{MQTT}".encode(encoding))
        name = self.file("name", "gw1".encode("utf-16"))
        self.fails(":2: variable v: its file is no text file in UTF-8; save",
                   f"[variables]\nv = file:{name}\n{self.head}{MQTT}")
        self.fails(": is too large", "# comment\n" * 200000)
        self.refused(USAGE, "is no text file", "relay", "-c", self.db)
        self.refused(USAGE, "is no text file", "relay", "-c", "/dev/zero")

    def test_config_file_may_have_a_comment_in_another_encoding(self):
        result = self.check(f"# Tür\n{self.head}{MQTT}".encode("latin-1"))
        self.assertEqual(result.returncode, OK, result.err)

    def test_odd_looking_credentials_are_read_as_written_with_a_warning(self):
        names = (("none", '"none"'), ("abc #d", "what looks like a comment"),
                 ("abc\u00a0", "a no-break"))
        secrets = (*names, ('"abc"', "its quotes"),
                   ("abc # d", "what looks like a comment"))
        for key, cases in (("client_id", names), ("username", names),
                           ("password", secrets), ("will_payload", secrets)):
            for value, how in cases:
                result = self.check(
                    f"{self.head}{MQTT}will_topic = w\n{key} = {value}\n")
                self.assertEqual(result.returncode, OK, result.err)
                self.assertIn(f":7: warning: {key} is read as written: {how}",
                              result.err)
                self.assertNotIn("abc", result.err.replace(self.folder, ""))

    def test_name_loses_its_quotes_and_its_remark(self):
        for written, name in (
                ('"gw1"', "gw1"), ("'gw1' ; a", "gw1"), ('"gw1" # "a"', "gw1"),
                ("\u201cgw1\u201d", "gw1"), ("gw1    # hall 2", "gw1"),
                ("gw1\t#\thall", "gw1"), ("gw1\u00a0# a", "gw1"),
                ("gw1 #", "gw1"), ("gw1 # \r", "gw1"), ('"a # b"', "a # b"),
                ("gateway #12", "gateway #12"), ("gw# 1", "gw# 1"),
                ("gateway #12 # a", "gateway #12"), ('3" pipe # a', '3" pipe'),
                ('"a" and "b"', '"a" and "b"'), ('"none"', "none")):
            with self.subTest(written):
                result = self.run_cli("config", "name", "-c", self.file(
                    "c.ini", f"{self.head}{MQTT}client_id = {written}\n"))
                self.assertEqual(result.out, name + "\n")
                self.assertEqual("warning" in result.err, "#12" in name)
        self.refused(USAGE, "client_id is missing", "config", "-c", self.file(
            "c.ini", f"{self.head}{MQTT}client_id = # to do\n"))

    def test_option_keywords_are_accepted_in_upper_case(self):
        result = self.check(self.head + "envelope = RAW\n" + MQTT)
        self.assertEqual((result.returncode, result.err), (OK, ""))

    def test_setting_will_topic_to_none_disables_the_mqtt_will(self):
        result = self.check(self.head + "health_topic = h\n" + MQTT +
                            "will_topic = none\nwill_payload = x\n")
        self.assertEqual((result.returncode, result.err), (OK, ""))

    def test_world_readable_file_with_certificate_and_key_is_reported(self):
        os.chmod(self.folder, 0o755)
        both = self.write("both.pem", "x", 0o644)
        path = self.file("c.ini", self.head + MQTT.replace("tcp", "ssl") +
                         f"cert_file = {both}\n")
        for command in (("relay", "--check"), ("doctor", self.db)):
            self.assertIn(f"{both}, its mode is 644",
                          self.run_cli(*command, "-c", path).err)


class Running(Case):
    def test_relay_accepts_each_spelling_of_uri_on_the_command_line(self):
        port = self.broker().port
        for uri in (f"tcp://127.0.0.1:{port}", f"MQTT://127.0.0.1:{port}/"):
            self.put("t", "x")
            result = self.run_cli("relay", self.db, "--uri", uri, "--once")
            self.assertEqual(result.returncode, OK, result.err)
            self.assertEqual(self.status()["pending"], 0)
        self.ok("relay", self.db, "--uri", "tls://[::1]:8883/", "--check")

    def test_broker_sees_the_names_of_each_section_without_quotes(self):
        remote, local = self.broker(), self.broker()
        relay = Relay(self.file("c.ini", (
            f"{self.head}[mqtt]\nuri = {remote.uri()}\n"
            'client_id = "gw1"\nusername = me # hall 2\n'
            f"[forward site]\nuri = {local.uri()}\nfilter = a/#\n"
            "client_id = in # ours\nusername = 'you'\n")), self.path("log"))
        self.addCleanup(relay.close)
        remote.wait_err("New client connected", 2)  # both write to one log
        for name, user in ("gw1", "me"), ("in", "you"):
            self.assertRegex(remote.err(), rf" as {name} \(.*u'{user}'\)")

    def test_comment_after_db_path_is_ignored_unless_part_of_a_file_name(self):
        text = (self.head.replace("gw.db", "gw.db  # ours") +
                f"[mqtt]\nuri = tcp://127.0.0.1:{self.broker().port}\n")
        self.assertNotIn("warning: db", self.delivers(text))
        self.db += "  # ours"
        self.init()
        self.assertIn("db is read as written", self.delivers(text))

    def test_relay_warns_when_it_creates_a_new_database(self):
        text = (self.head + MQTT).replace("gw.db", "./gw.bd")
        path = self.file("c.ini", text)
        warning = "new database: " + os.path.realpath(self.path("gw.bd"))
        self.assertIn(warning, self.once(path).err)
        self.assertNotIn(warning, self.once(path).err)

    def test_password_file_may_have_any_line_ending(self):
        need("mosquitto_passwd")
        users = self.write("users", "")
        subprocess.run(["mosquitto_passwd", "-b", users, "gw", " open up "],
                       check=True, capture_output=True)
        port = self.broker(f"password_file {users}").port
        for text in ("\ufeff open up \r\n", " open up \n\n \n", " open up \r"):
            self.delivers(f"{self.head}[mqtt]\nuri = tcp://127.0.0.1:{port}\n"
                          "username = gw\n"
                          f"password_file = {self.file('secret', text)}\n")

    def certificate(self, name):
        pem, key = self.path(name + ".pem"), self.path(name + ".key")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                        "/CN=" + name, "-keyout", key, "-out", pem],
                       check=True, capture_output=True)
        with open(pem, encoding="ascii") as file:
            return file.read()

    def test_tls_errors_name_the_true_cause(self):
        need("openssl")
        own, other = self.certificate("own"), self.certificate("other")
        os.chmod(self.path("other.key"), 0o644)
        os.chmod(self.folder, 0o755)
        port = self.broker("allow_anonymous true",
                           "certfile " + self.path("other.pem"),
                           "keyfile " + self.path("other.key")).port
        chain = self.file("chain.pem", (other + own).replace("\n", "\r"))
        self.put("t", "x")
        for lines, cause in (
                (f"cert_file = {chain}\nkey_file = {self.path('own.key')}",
                 "our own certificate must be the first in cert_file"),
                (f"ca_path = {self.folder}", "ca_path, run openssl rehash"),
                ("ca_file = " + self.file("wide.pem", own.encode("utf-16")),
                 "save it as UTF-8, in PEM form")):
            relay = Relay(self.file("c.ini", (
                f"{self.head}[mqtt]\nuri = ssl://127.0.0.1:{port}\n{lines}")),
                self.path("log"))
            self.addCleanup(relay.close)
            wait_for(lambda: cause in relay.log_text(), cause)
            relay.stop()


if __name__ == "__main__":
    unittest.main()
