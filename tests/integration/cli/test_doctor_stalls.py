# SPDX-License-Identifier: MIT
"""`postbag doctor` includes the findings of `postbag check`, and reports a
stalled relay."""
import json
import random
import signal
import sqlite3
import unittest

from harness import OK, UNSOUND, RelayCase


class Stalls(RelayCase):
    def start(self):
        relay = self.relay(self.broker().port)
        self.wait_for_status(link="up")
        return relay

    def doctor(self, code, *args):
        result = self.run_cli("doctor", self.db, "--run-dir", self.run_dir,
                              *args)
        self.assertEqual(result.returncode, code, result.out + result.err)
        return result.out

    def finds(self, code, text):
        out = self.doctor(code)
        self.assertIn(text, out)
        self.assertNotIn("sound", out)

    def test_doctor_reports_a_writer_that_never_commits(self):
        self.start()
        self.put_many(10)
        self.assertIn("\nsound\n", self.doctor(OK))
        db = sqlite3.connect(self.db)
        self.addCleanup(db.close)
        db.execute("INSERT INTO outbox(topic, payload) VALUES ('t', '')")
        self.finds(UNSOUND, "is a COMMIT missing?")

    def test_doctor_reports_a_hung_relay(self):
        self.start().process.send_signal(signal.SIGSTOP)
        self.put("t", "x")
        self.finds(UNSOUND, "does not react")

    def test_doctor_reports_each_reason_for_a_stall_as_critical(self):
        relay = self.start()
        for reason in ("locked", "full", "failing", "replaced", "corrupt"):
            self.rewrite_state(relay, stalled=reason)
            self.finds(UNSOUND, f"check CRITICAL: main: stalled ({reason})")
        report = json.loads(self.doctor(UNSOUND, "-o", "json"))
        self.assertEqual(report["check"]["findings"][0]["check"], "stalled")
        self.assertFalse(report["verify"]["sound"])

    def test_doctor_exits_with_0_if_the_relay_is_offline_and_paused(self):
        self.relay(self.nowhere(), base_ms=60000)
        self.wait_for_status(relay="running", link="down")
        self.ok("pause", self.db)
        self.put("t", "x")
        self.finds(OK, "not connected")

    def test_doctor_reports_a_file_of_random_bytes_as_possibly_encrypted(self):
        self.db = self.path("noise.db")
        with open(self.db, "wb") as file:
            file.write(random.Random(1).randbytes(8192))
        self.finds(UNSOUND, "may be encrypted")


if __name__ == "__main__":
    unittest.main()
