# SPDX-License-Identifier: MIT
"""The rules that the checker applies to forwarding, from docs/forwarding.md.

F1. If a broker kept a message, Postbag forwards it or reports its loss.
F2. Postbag forwards no echo, and no message that matches no forwarding rule.
F3. Incoming messages keep their order. A message is repeated only after a
    fault.
F4. Both brokers end up with the same retained values. An unchanged value is
    not sent again.
F5. The state topics and `postbag check` report the true state."""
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
    # The configuration in force at the time `at`, as an index into
    # History.configs.
    config: int
    # The relay's subscriptions at this broker when the message was published,
    # as pairs of (client id, filter).
    filters: frozenset

    def __str__(self):
        return (f"{self.payload.decode()} on {SIDES[self.side]} {self.topic}"
                + " retained" * self.retain)


def pair():
    return field(default_factory=lambda: ([], []))


@dataclass
class History:
    """What happened in a run with forwarding.  A field that is a pair has one
    entry per broker, indexed by LOCAL or REMOTE."""
    versions: tuple
    configs: list  # each configuration: (start time, [forward] sections)
    published: list = field(default_factory=list)
    wipes: tuple = pair()  # times at which the broker lost all its data
    breaks: tuple = pair()  # when a fault disconnected it from the relay
    # Whether the relay may have missed a CONNACK that reported no session.
    missed_connack: tuple = (False, False)
    # When the broker last reported in a CONNACK that it had no session for the
    # relay. The relay may not notice the broker's data loss until then.
    no_session_at: tuple = (0, 0)
    # The (source, id) of each message that the back end has committed.
    consumed: frozenset = frozenset()
    outbox: Outbox = None
    local_sends: list = field(default_factory=list)
    # The times at which a connection to the local broker ended, for any
    # reason.
    local_closings: list = field(default_factory=list)


class View:
    def __init__(self, history):
        self.history = history
        self.by_payload = {one.payload: one for one in history.published}
        self.sends = (history.local_sends, history.outbox.sends)
        # Maps (broker, topic, payload) to each Send of that message by the
        # relay.
        self.copies = collections.defaultdict(list)
        for side, sends in enumerate(self.sends):
            for send in sends:
                self.copies[side, send.topic, send.payload].append(send)
        self.rows = collections.defaultdict(list)  # (topic, payload): [Row]
        for row in history.outbox.rows:
            self.rows[row.topic, row.payload].append(row)
        # The topics on which the remote broker has lost a retained message.
        # The relay resends a lost message without RETAIN, so the broker may
        # retain an outdated value on these topics.
        self.stale = {send.topic for send in history.outbox.sends
                      if send.retain and send.fate == "lost"}
        self.written = {(one.side, one.topic) for one in history.published
                        if one.retain}

    def configs_from(self, published):
        return [sections for _, sections
                in self.history.configs[published.config:]]

    def owed(self, one):
        """Returns the topics on which the other broker must receive the
        message `one`. A topic is included only if both of these hold:
        - The relay was subscribed when `one` was published.
        - Every configuration since then forwards `one` to that topic."""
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
        """Whether `one` is a retained message that the relay may forward a
        second time. Any of these events allows that:
        - The configuration has changed since `one` was published.
        - A broker has lost its data.
        - The remote broker has lost a retained message from the relay."""
        history = self.history
        return one.retain and (
            one.config + 1 < len(history.configs) or bool(self.stale)
            or any(max(at, noticed) > one.at for wipes, noticed
                   in zip(history.wipes, history.no_session_at)
                   for at in wipes))

    def may_return(self, one, side, topic):
        """Whether the relay may send `one` back to the broker that it came
        from, after forwarding it to `topic` at the broker `side`. Such an echo
        is allowed in two cases:
        - The relay may take the echo for a new retained value, for example
          after programs have changed the value at both brokers.
        - A forwarding rule was added later, and the new rule does not
          recognize the echo."""
        takers = {tuple(crossing.section.name
                        for crossing in crossings(sections, side, topic))
                  for sections in self.configs_from(one)}
        if side == LOCAL and len(takers) > 1:
            return True
        return self.is_forgotten(one) or one.retain and (
            (side, topic) in self.written
            or side == REMOTE and topic in self.stale)

    def allowed(self, one):
        """Returns (broker, topic, RETAIN flag) for each copy that the relay
        may publish when it forwards the message `one`."""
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
        """Whether `send` may lack the RETAIN flag, although it forwards the
        retained message `one`. Both of these must hold:
        - The topic has a newer value, or this value is a duplicate. An
          outgoing duplicate has several outbox rows. An incoming duplicate has
          an earlier send with RETAIN.
        - The send may be a retry.

        After a disconnect, even the first send to the remote broker may count
        as a retry. That is because a relay that stops puts its overtaken rows
        in the state `retry`."""
        first = self.copies[side, send.topic, send.payload][0]
        if first is send and not (
                side == REMOTE and self.had_break([side], one.at, send.at)):
            return False
        published = self.history.published
        is_twice = (self.rows[send.topic, send.payload][1:] if side == REMOTE
                    else first.retain)
        return is_twice or any(newer.retain and (
            (newer.side, newer.topic) == (side, send.topic)
            or (side, send.topic, True) in self.allowed(newer))
            for newer in published[published.index(one) + 1:])

    def has_arrived(self, side, topic, payload):
        """Whether the relay has delivered this message to the broker `side`.
        The evidence is a PUBACK or, if the PUBACK was lost, a commit by the
        back end."""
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
        """Whether `one` may be forwarded twice because several filters match
        its topic.  The broker sends a copy for each filter.  The relay
        recognizes the copies as one message only if its rules and its
        connection do not change between them."""
        filters = {filter_ for _, filter_ in one.filters
                   if matches(filter_, one.topic)}
        return len(filters) > 1 and (len(self.history.configs) > 1 or any(
            rows[0].at <= at <= rows[-1].at
            for at in self.history.local_closings if rows))

    def may_be_replayed(self, one):
        """Whether the retained message `one` may be forwarded again when the
        broker replays it for a new subscription.

        With MQTT 3.1.1 that is always allowed. In that version, the first
        delivery lacks the RETAIN flag. So the relay must forward the replay
        too, or the other broker would not retain the value."""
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
            # Skip the order check.  This send may come from the broker's
            # replay of retained values, and a replay has no fixed order.
            continue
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
        # Skip messages that need a receipt, because the relay may resend them
        # without a fault.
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
    """Whether `local_payload` is a value that only the local broker retains.
    That is so if a local program published it, and no rule forwards it as a
    retained value (for example with `retain = no`).

    The two brokers may then retain different values. The relay must not
    overwrite the local value with one that the remote broker replays, because
    it cannot tell which of the two is newer."""
    one = view.by_payload.get(local_payload)
    _, sections = view.history.configs[-1]
    return one and one.side == LOCAL and not any(
        crossing.section.retain and crossings(sections, REMOTE, crossing.topic)
        for crossing in crossings(sections, LOCAL, local_topic))


def returned_after_conflict(view, one, forwarded_payload):
    """Whether the local value `one` is back at the local broker because both
    sides changed its topic, after a newer local value had been forwarded.

    A `both` rule then copies the remote broker's value, which may be `one`.
    Another section must not forward that copy, so it keeps the newer value."""
    newer = view.by_payload.get(forwarded_payload)
    return newer and (newer.side, newer.topic) == (LOCAL, one.topic) \
        and newer.at > one.at \
        and view.has_arrived(LOCAL, one.topic, one.payload) and any(
            rival.side == REMOTE and rival.retain and rival.at > one.at
            and view.has_arrived(LOCAL, one.topic, rival.payload)
            for rival in view.history.published)


@rule("F4", "a retained value differs between the brokers")
def diverged(view, values):
    """Yields each retained value that should have been forwarded, but that the
    other broker lacks. A value should be forwarded only from the broker where
    a program published it.

    `values` maps each topic to its retained payload, for each broker. It is
    read after the relay has connected without faults."""
    history = view.history
    _, sections = history.configs[-1]
    fates = {send.topic: send.fate for send in history.outbox.sends
             if send.retain and send.fate != "refused"}
    exempt = {topic for topic, fate in fates.items() if fate == "lost"}
    for side in (LOCAL, REMOTE):
        for topic, payload in values[side].items():
            one = view.by_payload.get(payload)
            # Skip a value that the relay has put on this broker. That is so if
            # no program published the value here, or if this broker has lost
            # its data since the publication.
            if not one or one.side != side \
                    or any(at > one.at for at in history.wipes[side]):
                continue
            if history.wipes[1 - side] and history.missed_connack[1 - side]:
                continue
            for section, _, other in crossings(sections, side, topic):
                if side == LOCAL and (not section.retain or other in exempt):
                    continue
                # Skip a value that the relay has copied back from the remote
                # broker. Forwarding it again would be an echo.
                if side == LOCAL and other not in view.owed(one) \
                        and view.has_arrived(LOCAL, topic, payload):
                    continue
                there = values[1 - side].get(other)
                if side == REMOTE and (topic in exempt
                                       or stays_local(view, other, there)):
                    continue
                if side == LOCAL and not crossings(sections, REMOTE, other) \
                        and returned_after_conflict(view, one, there):
                    continue
                if there != payload:
                    yield (f"{one}, but {SIDES[1 - side]} {other} has"
                           f" {view.by_payload.get(there)}")


@rule("F4", "a reconnect sent an unchanged value again")
def resent(view, since):
    """Yields each send after the time `since`. Every such send is needless,
    because all messages had been published and forwarded by that time."""
    for side, sends in enumerate(view.sends):
        for send in sends:
            if send.at > since:
                yield f"{send.payload} to {SIDES[side]} {send.topic}"


@rule("F5", "a state topic is wrong")
def wrong_state(value, is_up):
    """Reports a wrong retained value of a state topic.  The value must be "1"
    if and only if the relay is connected to the remote broker.  While the
    relay is disconnected, a missing value is valid too, because a broker may
    have lost its data."""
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
