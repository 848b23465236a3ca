#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Runs each page's `sh run` blocks in order, on a database whose message 2 is
dead, and checks what the pages say about the files beside the database."""
import glob
import os
import subprocess
import unittest

import harness
import pages

RUNBOOK, STORAGE = "docs/operations.md", "docs/storage.md"
ODD, DAMAGED = b"gw/gw1/evt/odd", b"gw/gw1/evt/o+d"


class Guides(harness.CliTest):
    def setUp(self):
        """Delivered, dead, pending, pending; and a configuration."""
        super().setUp()
        self.db = self.path("gateway.db")
        acl = self.write("acl", "topic write gw/#\n")
        broker = harness.Broker(self.folder, "allow_anonymous true",
                                f"acl_file {acl}")
        self.addCleanup(broker.stop)
        self.init()
        self.put("gw/gw1/evt/door", "open")
        self.put("wg/gw1/evt/door", "ajar", "--key", "front")
        config = self.write("relay.ini", "".join((
            f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n",
            "source = /gateways/gw1\nmax_attempts = 1\n[mqtt]\n",
            f"uri = tcp://127.0.0.1:{broker.port}\nclient_id = gw1-relay\n")))
        done = self.run_cli("relay", "--once", "--config", config)
        self.assertEqual(done.returncode, harness.REFUSED, done.err)
        self.put("gw/gw1/evt/door", "shut")
        self.put(ODD.decode(), "x")

    def block(self, code):
        path = os.path.dirname(harness.POSTBAG) + ":" + os.environ["PATH"]
        return subprocess.run(
            ["sh", "-ec", code], cwd=self.folder, text=True, timeout=60,
            env={**os.environ, "PATH": path}, capture_output=True, check=False)

    def run_page(self, page):
        for code in pages.blocks(pages.read(page), "sh run"):
            if "--salvage" in code:
                self.damage()
            done = self.block(code)
            self.assertEqual(done.returncode, 0, f"{code}\n{done.stderr}")

    def damage(self):
        self.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        with open(self.db, "r+b") as file:
            content = file.read()
            self.assertIn(ODD, content)
            file.seek(content.index(ODD))
            file.write(DAMAGED)

    def test_blocks_of_the_runbook_run(self):
        self.run_page(RUNBOOK)
        self.run_page(STORAGE)
        self.assertTrue(os.path.exists(self.path("damaged.db")))
        lost = self.json("lost", "ls", self.db, "--dest", "cloud2")
        self.assertEqual([row["reason"] for row in lost], ["damaged"])

    def test_blocks_of_the_other_pages_run(self):
        for page in pages.files(".md"):
            if page not in (RUNBOOK, STORAGE):
                with self.subTest(page):
                    self.run_page(page)

    def test_corrected_message_has_all_but_what_was_wrong(self):
        self.ok("dead", "show", self.db, "2")
        code, = [code for code in pages.blocks(pages.read(RUNBOOK), "sh run")
                 if "INSERT INTO outbox" in code]
        self.assertEqual(self.block(code).returncode, 0)
        same = "key, key_version, type, content_type, headers, priority, " \
            "retain, payload, typeof(payload)"
        old, new = self.sql(f"SELECT {same} FROM outbox WHERE seq IN (2, 5)"
                            " ORDER BY seq")
        self.assertEqual(old, new)
        self.assertEqual(self.sql("SELECT dest FROM outbox WHERE seq = 5"),
                         [("main",)])
        self.assertEqual(self.json("show", self.db, "5")["topic"],
                         "gw/gw1/evt/door")
        status = self.status()
        self.assertEqual((status["dead"], status["dropped_discarded"]), (0, 1))

    def test_modes_of_files_are_as_the_page_says(self):
        """They have the database's mode and contain no payload, and no topic
        but that of the last refusal."""
        state, = glob.glob(os.path.join(self.run_dir, "*"))
        mode = os.stat(self.db).st_mode & 0o777
        for path in (self.db + "-relay-main", self.db + "-relay2-main",
                     self.db + "-housekeeper", self.db + "-witness", state):
            self.assertEqual(os.stat(path).st_mode & 0o777, mode, path)
            with open(path, encoding="utf-8") as file:
                text = file.read()
            self.assertNotRegex(text, "open|ajar")
            self.assertNotRegex(text, "(?m)^(?!refusal=).*door")

    def test_link_in_the_place_of_a_lock_is_not_followed(self):
        lock, victim = self.db + "-relay-main", self.path("victim")
        os.unlink(lock)
        os.symlink(victim, lock)
        self.run_cli("relay", "--once", "--config", self.path("relay.ini"))
        self.assertFalse(os.path.exists(victim))
        self.assertEqual(self.status()["pending"], 0)
        os.unlink(lock)  # the control: a lock is made where none stands
        self.put("gw/gw1/evt/door", "open")
        self.run_cli("relay", "--once", "--config", self.path("relay.ini"))
        self.assertTrue(os.path.exists(lock))

    def test_released_live_state_keys_are_written(self):
        state, = glob.glob(os.path.join(self.run_dir, "*"))
        with open(state, encoding="utf-8") as file:
            written = {line.partition("=")[0] for line in file}
        self.assertLessEqual({"role", "link", "inbound", "error",
                              "inbound_error", "stalled"}, written)


if __name__ == "__main__":
    unittest.main(verbosity=2)
