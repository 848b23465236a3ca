# SPDX-License-Identifier: MIT
"""Tests the variables that let one configuration file serve a whole fleet.
Also tests the warnings about settings that are unfit for production."""
import os
import pathlib
import re
import socket
import unittest

from harness import USAGE, RelayCase

PRODUCTION = pathlib.Path(__file__).parents[3] / "port/dist/production.ini"
DESK = "[postbag]\ndb = {db}\n{postbag}\n[mqtt]\nuri = {uri}\n{mqtt}\n"


class Case(RelayCase):
    def setUp(self):
        super().setUp()
        os.chmod(self.folder, 0o755)

    def check(self, before="", env=None, mode=0o644, **parts):
        text = before + DESK.format(**{
            "db": self.db, "uri": "tcp://127.0.0.1:1", "postbag": "",
            "mqtt": "", **parts})
        return self.run_cli("relay", "--check", "--config",
                            self.write("gw.ini", text, mode), env=env)

    def assert_refused(self, words, *args, **parts):
        result = self.check(*args, **parts)
        self.assertEqual(result.returncode, USAGE, result.err)
        self.assertRegex(result.err, r"gw\.ini:\d+: .*" + words)


class Variables(Case):
    ONE = "[variables]\nv = env:V\n"

    def test_variables_let_two_devices_share_one_config_file(self):
        broker = self.broker("allow_anonymous true", "log_type all")
        config = self.write("fleet.ini", f"""[variables]
id = env:ID
site = file:{self.path("site")}  # as a device tree has it
host = hostname
[postbag]
db = {self.folder}/${{id}}.db
run_dir = none
health_topic = ${{site}}/${{id}}/${{host}}/$${{plain}}
[mqtt]
uri = tcp://127.0.0.1:{broker.port}
client_id = gw-${{id}}
""")
        for device, site in (("a1", "north\0"), ("b2", "\ufeffsouth\r\n")):
            self.write("site", site)
            self.db = self.path(device + ".db")
            self.init()
            self.put("t", "x")
            self.assertEqual(self.run_cli(
                "relay", "--once", "-c", config, env={"ID": device}
            ).returncode, 0)
        host = socket.gethostname()
        for words in (" as gw-a1 ", f"north/a1/{host}/${{plain}}",
                      " as gw-b2 ", f"south/b2/{host}/${{plain}}"):
            broker.wait_err(words)

    def test_variables_are_not_expanded_without_a_variables_section(self):
        result = self.check(mqtt="client_id = ${nothing}")
        self.assertEqual(result.returncode, 0)
        self.assertIn("client_id contains ${, which stays", result.err)

    def test_exec_option_may_contain_a_shell_variable_without_a_warning(self):
        result = self.check(mqtt="client_id = gw\n[consumer a]\nfilter = a\n"
                                 "exec = /bin/sh -c 'echo ${A}'\n"
                                 "[consumer b]\nfilter = ${b}")
        self.assertEqual(result.returncode, 0, result.err)
        self.assertEqual(re.findall(r"(\w+) contains \${", result.err),
                         ["filter"])

    def test_variable_names_ignore_case_but_an_exact_match_wins(self):
        env = {"GOOD": "20", "BAD": "x"}
        use = "window = ${device}"
        for lines in ("DEVICE = env:GOOD",
                      "DEVICE = env:BAD\ndevice = env:GOOD",
                      "device = env:GOOD\nDEVICE = env:BAD"):
            result = self.check(f"[variables]\n{lines}\n", env, postbag=use)
            self.assertEqual(result.returncode, 0, result.err)
        self.assert_refused(
            "several variables", "[variables]\nDEVICE = env:GOOD\n"
            "Device = env:GOOD\n", env, postbag=use)

    def test_a_variable_with_a_missing_or_empty_value_is_an_error(self):
        self.write("lines", "a\nb\n")
        self.write("long", "x" * 5000)
        for source, words in (
                ("env:UNSET_HERE", "UNSET_HERE is not set"),
                ("env:V", "is empty"), ("file:/dev/null", "is empty"),
                ("file:" + self.path("absent"), "No such file"),
                ("file:" + self.path("lines"), "one line"),
                ("file:" + self.path("long"), "more than 1023"),
                ("gw7", "must be hostname")):
            self.assert_refused(words, f"[variables]\nv = {source}\n",
                                {"V": " "})
        self.assert_refused("not in .variables", self.ONE, {"V": "x"},
                            mqtt="client_id = ${w}")
        self.assert_refused("twice", self.ONE + "v = hostname\n", {"V": "x"})
        self.assert_refused("before line 6", env={"V": "x"},
                            mqtt="client_id = ${v}\n" + self.ONE)

    def test_invalid_variable_names_and_oversized_values_are_refused(self):
        many = "".join(f"v{i} = hostname\n" for i in range(100))
        for lines, value, use, words in (
                ("a-b = hostname\n", "x", "", "letters, digits and _"),
                ("v" * 100 + " = hostname\n", "x", "", "letters, digits"),
                (many, "x", "", r"more than \d+ variables"),
                ("", "x" * 1024, "", "more than 1023"),
                ("", "x", "username = ${v", "not in .variables"),
                ("", "x" * 1023, "will_payload = " + "${v}" * 200,
                 "too long with its variables")):
            self.assert_refused(words, self.ONE + lines, {"V": value},
                                mqtt=use)

    def test_a_variable_can_get_its_value_from_the_machine_id(self):
        result = self.check("[variables]\nid = machine-id\n",
                            db=self.path("${id}.db"))
        # The command fails on a system without a machine id, such as many
        # containers. Then only check the error message.
        if result.returncode == USAGE:
            self.assertIn("/etc/machine-id is missing", result.err)
            self.skipTest("this machine has no id")
        own, = re.findall(r"/([0-9a-f]{32})\.db is missing", result.err)
        self.assertIn(own, [path.read_text().strip() for path in map(
            pathlib.Path, ("/etc/machine-id", "/var/lib/dbus/machine-id"))
            if path.exists()])

    def test_variable_value_with_topic_or_shell_syntax_is_refused(self):
        forward = "[forward f]\nuri = tcp://127.0.0.1:2\n"
        for use, values in (
                ("[consumer c]\nfilter = a/${v}", ("+", "#", "b/c")),
                ("[consumer c]\nfilter = a\nexec = true ${v}", ("a b", "$x")),
                ("[postbag]\nreply_topics = a/${v}", ("b,c",)),
                (forward + "topic = a/${v} out", ("b in", "#")),
                (forward + "filter = a\nexclude = ${v}", ("a,b",)),
                (forward + "filter = a\nprefix = ${v}/", ("$SYS",))):
            for value in values:
                self.assert_refused("would change", self.ONE, {"V": value},
                                    mqtt="client_id = gw\n" + use)
            self.assertEqual(self.check(
                self.ONE, {"V": "gw-7"}, mqtt="client_id = gw\n" + use
            ).returncode, 0)

    def test_password_in_a_readable_config_must_be_a_single_variable(self):
        for password, code in (("${v}", 0), ("secret${v}", USAGE),
                               ("${v}secret", USAGE)):
            self.assertEqual(self.check(
                self.ONE, {"V": "a #b"},
                mqtt=f"username = u\npassword = {password}").returncode, code)


class Production(Case):
    def test_each_setting_unfit_for_production_gets_a_warning(self):
        result = self.check(uri="ws://broker.example/mqtt?token=x",
                            postbag="skip_sync_before_send = yes")
        self.assertEqual(result.returncode, 0, result.err)
        for words in ("client_id", "max_bytes", "no TLS", "token",
                      "skip_sync", "bulk_rate"):
            self.assertIn(words, result.advice)
        self.assertNotIn("source", result.advice)
        self.assertIn("max_bytes",
                      self.check(postbag="max_bytes = unlimited").advice)
        self.assertNotIn("repl", self.check(
            mqtt="client_id = gw\n[consumer a]\nfilter = c").advice)
        self.assertIn("both would answer", self.check(
            mqtt="client_id = gw\n[consumer a]\nfilter = c\n"
            "[consumer b]\nfilter = c").err)
        self.assertIn("token", self.check(mqtt="username = A1b2").advice)
        self.assertNotIn(
            "token", self.check(mqtt="username = A1b2", mode=0o640).advice)

    def test_replies_that_can_be_dropped_or_delayed_get_a_warning(self):
        consumer = "client_id = gw\n[consumer a]\nfilter = c\n"
        for option, key, warns in (
                ("overflow = drop_oldest", "", True),
                ("bulk_hours = 01:00-02:00", "", True),
                ("overflow = drop_oldest", "reply_priority = 1", False),
                ("overflow = reject", "", False)):
            with self.subTest(option=option, key=key):
                result = self.check(postbag=f"reply_topics = r/#\n{option}",
                                    mqtt=consumer + key)
                self.assertEqual(result.returncode, 0, result.err)
                self.assertEqual("reply_priority" in result.advice, warns)

    def test_missing_tls_gets_a_warning_unless_all_brokers_are_local(self):
        for uri, warns in (
                ("mqtt://broker.example", True), ("tcp://[::1]:1", False),
                ("ws://LocalHost/mqtt, tcp://127.0.0.2:1", False),
                ("ssl://broker.example", False),
                ("tcp://localhost, tcp://broker.example", True),
                ("tcp://localhost.example", True),
                ("tcp://127.gw.example", True)):
            with self.subTest(uri):
                result = self.check(uri=uri)
                self.assertEqual(result.returncode, 0, result.err)
                self.assertEqual("no TLS" in result.advice, warns)

    def test_secret_kept_outside_the_config_file_causes_no_warning(self):
        secret = self.write("secret", "abcdef", 0o600)
        for parts in (
                {"mqtt": "username = ${v}"},
                {"uri": "wss://broker.example/mqtt?token=${v}"},
                {"mqtt": f"username = u\ncert_file = {secret}"},
                {"mqtt": "username = u\npsk_identity = i\n"
                 f"psk_file = {secret}"}):
            result = self.check(Variables.ONE, {"V": "x"},
                                **{"uri": "ssl://broker.example", **parts})
            self.assertEqual(result.returncode, 0, result.err)
            self.assertNotIn("token", result.advice)

    def test_sample_config_for_production_gets_no_warning(self):
        self.assert_no_warning(PRODUCTION)

    def test_sample_config_for_cellular_links_gets_no_warning(self):
        self.assert_no_warning(PRODUCTION.with_name("cellular.ini"))

    def test_sample_config_for_openwrt_gets_no_warning(self):
        self.write("name", "gw1\n")
        self.assert_no_warning(PRODUCTION.parent / "openwrt/postbag.ini")

    def assert_no_warning(self, file):
        self.assert_text_has_none(file.read_text())
        self.assert_text_has_none(
            file.read_text().replace("# receipt_", "receipt_"))

    def assert_text_has_none(self, text):
        text = text.replace("= machine-id", "= hostname")
        text = text.replace("/var/lib/postbag/gateway.db", self.db)
        text = text.replace("/srv/postbag/gateway.db", self.db)
        self.write("ca.pem", "a certificate")
        self.write("password", "secret", 0o600)
        result = self.run_cli("relay", "--check", "--config", self.write(
            "gw.ini", text.replace("/etc/postbag", self.folder)))
        self.assertEqual((result.returncode, result.stderr), (0, b""))


class Values(Case):
    def test_setting_an_option_to_unlimited_removes_its_stored_limit(self):
        broker = self.broker()
        for value, stored in (("1000", 1000), ("Unlimited", 0)):
            self.check(uri=f"tcp://127.0.0.1:{broker.port}", postbag="\n".join(
                f"{key} = {value}" for key in (
                    "max_rows", "bulk_rate", "dead_max_rows"))
                + "\nrun_dir = none")
            self.run_cli("relay", "--once", "-c", self.path("gw.ini"))
            self.assertEqual(self.sql(
                "SELECT value FROM outbox_meta WHERE key = 'max_rows'"),
                [(stored,)])
        for key in ("window", "max_attempts"):
            self.assert_refused("must be a number",
                                postbag=f"{key} = unlimited")
        self.assertEqual(self.check(
            postbag="detach_after_s = unlimited\ninbox_loop_limit = unlimited",
            mqtt="[forward f]\nuri = tcp://127.0.0.1:2\nfilter = a\n"
            "ttl_ms = unlimited").returncode, 0)

    def test_a_malformed_or_out_of_range_duration_is_refused(self):
        huge = str(2 ** 63 - 1)
        for value, words in (("1ms", "too small"), ("1.s", "a duration"),
                             (f"{2 ** 63}ms", "a duration"),
                             (f"{huge}ms{huge}ms2s", "a duration")):
            self.assert_refused(words, postbag=f"lease_ms = {value}")

    def test_config_is_refused_if_its_values_are_too_large_in_total(self):
        topic = "x" * 4000
        for text in (
                "".join(f"[consumer c{i}]\nfilter = {'x' * 65000}\n"
                        for i in range(15)),
                "".join(f"[forward f{i}]\n" + f"topic = {topic}\n" * 4
                        for i in range(60))):
            self.assert_refused("bytes in all", mqtt=text)

    def test_config_is_checked_even_if_its_db_wildcard_matches_no_file(self):
        parts = {"db": self.path("app-*.db"), "mqtt": "client_id = gw-%n\n"
                 "password_file = /no/%n\n[consumer c]\nfilter = c\n"
                 "exec = /no/%n"}
        result = self.check(**parts)
        self.assertEqual((result.returncode, result.err), (0, ""))
        for more, words in (("health_topic = %n/#", "health_topic must not"),
                            ("[mqtt]\ninbound_client_id = x", "needs %n")):
            result = self.check(**parts, postbag=more)
            self.assertEqual(result.returncode, USAGE, result.err)
            self.assertIn(words, result.err)

    def test_config_check_finds_an_exec_program_via_the_path_variable(self):
        self.write("mine", "", 0o755)
        for name, warns in (("mine", False), ("gw.db", True), ("no", True)):
            result = self.check(
                env={"PATH": "/no/such::" + self.folder}, mqtt="client_id = gw"
                f"\n[consumer c]\nfilter = c\nexec = {name}")
            self.assertEqual(result.returncode, 0, result.err)
            self.assertEqual("not executable" in result.err, warns, name)

    def test_a_likely_mistake_in_a_value_gets_a_warning(self):
        consumer = "client_id = gw\n[consumer c]\n"
        for text, words in (
                (consumer + "filter = a/b c/d", "the space"),
                (consumer + "filter = a/*", "no wildcard"),
                (consumer + "filter = a\nexec = true ; ./b.sh", "one program"),
                (consumer + 'filter = a\nexec = true a\\ b', "no escapes"),
                (consumer + 'filter = a\nexec = true \\"a\\"', "no escapes"),
                ("[forward f]\nuri = tcp://127.0.0.1:2\nfilter = a\n"
                 "prefix = gw/7", "does not end with /")):
            result = self.check(mqtt=text)
            self.assertEqual(result.returncode, 0, result.err)
            self.assertRegex(result.err, r"gw\.ini:\d+: warning: .*" + words)

    def test_common_mistakes_are_refused_with_a_hint(self):
        self.assert_refused("with a space", mqtt="[consumer.c]\nfilter = a")
        self.assert_refused("with a space", mqtt="[forward.f]\nfilter = a")
        self.assert_refused("twice", mqtt="client-id = a\nclient_id = b")
        self.assert_refused("3..16 bytes", postbag="envelope = no")
        self.assert_refused("mean exec_timeout_ms",
                            mqtt="[consumer c]\nexec_timeout = 5")


if __name__ == "__main__":
    unittest.main()
