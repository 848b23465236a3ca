# SPDX-License-Identifier: MIT
"""Tests that `postbag check`, the metrics and the health message all report
the same problems, even after the relay restarts."""
import json
import os
import pathlib
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import unittest

from harness import OK, UNSOUND, RelayCase, wait_for

import rig

sys.path.append(str(pathlib.Path(__file__).parents[2] / "checker"))
import mounts

STATES = ["OK", "WARNING", "CRITICAL", "UNKNOWN"]


class Verdict(RelayCase):
    ANSWERS = ("reply_topics = gw/res\nreply_dead = 1\n"
               "[consumer a]\nfilter = gw/cmd\nexec = /bin/echo done\n")

    def setUp(self):
        super().setUp()
        self.port = self.strict_broker().port

    def start(self, more=""):
        relay = self.relay(
            self.port, more="[postbag]\nhealth_topic = gw/health\n" + more)
        self.wait_for_status(link="up")
        return relay

    def tool(self, *args):
        return self.run_cli(*args, self.db, "--run-dir", self.run_dir)

    def check(self):
        report = json.loads(self.tool("check", "-o", "json").out)
        return {one["check"]: one["state"] for one in report["findings"]}

    def metrics(self):
        return {name: STATES[int(code)] for name, code in re.findall(
            r'check="(\w+)"} (\d)', self.tool("metrics").out)}

    def health(self):
        return json.loads(subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.port), "-t",
             "gw/health", "-C", "1", "-W", "1"],
            capture_output=True, check=False).stdout or "{}")

    def all_say(self, **wanted):
        wait_for(lambda: self.check() == wanted, f"check says {wanted}")
        self.assertEqual(self.metrics(), wanted)
        wait_for(lambda: self.health().get("problems", {}) == wanted,
                 f"health says {wanted}")

    def command(self, lines):
        self.wait_for_status(inbound="up")
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.port), "-q",
             "1", "-t", "gw/cmd", "-l"], input=lines, check=True)

    def ask(self, command_id, *options):
        self.wait_for_status(inbound="up")
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.port), "-q",
             "1", "-V", "5", "-t", "gw/cmd", "-n", "-D", "publish",
             "response-topic", "gw/res", "-D", "publish", "user-property",
             "id", command_id, *options], check=True)

    def put_old(self, topic):
        self.sql("INSERT INTO outbox(topic, payload, created_ms) VALUES"
                 f" ('{topic}', '', (strftime('%s') - 600) * 1000)")

    def test_diagnostic_subcommands_report_a_relay_that_hangs_while_idle(self):
        self.run_dir = tempfile.mkdtemp(dir="/dev/shm")
        self.addCleanup(shutil.rmtree, self.run_dir)
        relay = self.start()
        self.all_say()
        # Freeze the relay and backdate its state file. Otherwise the test
        # would have to wait 30 s until the file counts as stale.
        self.rewrite_state(relay, mono_ms=1)
        self.assertEqual(self.check(), {"stalled": "CRITICAL"})
        self.assertEqual(self.metrics(), {"stalled": "CRITICAL"})
        self.assertIn("STALLED", self.tool("status").out)
        doctor = self.tool("doctor")
        self.assertEqual(doctor.returncode, UNSOUND)
        self.assertNotIn("sound", doctor.out)
        relay.process.send_signal(signal.SIGCONT)
        self.put("gw/t", "x")
        self.all_say()

    def test_drops_at_a_size_limit_are_still_reported_after_a_restart(self):
        self.start("max_rows = 64\noverflow = drop_oldest\n").stop()
        self.sql(*["INSERT INTO outbox(topic, payload)"
                   " VALUES ('gw/t', '')"] * 100)
        self.assertIn("limit_drops", self.check())
        self.assertEqual(self.once(self.config(self.port)).returncode, OK)
        self.assertIn("max_rows is not set", self.start().log_text())
        self.all_say(limit_drops="WARNING")
        self.assertEqual(self.health()["losses"],
                         {"limit_drops": self.status()["dropped"]})

    def test_unconfirmed_and_refused_messages_are_reported_after_restart(self):
        receipts = "receipt_topic = gw/r\n"
        self.put_old("gw/t")
        self.put_old("denied")
        relay = self.start(receipts)
        self.wait_for_status(unconfirmed=1, held=1)
        relay.stop()
        self.start(receipts)
        self.all_say(age="WARNING", refused="WARNING", unconfirmed="WARNING")

    def test_dead_and_waiting_commands_are_reported_after_a_restart(self):
        pull = "[consumer a]\nfilter = gw/cmd\n"
        relay = self.start(pull)
        self.command(f"x\n{rig.event(1)}\n".encode())
        wait_for(lambda: len(self.sql("SELECT 1 FROM inbox")) == 2,
                 "both commands are stored")
        relay.stop()
        self.sql("UPDATE inbox SET mono_ms = mono_ms - 4000000")
        self.start(pull)
        self.all_say(inbox="WARNING", command_age="CRITICAL")

    def test_replayed_and_requeued_messages_are_not_reported_as_refused(self):
        keep = "keep_s = 1000\nmax_attempts = 1\n"
        self.put("gw/t", "x")
        self.put("denied", "x")
        relay = self.start(keep)
        self.wait_for_status(delivered=1, dead=1)
        relay.stop()
        self.ok("pause", self.db)
        self.ok("replay", self.db, "--from", "1")
        self.ok("dead", "requeue", self.db, "--all")
        self.assertEqual(self.status()["held_retry"], 2)
        self.start(keep)
        self.all_say(paused="WARNING")

    def test_messages_that_need_no_receipt_are_counted_as_exempt(self):
        self.put("gw/raw", "x")
        self.put("gw/t", "x")
        self.start("receipt_topic = gw/r\nraw_topics = gw/raw\n")
        self.wait_for_status(delivered=2, unconfirmed=1, receipts_exempt=1)

    def test_relay_logs_the_first_message_that_gets_no_receipt(self):
        self.put("gw/data/a", "x")
        relay = self.start("receipt_topic = gw/r\nreceipt_topics = gw/data/#\n"
                           + self.ANSWERS)
        self.ask("1")
        self.wait_for_status(delivered=2, receipts_exempt=1)
        self.assertNotIn("no receipt, so", relay.log_text())
        self.put("gw/sale", "x")
        self.put("gw/other", "x")
        self.wait_for_status(receipts_exempt=3)
        self.assertEqual(re.findall(r"(\S+) gets no receipt, .*receipt_topics",
                                    relay.log_text()), ["gw/sale"])
        self.assertEqual(self.check(), {})

    def test_late_commands_are_a_problem_only_if_they_repeat(self):
        relay = self.start(self.ANSWERS)
        for ids, problems in (("ab", {}), ("c", {"inbox": "WARNING"})):
            for one in ids:
                self.ask(one, "-D", "publish", "user-property", "expirytime",
                         "2021-01-01T00:00:00Z")
            self.wait_for_status(commands_expired=len(ids))
            relay.stop()
            relay = self.start(self.ANSWERS)  # It sends a new health message.
            self.all_say(**problems)

    def test_relay_warns_about_replies_that_need_receipts(self):
        relay = self.start("receipt_topic = gw/r\nreply_topics = gw/res\n"
                           "[consumer a]\nfilter = gw/cmd\n")
        relay.stop()
        self.assertIn("replies need a receipt", relay.log_text())

    def wal_used_bytes(self):
        return int(re.search(r"(?m)^postbag_wal_used_bytes\S* (\d+)",
                             self.tool("metrics").out)[1])

    def is_wal_copied(self):
        """A copied WAL counts as used until the next commit restarts it. This
        compares mxFrame and nBackfill in SQLite's WAL index."""
        frames, copied = struct.unpack_from(
            "16xI76xI", pathlib.Path(f"{self.db}-shm").read_bytes())
        return copied == frames

    def fill(self, mib, rows):
        """Puts messages until a small disk is full, and runs `postbag check`
        after each put. Returns how late the check began to warn, as the
        fraction of the puts that gave no warning."""
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        disk = self.path("disk")
        os.mkdir(disk)
        mounts.small_disk(disk, mib << 20)
        self.addCleanup(mounts.unmount, disk)
        self.db = self.path("disk/gw.db")
        self.init()
        self.ok("pause", self.db)
        self.start("niceness = 1\n")  # Other tests must not starve the relay.
        warned = []
        while self.run_cli("put", self.db, "gw/t", "-", "--lines", stdin=(
                b"x" * 30000 + b"\n") * rows).returncode == OK:
            warned.append("pressure" in self.check())
            # A starved relay checkpoints late. The WAL would then take the
            # room of the next put, long before the messages fill the disk.
            wait_for(lambda: self.wal_used_bytes() < (mib << 20) / 12
                     or self.is_wal_copied(), "the relay's checkpoint")
        self.assertTrue(warned[-1])
        return warned.count(False) / len(warned)

    def test_check_warns_when_the_disk_is_80_percent_full(self):
        self.assertAlmostEqual(self.fill(16, 13), .8, delta=.05)

    def test_check_warns_before_large_transactions_fill_the_disk(self):
        self.fill(4, 13)


if __name__ == "__main__":
    CAN_MOUNT = mounts.isolate()
    unittest.main()
