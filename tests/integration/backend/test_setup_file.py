# SPDX-License-Identifier: MIT
# ctest: Once NAME=backend_once
# ctest: SmallDisk prove NAME=backend_small_disk
"""Tests a relay with the file from `postbag setup`, beside mosquitto and the
real back end.  The class SmallDisk mounts a file system."""
import os
import shutil
import subprocess
import sys
from pathlib import Path

import rig
import test_command

MIB = 1 << 20
TOPIC = "gw/a/data"


class Case(test_command.Case):
    def set_up(self, *flags):
        self.mosquitto = self.broker()
        self.postbag("setup", self.mosquitto.uri(), "--offline", "--name=a",
                     "--db", self.db_path, "-c", "a.ini", *flags)
        # The pace and the random delay would only make the test slow.
        lines = [line for line in Path("a.ini").read_text().splitlines()
                 if not line.startswith(("bulk_", "start_jitter", "run_dir"))]
        Path("a.ini").write_text("\n".join(lines).replace(
            "\n[postbag]", "\n[postbag]\nrun_dir = .\nstart_jitter_ms = 1", 1))
        self.worker = self.start("run", self.mosquitto.uri(), "--alone",
                                 "--db=backend.db")
        self.db = self.database()

    def postbag(self, *words):
        return self.call(*words, program=[rig.COMMAND])

    def start_relay(self, *flags):
        return self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", "a.ini", *flags]))


class Once(Case):
    def test_last_receipts_do_not_wait_for_receipt_s(self):
        self.set_up("--receipts", "--metered")
        questions = self.subscriber(self.mosquitto, topic="gw/a/receipts/ask")
        self.worker.pause()
        self.db.put("before the first question", TOPIC)
        relay = self.start_relay("--once")
        # A gateway without NTP also asks for the time, with an empty question.
        rig.wait_for(lambda: any('"ask":[[' in each for each in
                                 questions.payloads()), "the first question")
        self.db.put("after it", TOPIC)
        self.worker.resume()
        rig.wait_for(lambda: not relay.is_running(), "the relay's end")
        self.assertEqual(relay.end(), 0)
        self.rows(2, "SELECT 1 FROM postbag_message")


class SmallDisk(Case):
    SIZE = 24 * MIB
    READING = 32 * 1024

    def setUp(self):
        super().setUp()
        os.mkdir("data")
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={self.SIZE}",
                        "none", "data"], check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", "data"], check=True)
        self.addCleanup(self.verify)
        self.db_path = os.path.abspath("data/gw.db")

    def put_readings(self, size):
        """Fails if any reading is refused."""
        count = size // (self.READING + len(TOPIC))
        for first in range(0, count, 8):
            lines = (b"x" * self.READING + b"\n") * min(8, count - first)
            subprocess.run(
                [rig.COMMAND, "put", self.db_path, TOPIC, "--lines"],
                input=lines, check=True, stdout=subprocess.DEVNULL)
        return count

    def unconfirmed(self):
        return self.db.value(
            "SELECT count(*) FROM outbox JOIN outbox_receipt"
            " ON lane = priority AND seq > confirmed")

    def test_kept_messages_leave_room_for_a_resend_and_an_outage(self):
        self.set_up("--remote")
        relay = self.start_relay()
        relay.wait_err("subscribed")
        count = 0
        while count * self.READING < 5 * self.SIZE:
            count += self.put_readings(MIB)
            self.rows(count, "SELECT 1 FROM postbag_message")
            self.assertGreater(shutil.disk_usage("data").free, self.SIZE / 4)
        self.assertIn("keep_s", self.postbag("status", self.db_path,
                                             "--run-dir=."))

        self.worker.end()
        self.publish(self.mosquitto, "gw/a/postbag/do/resend", "{}", "-D",
                     "publish", "user-property", "id", "1")
        rig.wait_for(lambda: self.unconfirmed() == self.db.value(
            "SELECT count(*) FROM outbox"), "the resend")
        self.mosquitto.end()
        kept = self.unconfirmed()
        self.assertGreater(kept * self.READING, self.SIZE / 10)
        limit = self.db.value(
            "SELECT value FROM outbox_meta WHERE key = 'max_bytes'")
        counts = self.db.counts()
        waiting = (counts["put"] - counts["settled"]) * self.READING
        backlog = self.put_readings(limit * 7 // 8 - waiting)
        self.assertGreaterEqual(self.unconfirmed(), kept + backlog)
        self.assertEqual(self.db.counts()["dropped"], 0)


if __name__ == "__main__":
    if sys.argv[1:] != ["Once"]:
        sys.path.append(str(Path(__file__).resolve().parents[1]))
        from test_disk_full import need_mounts
        need_mounts()
    rig.main()
