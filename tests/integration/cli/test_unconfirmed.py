# SPDX-License-Identifier: MIT
"""What an operator sees when no back end sends receipts, and what happens when
receipts are switched off."""
import subprocess
import time
import unittest

from harness import OK, POSTBAG, RelayCase, end

RECEIPTS = "[postbag]\nreceipt_topic = gw/receipts\n"
SCHEMA = "SELECT type, name, sql FROM sqlite_schema ORDER BY name"
HOUR_OLD = """
    INSERT INTO outbox(topic, payload, created_ms)
    VALUES ('gw/old', 'x', (strftime('%s', 'now') - 3700) * 1000)"""


class Unconfirmed(RelayCase):
    def setUp(self):
        super().setUp()
        self.port = self.broker().port

    def deliver_three(self):
        self.sql(HOUR_OLD)
        self.put_many(2)
        relay = self.relay(self.port, more=RECEIPTS)
        self.wait_for_status(delivered=3, unconfirmed=3, receipts=1)
        return relay

    def test_each_report_shows_the_count_and_age_of_unconfirmed_messages(self):
        relay = self.deliver_three()
        self.assertGreater(self.status()["unconfirmed_age_ms"], 3600_000)
        self.assertRegex(self.ok("status", self.db),
                         r"\nunconfirmed +3, oldest 1 ?h")
        self.at_terminal("top", self.db).shows("3 unconfirmed, oldest 1")
        # The relay has only just asked for a receipt, so `postbag check` does
        # not warn yet, although the oldest message is an hour old.
        self.assert_waits(r"\d\d?", OK)
        now_s = time.clock_gettime(time.CLOCK_BOOTTIME)
        self.rewrite_state(relay, asked_ms=int(now_s - 400) * 1000)
        self.assert_waits(r"4\d\d", 1)
        self.assert_waits(r"4\d\d", OK, "--warn-age", "10m")
        relay.process.kill()
        relay.process.wait()
        self.assertIn("unconfirmed messages: 3, ",
                      self.assert_waits(r"3\d{3}", 2))

    def assert_waits(self, seconds, code, *flags):
        where = self.db, "--run-dir", self.run_dir
        check = self.run_cli("check", *where, *flags)
        self.assertEqual(check.returncode, code, check.out)
        self.assertRegex(check.out,
                         rf"\| .* unconfirmed=3 unconfirmed_age={seconds}s")
        metrics = self.ok("metrics", *where)
        self.assertRegex(metrics, r"postbag_unconfirmed_messages{.*} 3\n")
        self.assertRegex(metrics,
                         rf"unconfirmed_age_seconds{{.*}} {seconds}\b")
        return check.out

    def test_removing_a_destination_reports_its_unconfirmed_messages(self):
        self.assertEqual(self.deliver_three().stop(), OK)
        self.ok("dest", "add", self.db, "cloud")
        self.assertIn("3 unconfirmed",
                      self.ok("dest", "remove", self.db, "main", "--yes"))

    def listed(self):
        return [(row["seq"], row["state"], row["unconfirmed"]) for row
                in self.json("ls", self.db, "--limit", "999")]

    def test_ls_and_show_subcommands_mark_unconfirmed_messages(self):
        self.put("gw/event", "x")
        self.put("gw/other", "x")
        relay = self.relay(self.port,
                           more=RECEIPTS + "receipt_topics = gw/event\n")
        self.wait_for_status(delivered=2)
        self.assertEqual(self.listed(), [(1, "published", 1),
                                         (2, "published", 0)])
        self.assertRegex(self.ok("ls", self.db),
                         r"UNCONFIRMED\n.* 1\n.* 0\n")
        self.put_many(600)
        self.wait_for_status(delivered=602, unconfirmed=1)
        self.assertEqual(relay.stop(), OK)
        self.ok("purge", self.db, "--yes")
        self.assertEqual(self.sql("SELECT 1 FROM outbox WHERE seq = 1"), [])
        self.assertEqual(self.listed()[0], (1, "published", 1))
        self.assertRegex(self.ok("show", self.db, "1"), r"unconfirmed +yes")

    def test_relay_without_a_configuration_file_keeps_receipts_on(self):
        self.assertEqual(self.deliver_three().stop(), OK)
        self.put("gw/a", "x")
        self.addCleanup(end, subprocess.Popen(
            [POSTBAG, "relay", self.db, "--uri",
             f"tcp://127.0.0.1:{self.port}"], stderr=subprocess.DEVNULL))
        self.wait_for_status(delivered=4, unconfirmed=4, receipts=1,
                             replayed=0)

    def test_cli_subcommands_do_not_change_a_schema_that_has_receipts(self):
        self.assertEqual(self.deliver_three().stop(), OK)
        before = self.sql(SCHEMA)
        self.put("gw/a", "x")
        for command in "init", "verify", "doctor", "vacuum", "ls":
            self.ok(command, self.db)
        self.assertEqual(self.ok("migrate", self.db),
                         "schema 2: nothing to do\n"
                         "programs of schema 1 can use it\n")
        self.assertEqual(self.sql(SCHEMA), before)
        self.assertEqual(self.status()["unconfirmed"], 3)

    def test_switching_receipts_off_resends_unconfirmed_messages_once(self):
        # Record the schema without receipts. Wait for the connection first,
        # because only then has the relay created all its tables.
        relay = self.relay(self.port)
        self.wait_for_status(link="up")
        self.assertEqual(relay.stop(), OK)
        before = self.sql(SCHEMA)
        self.assertEqual(self.deliver_three().stop(), OK)
        result = self.once(self.config(
            self.port, more="[postbag]\nreceipt_topic = none\n"))
        self.assertEqual(result.returncode, OK)
        self.assertIn("3 unconfirmed messages", result.err)
        self.wait_for_status(delivered=6, replayed=3, held=0, receipts=0)
        self.assertEqual(self.sql(SCHEMA), before)
        self.assertIn("schema 1\n", self.ok("status", self.db))
        self.ok("verify", self.db)

    def test_receipts_work_without_the_retired_triggers(self):
        self.assertEqual(self.deliver_three().stop(), OK)
        self.sql(*(f"DROP TRIGGER outbox_receipt_{name}"
                   for name in ("keep", "extra", "pause")))
        before = self.sql(SCHEMA)
        self.ok("verify", self.db)
        self.put("gw/a", "x")
        relay = self.relay(self.port, more=RECEIPTS)
        self.wait_for_status(delivered=4, unconfirmed=4)
        self.assertEqual(relay.stop(), OK)
        self.ok("purge", self.db, "--yes")
        self.assertEqual(self.sql(SCHEMA), before)
        result = self.once(self.config(
            self.port, more="[postbag]\nreceipt_topic = none\n"))
        self.assertEqual(result.returncode, OK, result.err)
        self.wait_for_status(delivered=8, replayed=4, receipts=0)
        self.ok("verify", self.db)

    def test_relay_with_once_flag_ends_a_pause_caused_by_receipts(self):
        self.assertEqual(self.deliver_three().stop(), OK)
        self.sql("UPDATE outbox_meta SET value = 1000 WHERE key = 'max_rows'",
                 "UPDATE outbox_receipt SET extra_rows = 1000")
        self.assertEqual(self.status()["paused"], 1)
        result = self.once(self.config(
            self.port, more="[postbag]\nreceipt_topic = none\n"))
        self.assertEqual(result.returncode, OK, result.err)
        self.wait_for_status(delivered=6, paused=0)

    def test_relay_with_once_flag_fails_if_an_operator_paused_sending(self):
        self.assertEqual(self.deliver_three().stop(), OK)
        self.ok("pause", self.db)
        result = self.once(self.config(self.port, more=RECEIPTS))
        self.assertEqual(result.returncode, 1)
        self.assertIn("paused: see postbag resume", result.err)


if __name__ == "__main__":
    unittest.main()
