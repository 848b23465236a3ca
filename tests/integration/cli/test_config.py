# SPDX-License-Identifier: MIT
# ctest: asan
"""The configuration of postbag relay: what is refused, and how."""
import os
import re
import unittest

from harness import CliTest, NOT_FOUND, USAGE

GOOD = """[postbag]
db = {db}
[mqtt]
uri = tcp://127.0.0.1:1
client_id = x
"""


class Config(CliTest):
    def refuses(self, word, text, mode=0o644):
        path = self.write("relay.ini", text, mode)
        self.refused(USAGE, path + word, "relay", "--config", path)

    def test_config_is_required_and_must_exist(self):
        self.refused(USAGE, "--config", "relay")
        self.refused(NOT_FOUND, "none.ini", "relay", "--config",
                     self.path("none.ini"))

    def test_config_and_flags_for_the_same_are_not_mixed(self):
        config = ("--config", self.write("relay.ini", GOOD.format(db=self.db)))
        for words, args in (
                ("cannot be combined", (*config, self.db)),
                ("cannot be combined", (*config, "--uri", "tcp://127.0.0.1")),
                ("in the file", (*config, "--single-process")),
                ("in the file", (*config, "--sector-padding")),
                ("DB and --uri", (self.db,))):
            self.refused(USAGE, words, "relay", "--check", *args)

    def test_capital_m_in_a_duration_gets_a_warning(self):
        for line, warns in (("keep_s = 6M", True), ("keep_s = 6 MIN", False),
                            ("keep_s = 6m", False), ("max_bytes = 6M", False)):
            path = self.write("relay.ini", GOOD.format(db=f"{self.db}\n{line}"))
            result = self.run_cli("relay", "--check", "--config", path)
            self.assertEqual(result.returncode, 0)
            self.assertEqual("means minutes" in result.err, warns, line)

    def test_star_in_any_topic_filter_gets_a_warning(self):
        forward = "[forward a]\nuri = tcp://127.0.0.1:2\n"
        for lines in ("raw_topics = sbfspot_*", "reply_topics = a/#, b/*",
                      "receipt_topics = a/*", "topic_prefixes = a/*",
                      forward + "topic = a/* out 1",
                      forward + "filter = a/#\nexclude = a/*"):
            path = self.write("relay.ini",
                              GOOD.format(db=f"{self.db}\n{lines}"))
            result = self.run_cli("relay", "--check", "--config", path)
            self.assertEqual(result.returncode, 0, result.err)
            self.assertEqual(result.err.count("no wildcard"), 1, lines)

    def test_config_unknown_keys_and_sections_are_named(self):
        self.refuses(':2: there is no key "windov" in [postbag]',
                     "[postbag]\nwindov = 3\n")
        self.refuses(':2: there is no key "window" in [mqtt];'
                     ' it belongs in [postbag]',
                     "[mqtt]\nwindow = 3\n")
        self.refuses(':4: there is no key "uri" in [inbound]',
                     "[postbag]\ndb = x\n[inbound]\nuri = y\n")
        self.refuses(':1: there is no key "db" in []', "db = x\n")

    def test_config_bad_values_are_named_with_their_range(self):
        for value in ("0", "15", "1001", "-1", "many", "5 x", "0x10", "1K",
                      "99999999999999999999", "0" * 61 + "32x"):
            self.refuses(":2: window must be a number, 16..1000 messages",
                         f"[postbag]\nwindow = {value}\n")
        self.refuses(":2: dest must have 1..64 bytes",
                     "[postbag]\ndest = " + "d" * 65 + "\n")
        self.refuses(":3: window is given twice",
                     "[postbag]\nwindow = 32\nwindow = 32\n")

    def test_config_only_the_first_mistake_is_told(self):
        path = self.write("relay.ini", "[postbag]\na = 1\nb = 2\n")
        result = self.run_cli("relay", "--config", path)
        self.assertEqual(result.err.count("\n"), 1)

    def test_config_lines_that_cannot_be_read_are_refused(self):
        self.refuses(":2: the line is longer",
                     "[postbag]\ndb = /" + "x" * 200000 + "\n")
        self.refuses(":2: expected [section] or key = value",
                     "[postbag]\nwindow\n")
        self.refuses(":9002: the line contains a zero byte; save the file as",
                     "#\n" * 9000 + "[postbag]\nwindow = 32\0 0\n")

    def test_config_topic_lines_beyond_the_limit_are_refused(self):
        path = self.write("relay.ini", "[forward a]\n" + "".join(
            f"topic = {number:0200} out 1\n" for number in range(3000)))
        self.refused(USAGE, "the values are longer than",
                     "relay", "--config", path)

    def test_config_missing_keys_are_named(self):
        self.refuses(": db is missing in [postbag]", "")
        self.refuses(": uri is missing in [mqtt]", "[postbag]\ndb = x\n")
        self.refuses(": client_id: is required when mqtt_version is 4",
                     f"[postbag]\ndb = {self.db}\n[mqtt]\n"
                     "uri = tcp://127.0.0.1\nmqtt_version = 4\n")

    def test_config_with_a_password_must_be_private(self):
        os.chmod(self.folder, 0o755)
        for key in ("password", "key_password"):
            text = GOOD.format(db=self.db) + f"{key} = secret-word\n"
            for mode in (0o644, 0o640, 0o604):
                self.refuses(": holds a password, but its mode is %03o" % mode,
                             text, mode)
        result = self.run_cli("relay", "--config", self.path("relay.ini"))
        self.assertNotIn("secret-word", result.err)

    def test_config_secret_files_must_not_be_everybodys(self):
        os.chmod(self.folder, 0o755)
        for key in ("password_file", "key_file", "psk_file"):
            secret = self.write("secret", "x", 0o644)
            text = GOOD.format(db=self.db) + f"{key} = {secret}\n"
            self.refuses(f": {key}: all users can read or write {secret}, "
                         "its mode is 644: chmod o=", text)
            # another mistake, so that it does not start
            for mode in (0o640, 0o600):
                self.write("secret", "x", mode)
                self.refuses(": client_id: is required when mqtt_version is 4"
                             if key == "password_file" else f":5: {key}: needs",
                             text.replace("client_id = x\n", "") +
                             "mqtt_version = 4\n")

    def test_config_with_the_path_of_a_password_may_be_read_by_all(self):
        """It is read to its end: what is refused comes after it."""
        self.refuses(":7: will_payload: needs will_topic",
                     GOOD.format(db=self.db) +
                     "password_file = pw\nwill_payload = x\n")

    def test_config_values_that_only_the_transport_can_judge(self):
        text = GOOD.format(db=self.db).replace("tcp:", "carrier-pigeon:")
        path = self.write("relay.ini", text)
        self.refused(USAGE, "uri", "relay", "--config", path)

    def test_config_table_has_every_option_with_its_default(self):
        text = self.ok("relay", "--options")
        tables = [re.findall(r"^\| `(\w+)` \|", part, re.M)
                  for part in re.split(r"^`\[", text, flags=re.M)[1:]]
        keys = tables[0] + tables[1]  # [postbag] and [mqtt] share no key
        for table in (keys, *tables[2:]):
            self.assertEqual(len(table), len(set(table)))
        for key in ("db", "window", "reply_topics", "uri", "key_password"):
            self.assertIn(key, keys)
        self.assertIn("| `lane_share` | `8` | `2..1000` messages |", text)
        self.assertRegex(text, r"`window` \| `0` \| `16..1000` .*unset: 64")
        self.assertRegex(text, r"\| `dest` \| `main` \| 1..64 bytes \|")


if __name__ == "__main__":
    unittest.main()
