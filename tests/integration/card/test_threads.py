# SPDX-License-Identifier: MIT
"""A firmware's threads keep the card busy.  The relay, the commands and each
thread must still get their turns."""
import statistics
import sys
import time
from pathlib import Path

import card
import rig
from fixture import CardCase

sys.path.append(str(Path(__file__).resolve().parents[2] / "checker"))
import backend

# The time between two probes, each of which is an alarm and a command.
PROBE_S = 1.1
# The limits for the median delay.  A loaded machine may add LOAD_S to a single
# probe.  One round of 16 threads takes about 0.4 s.
ALARM_S, COMMAND_S, LOAD_S = .3, 1, 1.5


class Threads(CardCase):
    def write(self, writers, threads, seconds, pause_ms=0):
        """Lets the threads write, and judges what holds on every card."""
        self.firmware.tell(f"{writers} {threads} {pause_ms}")
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(PROBE_S)
            self.alarm()
            self.command()
        time.sleep(PROBE_S)
        self.firmware.tell("rest")
        self.firmware.wait_out("resting\n")
        arrived = len(self.arrivals())
        self.stored, errors, self.longest = zip(*(
            map(float, line.split()[1:])
            for line in self.firmware.out().splitlines()
            if line.startswith("thread ")))
        self.assertEqual(errors, (0,) * threads)
        self.share_sent = arrived / self.db.counts()["put"]
        self.alarm_delays = [self.alarm_delay(one) for one in self.alarms]
        self.command_delays = [self.arrival(id_) - sent
                               for id_, sent in self.commands.items()]
        print(f"  {sum(self.stored):.0f} readings, {self.share_sent:.0%} sent"
              f" meanwhile; the worst commit took {max(self.longest):.2f} s,"
              f" alarm {max(self.alarm_delays):.2f} s,"
              f" command {max(self.command_delays):.2f} s")
        self.assert_state_agrees()
        self.assert_no_harm()
        self.assertNotIn("another process", self.firmware.err())

    def assert_state_agrees(self):
        """Each successful transaction has one row and one message, and no
        other transaction has either."""
        rows = sorted(name for name, in self.db.rows("SELECT name FROM state"))
        self.assertEqual([row for row in rows if "spoilt" in row], [])
        self.assertEqual(len(rows), sum(self.stored) + len(self.alarms))
        put = self.db.counts()["put"]
        rig.wait_for(lambda: len(self.arrivals()) >= put, "all has arrived")
        self.assertEqual(sorted(one.payload for one in self.arrivals()
                                if "/res/" not in one.topic), rows)

    def assert_prompt(self, stalls_s=0):
        """`stalls_s` is the time for which stalls may delay one probe."""
        for delays, limit in ((self.alarm_delays, ALARM_S),
                              (self.command_delays, COMMAND_S)):
            self.assertLess(statistics.median(delays), limit, delays)
            self.assertLess(max(delays), limit + LOAD_S + stalls_s, delays)

    def saturate(self, writers, threads, seconds):
        self.write(writers, threads, seconds)
        self.assert_prompt()
        self.assertGreater(self.share_sent, .9)
        self.assertGreater(min(self.stored), .8 * max(self.stored),
                           self.stored)
        self.assertLess(max(self.longest), COMMAND_S + LOAD_S)

    def start_backend(self):
        python = backend.python_with_paho()
        self.assertTrue(python, "python3-paho-mqtt is not installed")
        rig.init_backend(f"{self.folder}/backend.db", python)
        self.keep(rig.Process(
            self.folder, "backend",
            [python, "-B", "-m", "postbag_backend", "run",
             self.remote.uri("mqtt"), "--db", f"{self.folder}/backend.db"],
            {"PYTHONPATH": backend.PACKAGE})).wait_err("subscribed to")


class Short(Threads):
    def test_16_threads_with_their_own_writers(self):
        self.start_firmware()
        self.saturate("own", 16, seconds=10)

    def test_16_threads_that_share_a_writer(self):
        self.start_firmware()
        self.saturate("shared", 16, seconds=10)


class Long(Threads):
    def test_own_writers_with_receipts(self):
        self.start_backend()
        self.start_firmware("--receipts")
        self.saturate("own", 16, seconds=40)

    def test_a_shared_writer_with_receipts(self):
        self.start_backend()
        self.start_firmware("--receipts")
        self.saturate("shared", 16, seconds=40)

    def test_own_writers_beside_a_connection_for_commands(self):
        self.start_firmware(single_connection=0)
        self.saturate("own", 8, seconds=20)
        self.assertEqual(self.remote.err().count(" as gw1-commands ("), 1)

    def test_a_shared_writer_on_the_ordinary_card(self):
        self.start_firmware()
        self.card.use(card.ORDINARY)
        self.saturate("shared", 8, seconds=20)

    def test_own_writers_at_half_load_on_the_poor_card(self):
        self.start_firmware()
        self.card.use(card.POOR)
        self.write("own", 8, seconds=40, pause_ms=500)
        self.assertGreater(self.card.state.stalls, 0)
        self.assert_prompt(stalls_s=4)
