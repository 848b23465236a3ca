# SPDX-License-Identifier: MIT
"""postbag bench.  In RAM, but for the device's bytes: its fsyncs are many."""
import os
import re
import resource
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import ERROR, POSTBAG, USAGE, CliTest

harness.DEADLINE_S = 200
FRAME = 4096 + 24


class Bench(CliTest):
    def setUp(self):
        super().setUp()
        self.ram = tempfile.mkdtemp(dir="/dev/shm")
        self.addCleanup(os.rmdir, self.ram)  # and so nothing may be left

    def bench(self, *more):
        return self.json("bench", self.ram, "--count", "256", *more)

    def test_bench_counts_frames_and_makes_a_year_of_them(self):
        found = self.bench("--per-day", "1000")
        alone, both = found["state_alone"], found["with_message"]
        self.assertEqual(alone["file_bytes"] // FRAME, 1)
        self.assertEqual(both["file_bytes"] // FRAME, 3)  # state, row, cursor
        self.assertIsNone(both["device_bytes"])
        self.assertEqual(both["bytes_per_year"], both["file_bytes"] * 365000)

    def test_bench_shows_what_options_save(self):
        for more, frames in ((("--ack-delay", "60000"), 2),
                             (("--per-day", "10000000"), 2),
                             (("--page-size", "512", "--size", "10"), 0)):
            self.assertEqual(
                self.bench(*more)["with_message"]["file_bytes"] // FRAME, frames)

    def test_bench_prints_a_table_also_for_special_storage(self):
        for folder, more in ((self.folder, "--sector-padding"),
                             (self.ram, "--single-process")):
            self.assertRegex(self.ok("bench", folder, "--count", "9", more),
                             r"terabytes a year +\d+\.\d+ +\d+\.\d+\n")

    def test_bench_says_what_it_leaves_out_and_how_to_match_setup(self):
        text = self.ok("bench", self.ram, "--count", "9")
        self.assertRegex(text, "(?s)leaves out receipts.*real pauses")
        ini, db = self.path("setup.ini"), self.path("setup.db")
        self.ok("setup", "mqtt://127.0.0.1", "--offline", "--no-receipts",
                "--name", "gw1", "--config", ini, "--db", db)
        delay = re.search(r"ack_delay_ms = (\d+)s", Path(ini).read_text())[1]
        page = int.from_bytes(Path(db).read_bytes()[16:18], "big")
        self.assertIn(f"--page-size {page} --ack-delay {delay}000", text)

    def test_setup_names_the_wear_that_the_manual_has(self):
        root = Path(__file__).parents[3]
        table = (root / "docs/benchmarks.md").read_text("utf-8")
        plain, aged = (
            re.findall(r"(\d+) \(", re.search(rf"(?m)^\|.*{row}.*", table)[0])
            for row in ("`setup --no-receipts`, with", "after a week"))
        text = self.ok("setup", "mqtt://127.0.0.1", "--offline", "--remote",
                       "--name", "gw1", "--config", self.path("setup.ini"),
                       "--db", self.path("setup.db"))
        self.assertEqual(re.findall(r"(\d+) kB instead of (\d+)", text),
                         [(aged[0], plain[0]), (aged[2], plain[2])])
        self.assertRegex((root / "README.md").read_text("utf-8"),
                         rf"10 s writes {aged[0]} kB.*minute {aged[2]} kB")

    def test_bench_names_what_is_wrong(self):
        self.refused(ERROR, "No such file", "bench", self.path("none"))
        self.refused(ERROR, "/proc", "bench", "/proc")
        self.refused(USAGE, "power of two", "bench", self.ram, "--page-size",
                     "1000")

    def test_bench_that_is_interrupted_clears_up(self):
        bench = subprocess.Popen(["nohup", POSTBAG, "bench", self.ram,
                                  "--count", "999999999"],
                                 stdout=subprocess.DEVNULL)
        self.addCleanup(bench.kill)
        harness.wait_for(lambda: os.listdir(self.ram), "its folder")
        bench.terminate()
        self.assertEqual(bench.wait(harness.DEADLINE_S), ERROR)

    def test_bench_that_runs_out_of_room_says_so_and_clears_up(self):
        for size in range(900000, 900000 + 3 * FRAME, FRAME):
            def limit(size=size):
                signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
                resource.setrlimit(resource.RLIMIT_FSIZE, (size, size))
            done = subprocess.run([POSTBAG, "bench", self.ram], check=False,
                                  capture_output=True, preexec_fn=limit)
            self.assertEqual((done.returncode, done.stdout), (ERROR, b""))
            self.assertIn(self.ram.encode(), done.stderr)


if __name__ == "__main__":
    unittest.main()
