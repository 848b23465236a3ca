# SPDX-License-Identifier: MIT
# ctest: prove TIMEOUT=1800
"""A partition that is sized by docs/storage.md keeps every message, and
a full backlog fits beside the kept messages on any partition."""
import contextlib
import os
import pathlib
import re
import sys
import unittest

from harness import OK, RelayCase, wait_for
import rig

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/checker"))
import mounts  # noqa: E402

MB = 1000000
FILE_BYTES = 80 * MB  # what a full backlog takes
KEPT_BYTES = 16 * MB
SPARE_BYTES = 23 * MB


def guide_table():
    """Yields the page size, the message size and the bytes in the file."""
    text = (ROOT / "docs/storage.md").read_text("utf-8").replace(",", "")
    for size, large, small in re.findall(
            r"(?m)^\| (\d+) \| (\d+) \| \S+ \| (\d+) \|", text):
        if int(size) >= 500:  # Smaller messages take too long to send.
            yield 4096, int(size), int(large)
            yield 1024, int(size), int(small)


class KeptRoom(RelayCase):
    @contextlib.contextmanager
    def partition(self, size, page):
        disk = self.path("disk")
        os.makedirs(disk, exist_ok=True)
        mounts.small_disk(disk, size)
        self.db = self.path("disk/gw.db")
        app = rig.Database(self.db)
        try:
            app.run(f"PRAGMA page_size = {page}")
            app.run("PRAGMA journal_mode = WAL")
            self.init()
            yield app
        finally:
            app.connection.close()
            mounts.unmount(disk)

    def fill(self, app, count, size):
        for _ in range(100):
            app.put_many(0, count // 100, size - len("t"))

    def keep_then_fill(self, app, size, file_bytes):
        """Returns the number of kept messages that were deleted."""
        backlog = FILE_BYTES // file_bytes
        options = f"[postbag]\nkeep_s = 7d\nmax_bytes = {backlog * size}\n"
        self.fill(app, KEPT_BYTES // file_bytes, size)
        # The second relay begins with a purge.
        for _ in range(2):
            relay = self.relay(self.port, more=options)
            self.wait_for_status(link="up")
            app.wait_settled()
            self.assertEqual(relay.stop(), OK)
        self.fill(app, backlog * 7 // 8 - 1, size)
        return app.value("SELECT min(seq) - 1 FROM outbox")

    def test_partition_of_the_guide_holds_the_week_and_a_backlog(self):
        """The guide's factor of 1.5 is left out, as it would hide an estimate
        that is too high."""
        self.port = self.broker().port
        table = list(guide_table())
        self.assertEqual(len(table), 8)
        for page, size, file_bytes in table:
            with self.subTest(page=page, size=size), self.partition(
                    FILE_BYTES + KEPT_BYTES + SPARE_BYTES, page) as app:
                self.assertEqual(self.keep_then_fill(app, size, file_bytes), 0)

    def test_kept_messages_yield_to_a_backlog_of_an_awkward_size(self):
        port = self.broker().port
        for page, size in (1024, 500), (4096, 2100):
            backlog = 40 * MB // page
            with self.subTest(page=page), self.partition(60 * MB, page) as app:
                self.fill(app, 30 * MB // page, size)
                relay = self.relay(port, more="[postbag]\nkeep_s = 7d\n"
                                   f"max_bytes = {backlog * size}\n")
                app.wait_settled()
                wait_for(lambda most=20 * MB // page: app.value(
                    "SELECT count(*) FROM outbox") < most, "the purge")
                self.assertEqual(relay.stop(), OK)
                self.fill(app, backlog * 7 // 8 - 1, size)
                self.assertGreater(
                    app.value("SELECT count(*) FROM outbox_status"
                              " WHERE state = 'published'"), 8 * MB // page)


if __name__ == "__main__":
    if not mounts.isolate():
        print("not permitted: mount")
        sys.exit(77)
    unittest.main()
