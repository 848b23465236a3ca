# SPDX-License-Identifier: MIT
"""Tests that postbag_app_open_file validates a configuration file in the same
way as `postbag relay --check`.

    test_app_check.py FIRMWARE
"""
import glob
import os
import shutil
import subprocess
import sys
import unittest

from harness import RelayCase

# The template of the configuration file.  Its start_jitter_ms of one day keeps
# the firmware from connecting to a broker.
FILE = """[postbag]
db = {db}
run_dir = none
start_jitter_ms = 1d
{postbag}
[mqtt]
uri = {uri}
{mqtt}
"""
CONSUMER = "client_id = gw\n[consumer a]\nfilter = a\n"


class Check(RelayCase):
    def both(self, **parts):
        """Checks one configuration file twice: with `relay --check` and with
        the firmware.  For each of the two, it returns the exit code and the
        messages about the file."""
        path = self.write("gw.ini", FILE.format(**{
            "db": self.path("new.db"), "uri": "tcp://127.0.0.1:1",
            "postbag": "", "mqtt": "", **parts}), 0o644)
        relay = self.run_cli("relay", "--check", "--config", path)
        firmware = subprocess.run([FIRMWARE, path], capture_output=True,
                                  text=True, timeout=60, env={})
        self.assertEqual(firmware.stdout, "")
        return [(code, sorted(line.split(": ", 1)[1]
                              for line in text.splitlines() if path in line))
                for code, text in (
                    (relay.returncode, relay.err + relay.advice),
                    (firmware.returncode, firmware.stderr))]

    def test_firmware_and_relay_give_the_same_error_for_a_bad_config(self):
        os.chmod(self.folder, 0o755)
        for parts in (
                {"postbag": "windw = 20"}, {"postbag": "window = 1"},
                {"postbag": "overflow = never"}, {"postbag": "what"},
                {"uri": "ftp://127.0.0.1"}, {"uri": ""},
                {"mqtt": "username = u\npassword = p"},
                {"mqtt": "[variables]\nv = env:UNSET_HERE"},
                {"mqtt": "[consumer a]\nfilter = a"},
                {"mqtt": "inbound_client_id = gw\n" + CONSUMER},
                {"mqtt": CONSUMER + "version_gap = maybe"},
                {"mqtt": CONSUMER + "max_attempts = 1"}):
            with self.subTest(parts):
                relay, firmware = self.both(**parts)
                self.assertEqual((relay[0], len(relay[1])), (2, 1), relay)
                self.assertEqual(firmware, (1, relay[1]))
                self.assertFalse(os.path.exists(self.path("new.db")))

    def test_non_root_firmware_uses_the_same_run_dir_as_the_relay(self):
        user = 61235
        path = self.write("gw.ini", FILE.replace("run_dir = none", "").format(
            db=self.path("new.db"), uri="tcp://127.0.0.1:1", postbag="",
            mqtt=""))
        try:
            os.chown(self.folder, user, user)
        except OSError:
            self.skipTest("this namespace has no other users")
        folders = f"/dev/shm/postbag-{user}-*"
        self.addCleanup(
            lambda: [shutil.rmtree(each) for each in glob.glob(folders)])
        firmware = subprocess.run(
            [shutil.copy(FIRMWARE, self.folder), path], capture_output=True,
            text=True, check=True, user=user, group=user, extra_groups=[])
        self.assertEqual(len(glob.glob(folders)), 1)
        self.assertNotIn("live state", firmware.stderr)

    def test_firmware_opens_with_a_file_that_the_relay_refuses(self):
        relay, firmware = self.both(
            mqtt=f"username = u\npassword_file = {self.folder}")
        self.assertEqual((relay[0], firmware[0]), (2, 0))
        self.assertIn("is not a file", "\n".join(firmware[1]))

    def test_firmware_and_relay_give_the_same_warnings(self):
        relay, firmware = self.both(
            mqtt=f"username = u #1\npassword_file = {self.path('absent')}\n"
                 + CONSUMER)
        for words in ("gw.ini:8: warning: username", "password_file: ",
                      "db: ", "for production"):
            self.assertIn(words, "\n".join(relay[1]))
        self.assertEqual(firmware, (0, relay[1]))

    def test_firmware_refuses_options_that_only_postbag_relay_supports(self):
        for parts, words in (
                ({"mqtt": CONSUMER + "exec = /bin/true"},
                 r":11: exec works only .*because.*postbag_app_on"),
                ({"mqtt": "[forward a]\nuri = tcp://127.0.0.1:2\nfilter = a"},
                 r":8: \[forward\] works only .*because.*remove the section"),
                ({"db": self.path("*.db")},
                 r":2: db has a \*.*because.*whole path")):
            with self.subTest(parts):
                relay, firmware = self.both(**parts)
                self.assertEqual((relay[0], firmware[0]), (0, 1))
                self.assertRegex("\n".join(firmware[1]), words)


if __name__ == "__main__":
    FIRMWARE = sys.argv.pop(1)
    unittest.main(verbosity=2)
