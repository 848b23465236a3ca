# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_INSTALL AND POSTBAG_WITH_TLS
# ctest: TIMEOUT=600 SKIP_RETURN_CODE=77
"""Follows the page "To production" with an installed Postbag, and then kills
the broker, the back end and the gateway."""
import collections
import contextlib
import glob
import os
import re
import sqlite3
import subprocess
import unittest

import harness
import pages
from reader import Reader

PAGE = pages.read("docs/guides/production.md")
LAST_COMMAND = "kill $gateway $backend $broker\n"
# How long to wait for recovery after the kills. It is slow because it takes
# two reconnects with backoff, and because the relay asks for receipts only
# once a minute.
RECOVERY_S = 150


def commands(text):
    return [line for block in pages.blocks(text, "sh")
            for line in block.replace("\\\n", "").splitlines()]


class Production(harness.CliTest):
    def test_production_guide_is_short_and_has_no_ini_block(self):
        self.assertLessEqual(len(PAGE.split()), 1500)
        with_certificates = PAGE[PAGE.index("## Start the broker"):]
        self.assertLessEqual(len(commands(with_certificates)), 13)
        self.assertEqual(list(pages.blocks(PAGE, "ini")), [])

    def test_server_script_installs_the_same_broker(self):
        conf, acl = pages.blocks(PAGE, "text")
        self.assertIn(acl, pages.read("port/dist/server/acl"))
        shipped = pages.read("port/dist/server/mosquitto.conf").splitlines()
        for line in conf.splitlines():
            if not re.match(r"\w+file ", line):
                self.assertIn(line, shipped)

    def follow(self):
        prefix = self.path("prefix")
        subprocess.run([os.environ["CMAKE"], "--install",
                        os.environ["BUILD_DIR"], "--prefix", prefix],
                       check=True, stdout=subprocess.DEVNULL)
        pc, = glob.glob(prefix + "/**/postbag.pc", recursive=True)
        port = harness.free_port()
        as_root = "\nuser root" if os.geteuid() == 0 else ""
        self.reader = Reader(self.folder, prefix + "/bin/postbag", {
            "listener 8883": f"listener {port} 127.0.0.1{as_root}",
            "8883": str(port),
            # Use the system's pip, because installing another takes seconds.
            "-m venv": "-m venv --without-pip",
            "pip install": "pip install --no-index"}, {
            "PKG_CONFIG_PATH": os.path.dirname(pc),
            "LD_LIBRARY_PATH": os.path.dirname(os.path.dirname(pc))},
            RECOVERY_S)
        self.addCleanup(self.reader.close)
        self.assertIn(LAST_COMMAND, PAGE)
        self.reader.follow(PAGE.replace(LAST_COMMAND, ""))

    def rows(self, name, sql):
        with contextlib.closing(sqlite3.connect(
                self.path(name), timeout=5)) as db:
            return db.execute(sql).fetchall()

    def wait_for_reading(self):
        def count():
            return self.rows("gateway.db", "SELECT count(*) FROM reading")
        before = count()
        harness.wait_for(lambda: count() != before, "another reading")

    def kill(self, *names):
        for name in names:
            self.reader.run(f"kill -9 ${name}; wait ${name} || true")

    def start(self, *names):
        for name in names:
            self.reader.commands(next(line for line in commands(PAGE)
                                      if line.endswith(f" & {name}=$!")))

    def send(self):
        self.reader.run("venv/bin/postbag-backend send gw1 dose"
                        """ -m '{"litres":1}' --ttl 1h""")

    def test_each_reading_alarm_and_command_has_one_effect(self):
        self.follow()
        # Make the broker lose messages that it has acknowledged. They wait in
        # the broker while the back end is down, and are lost when the broker
        # is killed.
        self.kill("backend")
        self.send()
        self.wait_for_reading()
        self.wait_for_reading()
        self.kill("broker", "gateway")
        self.start("broker", "gateway")
        # The gateway raises an alarm together with its first reading after the
        # restart.
        self.wait_for_reading()
        self.send()
        self.start("backend")
        harness.wait_for(lambda: self.rows(
            "backend.db", "SELECT state FROM postbag_command")
            == [("answered",)] * 3, "the replies", RECOVERY_S)
        self.reader.until(commands(PAGE)[-2].partition("  # ")[0], "missing 0")
        self.reader.run("kill $gateway; wait $gateway")

        stored = self.rows(
            "gateway.db", "SELECT 'gw/gw1/data/level', level FROM reading"
            " UNION ALL SELECT 'gw/gw1/evt/full', level FROM alarm"
            " UNION ALL SELECT 'gw/gw1/res/backend', 'dosed' FROM dose")
        arrived = self.rows("backend.db",
                            "SELECT topic, payload FROM postbag_message")
        self.assertEqual(
            collections.Counter(arrived), collections.Counter(
                (topic, str(value).encode()) for topic, value in stored))
        kinds = collections.Counter(
            re.sub(r".*/", "", topic) for topic, _ in stored)
        self.assertEqual(kinds["backend"], 3)
        self.assertGreaterEqual(min(kinds["level"], kinds["full"]), 2)
        self.assertEqual(self.rows("backend.db", "SELECT * FROM postbag_dead"),
                         [])


if __name__ == "__main__":
    harness.need("sqlite3", "openssl", "pkg-config", "cc")
    if subprocess.run(["/usr/bin/python3", "-c", "import paho.mqtt, pip"],
                      check=False).returncode != 0:
        print("skipped: not installed: python3-paho-mqtt python3-pip")
        raise SystemExit(77)
    unittest.main(verbosity=2)
