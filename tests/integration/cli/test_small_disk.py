# SPDX-License-Identifier: MIT
# ctest: gate
"""With the default limits, a small disk never stays full. The tests try to
fill it with incoming messages, with the relay's records of retained values,
and with copies of unconfirmed messages."""
import json
import os
import pathlib
import sqlite3
import subprocess
import sys
import unittest

from forwarding import LONG, TwoWayCase
from harness import OK, POSTBAG, RelayCase, need
import rig

sys.path.append(str(pathlib.Path(__file__).parents[2] / "checker"))
import mounts

DISK_BYTES = 4 << 20


class OnSmallDisk:
    def init(self):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        disk = self.path("disk")
        os.mkdir(disk)
        mounts.small_disk(disk, DISK_BYTES)
        self.addCleanup(mounts.unmount, disk)
        self.db = self.path("disk/gw.db")
        super().init()


class Holes(OnSmallDisk, RelayCase):
    def test_checkpoint_gets_room_to_fill_holes_in_the_database_file(self):
        port = self.broker().port
        first = self.relay(port)
        self.wait_for_status(link="up")
        self.assertEqual(first.stop(), OK)
        app = sqlite3.connect(self.db, isolation_level=None)
        self.addCleanup(app.close)
        app.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        app.execute("INSERT INTO outbox(topic, payload)"
                    " VALUES ('gw/event', randomblob(60000))")
        (pages,), = app.execute("PRAGMA page_count")
        # Holes also remain if a reader makes a checkpoint skip some pages.
        size = os.path.getsize(self.db)
        os.truncate(self.db, min(size, (pages - 12) * 4096))
        os.truncate(self.db, pages * 4096 + 512 * 1024)
        os.truncate(self.db + "-reserved-space", DISK_BYTES // 16)
        with open(self.path("disk/filler"), "wb", buffering=0) as filler:
            filler.write(bytes(DISK_BYTES))
        self.assertEqual(os.statvfs(self.db).f_bavail, 0)
        self.relay(port)
        self.wait_for_status(delivered=1, pending=0)


class Unconfirmed(OnSmallDisk, RelayCase):
    """A base class whose relay has delivered COUNT messages. They stay
    unconfirmed, because no back end sends receipts."""
    RECEIPTS = ("[postbag]\nack_delay_ms = 20\nreceipt_topic = gw/receipts\n"
                "receipt_topics = ")
    COUNT = 10

    def setUp(self):
        super().setUp()
        self.port = self.broker().port
        self.first = self.relay(self.port, more=self.RECEIPTS + "gw/event\n")
        for count in range(10, self.COUNT + 1, 10):
            self.put_ten()
            self.wait_for_status(unconfirmed=count)

    def put_ten(self):
        self.ok("put", self.db, "gw/event", "-", "--lines",
                stdin=(b"x" * 15000 + b"\n") * 10)

    def wait_until_all_have_left_the_log(self):
        rig.wait_for(lambda: self.sql("SELECT count(*) FROM outbox_owed") ==
                     [(self.COUNT,)], "all are in outbox_owed")


class Copying(Unconfirmed):
    # This many messages fill almost half of the disk.
    COUNT = 120

    def assert_sent_again(self, more):
        self.assertEqual(self.first.stop(), OK)
        self.relay(self.port, more=more)
        self.wait_for_status(delivered=2 * self.COUNT, unconfirmed=0, held=0)

    @LONG
    def test_messages_are_resent_when_their_topic_stops_needing_receipts(self):
        self.assert_sent_again(self.RECEIPTS + "gw/other\n")

    def test_messages_are_resent_when_receipts_are_switched_off(self):
        self.assert_sent_again("[postbag]\nreceipt_topic = none\n")

    @LONG
    def test_unconfirmed_backlog_does_not_block_other_messages(self):
        for count in (400, 800):
            self.put_many(400)
            self.wait_for_status(delivered=self.COUNT + count,
                                 unconfirmed=self.COUNT)
        self.wait_until_all_have_left_the_log()


@LONG
class CopyingHeaders(Copying):
    COUNT = 30

    def put_ten(self):
        headers = json.dumps({"a": "x" * 30000, "b": "x" * 30000})
        for _ in range(10):
            self.sql("INSERT INTO outbox(topic, payload, headers)"
                     f" VALUES ('gw/event', 'x', '{headers}')")


class Restart(Unconfirmed):
    def test_the_relay_sends_while_the_database_file_cannot_grow(self):
        self.put_many(400)
        self.wait_until_all_have_left_the_log()
        self.assertEqual(self.first.stop(), OK)
        own = rig.Database(self.db)
        self.addCleanup(own.connection.close)
        own.run("PRAGMA wal_autocheckpoint = 0")
        own.run("CREATE TABLE state AS SELECT zeroblob(1000000)")
        own.put("new")
        with open(self.db + "-wal", "ab") as wal:
            # Enlarge the WAL before the disk is filled, so that the relay has
            # room for its commits.
            wal.write(bytes(500000))
        with open(self.path("disk/filler"), "wb", 0) as filler:
            filler.write(bytes(DISK_BYTES))
        self.relay(self.port, more=self.RECEIPTS + "gw/event\n")
        self.wait_for_status(delivered=self.COUNT + 401,
                             unconfirmed=self.COUNT)


class Lines(OnSmallDisk, RelayCase):
    def test_lines_that_arrive_together_share_a_commit(self):
        reader = sqlite3.connect(self.db)
        self.addCleanup(reader.close)
        reader.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        self.ok("put", self.db, "gw/event", "--lines", "-f",
                self.write("lines", "x\n" * 10))
        wal = pathlib.Path(f"{self.db}-wal").read_bytes()
        # In the WAL, only a commit's frame header has the database's size.
        self.assertEqual(sum(any(wal[at + 4:at + 8])
                             for at in range(32, len(wal), 24 + 4096)), 1)

    def test_lines_that_fill_the_disk_are_all_delivered(self):
        # Without a bound, 100 messages with these headers would not fit.
        headers = json.dumps({"note": "x" * 50000})
        done = self.run_cli("put", self.db, "gw/event", "--lines", "--headers",
                            headers, stdin=b"x\n" * 200)
        self.assertIn("outbox is full", done.err)
        count = len(done.out.split())
        self.assertGreater(count, 20)
        self.relay(self.broker().port)
        self.wait_for_status(delivered=count, pending=0)


class SpareFile(OnSmallDisk, RelayCase):
    def fill_with_wal(self):
        db = sqlite3.connect(self.db, isolation_level=None)
        self.addCleanup(db.close)
        db.execute("PRAGMA wal_autocheckpoint = 0")
        with self.assertRaisesRegex(sqlite3.OperationalError, "full"):
            while True:
                db.execute("INSERT INTO outbox(topic, payload)"
                           " VALUES ('gw/event', zeroblob(10000))")
        return db.execute("SELECT count(*) FROM outbox").fetchone()[0]

    def test_relay_delivers_all_messages_after_the_wal_filled_the_disk(self):
        count = self.fill_with_wal()
        self.relay(self.broker().port)
        self.wait_for_status(delivered=count)

    def test_purge_subcommand_frees_space_after_the_wal_filled_the_disk(self):
        self.fill_with_wal()
        self.ok("purge", self.db, "--yes")
        self.put("gw/event", "x")

    def test_put_without_a_relay_reuses_the_wal(self):
        # Each commit adds a page to the WAL. So `count` commits would fill the
        # disk if the WAL were not reused.
        count = DISK_BYTES // 4096
        with subprocess.Popen([POSTBAG, "put", self.db, "gw/event", "--lines"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              bufsize=0) as process:
            for _ in range(count):
                process.stdin.write(b"x\n")
                self.assertEqual(len(process.stdout.readline()), 37)

    def test_init_never_writes_through_a_linked_reserved_space_file(self):
        self.write("disk/other", "data")
        for link in (os.link, os.symlink):
            os.remove(self.db + "-reserved-space")
            link(self.path("disk/other"), self.db + "-reserved-space")
            self.ok("init", self.db)
            self.assertEqual(os.path.getsize(self.path("disk/other")), 4)


class SmallDisk(OnSmallDisk, TwoWayCase):
    PACE = ""

    def setUp(self):
        super().setUp()
        self.begin()

    def overfill(self, topic, size, words):
        """Publishes more upstream than the disk can hold, and returns the
        payloads. It waits until the relay logs `words`, which show that it
        could not store a message. The relay may still store some after that,
        so it also waits until the inbox stops growing."""
        payloads = [rig.event(i).ljust(size)
                    for i in range(DISK_BYTES // size)]
        self.publish(topic, payloads, broker=self.upstream)
        self.wait_log(self.relays[-1], words)
        before = None
        while before != (before := self.waiting()):
            self.site.pump(3)
        return payloads

    def test_incoming_backlog_drains_after_it_has_filled_the_disk(self):
        near = self.link(self.local)
        self.bridge("down/# in", local=near.uri())
        near.down()
        payloads = self.overfill("down/a", 2000, "leaving messages at the")
        near.up()
        rig.wait_long(lambda: self.site.pump(.1) or len(self.site.messages)
                      >= len(payloads), "all messages",
                      lambda: len(self.site.messages))
        self.assertEqual(self.site.payloads(), payloads)

    @LONG
    def test_full_inbox_leaves_enough_disk_space_for_the_wal(self):
        self.bridge(forward="[consumer c]\nfilter = cmd/#")
        self.upstream.wait_err("Sending SUBACK to gw-commands")
        self.overfill("cmd/a", 2000, "a command could not be stored")
        (pages,), = self.sql("PRAGMA page_count")
        (size,), = self.sql("PRAGMA page_size")
        max_payload = 64 << 10
        self.assertGreaterEqual(DISK_BYTES - pages * size,
                                max_payload + (160 << 10))

    @LONG
    def test_cleared_retained_topics_leave_few_rows_in_outbox_meta(self):
        self.bridge("up/# out")
        for i in range(3000):
            self.site.send(f"up/{i:0900}", "set", retain=1)
            self.site.send(f"up/{i:0900}", "", retain=1)
            if i % 100 == 0:
                self.settle()
        self.settle()
        self.assertEqual(len(self.cloud.take_news()), 6000)
        (records,), = self.sql("SELECT count(*) FROM outbox_meta")
        self.assertLess(records, 1000)


if __name__ == "__main__":
    need("mosquitto_pub")
    CAN_MOUNT = mounts.isolate()
    unittest.main()
