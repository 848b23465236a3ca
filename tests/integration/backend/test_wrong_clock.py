# SPDX-License-Identifier: MIT
"""A relay with a wrong clock learns the time from the real back end, through
mosquitto. The test sets the relay's clock, and the kernel's opinion of it."""
import glob
import os
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import rig
import test_command

FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
SYNCHRONIZED, UNSYNCHRONIZED = "0 1000", "0x40 16000000"


class WrongClock(test_command.Case):
    def start_all(self, offset, timex):
        self.mosquitto = self.broker()
        uri = self.mosquitto.uri()
        self.start("run", uri, "--db=backend.db")
        Path("a.ini").write_text(test_command.GATEWAY.format(
            name="a", uri=uri, mqtt="",
            options="receipt_topic = gw/a/receipts"))
        self.call("init", "a.db", program=[rig.COMMAND])
        self.db_path = os.path.abspath("a.db")
        self.db = self.database()
        self.gateway = self.keep(rig.Process(
            self.folder, "a", [rig.COMMAND, "relay", "--config", "a.ini"], {
                "LD_PRELOAD": f"{os.environ['POSTBAG_MOCK_ADJTIMEX']}"
                              f" {FAKETIME[0]}",
                "MOCK_TIMEX": timex, "FAKETIME": offset,
                "FAKETIME_DONT_FAKE_MONOTONIC": "1"}))
        # If it were killed, it would leave faketime's files in /dev/shm.
        self.addCleanup(self.gateway.end)
        self.gateway.wait_err("inbound link: subscribed")
        self.sent = 0

    def outcome(self, left_s):
        """Sends a command whose Message Expiry has not counted a stall."""
        self.sent += 1
        end = datetime.now(UTC) + timedelta(seconds=left_s)
        user_property = "-D", "publish", "user-property"
        self.publish(self.mosquitto, "gw/a/cmd/echo", "open",
                     "-D", "publish", "message-expiry-interval", "600",
                     *user_property, "id", str(self.sent),
                     *user_property, "expirytime", end.isoformat())
        return rig.wait_for(lambda: self.db.rows(
            "SELECT ifnull(substr(error, 1, 7), state) FROM inbox"
            f" WHERE id = '{self.sent}' AND state <> 'due'"), "its end")[0][0]

    def check_deadlines(self):
        # Nothing shows when the relay has read its first answer.
        rig.wait_for(lambda: self.outcome(-6) == "expired", "an expiry")
        self.assertEqual([self.outcome(600), self.outcome(-6)],
                         ["done", "expired"])
        # The question for the time has left no trace of an outbox.
        self.assertEqual(self.rows(1, """SELECT (SELECT count(*)
            FROM postbag_mark WHERE outbox = '000000000000'),
            (SELECT count(*) FROM postbag_dead)"""), [(0, 0)])

    def test_silent_gateway_with_a_slow_clock_runs_no_command_late(self):
        self.start_all("-1h", UNSYNCHRONIZED)
        self.check_deadlines()

    def test_silent_gateway_with_an_unset_clock_runs_no_command_late(self):
        self.start_all(f"-{datetime.now(UTC).year - 1980}y", SYNCHRONIZED)
        self.check_deadlines()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    if not FAKETIME:
        print("skipped: not installed: faketime")
        sys.exit(77)
    rig.main()
