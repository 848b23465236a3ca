# SPDX-License-Identifier: MIT
"""Tests a client library whose database is on a tmpfs of 8 MiB.  The argument,
Python or Node, selects the client."""
import os
import sys
from pathlib import Path

import languages
import rig
from node_tools import ROOT

sys.path.insert(1, str(ROOT / "tests/checker"))
import mounts

SECTOR = 4096


class SmallDisk:
    def setUp(self):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        disk = os.path.join(self.folder, "disk")
        os.mkdir(disk)
        mounts.small_disk(disk, 8 << 20)
        self.addCleanup(mounts.unmount, disk)
        super().setUp()
        self.db_path = os.path.join(disk, "gw.db")
        self.postbag("init", self.db_path)
        self.db = self.database()
        # After this query, the test's connection keeps the WAL in use. Without
        # it, the client would be the WAL's last user, and SQLite would delete
        # the WAL when the client exits.
        self.count("outbox")

    def put(self, count, payload, code=0):
        script = Path(self.folder, "put" + self.SUFFIX)
        script.write_text(self.PUT % (self.db_path, count, payload))
        app = self.start(script)
        self.assertEqual(app.popen.wait(rig.WAIT_S), code, app.err())
        return app

    def test_wal_stays_short_without_a_relay(self):
        self.put(400, "x" * 65)
        self.assertLess(os.path.getsize(self.db_path + "-wal"), 1100000)

    def test_put_fails_when_the_disk_budget_set_by_the_relay_is_used_up(self):
        relay = self.relay(self.broker())
        rig.wait_for(lambda: self.count(
            "sqlite_schema WHERE name = 'outbox_limit_room'"),
                     "the trigger exists")
        relay.kill()  # a clean stop would drop the trigger
        self.db.run("UPDATE outbox_meta SET value = 0"
                    " WHERE key IN ('room_small', 'room_large')")
        self.assertIn("OutboxFull", self.put(10, "x" * 20000, 1).err())

    def test_backlog_that_filled_the_disk_is_sent_when_a_relay_starts(self):
        self.assertIn("is full", self.put(1000, "x" * 20000, 1).err())
        self.relay(self.broker())
        self.db.wait_drained()

    def test_sector_padding_keeps_a_payload_out_of_the_last_wal_sector(self):
        self.postbag("init", self.db_path, "--sector-padding")
        self.db.rows("PRAGMA wal_checkpoint(TRUNCATE)")
        self.put(1, "needle")
        wal = Path(self.db_path + "-wal").read_bytes()
        self.assertLess(wal.index(b"needle") // SECTOR, len(wal) // SECTOR)


class Python(SmallDisk, languages.Python, languages.Case):
    PUT = """import postbag
db = postbag.connect(%r)
for _ in range(%d):
    with postbag.transaction(db):
        postbag.put(db, "t", %r)
"""


class PythonOwnConnection(Python):
    PUT = Python.PUT.replace("postbag.connect(%r)", """sqlite3.connect(%r)
db.execute("PRAGMA wal_autocheckpoint = 250")""").replace(
        "import", "import sqlite3,")


class Node(SmallDisk, languages.Node, languages.Case):
    PUT = """const postbag = require("postbag");
const db = postbag.connect(%r);
for (let i = 0; i < %d; i++)
  postbag.transaction(db, () => postbag.put(db, "t", %r));
"""

    def test_database_file_bind_mounted_without_its_folder_is_refused(self):
        inside = Path(self.folder, "alone.db")
        inside.touch()
        mounts.mount(self.db_path, str(inside), flags=mounts.MS_BIND)
        self.addCleanup(mounts.unmount, str(inside))
        self.addCleanup(setattr, self, "db_path", self.db_path)
        self.db_path = str(inside)
        self.assertIn("mount the folder", self.put(1, "x", 1).err())


if __name__ == "__main__":
    CAN_MOUNT = mounts.isolate()
    rig.main()
