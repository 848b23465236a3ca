# SPDX-License-Identifier: MIT
"""Health over MQTT, as somebody sees it who subscribes later."""
import json
import subprocess
import unittest

from harness import OK, USAGE, RelayCase, wait_for

HEALTH = "[postbag]\nhealth_topic = gw/health\nmax_attempts = 1\n"


class Health(RelayCase):
    def setUp(self):
        super().setUp()
        self.port = self.strict_broker().port

    def retained(self, **wanted):
        def fits():
            said = subprocess.run(
                ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.port),
                 "-t", "gw/health", "-C", "1", "-W", "1", "--retained-only"],
                capture_output=True, check=False).stdout
            health = json.loads(said or "{}")
            return wanted.items() <= health.items() and health
        return wait_for(fits, str(wanted))

    def test_health_tells_of_a_change_and_of_a_kill(self):
        self.put("other", "x")
        relay = self.relay(self.port, more=HEALTH)
        health = self.retained(state="online", dead=1, paused=False)
        self.assertEqual(list(health), [
            "state", "dest", "time", "release",
            "interval_s", "paused", "stalled", "held",
            "dead", "pending", "pending_bytes", "oldest_age_s", "delivered",
            "dropped", "problems"])
        relay.kill()
        self.retained(state="offline")
        self.relay(self.port, more=HEALTH)
        self.retained(state="online")

    def test_health_on_3_1_1_tells_of_a_pause_and_an_orderly_end(self):
        self.ok("pause", self.db)
        self.put_many(3)
        relay = self.relay(self.port, more="mqtt_version = 4\n" + HEALTH)
        self.retained(state="online", paused=True, pending=3)
        self.assertEqual(relay.stop(), OK)
        self.retained(state="offline")

    def test_health_that_is_forbidden_stops_no_message(self):
        self.put("gw/a", "x")
        result = self.once(self.config(
            self.port, more="[postbag]\nhealth_topic = other\n"))
        self.assertEqual(result.returncode, OK)
        self.assertIn("not accepted: not authorized", result.err)

    def test_health_mistakes_are_named(self):
        for more, word in (("will_topic = w\n" + HEALTH, "one will"),
                           ("[postbag]\nhealth_topic = a/#\n", "+ or #")):
            self.refused(USAGE, word, "relay", "-c",
                         self.config(self.port, more=more))


if __name__ == "__main__":
    unittest.main()
