# SPDX-License-Identifier: MIT
# ctest: slow_asan
"""postbag check: each finding, its grade, and the line that Nagios reads."""
import json
import re
import sqlite3
import subprocess
import sys
import time
import unittest

from harness import POSTBAG, RelayCase, wait_for
import pages  # after harness, which finds it

sys.path.append(f"{pages.ROOT}/port/backend")
from postbag_backend import remedies  # noqa: E402

STATES = ["OK", "WARNING", "CRITICAL", "UNKNOWN"]
QUICK = "[postbag]\nmax_attempts = 1\nreconnect_cap_ms = 200\n"


def remedy(name):
    row = remedies.TABLE[name]
    return f"{row.remedy} {row.gateway}".strip() + row.duration


class Refusal(RelayCase):
    def shows_before_the_save(self, *flags):
        self.put("gw/a", "x", *flags)
        for topic in ("denied", "gw/a"):
            self.put(topic, "x", *flags)
        relay = self.relay(self.strict_broker().port,
                           more="[postbag]\nack_delay_ms = 1m\n")
        where = (self.db, "--run-dir", self.run_dir)
        wait_for(lambda: " on denied: not authorized"
                 in self.run_cli("check", *where).out, "check warns", 10)
        self.rewrite_state(relay, rate_delivered_milli=10**9)
        status = self.status()
        self.assertEqual(status["held"] == 0, status["held_bytes"] == 0)
        self.assertIsNone(status["empty_in_ms"])
        self.assertRegex(self.ok("status", *where),
                         "(?s)REFUSED.*no estimate while refused")

    def test_with_a_key(self):
        self.shows_before_the_save("--key", "k")

    def test_without_a_key(self):
        self.shows_before_the_save()


class Check(RelayCase):
    def check(self, *args):
        return self.run_cli("check", self.db, "--run-dir", self.run_dir, *args)

    def found(self, *args):
        result = self.check("-o", "json", *args)
        report = json.loads(result.out)
        self.assertEqual(report["state"], STATES[result.returncode])
        return {one["check"]: one["state"] for one in report["findings"]}

    def becomes(self, **findings):
        wait_for(lambda: self.found() == findings, str(findings))

    def test_check_follows_a_broker_that_refuses_breaks_and_heals(self):
        broker = self.strict_broker()
        self.relay(broker.port, more=QUICK)
        self.becomes()
        self.assertRegex(self.check().out, r"^POSTBAG OK \| pending=0 age=0s;"
                         r"299;3599 dead=0;0;99 wal=\d+B;16777215;67108863\n$")
        self.put("other", "x")
        self.becomes(dead="WARNING")
        self.assertEqual(self.found("--crit-dead", "1"), {"dead": "CRITICAL"})
        self.assertEqual(self.found("--warn-dead", "2"), {})
        broker.stop()
        self.becomes(dead="WARNING", connection="CRITICAL")
        self.assertEqual(self.found("--offline", "1h"), {"dead": "WARNING"})
        self.at_terminal("check", self.db, "--run-dir", self.run_dir).shows(
            r"\x1b\[31mPOSTBAG CRITICAL.*not connected.*; main: dead")
        self.broker(port=broker.port)
        self.ok("dead", "requeue", self.db, "--all")
        self.becomes()

    def test_check_of_age_takes_spans(self):
        self.sql("INSERT INTO outbox(topic, payload, created_ms)"
                 " VALUES ('t', '', (strftime('%s') - 7200) * 1000)")
        for args, state in (((), "CRITICAL"), (("--crit-age", "3h"), "WARNING"),
                            (("--warn-age", "110m"), "WARNING"),
                            (("--warn-age", "1d"), None),
                            (("--crit-age", "7000"), "CRITICAL")):
            self.assertEqual(self.found(*args).get("age"), state, args)

    def test_check_of_age_is_of_held_messages_too(self):
        self.sql("INSERT INTO outbox(topic, payload, created_ms)"
                 " VALUES ('other', '', (strftime('%s') - 7200) * 1000)")
        self.relay(self.strict_broker().port)
        self.wait_for_status(link="up", pending=0, held=1)
        self.assertEqual(self.found(),
                         {"age": "CRITICAL", "refused": "WARNING"})

    def test_check_of_more_destinations_than_it_sees_is_unknown(self):
        for number in range(16):
            self.ok("dest", "add", self.db, f"d{number}")
        self.assertEqual(self.found()["destinations"], "UNKNOWN")

    def test_check_of_the_wal_is_of_what_is_in_use(self):
        own = sqlite3.connect(self.db, isolation_level=None)
        self.addCleanup(own.close)
        own.execute("CREATE TABLE big AS SELECT randomblob(2000000)")
        bounds = ("--warn-wal", "1000000", "--crit-wal", "9000000")
        self.assertEqual(self.found(*bounds)["wal"], "WARNING")
        own.executescript("PRAGMA wal_checkpoint; CREATE TABLE small(x)")
        self.assertNotIn("wal", self.found(*bounds))

    def test_check_of_the_lease(self):
        self.assertEqual(self.found(), {"lease": "CRITICAL"})
        port = self.broker().port
        first = self.relay(port)
        self.becomes()
        self.assertEqual(self.found("--run-dir", self.folder),
                         {"connection": "UNKNOWN"})
        first.kill()
        self.relay(port)
        self.becomes(lease="WARNING")

    def test_check_of_limits_pause_and_commands(self):
        self.ok("pause", self.db)
        self.relay(self.broker().port, more="[postbag]\nmax_rows = 8\n")
        self.becomes(paused="WARNING")
        self.put_many(6)
        self.assertEqual(self.found()["pressure"], "WARNING")
        self.put_many(1)
        self.sql("INSERT INTO inbox(consumer, id, state, received_ms)"
                 " VALUES ('c', '1', 'dead', 1)")
        self.becomes(paused="WARNING", pressure="CRITICAL", inbox="WARNING")

    def test_check_words_of_a_broker_are_no_figures(self):
        relay = self.relay(self.broker().port)
        self.becomes()
        self.rewrite_state(relay, connected=0, error="no|x=1", stalled="full")
        text, _ = self.check().out.split("|")
        self.assertIn(r"(no\x7cx=1); main: stalled (full)", text)

    def test_check_gives_each_remedy_once_after_the_line_for_nagios(self):
        self.ok("dest", "add", self.db, "second")
        self.ok("pause", self.db)
        first, *others = self.check().out.splitlines()
        self.assertRegex(
            first, r"^POSTBAG CRITICAL: main: no relay is running;"
            r" main: paused; second: no relay is running \| pending=")
        self.assertEqual(others, [f"lease: {remedy('no_relay')}",
                                  f"paused: {remedy('paused')}"])

    def test_check_has_the_remedies_of_the_table(self):
        """The state file is edited, so that the relay has every problem."""
        relay = self.relay(self.broker().port)
        self.becomes()
        now = int(time.clock_gettime(time.CLOCK_BOOTTIME))
        names = re.findall(r"X\((\w+), \w+, (?:WARNING|CRITICAL),",
                           pages.read("include/postbag/stats.h"))
        self.rewrite_state(relay, **dict.fromkeys(names, f"1 {now}"))
        findings = json.loads(self.check("-o", "json").out)["findings"]
        self.assertEqual({one["check"]: one["remedy"] for one in findings},
                         {name: remedy(name) for name in names})

    def test_every_remedy_fits_and_has_only_commands_that_exist(self):
        room = re.search(r"REMEDY_TEXT_BYTES = (\d+)",
                         pages.read("src/cli/state/remedies.h"))[1]
        for name, row in remedies.TABLE.items():
            with self.subTest(name):
                self.assertLess(len(remedy(name).encode()), int(room))
                self.assertNotIn("|", remedy(name))
                for verb, rest in re.findall("`postbag ([a-z ]+) (.*?)`",
                                             row.gateway):
                    text = self.ok(*verb.split(), "--help")
                    self.assertIn(f"Usage: postbag {verb} ", text)
                    for flag in re.findall(r"--[\w-]+", rest):
                        self.assertIn(flag, text)

    def test_check_of_damage_is_critical(self):
        self.spoil_table("outbox_cursor")
        self.assertEqual(self.found()["database"], "CRITICAL")

    def test_check_that_cannot_look_is_unknown(self):
        for span in ("5x", "m", "0", "-1", "1.5s", "99999999999999999999d"):
            self.refused(3, "must be a number", "check", self.db, "--offline",
                         span)
        self.refused(3, "missing argument", "check")
        result = self.check("--dest", "nope")
        self.assertEqual(result.returncode, 3)
        self.assertRegex(result.out, "^POSTBAG UNKNOWN: [^|]*no destination")

    def test_check_manual_has_its_own_exit_codes(self):
        page = self.run_manual("postbag-check.1")
        self.assertTrue(re.search(r"\*1\*\s+a problem needs", page), page)

    @staticmethod
    def run_manual(page):
        return subprocess.check_output([POSTBAG, "manual", page], text=True)


if __name__ == "__main__":
    unittest.main()
