# SPDX-License-Identifier: MIT
"""postbag metrics: the values.  integration_prometheus has them scraped."""
import os
import re
import resource
import signal
import subprocess
import unittest

from harness import ERROR, NOT_FOUND, POSTBAG, USAGE, RelayCase, wait_for


class Metrics(RelayCase):
    def metrics(self):
        """{name and the values of its labels but db: value}"""
        text = self.ok("metrics", self.db, "--run-dir", self.run_dir)
        samples = [
            (" ".join([name, *re.findall(r'="((?:[^"\\]|\\.)*)"', labels)[1:]]),
             float(value)) for name, labels, value in
            re.findall(r"(?m)^postbag_(\w+)\{(.*)\} (\S+)$", text)]
        self.assertEqual(len(dict(samples)), len(samples))
        return dict(samples)

    def have(self, wanted):
        wait_for(lambda: wanted.items() <= self.metrics().items(), str(wanted))

    def test_metrics_of_what_waits_are_by_lane_and_destination(self):
        self.put("t", "abc")
        self.ok("dest", "add", self.db, "cloud")
        self.put("t", "a", "--priority", "2")
        self.have({"pending_messages main 0": 1, "pending_bytes main 0": 4,
                   "pending_messages cloud 0": 0, "pending_bytes cloud 2": 2,
                   "put_total main": 2, "relay_up main": 0, "clock_set": 1,
                   "connected main": 0, "damaged": 0})

    def test_metrics_of_a_relay_are_there_while_it_lives(self):
        port = self.strict_broker().port
        relay = self.relay(port, more="[postbag]\nmax_attempts = 2\n"
                           "retry_cap_ms = 10\nack_delay_ms = 10\n")
        for topic in ("gw/a", "gw/b", "other"):
            self.put(topic, "x")
        self.have({"attempts_total main": 4, "published_total main": 2,
                   "refused_total main denied": 2, "dead_total main refused": 1,
                   "dead_messages main": 1, "connected main": 1,
                   "put_to_puback_seconds_bucket main 300": 2,
                   "put_to_puback_seconds_count main": 2})
        blind = self.ok("metrics", self.db)
        self.assertNotIn("connected{", blind)
        self.assertRegex(blind, r"relay_state_missing\{.* 1\n")
        relay.kill()
        self.assertNotIn("attempts_total main", self.metrics())
        self.relay(port)
        self.have({"lease_takeovers_total main": 1, "lease_epoch main": 2})
        self.assertIn("lease_takeover_age_seconds main", self.metrics())

    def commands_of(self, *consumers):
        self.sql(*(f"INSERT INTO inbox(consumer, id, received_ms) VALUES"
                   f" ({name}, 1, (strftime('%s') - 100) * 1000)"
                   for name in consumers))

    def test_metrics_of_consumers_whatever_their_names(self):
        long = "n" * 64
        self.commands_of("'ä\"\\'", "CAST(x'610aff' AS TEXT)", f"'{long}1'",
                         f"'{long}2'")
        self.have({r'inbox_commands ä\"\\ due': 1,
                   r"inbox_commands a\\x0a\\xff due": 1,
                   f"inbox_commands {long} due": 2})
        self.assertGreaterEqual(
            self.metrics()[f"inbox_oldest_due_age_seconds {long}"], 100)

    def test_metrics_of_very_many_consumers_are_summed_up(self):
        self.commands_of(*range(100, 200))
        self.have({"inbox_commands 163 due": 1,
                   "inbox_commands (others) due": 36})

    def test_metrics_of_a_damaged_database_claim_no_zeros(self):
        for table in ("outbox_cursor", "outbox_meta"):
            self.spoil_table(table)
            self.have({"damaged": 1, "relay_up main": 0})
            self.assertNotIn("pending_messages main 0", self.metrics())

    def test_metrics_file_is_replaced_whole_or_stays(self):
        def small_disk():
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
            resource.setrlimit(resource.RLIMIT_FSIZE, (33000, 33000))
        self.commands_of(*range(100, 200))
        os.mkdir(self.path("out"))
        out = self.write("out/postbag.prom", "old")
        with open(out, encoding="utf-8") as reader:
            done = subprocess.run(
                [POSTBAG, "metrics", self.db, "--out", out], check=False,
                preexec_fn=small_disk, capture_output=True,
                env={**os.environ, "LLVM_PROFILE_FILE": os.devnull})
            self.assertIn(b"postbag.prom: File too large", done.stderr)
            self.assertEqual(os.path.getsize(out), 3)
            self.assertEqual(self.ok("metrics", self.db, "--out", out), "")
            self.assertEqual(reader.read(), "old")
        self.assertGreater(os.path.getsize(out), 33000)
        self.assertEqual(os.listdir(self.path("out")), ["postbag.prom"])

    def test_metrics_mistakes_are_named(self):
        for end in ("", "-wal"):
            self.refused(USAGE, "would overwrite", "metrics", self.db, "--out",
                         self.db + end)
        self.ok("metrics", self.db, "--out", self.write("gw.db.prom", ""))
        self.refused(ERROR, "not a file", "metrics", self.db, "--out",
                     self.folder)
        self.refused(ERROR, "no/x", "metrics", self.db, "--out",
                     self.path("no/x"))
        self.refused(NOT_FOUND, "destination", "metrics", self.db, "--dest", "x")


if __name__ == "__main__":
    unittest.main()
