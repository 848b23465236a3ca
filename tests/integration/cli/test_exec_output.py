# SPDX-License-Identifier: MIT
"""Tests programs that print more than a reply can hold."""
import json
import unittest

from consumer_case import ENGINE, ConsumerCase, Reply, section
from harness import wait_for
import rig

CUT = "truncated:true"
LARGE = "exec_max_output = 1M"


class LongOutput(ConsumerCase):
    def test_program_runs_to_its_end_and_its_exit_code_decides(self) -> None:
        self.start("reply_dead = 1\n", section("a", self.script(
            "a", 'seq 100000; seq 100000 >&2; echo >>ends; exit "$(cat)"')))
        for count, code in enumerate("0 0 65 1".split(), 1):
            self.send("a", code, code.encode())
            self.wait_for_replies(count)
        done, repeat, rejected, failed = self.wait_for_replies(4)
        printed = "".join(f"{n}\n" for n in range(1, 20000)).encode()
        for reply in done, repeat:
            self.assertEqual(reply.payload, printed[:65536])
            self.assertIn(CUT, reply.properties)
            self.assertNotIn("status", reply.properties)
        self.assertIn("status:rejected reason:1 ", rejected.properties)
        self.assertIn("status:failed", failed.properties)
        self.assertNotIn(CUT, rejected.properties + failed.properties)
        self.assertEqual(self.read("ends"), 4 * b"\n")

    def test_cut_keeps_characters_whole_and_drops_the_type(self) -> None:
        self.start(section("a", "cat", "exec_max_output = 4\n"
                           "reply_content_type = application/json"))
        cases = ((b"1234", b"1234", "application/json"),
                 (b"12345", b"1234", "text/plain"),
                 ("a\U0001f600".encode(), b"a", "text/plain"),
                 (b"ab\xc3\xa9\xc3\xa9", b"ab\xc3\xa9", "text/plain"),
                 (b"\xff" + 5 * b"\x80", b"\xff\x80\x80\x80",
                  "application/octet-stream"))
        for count, (printed, kept, kind) in enumerate(cases, 1):
            self.send("a", str(count), printed)
            reply = self.wait_for_replies(count)[-1]
            self.assertEqual((reply.payload, reply.content_type), (kept, kind))
            self.assertEqual(CUT in reply.properties, kept != printed)

    def test_max_payload_cuts_a_reply_and_the_inbox_its_repeat(self) -> None:
        self.start("max_payload = 70000\n",
                   section("a", "head -c 90000 /dev/zero", LARGE))
        for count, size in (1, 70000), (2, 65536):
            self.send("a", "1")
            reply = self.wait_for_replies(count)[-1]
            self.assertEqual(len(reply.payload), size)
            self.assertIn(CUT, reply.properties)
        self.ok("verify", self.db)

    def test_reply_fits_the_packet_size_of_the_broker(self) -> None:
        self.mosquitto = self.keep(
            rig.Broker(self.folder, lines=["max_packet_size 20000"]))
        self.replies = self.keep(rig.Subscriber(
            self.folder, self.mosquitto, topic="res/#", kind=Reply))
        self.running = self.relay(
            self.mosquitto.port, more=ENGINE + section("a", "seq 9000"))
        self.mosquitto.wait_err("Sending SUBACK to gw-commands")
        self.wait_for_status(link="up")
        self.send("a", "1")
        reply = self.wait_for_replies(1)[0]
        self.assertIn(CUT, reply.properties)
        self.assertGreater(len(reply.payload), 18000)

    def test_reply_fits_a_profile_in_the_envelope_of_mqtt_311(self) -> None:
        self.start(
            "profile = aws\n", section(
                "a", self.script("a", r"yes | tr 'y' '\033' | head -c 60000"),
                "reply_topic = res/1\nreply_content_type = application/json\n"
                "no_identity = unprotected"),
            "[mqtt]\nmqtt_version = 4\n")
        self.send("a", "1", b"x")
        packet = self.wait_for_replies(1)[0].payload
        event = json.loads(packet)
        self.assertEqual((event["truncated"], event["datacontenttype"]),
                         ("true", "text/plain"))
        self.assertEqual(set(event["data"]), set("\033\n"))
        self.assertGreater(len(packet), 120000)

    def test_endless_output_ends_at_the_timeout(self) -> None:
        self.start(section("a", self.script(
            "a", "trap 'seq 100000; echo >cleaned; exit' TERM; yes & wait"),
            "exec_timeout_ms = 500\nmax_attempts = 1"), section("b", "echo"))
        self.send("a", "1")
        self.send("b", "2")
        self.wait_for_inbox("state", ("dead",), ("done",))
        wait_for(lambda: self.read("cleaned"), "the program cleans up")


if __name__ == "__main__":
    unittest.main()
