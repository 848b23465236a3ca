# SPDX-License-Identifier: MIT
# ctest: gate TIMEOUT=1800
"""Postbag and a real mosquitto bridge forward the same messages for random
topic rules.

There is one known difference. The bridge sends a copy for each filter that
matches, and Postbag sends only one. So the test numbers its messages and
counts the bridge's copies once. Set POSTBAG_SEED to repeat a run."""
import collections
import os
import random
import unittest

from forwarding import TwoWayCase, user
from harness import need, rig

ROUNDS = 100 if rig.PROVE else 30 if rig.FULL else 3
LEVELS = ("a", "b", "ü")
PREFIXES = ("", "", "a/", "b/", "site/", "gw/7/", "/")
LOCAL, REMOTE = 0, 1

Rule = collections.namedtuple("Rule", "line pattern prefixes")


def random_pattern(chance):
    levels = chance.choices((*LEVELS, "+"), k=chance.randint(0, 2))
    if not levels or chance.random() < .5:
        levels.append("#")
    return "/".join(levels)


def random_rule(chance):
    pattern = random_pattern(chance)
    prefixes = chance.choices(PREFIXES, k=2)
    count = chance.choice((1, 2, 3, 3, 4, 5, 5, 5, 5))
    if chance.random() < .15:
        pattern, count = "", 5
        prefixes = chance.choices(("a", "a/b", "b/ü", "gw/7/a"), k=2)
    elif pattern[0] not in "+#" and chance.random() < .2:
        prefixes[chance.randrange(2)] = "x-"
    words = [pattern, chance.choice(("out", "in", "both")),
             chance.choice("012"), *prefixes][:count]
    line = chance.choice((" ", "   ")).join(word or '""' for word in words)
    if count >= 3 and chance.random() < .3:
        line += " # a comment"
    return Rule(line, pattern, (words + ["", "", "", ""])[3:5])


def random_topic(chance, rules, side):
    """Returns a topic that usually matches a rule, or nearly does."""
    rule = chance.choice(rules)
    levels = []
    for level in (rule.prefixes[side ^ (chance.random() < .2)]
                  + rule.pattern).split("/"):
        count = {"+": 1, "#": chance.randint(0, 2)}.get(level)
        levels += [level] if count is None else chance.choices(LEVELS, k=count)
    if chance.random() < .15:
        levels.append(chance.choice(LEVELS))
    return "/".join(levels) or "a"


def names(rules, side, topic):
    """Returns every name that `topic` could have at the other broker, after a
    rule has replaced its prefix. Every rule is applied, even one that does not
    match, so the set may contain extra names."""
    return {rule.prefixes[1 - side] + topic.removeprefix(rule.prefixes[side])
            for rule in rules} | {topic}


def random_retained(chance, rules):
    """Returns random retained messages for both brokers. They are chosen so
    that forwarding never puts two of them on the same topic. Otherwise a race
    in the mosquitto bridge would decide which value stays."""
    chosen = {}
    for side in (LOCAL, REMOTE) * 5:
        topic = random_topic(chance, rules, side)
        if not any(topic in names(rules, 1 - side, other)
                   or other in names(rules, side, topic)
                   for at, other in chosen if at != side):
            chosen[side, topic] = (side, topic, chance.choice("xy"), 1)
    return list(chosen.values())


def random_live(chance, rules):
    messages = []
    for _ in range(30):
        side = chance.randrange(2)
        messages += [(side, random_topic(chance, rules, side),
                      chance.choice(("", "x", "y")), chance.randrange(2))
                     ] * chance.choice((1, 1, 2))
    return messages


class Rules(TwoWayCase):
    # Write the rules without "=", as in mosquitto.conf.
    TOPIC_KEY = "topic"
    MARKS = ("mark/out out 1", "mark/in in 1")

    def send(self, messages):
        for number, (side, topic, payload, retain) in enumerate(messages):
            (self.site, self.cloud)[side].send(
                topic, payload, user([("n", str(number))]), retain)

    def arrivals(self):
        self.settle()
        found = [(int(dict(one.user)["n"]), side, one.topic, one.payload,
                  one.retain)
                 for side, peer in enumerate((self.site, self.cloud))
                 for one in peer.messages if "n" in dict(one.user)]
        self.site.messages.clear()
        self.cloud.messages.clear()
        return found

    def start_mosquitto(self, rules):
        self.upstream.pause()
        self.site.close()
        self.local.end()
        self.local = self.start_broker(
            "bridge", *self.persistence(self.round), "connection cloud",
            f"address 127.0.0.1:{self.upstream.port}", "clientid bridge",
            "bridge_protocol_version mqttv50", "notifications false",
            "bridge_attempt_unsubscribe false",
            *(f"topic {line}" for line in (*rules, *self.MARKS)))
        self.site = self.peer(self.local)
        self.upstream.resume()
        self.upstream.wait_err("bridge 1 mark/in")

    def start_postbag(self, rules):
        self.db = self.path(f"{self.round}.db")
        self.init()
        self.bridge(*rules)

    def observe(self, start, rules, retained, live):
        self.round = f"{len(self.relays)}-{start.__name__}"
        self.begin(self.persistence(self.round))
        self.send(retained)
        start([rule.line for rule in rules])
        at_start = self.arrivals()
        self.send(live)
        later = self.arrivals()
        self.tearDown()
        self.site.close()
        self.cloud.close()
        for broker in (self.local, self.upstream):
            broker.kill()
            os.remove(broker.err_path)
        return at_start, later

    def test_subscribers_see_the_same_as_with_a_mosquitto_bridge(self):
        self.maxDiff = None
        crossed = copies = 0
        for seed in range(rig.SEED, rig.SEED + ROUNDS):
            chance = random.Random(seed)
            rules = [random_rule(chance) for _ in range(chance.randint(1, 5))]
            case = (rules, random_retained(chance, rules),
                    random_live(chance, rules))
            theirs = self.observe(self.start_mosquitto, *case)
            ours = self.observe(self.start_postbag, *case)
            with self.subTest(seed=seed, rules=[rule.line for rule in rules]):
                self.assertEqual(sorted(ours[0]), sorted(set(theirs[0])))
                self.assertEqual(ours[1], sorted(
                    set(theirs[1]), key=lambda one: (one[1], one[0])))
                self.ok("verify", self.db)
            crossed += sum(map(len, ours))
            copies += sum(len(part) - len(set(part)) for part in theirs)
        self.assertGreater(crossed, ROUNDS)
        print(f"\n{ROUNDS} rule sets, {crossed} messages crossed;"
              f" the bridge sent {copies} more copies")


if __name__ == "__main__":
    need("mosquitto")
    unittest.main()
