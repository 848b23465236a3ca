# SPDX-License-Identifier: MIT
"""Follows the manual's recipes for a backlog, with mosquitto and a relay."""
import contextlib
import sqlite3
import unittest
from pathlib import Path

import harness
import pages
from reader import Reader

CLEAR = pages.only_block("docs/operations.md", "## Clear the queue", "sh")
NEWEST_FIRST = pages.only_block("docs/delivery.md", "### Newest first", "sql")
RECEIPTS = "[postbag]\nreceipt_topic = gw/gw1/receipts\nkeep_s = 2d\n"


class Backlog(harness.RelayCase):
    def setUp(self):
        super().setUp()
        self.reader = Reader(self.folder, harness.POSTBAG,
                             {"gateway.db": self.db})
        self.addCleanup(self.reader.close)
        self.port = int(self.reader.changed("18830"))
        self.reader.commands(
            "/usr/sbin/mosquitto -p 18830 2>broker.log & broker=$!\n"
            "mosquitto_sub -p 18830 -v -t 'gw/gw1/+/level' >seen & sub=$!")

    def seen_up_to(self, last):
        self.reader.until("cat seen", last)
        return Path(self.path("seen")).read_text("utf-8").splitlines()

    def test_newest_reading_arrives_first_and_the_history_is_whole(self):
        with contextlib.closing(sqlite3.connect(self.db)) as db, db:
            db.executemany(NEWEST_FIRST,
                           ({"level": str(n)} for n in range(200)))
        self.relay(self.port)
        history = [f"gw/gw1/data/level {n}" for n in range(200)]
        self.assertEqual(self.seen_up_to(history[-1]),
                         ["gw/gw1/now/level 199", *history])

    def test_cleared_messages_are_not_sent_but_new_ones_are(self):
        topic = "gw/gw1/data/level"
        self.put(topic, "unconfirmed")
        relay = self.relay(self.port, more=RECEIPTS)
        self.wait_for_status(unconfirmed=1)
        relay.close()
        self.put(topic, "bulk")
        self.put(topic, "alarm", "--priority", "1")
        self.reader.commands(CLEAR)
        status = self.status()
        self.assertEqual((status["pending"], status["unconfirmed"]), (0, 0))
        self.ok("verify", self.db)
        self.put(topic, "new")
        self.relay(self.port, more=RECEIPTS)
        self.assertEqual(self.seen_up_to("new"),
                         [f"{topic} unconfirmed", f"{topic} new"])

    def test_interrupted_clearing_can_be_run_again(self):
        lines = self.reader.changed(CLEAR).splitlines()
        for done in range(1, len(lines)):
            self.put("t", "old")
            for line in lines[:done] + lines:
                self.reader.type(line)
            self.assertEqual(self.sql("SELECT name FROM outbox_dest"),
                             [("main",)])
            self.assertEqual(self.status()["pending"], 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
