# SPDX-License-Identifier: MIT
"""Oversized data is refused before Postbag allocates memory for it."""
import os
import re
import subprocess

import rig

MIB = 1 << 20
# Memory use is checked only in builds without a sanitizer. A sanitizer uses so
# much memory that it would hide any growth of the program.
MEASURES = not os.environ.get("POSTBAG_SANITIZE")


def peak_mib(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s*(\d+)", file.read()).group(1)) / 1024


class SizeLimits(rig.Case):
    def start(self, *options):
        self.mosquitto = self.broker()
        self.sub = self.subscriber(self.mosquitto, topic="t")
        self.relay = self.gateway(self.mosquitto.uri(), *options)
        self.db = self.database()
        self.db.put("first")
        self.db.wait_settled()
        self.before = peak_mib(self.relay.pid)

    def assert_growth_below(self, mib):
        if MEASURES:
            self.assertLess(peak_mib(self.relay.pid) - self.before, mib)

    def test_message_with_a_huge_column_becomes_dead_without_being_read(self):
        self.start()
        columns = {"headers": '{"a":"%s"}', "type": "%s"}
        trigger = self.db.value(
            "SELECT sql FROM sqlite_schema WHERE name = 'outbox_check'")
        self.db.run("BEGIN IMMEDIATE")
        # The trigger outbox_check would accept these huge rows, but slowly.
        # Drop it during the inserts to save time.
        self.db.run("DROP TRIGGER outbox_check")
        for column, form in columns.items():
            self.db.run(f"INSERT INTO outbox(topic, payload, key, {column})"
                        " VALUES ('t', 'kept', 'k', ?)",
                        form % ("x" * 9 * MIB))
        self.db.run(trigger)
        self.db.run("COMMIT")
        self.db.put("next")
        self.sub.wait_payload("next")
        self.db.wait_settled()
        self.assert_growth_below(4)
        dead = self.db.rows("SELECT state, payload, key, error"
                            " FROM outbox_held ORDER BY seq")
        self.assertEqual([row[:3] for row in dead],
                         2 * [("dead", "kept", "k")])
        for column, row in zip(columns, dead):
            self.assertIn(f"column {column} has more than 8388608", row[3])

    def test_payload_of_9_mib_is_sent_if_max_payload_allows_it(self):
        broker = self.broker(lines=[f"max_packet_size {10 * MIB}"])
        self.gateway(broker.uri(), f"max_payload={9 * MIB}")
        db = self.database()
        db.run("INSERT INTO outbox(topic, payload)"
               " VALUES ('t', zeroblob(?))", 9 * MIB)
        self.assertEqual(db.wait_settled()["delivered"], 1)

    def test_event_too_large_for_the_profile_is_refused_before_encoding(self):
        self.gateway(rig.nowhere(), f"max_payload={2 * MIB}").end()
        self.db = self.database()
        # A JSON envelope escapes each of these bytes as six bytes, so the
        # event would take 12 MiB.
        self.db.put("\x01" * 2 * MIB)
        self.relay = self.gateway(rig.nowhere(), name="idle")
        self.before = peak_mib(self.relay.pid)
        self.relay.end()
        self.relay = self.gateway(self.broker().uri(), "mqtt_version=4",
                                  "profile=aws", "keepalive_s=30", name="aws")
        self.db.wait_settled()
        self.assertRegex(self.db.value("SELECT error FROM outbox_held"),
                         "profile aws: .* max_packet is 131072")
        # Encoding the 12 MiB event would have used twice that much memory.
        self.assert_growth_below(20)

    def start_put(self, *how):
        subprocess.run([rig.COMMAND, "init", self.db_path], check=True,
                       capture_output=True)
        return self.keep(rig.Process(
            self.folder, "put", [rig.COMMAND, "put", self.db_path, "t", *how],
            stdin=subprocess.PIPE))

    def assert_too_large(self, put):
        self.assertEqual(put.popen.wait(20), 1)
        self.assertIn("not queued: payload is larger than max_payload",
                      put.err())
        self.assertEqual(self.database().counts()["put"], 0)

    def test_postbag_put_buffers_at_most_max_payload_bytes_of_its_input(self):
        put = self.start_put("-f", "-")
        put.popen.stdin.write(b"x" * MIB)
        self.relay, self.before = put, peak_mib(put.pid)
        put.popen.stdin.write(b"x" * 8 * MIB)
        self.assert_growth_below(2)
        put.popen.stdin.close()
        self.assert_too_large(put)

    def test_postbag_put_refuses_an_overlong_line_before_reading_it_all(self):
        put = self.start_put("--lines")
        with put.popen.stdin as pipe:
            pipe.write(b"x" * (65536 + 16))
            pipe.flush()
            self.assert_too_large(put)

    def test_postbag_put_accepts_a_payload_of_exactly_max_payload_bytes(self):
        subprocess.run([rig.COMMAND, "init", self.db_path, "--max-payload",
                        str(MIB)], check=True, capture_output=True)
        for how, end in ((["-"], b""), (["--lines"], b"\r\n")):
            subprocess.run([rig.COMMAND, "put", self.db_path, "t", *how],
                           input=b"x" * MIB + end, check=True,
                           capture_output=True)
        self.assertEqual(
            self.database().rows("SELECT length(payload) FROM outbox"),
            2 * [(MIB,)])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf")
    rig.main()
