# SPDX-License-Identifier: MIT
"""Replies for a cloud service that has no built-in profile. The command's id
and its reply topic come from the request's topic, and the reply has no
envelope. Mosquitto takes the place of the service."""
import subprocess
import unittest

from consumer_case import ConsumerCase, section
from harness import DEADLINE_S, USAGE

KEYS = """identity = query:$id
reply_topic = res/{topic:3}/?n={query:n}
reply_ttl_ms = 300000
[postbag]
raw_topics = res/#
keep_s = 3600
[mqtt]
mqtt_version = 4
"""


class ReplyTopic(ConsumerCase):
    def request(self, topic):
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p",
             str(self.mosquitto.port), "-q", "1", "-t", topic, "-m", "open"],
            check=True, timeout=DEADLINE_S)

    def test_reply_has_no_envelope_and_its_topic_comes_from_the_request(self):
        self.start(section("v", "cat"), KEYS)
        self.request("cmd/v/inlet/?%24id=a%2F1&n=%23")
        self.wait_for_log("gets no reply")
        for count in 1, 2:
            self.request("cmd/v/inlet/?%24id=b&n=7")
            replies = self.wait_for_replies(count)
        self.assertEqual([(m.topic, m.payload) for m in replies],
                         [("res/inlet/?n=7", b"open")] * 2)
        self.wait_for_inbox("id, state, seen", ("a/1", "done", 1),
                            ("b", "done", 2))
        self.assertEqual(self.sql("SELECT ttl_ms FROM outbox"),
                         [(300000,)] * 2)

    def test_error_names_the_invalid_reply_or_identity_option(self):
        for line, word in (("reply_topic = res/{topic}", "reply_topic must"),
                           ("reply_topic = res/#", "reply_topic must"),
                           ("identity = query", "identity: 'query'"),
                           ("no_identity = x", "no_identity is x"),
                           ("[postbag]\nraw_topics = a#", "raw_topics is")):
            config = self.config(self.nowhere(), more=section("v", more=line))
            self.refused(USAGE, word, "relay", "--check", "--config", config)


if __name__ == "__main__":
    unittest.main()
