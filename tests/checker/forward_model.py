# SPDX-License-Identifier: MIT
"""The rules for forwarding, derived from docs/forwarding.md.

F1. A message that a broker kept is forwarded, or Postbag reports its loss.
F2. Nothing else is forwarded: no echo, and no message that matches no rule.
F3. Incoming messages keep their order, and only a fault repeats a message.
F4. Retained values converge, and unchanged ones are not sent again.
F5. The state topics and `check` report the true state.
"""
import collections
from dataclasses import dataclass, field

from forward_rules import LOCAL, REMOTE, WAYS, crossings, matches
from history import Outbox
from model import rule
from suite_model import has_arrived, unreported

SIDES = ("local", "remote")


@dataclass(eq=False)
class Published:
    """A message that a program has published.  Its payload is unique."""
    side: int
    topic: str
    payload: bytes
    retain: bool
    at: float
    config: int  # the index in History.configs at the time
    filters: frozenset  # (client id, filter) that the relay had at that broker

    def __str__(self):
        return (f"{self.payload.decode()} on {SIDES[self.side]} {self.topic}"
                + " retained" * self.retain)


def pair():
    return field(default_factory=lambda: ([], []))


@dataclass
class History:
    """Each pair is indexed by the side."""
    versions: tuple
    configs: list  # (since, sections)
    published: list = field(default_factory=list)
    wipes: tuple = pair()  # when the broker lost everything
    breaks: tuple = pair()  # when a fault ended a connection to it
    # Whether the relay may have missed a CONNACK that reported no session.
    missed_connack: tuple = (False, False)
    no_session_at: tuple = (0, 0)  # when a CONNACK last reported none
    consumed: frozenset = frozenset()  # (source, id) that the consumer has
    outbox: Outbox = None
    local_sends: list = field(default_factory=list)
    # When a connection to the local broker ended, for any reason.
    local_closings: list = field(default_factory=list)


class View:
    def __init__(self, history):
        self.history = history
        self.by_payload = {one.payload: one for one in history.published}
        self.sends = (history.local_sends, history.outbox.sends)
        # (side, topic, payload): [Send]
        self.copies = collections.defaultdict(list)
        for side, sends in enumerate(self.sends):
            for send in sends:
                self.copies[side, send.topic, send.payload].append(send)
        self.rows = collections.defaultdict(list)  # (topic, payload): [Row]
        for row in history.outbox.rows:
            self.rows[row.topic, row.payload].append(row)
        # A resend has no RETAIN, so these remote topics may keep an old value.
        self.stale = {send.topic for send in history.outbox.sends
                      if send.retain and send.fate == "lost"}
        self.written = {(one.side, one.topic) for one in history.published
                        if one.retain}

    def configs_from(self, published):
        return [sections for _, sections
                in self.history.configs[published.config:]]

    def owed(self, one):
        """The topics that a message must be forwarded to under every
        configuration since its publication."""
        def is_subscribed(crossing):
            return any(filter_ == crossing.filter and (
                one.side == REMOTE or client == crossing.section.name)
                for client, filter_ in one.filters)

        return set.intersection(*(
            {crossing.topic for crossing
             in crossings(sections, one.side, one.topic)
             if is_subscribed(crossing)}
            for sections in self.configs_from(one)))

    def is_forgotten(self, one):
        """Whether a retained value may be forwarded again: after a lost
        session or a changed rule, or if the remote broker lacks the last value
        that the relay sent for a topic."""
        history = self.history
        return one.retain and (
            one.config + 1 < len(history.configs) or bool(self.stale)
            or any(max(at, noticed) > one.at for wipes, noticed
                   in zip(history.wipes, history.no_session_at)
                   for at in wipes))

    def may_return(self, one, side, topic):
        """Whether the copy of a message on (side, topic) may be forwarded
        back.  That is allowed if the relay expects another retained value
        there, as after a change on both sides.  It is also allowed if a rule
        was added later, because the copy is not marked as an echo for that
        rule."""
        takers = {tuple(crossing.section.name
                        for crossing in crossings(sections, side, topic))
                  for sections in self.configs_from(one)}
        if side == LOCAL and len(takers) > 1:
            return True
        return self.is_forgotten(one) or one.retain and (
            (side, topic) in self.written
            or side == REMOTE and topic in self.stale)

    def allowed(self, one):
        """The (side, topic, RETAIN) of each copy that a message may cause."""
        found, sources = set(), [(one.side, one.topic)]
        for side, topic in sources:
            flags = {one.retain}
            if self.history.versions[side] != 5:
                flags.add(False)
            for sections in self.configs_from(one):
                for section, _, other in crossings(sections, side, topic):
                    found |= {(1 - side, other,
                               flag and (side == REMOTE or section.retain))
                              for flag in flags}
                    if self.may_return(one, 1 - side, other) \
                            and (1 - side, other) not in sources:
                        sources.append((1 - side, other))
        return found

    def may_lose_retain(self, one, side, send):
        """Whether a send may lack RETAIN.  That needs a retry, and either a
        newer value for the topic or a second outbox row for this value.  A
        first send to the remote broker counts as a retry after a disconnect,
        because a stop also holds overtaken rows for a retry."""
        if self.copies[side, send.topic, send.payload][0] is send and not (
                side == REMOTE and self.had_break([side], one.at, send.at)):
            return False
        published = self.history.published
        return side == REMOTE and self.rows[send.topic, send.payload][1:] \
            or any(newer.retain and (
                (newer.side, newer.topic) == (side, send.topic)
                or (side, send.topic, True) in self.allowed(newer))
                for newer in published[published.index(one) + 1:])

    def has_arrived(self, side, topic, payload):
        """A message whose PUBACK was lost has arrived if the consumer has
        it."""
        return any(has_arrived(send) or send.fate == "passed"
                   and (send.source, send.id) in self.history.consumed
                   for send in self.copies.get((side, topic, payload), ()))

    def is_replaced(self, row):
        one = self.by_payload[row.payload]
        return any(
            crossing.section.coalesce and crossing.topic == row.topic
            for sections in self.configs_from(one)
            for crossing in crossings(sections, LOCAL, one.topic)) and any(
                newer.topic == row.topic and newer.seq > row.seq
                for newer in self.history.outbox.rows)

    def had_break(self, sides, since, until):
        return any(since <= at <= until
                   for side in sides for at in self.history.breaks[side])

    def may_be_copied(self, one, rows):
        """Whether overlapping filters may cause a duplicate.  The broker sends
        a copy for each filter, and the relay recognizes the copies only under
        the same rules and on the same connection."""
        filters = {filter_ for _, filter_ in one.filters
                   if matches(filter_, one.topic)}
        return len(filters) > 1 and (len(self.history.configs) > 1 or any(
            rows[0].at <= at <= rows[-1].at
            for at in self.history.local_closings if rows))

    def may_be_replayed(self, one):
        """Whether a broker's replay of a retained value may be forwarded as
        well.  MQTT 3.1.1 sets RETAIN only in a replay, so there it always
        may."""
        return one.retain and (
            self.history.versions[one.side] != 5 or self.is_forgotten(one))


@rule("F1", "kept by a broker, but neither forwarded nor reported")
def lost(view):
    missing = {}
    for one in view.history.published:
        is_wiped = any(at > one.at for at in view.history.wipes[one.side])
        for topic in view.owed(one):
            rows = view.rows[topic, one.payload] if one.side == LOCAL else []
            if not (view.has_arrived(1 - one.side, topic, one.payload)
                    or is_wiped and not rows):
                missing[one, topic] = rows
    for one, topic in unreported(view.history.outbox, missing,
                                 view.is_replaced):
        seqs = [row.seq for row in missing[one, topic]]
        yield f"{one}, for {topic}; in the outbox as {seqs}"


@rule("F2", "an echo, or a message that no rule sends there")
def stray(view):
    for side, sends in enumerate(view.sends):
        for send in sends:
            one = view.by_payload.get(send.payload)
            flags = {send.retain, send.retain or send.replay}
            if one and one.retain and True not in flags \
                    and view.may_lose_retain(one, side, send):
                flags.add(True)
            if not one or view.allowed(one).isdisjoint(
                    (side, send.topic, flag) for flag in flags):
                yield (f"{one or send.payload} went to {SIDES[side]}"
                       f" {send.topic}" + " retained" * send.retain)


@rule("F3", "incoming messages were forwarded out of order")
def out_of_order(view):
    newest, seen = None, set()
    position = {one: n for n, one in enumerate(view.history.published)}
    for send in filter(has_arrived, view.sends[LOCAL]):
        one = view.by_payload.get(send.payload)
        if not one or one in seen or one.side != REMOTE:
            continue
        seen.add(one)
        is_wiped = any(at > one.at for at in view.history.wipes[REMOTE])
        if send.topic not in view.owed(one) or is_wiped and one.retain:
            continue  # it may be a replay
        if newest and position[one] < position[newest]:
            yield f"{one} after {newest}"
        else:
            newest = one


@rule("F3", "repeated without a fault")
def repeated(view):
    outbox = view.history.outbox
    for (side, topic, payload), sends in view.copies.items():
        one = view.by_payload.get(payload)
        rows = view.rows[topic, payload] if side == REMOTE else []
        if not one or view.may_be_replayed(one) \
                or view.may_be_copied(one, rows):
            continue
        # Receipts repeat by design, with the same id.
        sends = [send for send in sends
                 if send.fate == "passed" and send.receipt is False]
        was_dropped = one.retain and any(
            loss.lo <= row.seq <= loss.hi
            for loss in outbox.losses for row in rows)
        if rows[1:] and not was_dropped \
                and not view.had_break([LOCAL], one.at, rows[-1].at):
            yield f"{one} was stored {len(rows)} times for {topic}"
        links = [REMOTE] if side == REMOTE else [LOCAL, REMOTE]
        if len(sends) > max(len(rows), 1) \
                and not view.had_break(links, one.at, sends[-1].at) \
                and not any(send.receipt is not False
                            for send in view.copies[side, topic, payload]):
            yield f"{one} was sent {len(sends)} times to {topic}"


def stays_local(view, local_topic, local_payload):
    """Whether a local program published this value, and no rule retains it
    remotely, as with `retain = no`.  A replayed remote value has no timestamp,
    so it must not replace such a value."""
    one = view.by_payload.get(local_payload)
    _, sections = view.history.configs[-1]
    return one and one.side == LOCAL and not any(
        crossing.section.retain and crossings(sections, REMOTE, crossing.topic)
        for crossing in crossings(sections, LOCAL, local_topic))


@rule("F4", "a retained value differs between the brokers")
def diverged(view, values):
    """`values` has each side's retained payloads by topic, after a connect
    without faults.  Only a value that a program published on that side must be
    forwarded; any other would be an echo."""
    history = view.history
    _, sections = history.configs[-1]
    fates = {send.topic: send.fate for send in history.outbox.sends
             if send.retain and send.fate != "refused"}
    exempt = {topic for topic, fate in fates.items() if fate == "lost"}
    for side in (LOCAL, REMOTE):
        for topic, payload in values[side].items():
            one = view.by_payload.get(payload)
            # After a wipe, only the relay can have put it back.
            if not one or one.side != side \
                    or any(at > one.at for at in history.wipes[side]):
                continue
            if history.wipes[1 - side] and history.missed_connack[1 - side]:
                continue
            for section, _, other in crossings(sections, side, topic):
                if side == LOCAL and (not section.retain or other in exempt):
                    continue
                # The relay itself has restored this value from the remote
                # broker, so forwarding it would be an echo.
                if side == LOCAL and other not in view.owed(one) \
                        and view.has_arrived(LOCAL, topic, payload):
                    continue
                there = values[1 - side].get(other)
                if side == REMOTE and (topic in exempt
                                       or stays_local(view, other, there)):
                    continue
                if there != payload:
                    yield (f"{one}, but {SIDES[1 - side]} {other} has"
                           f" {view.by_payload.get(there)}")


@rule("F4", "a reconnect sent an unchanged value again")
def resent(view, since):
    """At the time `since`, everything had been forwarded, and nothing was
    published afterwards."""
    for side, sends in enumerate(view.sends):
        for send in sends:
            if send.at > since:
                yield f"{send.payload} to {SIDES[side]} {send.topic}"


@rule("F5", "a state topic is wrong")
def wrong_state(value, is_up):
    """A wiped broker may have no value while the relay is away."""
    if (value == b"1") != is_up:
        yield f"{value} while the uplink is {'up' if is_up else 'down'}"


@rule("F5", "check reports a forwarding problem that does not exist")
def false_alarm(history, report):
    filters = {(section.name, rule.filter(LOCAL))
               for _, sections in history.configs for section in sections
               for rule in section.rules if WAYS[rule.way][LOCAL]}
    may_have_moved = history.configs[1:] and len(filters) > len(
        {filter_ for _, filter_ in filters})
    for finding in report["findings"]:
        name = finding["check"]
        if name.startswith("forward") and finding["state"] != "OK" and not (
                name == "forward_sessions_lost"
                and (any(history.wipes) or may_have_moved)):
            yield f"{name}: {finding['text']}"


AT_ANY_TIME = (stray, out_of_order)
AT_THE_END = (*AT_ANY_TIME, lost, repeated)
