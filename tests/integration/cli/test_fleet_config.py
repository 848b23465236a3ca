# SPDX-License-Identifier: MIT
"""One configuration file for a fleet: variables, and the production check."""
import pathlib
import socket
import unittest

from harness import USAGE, RelayCase

PRODUCTION = pathlib.Path(__file__).parents[3] / "port/dist/production.ini"
DESK = "[postbag]\ndb = {db}\n{postbag}\n[mqtt]\nuri = {uri}\n{mqtt}\n"


class Case(RelayCase):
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

    def test_one_file_serves_two_devices(self):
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

    def test_without_the_section_nothing_is_replaced(self):
        result = self.check(mqtt="client_id = ${nothing}")
        self.assertEqual(result.returncode, 0)
        self.assertIn("client_id contains ${, which stays", result.err)

    def test_a_missing_or_empty_value_is_an_error(self):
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

    def test_a_value_cannot_change_a_topic_or_a_command(self):
        forward = "[forward f]\nuri = tcp://127.0.0.1:2\n"
        for use, values in (
                ("[consumer c]\nfilter = a/${v}", ("+", "#", "b/c")),
                ("[consumer c]\nfilter = a\nexec = true ${v}", ("a b", "$x")),
                ("[postbag]\nreply_topics = a/${v}", ("b,c",)),
                (forward + "topic = a/${v} out", ("b in", "#")),
                (forward + "filter = a\nprefix = ${v}/", ("$SYS",))):
            for value in values:
                self.assert_refused("would change", self.ONE, {"V": value},
                                    mqtt="client_id = gw\n" + use)
            self.assertEqual(self.check(
                self.ONE, {"V": "gw-7"}, mqtt="client_id = gw\n" + use
            ).returncode, 0)

    def test_a_password_from_a_variable_is_not_in_the_file(self):
        for password, code in (("${v}", 0), ("secret${v}", USAGE)):
            self.assertEqual(self.check(
                self.ONE, {"V": "a #b"},
                mqtt=f"username = u\npassword = {password}").returncode, code)


class Production(Case):
    def test_each_setting_is_a_warning(self):
        result = self.check(uri="ws://broker.example/mqtt?token=x",
                            postbag="skip_sync_before_send = yes")
        self.assertEqual(result.returncode, 0, result.err)
        for words in ("source", "client_id", "max_bytes", "no TLS", "token",
                      "skip_sync"):
            self.assertIn(words, result.advice)
        self.assertIn("max_bytes",
                      self.check(postbag="max_bytes = unlimited").advice)
        self.assertIn("token", self.check(mqtt="username = A1b2").advice)
        self.assertNotIn(
            "token", self.check(mqtt="username = A1b2", mode=0o640).advice)

    def test_the_shipped_file_has_none(self):
        text = PRODUCTION.read_text().replace("= machine-id", "= hostname")
        text = text.replace("/var/lib/postbag/gateway.db", self.db)
        self.write("ca.pem", "")
        self.write("password", "secret", 0o600)
        result = self.run_cli("relay", "--check", "--config", self.write(
            "gw.ini", text.replace("/etc/postbag", self.folder)))
        self.assertEqual((result.returncode, result.stderr), (0, b""))


class Values(Case):
    def test_unlimited_lifts_a_stored_limit(self):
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
        self.assert_refused("must be a number", postbag="window = unlimited")

    def test_what_is_seldom_meant_is_a_warning(self):
        consumer = "client_id = gw\n[consumer c]\n"
        for text, words in (
                (consumer + "filter = a/b c/d", "the space"),
                (consumer + "filter = a/*", "no wildcard"),
                (consumer + "filter = a\nexec = true ; ./b.sh", "one program"),
                (consumer + 'filter = a\nexec = true a\\ b', "no escapes"),
                ("[forward f]\nuri = tcp://127.0.0.1:2\nfilter = a\n"
                 "prefix = gw/7", "does not end with /")):
            result = self.check(mqtt=text)
            self.assertEqual(result.returncode, 0, result.err)
            self.assertRegex(result.err, r"gw\.ini:\d+: warning: .*" + words)

    def test_hints(self):
        self.assert_refused("with a space", mqtt="[consumer.c]\nfilter = a")
        self.assert_refused("mean exec_timeout_ms",
                            mqtt="[consumer c]\nexec_timeout = 5")


if __name__ == "__main__":
    unittest.main()
