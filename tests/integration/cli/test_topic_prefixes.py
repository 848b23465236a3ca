# SPDX-License-Identifier: MIT
"""With the file from `setup --remote`, a put outside gw/NAME/ is refused."""
import sqlite3
import subprocess
import unittest
from pathlib import Path

from harness import OK, POSTBAG, Relay, RelayCase, end, wait_for

LINE = "topic_prefixes = gw/gw1/\n"
REFUSAL = "option topic_prefixes: topic must begin with one of gw/gw1/"


class Prefixes(RelayCase):
    def setUp(self) -> None:
        super().setUp()
        self.port = self.broker().port
        self.db = self.path("new.db")
        self.ini = Path(self.path("new.ini"))
        self.ok("setup", f"tcp://127.0.0.1:{self.port}", "--offline",
                "--remote", "--name", "gw1", "--db", self.db,
                "--config", str(self.ini))
        self.edit("start_jitter_ms = 5s", f"run_dir = {self.run_dir}")
        self.edit("ack_delay_ms = 10s", "ack_delay_ms = 20")

    def edit(self, old: str, new: str) -> None:
        text = self.ini.read_text("utf-8")
        self.ini.write_text(text.replace(old, new), "utf-8")

    def start(self) -> Relay:
        relay = Relay(str(self.ini), self.path("relay.log"))
        self.addCleanup(relay.close)
        self.wait_for_status(link="up")
        return relay

    def assert_refused(self, topic: str, why: str = REFUSAL) -> None:
        result = self.run_cli("put", self.db, topic, "-m", "x")
        self.assertNotEqual(result.returncode, OK)
        self.assertIn(why, result.err)

    def publish(self, port: int, *words: str) -> None:
        subprocess.run(["mosquitto_pub", "-h", "127.0.0.1", "-p", str(port),
                        "-V", "5", "-q", "1", "-m", "x", *words], check=True)

    def test_put_is_refused_before_and_after_the_relays_start(self) -> None:
        self.assert_refused("sales/gw1/sale")
        self.assertEqual(self.start().stop(), OK)
        self.start()
        for topic in "sales/gw1/sale", "gw/gw10/a", "GW/gw1/a", "x/gw/gw1/a":
            self.assert_refused(topic)
        with self.assertRaisesRegex(sqlite3.IntegrityError, REFUSAL):
            self.sql("INSERT INTO outbox(topic, payload) VALUES ('a', 'x')")
        self.put("gw/gw1/sale", "x", "--priority", "1")
        self.wait_for_status(delivered=1, unconfirmed=1)
        self.ok("verify", self.db)

    def test_further_setup_changes_the_rule_only_for_a_new_name(self) -> None:
        def set_up(name: str) -> None:
            self.ok("setup", f"tcp://127.0.0.1:{self.port}", "--offline",
                    "--remote", "--name", name, "--db", self.db,
                    "--config", self.path(f"{name}.ini"))

        self.edit(LINE, "topic_prefixes = solar/,gw/gw\n")
        self.assertEqual(self.start().stop(), OK)
        set_up("gw1")
        self.put("solar/a", "x")
        set_up("other")
        self.assert_refused("solar/a", "one of gw/other/")

    def test_deleting_the_line_ends_the_rule(self) -> None:
        self.assertEqual(self.start().stop(), OK)
        self.edit(LINE, "")
        self.start()
        self.put("sales/gw1/sale", "x")

    def test_relay_that_continues_the_receipts_keeps_the_rule(self) -> None:
        self.assertEqual(self.start().stop(), OK)
        self.put("gw/gw1/sale", "x", "--priority", "1")
        self.addCleanup(end, subprocess.Popen(
            [POSTBAG, "relay", self.db, "--uri",
             f"tcp://127.0.0.1:{self.port}"], stderr=subprocess.DEVNULL))
        self.wait_for_status(delivered=1)
        self.assert_refused("sales/gw1/sale")

    def test_file_for_a_cloud_ends_the_rule(self) -> None:
        self.assertEqual(self.start().stop(), OK)
        self.relay(self.port, more="[postbag]\nprofile = eventgrid\n")
        self.wait_for_status(link="up", receipts=0)
        self.put("telemetry/gw1", "x")

    def test_prefixes_stay_text(self) -> None:
        self.edit(LINE, "topic_prefixes = gw/gw1/ , kö'ln%s/\n")
        self.start()
        self.put("kö'ln%s/a", "x")
        self.put("gw/gw1/a", "x")
        self.assert_refused("kö'ln/a", "one of gw/gw1/ , kö'ln%s/")

    def test_filter_or_empty_prefix_is_an_error(self) -> None:
        text = self.ini.read_text("utf-8")
        for value in "gw/gw1/#", "gw/+/", "a/,,b/":
            self.ini.write_text(text, "utf-8")
            self.edit(LINE, f"topic_prefixes = {value}\n")
            result = self.once(str(self.ini))
            self.assertIn("topic_prefixes must be", result.err)

    def test_further_destination_has_its_own_topics(self) -> None:
        self.ok("dest", "add", self.db, "cloud", "--from", "now")
        self.put("telemetry/gw1", "x", "--dest", "cloud")
        self.assert_refused("telemetry/gw1")
        self.ok("dest", "remove", self.db, "main", "--yes")
        self.put("telemetry/gw1", "x")

    def test_reply_goes_where_reply_topics_allows(self) -> None:
        self.edit("reply_topics = gw/gw1/res/#", "reply_topics = app/#")
        self.edit("[consumer commands]\n", "[consumer commands]\nexec = cat\n")
        self.start().wait_err("subscribed")
        self.ask("app/7")
        self.wait_for_status(delivered=1)

    def test_only_a_reply_on_an_allowed_topic_is_exempt(self) -> None:
        put = "INSERT INTO outbox(topic, payload, headers) VALUES ('%s', 'x',"
        reply = put + " json_object('causationid', '1'))"
        with self.assertRaisesRegex(sqlite3.IntegrityError, REFUSAL):
            self.sql(reply % "app/7")
        self.edit("reply_topics = gw/gw1/res/#",
                  "reply_topics = app/+/res/# , it's/[a]?,+/one,gw/gw1/res/#")
        self.assertEqual(self.start().stop(), OK)
        self.sql("CREATE TABLE mine(x)", "ALTER TABLE mine RENAME TO renamed")
        for topic in "app/7/res", "app//res/a/b", "it''s/[a]?", "x/one":
            self.sql(reply % topic)
        for topic in ("sales/1", "app/7", "app/7/8/res/a", "app/7/rest",
                      "it''s/ab", "x/one/", "x/y/one", "$x/one"):
            with self.assertRaisesRegex(sqlite3.IntegrityError, REFUSAL):
                self.sql(reply % topic)
        with self.assertRaisesRegex(sqlite3.IntegrityError, REFUSAL):
            self.sql(put % "x/one" + " json_object('column', 'causationid'))")
        self.ok("verify", self.db)

    def ask(self, topic: str) -> None:
        self.publish(self.port, "-t", "gw/gw1/cmd/echo",
                     "-D", "publish", "response-topic", topic,
                     "-D", "publish", "user-property", "id", "1")

    def wait_for_command(self) -> None:
        wait_for(lambda: self.sql("SELECT 1 FROM inbox"), "the command")

    def test_kept_and_repeated_replies_pass(self) -> None:
        self.edit("reply_topics = gw/gw1/res/#", "reply_topics = app/#")
        self.start().wait_err("subscribed")
        self.ask("app/7")
        self.wait_for_command()
        self.ok("inbox", "done", self.db, "1", "-m", "ok")
        self.wait_for_status(delivered=1)
        self.ask("app/8")
        self.wait_for_status(delivered=2)

    def test_reply_goes_where_the_pullers_own_filters_allow(self) -> None:
        self.start().wait_err("subscribed")
        self.ask("app/7")
        self.wait_for_command()
        self.ok("inbox", "done", self.db, "1", "-m", "ok",
                "--reply-topics", "app/#")
        self.wait_for_status(delivered=1)
        self.assert_refused("app/7")

    def test_forwarded_message_keeps_its_topic(self) -> None:
        local = self.broker().port
        self.edit("[mqtt]\n", f"[forward local]\nuri = tcp://127.0.0.1:{local}"
                  "\ntopic = sensors/# out 1\npriority = 1\n[mqtt]\n")
        self.publish(local, "-t", "sensors/a", "-r")
        self.start()
        self.wait_for_status(delivered=1)


if __name__ == "__main__":
    unittest.main()
