# SPDX-License-Identifier: MIT
"""mosquitto_pub reaches the upstream broker through an outage and SIGKILLs of
the relay: 100 with POSTBAG_PROVE=1, else 5."""
import random
import re
import subprocess
import unittest

from forwarding import ForwardCase
from harness import need, rig

import proof

KILLS = 100 if rig.PROVE else 5
BATCH = 40


class Kills(ForwardCase):
    counted = 0  # duplicates in the relays' logs

    def subscribe(self, *options):
        """The upstream broker keeps this session's messages."""
        return subprocess.run(
            ["mosquitto_sub", "-V", "5", "-h", "127.0.0.1", "-p",
             str(self.upstream.port), "-i", "cloud", "-c", "-x", "3600", "-q",
             "1", "-t", "#", "-F", "%p %P", *options],
            capture_output=True, text=True, check=True, timeout=120).stdout

    def live_and_die(self, published, chance):
        """The kill comes somewhere within the messages that wait."""
        before = self.stored()
        self.publish("t", range(published, published + BATCH))
        relay = self.start_relay(postbag="\n".join(rig.OFTEN_KILLED))
        target = before + chance.randint(1, BATCH)
        rig.wait_for(lambda: self.stored() >= target, "messages are stored")
        relay.kill()
        self.counted += relay.log_text().count("caused a duplicate")

    def drain(self):
        """Returns how many messages the upstream broker has taken."""
        relay = self.forward(postbag="\n".join(rig.LAST_LIFE))
        self.publish("t", "end")
        rig.wait_for(lambda: self.sql(
            "SELECT 1 FROM outbox WHERE payload = CAST('end' AS BLOB)"), "end")
        self.wait_for_status(delivered=self.stored())
        self.assertEqual(relay.stop(), 0)
        self.counted += relay.log_text().count("caused a duplicate")
        return self.upstream.err().count("Received PUBLISH from gw ")

    def test_nothing_is_lost(self):
        self.start_brokers("persistence true",
                           f"persistence_location {self.folder}/")
        self.subscribe("-E")
        self.assertEqual(self.forward().stop(), 0)
        chance = random.Random(rig.SEED)
        for kill in range(KILLS):
            if kill == KILLS // 5:
                self.upstream.end()
            elif kill == 4 * KILLS // 5:
                self.upstream.restart()
            self.live_and_die(kill * BATCH, chance)
        arrivals = re.findall(r"(?m)^(\S+) .*\bid:(\S+)",
                              self.subscribe("-C", str(self.drain())))

        payloads = {payload for payload, _ in arrivals}
        self.assertEqual(payloads, {*map(str, range(KILLS * BATCH)), "end"})
        ids = len(set(arrivals))
        self.assertEqual(ids, self.stored())
        # A kill can come between a commit and its log line.
        self.assertIn(ids - len(payloads) - self.counted, range(KILLS + 1))
        self.ok("verify", self.db)
        print(f"\n{KILLS} kills, {len(payloads)} messages, none lost\n"
              f"{ids - len(payloads)} duplicates with a new id: killed between"
              f" commit and local PUBACK ({self.counted} logged)\n"
              f"{len(arrivals) - ids} duplicates with the same id: killed"
              " before the upstream PUBACK was saved")
        proof.say("F14_forward", KILLS, (rig.SEED, rig.SEED))


if __name__ == "__main__":
    need("mosquitto_pub", "mosquitto_sub")
    unittest.main()
