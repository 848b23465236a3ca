# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests databases with pages of 1 KiB, which `postbag setup` creates. Such a
database must drain after it has filled a small disk. With sector padding, the
relay must warn that the pages are too small."""
import unittest

import test_small_disk
from forwarding import LONG
from harness import OK, RelayCase, wait_for
from test_small_disk import DISK_BYTES, mounts


class BySetup(RelayCase):
    def setup(self):
        result = self.run_cli(
            "setup", "tcp://127.0.0.1:1", "--offline", "--no-receipts",
            "--name", "gw", "--db", self.db, "--config", self.db + ".ini")
        self.assertEqual(result.returncode, OK, result.err)

    def init(self):
        self.setup()
        self.assertEqual(self.sql("PRAGMA page_size"), [(1024,)])


@LONG
class SpareFile(test_small_disk.SpareFile, BySetup):
    pass


class FullDisk(test_small_disk.OnSmallDisk, BySetup):
    def fill_and_drain(self, *sizes):
        port, total = self.broker().port, 0
        for size in sizes:
            relay = self.relay(self.nowhere())
            result = self.run_cli(
                "put", self.db, "gw/event", "--lines",
                stdin=(b"x" * size + b"\n") * (DISK_BYTES // size))
            self.assertIn("is full", result.err)
            count = len(result.out.split())
            self.assertGreater(count * size, DISK_BYTES / 5)
            self.assertEqual(relay.stop(), OK)
            self.assertIn(f"{count} pending", self.ok("verify", self.db))
            relay, total = self.relay(port), total + count
            self.wait_for_status(delivered=total, pending=0)
            wait_for(lambda: self.run_cli("put", self.db, "gw/event", "-m",
                                          "x").returncode == OK,
                     "a put succeeds")
            total += 1
            self.wait_for_status(delivered=total, pending=0)
            self.assertEqual(relay.stop(), OK)
            self.ok("purge", self.db, "--yes")
        self.ok("verify", self.db)

    def test_disk_filled_with_the_largest_messages_drains_completely(self):
        self.fill_and_drain(65000)

    @LONG
    def test_full_disk_drains_if_payloads_have_460_or_1000_bytes(self):
        self.fill_and_drain(460, 1000)


class Padding(BySetup):
    def is_warned(self, more):
        relay = self.relay(self.nowhere(), more=f"[postbag]\n{more}")
        wait_for(lambda: "epoch" in relay.log_text(), "the relay starts")
        self.assertEqual(relay.stop(), OK)
        return "needs pages of 4096 bytes" in relay.log_text()

    def test_the_relay_warns_that_padding_needs_larger_pages(self):
        self.assertFalse(self.is_warned(""))
        self.assertTrue(self.is_warned("sector_padding = 1"))

    def test_database_created_for_padding_causes_no_page_size_warning(self):
        self.db = self.path("padded.db")
        self.ok("init", self.db, "--sector-padding")
        self.setup()
        self.assertFalse(self.is_warned("sector_padding = 1"))


if __name__ == "__main__":
    test_small_disk.CAN_MOUNT = mounts.isolate()
    unittest.main()
