# SPDX-License-Identifier: MIT
# ctest: gate slow_asan TIMEOUT=1800
"""No forwarded message is lost in outages, broker restarts and SIGKILLs of the
relay. Each test kills the relay 5 times, or 100 times with POSTBAG_FULL=1 or
POSTBAG_PROVE=1."""
import bisect
import random
import re
import subprocess
import unittest

from forwarding import ForwardCase, TwoWayCase
from harness import need, rig

import proof

KILLS = 100 if rig.FULL or rig.PROVE else 5
BATCH = 40


class Kills(ForwardCase):
    def setUp(self):
        super().setUp()
        # The highest seq in the outbox at the end of each run of the relay.
        self.last_seqs = []
        # The indexes of the relay runs that logged a duplicate.
        self.logged = set()

    def note_life(self, relay):
        if "caused a duplicate" in relay.log_text():
            self.logged.add(len(self.last_seqs))
        self.last_seqs.append(self.stored())

    def lives_with_duplicates(self, text):
        payloads = {int(seq): payload for payload, seq in re.findall(
            r"(?m)^(\S+) .*\bsequence:\S+-(\d+)", text)}
        self.assertEqual(len(payloads), self.stored())
        first = {payloads[seq]: seq for seq in sorted(payloads, reverse=True)}
        return {bisect.bisect_left(self.last_seqs, seq)
                for seq, payload in payloads.items() if seq != first[payload]}

    def subscribe(self, *options):
        """Runs mosquitto_sub upstream, with a persistent session."""
        return subprocess.run(
            ["mosquitto_sub", "-V", "5", "-h", "127.0.0.1", "-p",
             str(self.upstream.port), "-i", "cloud", "-c", "-x", "3600", "-q",
             "1", "-t", "#", "-F", "%p %P", *options],
            capture_output=True, text=True, check=True, timeout=120).stdout

    def live_and_die(self, published, chance):
        """Publishes BATCH messages and starts a relay. Kills the relay once it
        has stored a random number of messages."""
        before = self.stored()
        self.publish("t", range(published, published + BATCH))
        relay = self.start_relay(postbag="\n".join(rig.OFTEN_KILLED))
        target = before + chance.randint(1, BATCH)
        rig.wait_for(lambda: self.stored() >= target, "messages are stored")
        relay.kill()
        self.note_life(relay)

    def drain(self):
        """Runs a last relay until it has delivered everything. Returns how
        many messages the upstream broker has received from all relays."""
        relay = self.forward(postbag="\n".join(rig.LAST_LIFE))
        self.publish("t", "end")
        rig.wait_for(lambda: self.sql(
            "SELECT 1 FROM outbox WHERE payload = CAST('end' AS BLOB)"),
                     "the last message is stored")
        self.wait_for_status(delivered=self.stored())
        self.assertEqual(relay.stop(), 0)
        self.note_life(relay)
        return self.upstream.err().count("Received PUBLISH from gw ")

    def test_no_outgoing_message_is_lost_when_the_relay_is_killed(self):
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
        text = self.subscribe("-C", str(self.drain()))
        arrivals = re.findall(r"(?m)^(\S+) .*\bid:(\S+)", text)

        payloads = {payload for payload, _ in arrivals}
        self.assertEqual(payloads, {*map(str, range(KILLS * BATCH)), "end"})
        ids = len(set(arrivals))
        self.assertEqual(ids, self.stored())
        # `lives` is the set of relay runs that stored a duplicate. Each such
        # run should log its first duplicate, but a few may be killed before
        # they write that log line.
        lives = self.lives_with_duplicates(text)
        self.assertLessEqual(self.logged, lives)
        self.assertLessEqual(len(lives - self.logged), 2 + KILLS // 10)
        self.ok("verify", self.db)
        print(f"\n{KILLS} kills, {len(payloads)} messages, none lost\n"
              f"{ids - len(payloads)} duplicates with a new id: killed between"
              f" commit and local PUBACK ({len(self.logged)} of {len(lives)}"
              " such lives logged it)\n"
              f"{len(arrivals) - ids} duplicates with the same id: killed"
              " before the upstream PUBACK was saved")
        proof.say("F14_forward", KILLS, (rig.SEED, rig.SEED))


class BothWays(TwoWayCase):
    PACE = ""
    RULE = 't/# both 1 "" gw/'

    def subscribe(self, broker, *options):
        """Runs mosquitto_sub at this broker, with a persistent session."""
        return subprocess.run(
            ["mosquitto_sub", "-V", "5", "-h", "127.0.0.1", "-p",
             str(broker.port), "-i", "watcher", "-c", "-x", "3600", "-q", "1",
             "-t", "t/#", "-t", "gw/t/#", "-F", "%t %p", *options],
            capture_output=True, text=True, check=True, timeout=120).stdout

    def seen(self, broker, way):
        """Returns the numbers in the payloads that `broker` received for the
        direction `way` ("in" or "out"), in the order of arrival."""
        count = len(re.findall(r"Received PUBLISH .*'(gw/)?t/", broker.err()))
        if broker not in self.lines:
            self.lines[broker] = self.subscribe(broker, "-C", str(count))
        return [int(number) for number in re.findall(
            rf"(?m)/{way} (\d+)$", self.lines[broker])]

    def progress(self):
        return (self.stored(),
                self.sql("SELECT ifnull(max(arrival), 0) FROM inbox")[0][0])

    def live_and_die(self, life, chance):
        """Publishes messages at both brokers and starts a relay. Kills the
        relay once it has stored a random number of messages for one randomly
        chosen direction."""
        way = chance.randrange(2)
        target = self.progress()[way] + chance.randint(1, 2 * BATCH)
        numbers = range(2 * life * BATCH, 2 * (life + 1) * BATCH)
        self.publish("t/out", numbers[:BATCH])
        self.publish("gw/t/in", numbers[:BATCH], broker=self.upstream)
        relay = self.launch(self.RULE, postbag="\n".join(rig.OFTEN_KILLED))
        if life % 5 in (1, 3):
            self.wait_log(relay, "subscribed to")
            (self.local, self.upstream)[life % 5 // 2].restart()
        self.publish("t/out", numbers[BATCH:])
        self.publish("gw/t/in", numbers[BATCH:], broker=self.upstream)
        rig.wait_for(lambda: self.progress()[way] >= target, "progress",
                     interval=.001)
        relay.kill()

    def test_two_way_forwarding_loses_nothing_when_the_relay_is_killed(self):
        self.begin(self.persistence("local"), self.persistence("upstream"))
        self.lines = {}
        for broker in (self.local, self.upstream):
            self.subscribe(broker, "-E")
        self.stop(self.bridge(self.RULE))
        chance = random.Random(rig.SEED)
        for life in range(KILLS):
            self.live_and_die(life, chance)
        self.site, self.cloud = self.peer(self.local), self.peer(self.upstream)
        relay = self.bridge(self.RULE, postbag="\n".join(rig.LAST_LIFE))
        self.settle()
        self.wait_for_status(delivered=self.stored())
        self.stop(relay)

        sent = list(range(2 * KILLS * BATCH))
        out = self.seen(self.upstream, "out")
        back = self.seen(self.local, "in")
        self.assertEqual(set(out), set(sent))
        self.assertEqual(list(dict.fromkeys(back)), sent)
        # No message has come back to the broker where it was published.
        self.assertEqual(self.seen(self.local, "out"), sent)
        self.assertEqual(self.seen(self.upstream, "in"), sent)
        self.assertEqual(self.waiting("dead"), 0)
        print(f"\n{KILLS} kills, {2 * KILLS // 5} broker restarts, {len(sent)}"
              f" messages each way, none lost; {len(out) - len(sent)} repeated"
              f" on the way out and {len(back) - len(sent)} on the way in")
        proof.say("F14_forward", KILLS, (rig.SEED, rig.SEED))


if __name__ == "__main__":
    need("mosquitto_pub", "mosquitto_sub")
    unittest.main()
