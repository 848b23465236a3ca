# SPDX-License-Identifier: MIT
"""What is rare at the command line, each with its words."""
import os
import re
import signal
import socket
import unittest

from harness import (ERROR, NOT_FOUND, OK, REFUSED, UNSOUND, USAGE, Relay,
                     RelayCase, wait_for)


class Files(RelayCase):
    def test_each_command_names_a_database_that_is_not_there(self):
        for line in ("lost ls", "inbox ls", "metrics"):
            self.refused(NOT_FOUND, "no.db", *line.split(), self.path("no.db"))

    def test_file_that_is_no_database_stays_as_it_is(self):
        self.db = self.write("notes", "no database" * 100)
        for command in ("init", "migrate"):
            self.refused(ERROR, "not a database", command, self.db)
        self.assertEqual(self.run_cli("doctor", self.db).returncode, UNSOUND)
        self.assertEqual(os.path.getsize(self.db), 1100)
        self.refused(ERROR, "no outbox", "verify", self.write("empty", ""),
                     "-o", "json")

    def test_paths_that_cannot_be_read_or_made_are_named(self):
        below = self.db + "/x"
        self.refused(ERROR, "Not a directory", "doctor", self.db, "--salvage",
                     below)
        self.refused(ERROR, "live state", "status", self.db, "--run-dir",
                     "x" * 600)

    def test_table_that_is_gone_is_damage(self):
        self.sql("DROP TABLE outbox_dest")
        self.refused(ERROR, "run postbag doctor", "status", self.db)

    def test_disk_below_its_mark_is_full(self):
        self.sql("UPDATE outbox_meta SET value = 1 << 50"
                 " WHERE key = 'min_free_bytes'")
        self.assertRegex(self.ok("status", self.db), "room .*; FULL")
        self.assertIn("100 % full", self.run_cli("check", self.db).out)

    def test_relay_whose_lock_cannot_be_asked_is_not_called_dead(self):
        os.symlink("nowhere", self.db + "-relay-main")
        self.assertNotIn("relay_up{", self.ok("metrics", self.db))

    def test_purge_needs_no_destination_main(self):
        self.put_many(300)
        self.ok("dest", "add", self.db, "cloud")
        self.ok("dest", "remove", self.db, "main", "--yes")
        self.assertEqual(self.ok("purge", self.db, "--yes"), "299 deleted\n")


class Relays(RelayCase):
    def test_log_at_a_terminal_has_words_for_levels(self):
        config = self.config(self.nowhere())
        screen = self.at_terminal("relay", "-c", config)
        screen.shows("(?m)^relaying")
        screen.shows("(?m)^warning: outbound link")
        wait_for(lambda: re.search("broker of main: no conn", self.run_cli(
            "doctor", self.db, "-c", config).out), "doctor has its words")
        os.unlink(config)
        screen.process.send_signal(signal.SIGHUP)
        screen.shows("(?m)^error: continuing")

    def test_once_names_the_destination_of_what_is_refused(self):
        self.put("other", "x")
        result = self.once(self.config(
            self.strict_broker().port, more="[postbag]\ndest = main\n"
            "health_topic =\n"))
        self.assertEqual(result.returncode, REFUSED)
        self.assertIn("--dest main", result.err)

    def test_service_manager_may_have_an_abstract_socket(self):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind("\0" + self.folder)
            manager.settimeout(20)
            relay = Relay(self.config(self.nowhere()), self.path("log"), env={
                "NOTIFY_SOCKET": "@" + self.folder, "WATCHDOG_USEC": "200000"})
            self.addCleanup(relay.close)
            self.assertEqual(manager.recv(99), b"READY=1")
            self.assertEqual(manager.recv(99), b"WATCHDOG=1")
        self.assertEqual(relay.stop(), OK)

    def test_status_tells_when_it_will_be_empty(self):
        self.sql(*["INSERT INTO outbox(topic, payload, created_ms)"
                   f" VALUES ('t', '', (strftime('%s') + {s}) * 1000)"
                   for s in (-100, 1000)])
        relay = self.relay(self.nowhere())
        wait_for(lambda: self.status()["link_error"], "its state is there")
        for rate, words in ((1000, "empty in 2.0 s"), (1, "never empty")):
            self.rewrite_state(relay, link="up", rate_delivered_milli=rate)
            self.assertIn(words, self.ok("status", self.db, "--run-dir",
                                         self.run_dir))

    def test_doctor_finds_its_database_among_those_of_a_pattern(self):
        ours, self.db = self.db, self.path("*.db")
        for number in range(32):
            os.symlink("nowhere", self.path(f"x{number}.db"))
        config = self.config(self.broker().port, "%n", "username = u\n"
                             "password = %n\n[postbag]\nhealth_topic =\n")
        result = self.run_cli("doctor", ours, "-c", config)
        self.assertIn("broker of main: MQTT 5", result.out)
        self.assertIn("at most 32 databases", result.err)
        self.refused(USAGE, "not for", "doctor", config, "-c", config)
        self.refused(USAGE, "need %n", "doctor", ours, "-c", self.config(1))


if __name__ == "__main__":
    unittest.main()
