# SPDX-License-Identifier: MIT
"""Runs the commands of the guides in docs/guides, each from start to end.

The guides for Python and Node are run by the clients' tests instead, and the
bridge guide by the forwarding tests."""
import contextlib
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import unittest

import harness
import pages
from reader import Reader


class Guide(harness.CliTest):
    def follow(self, name, changes=None, end=None):
        reader = Reader(self.folder, harness.POSTBAG, changes)
        self.addCleanup(reader.close)
        text = pages.read(f"docs/guides/{name}.md")
        reader.follow(text[:text.index(end)] if end else text)


class Short(Guide):
    def test_commands_of_the_receipts_guide_work(self):
        if subprocess.run(["/usr/bin/python3", "-c", "import paho.mqtt, pip"],
                          check=False).returncode != 0:
            self.skipTest("not installed: python3-paho-mqtt python3-pip")
        # Use the system's pip, because installing another takes seconds.
        self.follow("receipts", {"-m venv": "-m venv --without-pip",
                                 "pip install": "pip install --no-index"})

    def test_commands_of_the_monitoring_guide_work_without_prometheus(self):
        self.follow("monitoring", end="## With Prometheus")

    def file_bytes(self, size, page=4096):
        """Returns by how many bytes the database grows per message of `size`
        bytes. This creates one row with `postbag put`, and inserts many copies
        of it. SQLite stores small integers in fewer bytes, so the copies get a
        realistic mono_ms: about a year of uptime."""
        count = min(2000, 2_000_000 // size)
        self.db = self.path(f"{size}-{page}.db")
        self.init("--page-size", str(page))
        self.put("t", "x" * (size - 1))
        with contextlib.closing(sqlite3.connect(self.db)) as db:
            before, = db.execute("PRAGMA page_count").fetchone()
            db.executemany(
                "INSERT INTO outbox(topic, payload, boot, mono_ms) SELECT"
                " topic, payload, boot, 1 << 35 FROM outbox WHERE seq = 1",
                [()] * count)
            after, = db.execute("PRAGMA page_count").fetchone()
        return (after - before) * page / count

    def test_sizes_in_the_disk_guide_match_a_real_database(self):
        text = pages.read("docs/guides/disk.md")
        overhead = int(re.search(r"plus (\d+) bytes", text)[1])
        for cells in pages.table(text, "Topic and payload")[1:]:
            size, stated, factor, small, small_factor = (
                float(cell.replace(",", "")) for cell in cells)
            row = size + overhead
            formula = 4096 / (4088 // row) if row <= 4000 else row + 2100
            with self.subTest(size):
                measured = self.file_bytes(int(size))
                self.assertAlmostEqual(measured / stated, 1, delta=0.05)
                self.assertAlmostEqual(stated / size, factor, delta=0.06)
                self.assertLessEqual(measured, formula * 1.02)
                self.assertAlmostEqual(
                    self.file_bytes(int(size), 1024) / small, 1, delta=0.05)
                self.assertAlmostEqual(small / size, small_factor, delta=0.06)


class Long(Guide):
    def test_commands_of_the_c_guide_work(self):
        """The C guide clones Postbag's repository.  A clone of the real one
        would lack uncommitted changes, so the test commits the current files
        to a temporary repository."""
        clone = self.path("postbag")
        for name in "include", "port", "src":
            shutil.copytree(os.path.join(pages.ROOT, name), f"{clone}/{name}")
        shutil.copy(os.path.join(pages.ROOT, "CMakeLists.txt"), clone)
        for words in ("init -b main", "add .", "-c user.name=test"
                      " -c user.email=test@example.com commit -m sources"):
            subprocess.run(["git", *words.split()], cwd=clone, check=True,
                           stdout=subprocess.DEVNULL)
        self.follow("c", {"/path/to/postbag": clone})

    def test_commands_of_the_server_guide_work(self):
        """Installing Node-RED takes minutes, so its section is followed only
        if POSTBAG_NODE_RED names a node_modules folder with node-red and
        pg."""
        sys.path.append(f"{pages.ROOT}/boards/host/examples/backend")
        import services
        try:
            services.find_python()
            server = services.Postgresql(
                self.enterContext(contextlib.ExitStack()), "--fsync=off")
        except services.Failure as error:
            self.skipTest(str(error))
        text = pages.read("docs/guides/server.md")
        if not (modules := os.environ.get("POSTBAG_NODE_RED")):
            text = text.replace(pages.section(text, "## Node-RED"), "")
        reader = Reader(self.folder, harness.POSTBAG, {
            "-m venv": "-m venv --without-pip",
            "pip install": "pip install --no-index",
            "/var/run/postgresql": str(server.log.parent), "$(id -un)": "app",
            "npm install --prefix red node-red@4 pg":
                f"mkdir red; ln -s {modules} red/node_modules",
            **{port: str(harness.free_port()) for port in ("18080", "18880")}})
        self.addCleanup(reader.close)
        reader.follow(text[:text.index("End the trial")])
        for table in ["reading"] + ["flow_reading"] * bool(modules):
            self.assertEqual(server.sql(
                f"SELECT count(*) FROM {table} WHERE time <= received",
                "trial"), "1\n")
        reader.follow(text[text.index("End the trial"):])

    def test_commands_of_the_settings_guide_work(self):
        self.follow("settings", {"-m venv": "-m venv --without-pip",
                                 "pip install": "pip install --no-index"})

    def test_commands_of_the_disk_guide_work(self):
        self.follow("disk")

    def test_commands_of_the_monitoring_guide_work_with_prometheus(self):
        self.follow("monitoring", {"_interval: 15s": "_interval: 1s"})


if __name__ == "__main__":
    harness.need("sqlite3", "mosquitto_sub")
    if "Long" in sys.argv:
        harness.need("git", "prometheus", "promtool",
                     "prometheus-node-exporter")
    unittest.main(verbosity=2)
