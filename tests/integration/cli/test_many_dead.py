# SPDX-License-Identifier: MIT
# It needs much CPU time in the relay's thread, which has a low priority.
# Beside other busy tests, that thread runs over ten times slower.
# ctest: prove RUN_SERIAL=ON
"""Tests many dead letters, caused by too low a size limit in mosquitto.
Postbag must keep them while there is room, but they must not fill the disk."""
import os
import pathlib
import sqlite3
import sys
import unittest

from harness import OK, RelayCase, need
import rig

sys.path.append(str(pathlib.Path(__file__).parents[2] / "checker"))
import mounts

DISK_BYTES = 16 << 20


class Case(RelayCase):
    puts = 0

    def strict_port(self, limit="message_size_limit 50"):
        return self.broker("allow_anonymous true", limit).port

    def put_readings(self, count, size):
        self.sql("INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
                 f" (SELECT {self.puts + 1} UNION ALL SELECT i + 1 FROM n"
                 f" WHERE i < {self.puts + count})"
                 f" SELECT 't', printf('%-{size}d', i) FROM n")
        self.puts += count

    def wait_until_settled(self):
        def settled():
            return self.sql("SELECT sum(settled_rows) FROM outbox_cursor")
        rig.wait_long(lambda: settled() == [(self.puts,)], "all are settled",
                      settled, interval=.03)

    def assert_requeue_delivers(self, numbers):
        self.assertEqual(self.ok("dead", "requeue", self.db, "--all"),
                         f"{len(numbers)} requeued\n")
        broker = rig.Broker(self.folder, name="corrected")
        self.addCleanup(broker.end)
        cloud = rig.Subscriber(self.folder, broker)
        self.addCleanup(cloud.clean_up)
        self.relay(broker.port)
        rig.wait_long(lambda: set(map(int, cloud.payloads())) == set(numbers),
                      "all arrive", lambda: len(cloud.messages()), interval=.2)
        self.wait_for_status(delivered=len(numbers), held=0, dead=0)
        self.ok("verify", self.db)


class WithRoom(Case):
    def test_all_12000_dead_letters_arrive_after_a_requeue(self):
        self.put_readings(12000, 60)
        relay = self.relay(self.strict_port())
        self.wait_until_settled()
        self.assertEqual(relay.stop(), OK)
        status = self.status()
        self.assertEqual((status["dead"], status["dropped"]), (12000, 0))
        self.assertIn("12000", self.run_cli("check", self.db).out)
        self.assert_requeue_delivers(range(1, 12001))


class OnSmallDisk(Case):
    def init(self):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        disk = self.path("disk")
        os.mkdir(disk)
        mounts.small_disk(disk, DISK_BYTES)
        self.addCleanup(mounts.unmount, disk)
        self.db = self.path("disk/gw.db")
        super().init()

    def fill_the_share(self, port):
        """Puts more data than the disk can hold, and lets the broker refuse
        all of it. No put may fail. Returns how many dead letters remain."""
        relay = self.relay(port, more="[postbag]\nack_delay_ms = 10\n")
        for _ in range(40):
            self.put_readings(30, 15000)
            self.wait_until_settled()
        self.assertEqual(relay.stop(), OK)
        dead = self.status()["dead"]
        self.assertGreater(dead * 15000, DISK_BYTES // 3)
        self.assertLess(dead * 15000, DISK_BYTES // 4 * 3)
        self.assertEqual(self.sql("SELECT reason, lo, hi FROM outbox_lost"),
                         [("dead_overflow", 1, self.puts - dead)])
        return dead

    def test_newest_dead_letters_are_kept_if_a_small_disk_overflows(self):
        dead = self.fill_the_share(self.strict_port())
        self.assert_requeue_delivers(range(1, self.puts + 1)[-dead:])

    def test_dead_letters_are_dropped_to_make_room_for_a_backlog(self):
        def is_accepted():
            try:
                self.put_readings(1, 15000)
            except sqlite3.DatabaseError as error:
                self.assertIn("is full", str(error))
                return False
            return True

        dead = self.fill_the_share(self.strict_port("max_packet_size 1000"))
        self.relay(self.nowhere())
        for _ in range(dead):
            rig.wait_for(is_accepted, "a put is accepted")
        self.assertEqual(self.status()["pending"], dead)


if __name__ == "__main__":
    need("mosquitto_sub")
    CAN_MOUNT = mounts.isolate()
    unittest.main()
