# SPDX-License-Identifier: MIT
"""Models the rules of [forward] sections, and lists the rules from which a
checker run chooses at random.

A `side` names one of the two brokers, LOCAL or REMOTE.  `1 - side` is the
other broker.
"""
from collections import namedtuple

LOCAL, REMOTE = 0, 1
# For each direction of a rule: whether it forwards from the local broker, and
# whether it forwards from the remote broker.
WAYS = {"out": (True, False), "in": (False, True), "both": (True, True)}


def matches(filter_, topic):
    wanted, levels = filter_.split("/"), topic.split("/")
    if wanted[-1] == "#":
        wanted[-1:] = ["+"] * (len(levels) - len(wanted) + 1)
    return len(wanted) == len(levels) and all(
        one in ("+", level) for one, level in zip(wanted, levels))


class Rule(namedtuple("Rule", "pattern way prefixes")):
    def filter(self, side):
        return self.prefixes[side] + self.pattern

    def __str__(self):
        return " ".join([self.pattern, self.way, "1",
                         *(prefix or '""' for prefix in self.prefixes)])


# How one message is forwarded to the other broker: the [forward] section that
# takes it, the filter that matches it, and its topic at the other broker.
Crossing = namedtuple("Crossing", "section filter topic")


class Section(namedtuple("Section", "name rules exclude retain coalesce",
                         defaults=((), True, False))):
    def cross(self, side, topic):
        """Returns how this [forward] section forwards `topic` from the broker
        `side`, as a Crossing.  Returns None if it does not forward the
        topic."""
        rules = [rule for rule in self.rules if WAYS[rule.way][side]
                 and matches(rule.filter(side), topic)]
        if not rules:
            return None
        rule = min(rules, key=lambda rule: not any(rule.prefixes))
        other = rule.prefixes[1 - side] + topic[len(rule.prefixes[side]):]
        names = (topic, other) if side == REMOTE else (topic,)
        if any(matches(one, name) for one in self.exclude for name in names):
            return None
        return Crossing(self, rule.filter(side), other)


def crossings(sections, side, topic):
    return [crossing for section in sections
            if (crossing := section.cross(side, topic))]


def keeps_session(sections):
    return any(section.retain or WAYS[rule.way][REMOTE]
               for section in sections for rule in section.rules)


# The prefix of the topics that are forwarded to the remote broker.
# options.needs_receipt has a copy of this string.
OUT = "gw/local/"
# The forwarding rules from which a run chooses at random.  Some rules make the
# relay subscribe to topics on which it also publishes.  This dictionary maps
# each rule to the brokers at which that happens.  A run may choose the rule
# only if all those brokers use MQTT 5.
RULES = {
    Rule("up/#", "out", ("", OUT)): (),
    Rule("up/a", "out", ("", OUT + "first/")): (),
    Rule(OUT + "plain/+", "out", ("", "")): (),
    Rule("plain/a", "out", (OUT, OUT + "first/")): (),
    Rule("down/#", "in", ("site/", "cloud/")): (),
    Rule("down/a", "in", ("first/", "cloud/")): (),
    Rule("cloud/plain/+", "in", ("", "")): (),
    Rule("site/#", "out", ("", OUT)): (LOCAL,),
    Rule("up/#", "in", ("back/", OUT)): (REMOTE,),
    Rule("set/#", "both", ("", OUT)): (LOCAL, REMOTE),
    Rule(OUT + "same/#", "both", ("", "")): (LOCAL, REMOTE),
}
# The rules for a second [forward] section, named "current".  It forwards the
# same local topics again, under the prefix now/.
CURRENT_RULES = {
    Rule("up/#", "out", ("", OUT + "now/")): (),
    Rule("set/#", "out", ("", OUT + "now/")): (LOCAL,),
}
EXCLUDES = ("+/secret", "site/down/secret", "cloud/+/secret")
# The relay reports the state of its link on these topics, at the local and at
# the remote broker.  They match forwarding rules, but must not be forwarded.
STATE_TOPICS = ("up/link", "cloud/down/link")
# Two lists of topics for the checker to publish on: one for the local broker
# and one for the remote broker.  A rule with the direction `both` has topics
# in each list.  The topics under private/ match no rule, so they must not be
# forwarded.
TOPICS = [[f"{start}/{end}" for start in (*starts, OUT + "same", "private")
           for end in ("a", "b", "secret")] for starts in (
    ("up", OUT + "plain", "site/own", "set"),
    ("cloud/down", "cloud/plain", OUT + "up/own", OUT + "set"))]
OLD_TOPICS = ("up/old", "cloud/down/old")


def draw_section(rng, name, pool, versions):
    usable = [rule for rule, sides in pool.items()
              if all(versions[side] == 5 for side in sides)]
    return Section(
        name, tuple(rng.sample(usable, rng.randint(len(usable) // 2 or 1,
                                                   len(usable)))),
        exclude=tuple(rng.sample(EXCLUDES, rng.choice((0, 1, 3)))),
        retain=rng.random() < .8,
        coalesce=rng.random() < (.8 if name == "current" else .25))
