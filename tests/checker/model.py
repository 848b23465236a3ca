# SPDX-License-Identifier: MIT
"""The rules that the checker applies to the recorded history of a run.

They come from the manual. "The consumer" is the back end.

1. Every committed message reaches the consumer intact. If it does not, the
   database records its loss with a valid reason.
2. A message is reported as confirmed only if the consumer has committed it.
3. The order per key, coalescing, repeats, size limits and keep_s work as the
   manual states.
4. When the faults end, all work completes and a put is accepted. While the
   broker refuses some messages, the others are still delivered.  Live values
   arrive on a healthy link.
5. `postbag check` warns if messages are lost, or are delayed although the
   settings do not ask for that. It reports OK in a healthy run.

Each rule is a function that returns a list of Violations."""
import collections
import functools
import json
import re

import options
from history import Violation, Wait
from matching import Matching

CLOCK_SLACK_S = .02
# An upper bound on the bytes that the envelope adds to a packet.
ENVELOPE_BYTES = 450
# How many settled rows may wait in the log for a purge. This is more than 2 *
# 256 for two reasons: the relay purges only once per 256 rows, and a purge
# stops at a seq that is a multiple of 256.
PURGE_SLACK_ROWS = 600
# The newest rows, which a purge may leave although keep_s has passed.
UNPURGED_ROWS = 256
# With a max_bytes below this, a message can take more of the receipt window.
AMPLE_BYTES = 8 << 20
# A held row and its index entries take fewer bytes than this, not counting the
# payload.
HELD_ROW_BYTES = 400
RESTORE_NOTICE_S = 3
# outbox_lost records dropped messages as ranges of seqs. This is the most
# ranges that it lists exactly. Above that, the relay merges the oldest ones.
LOST_RANGES = 1000
JSON_BLANKS = " \t\r\n"
# Prefixes of a dead message's error text. DENIED applies if a PUBACK refused
# the topic. HUNG_UP applies if the broker closed the connection (a hang-up).
DENIED = ("refused: not authorized", "refused: topic name invalid")
HUNG_UP = "the link died"
# If the broker hangs up on a packet of at most this size, the relay suspects
# the packet's topic rather than its size.
SMALL_BYTES = 8192
# The most connections that the relay needs for one search, in which it finds
# the message that makes the broker hang up. It sends the message up to three
# times with others in flight, three times alone, and once as a suspect.
SEARCH_CONNECTIONS = 7
# After this many large suspects in a row, the relay blocks their topic.
TOPIC_SUSPECTS = 12
# How often one relay process may repeat a message to test its topic.
TOPIC_TESTS = 12
# The bulk messages that a paced relay sends before it needs an answer.
PACED_WINDOW = 4
# How long a loaded machine may take to connect, send and hang up.
CONNECTION_S = .8
# The longest that a suspect waits for the PUBACK of another message.
SUSPECT_WAIT_S = 5
# The fewest messages per second that a relay sends on a loaded machine.  It is
# half of the lowest bulk_rate in options.py.
SLOWEST_RATE = 200


def rule(number, text):
    """Turns a generator of counterexamples into a function that returns a list
    of Violations."""
    def decorate(examples_of):
        @functools.wraps(examples_of)
        def violations(*arguments):
            examples = list(examples_of(*arguments))
            return [Violation(number, text, examples)] if examples else []
        return violations
    return decorate


def is_json(text):
    def refuse(name):
        raise ValueError(name)
    try:
        json.loads(text, parse_constant=refuse)
    except ValueError:
        return False
    return True


def form_in_event(message):
    """Returns the payload as the back end gets it from a JSON envelope.  A
    payload that is embedded as JSON loses the white space between its
    tokens."""
    try:
        text = message.payload.decode()
    except UnicodeDecodeError:
        return message.payload
    if message.content_type is None:
        is_embedded = text.lstrip(JSON_BLANKS).startswith(("{", "["))
    else:
        is_embedded = message.content_type.endswith(("/json", "+json"))
    if not is_embedded or not is_json(text):
        return message.payload
    return re.sub(r'("(?:[^"\\]|\\.)*")|[ \t\r\n]', r"\1", text).encode()


def alike(message):
    return message.coalesce, message.key, message.lane


class View:
    """The input of the rules: one destination's history (`trail`), its tables
    at one moment (`state`), and what the back end has committed by then."""

    def __init__(self, trail, state, commits):
        self.trail, self.state, self.commits = trail, state, commits
        self.own = trail.own()
        self.known = [message for message in self.own if message.topic]
        self.newest = {alike(message): message for message in self.own}

    def describe(self, message):
        sends = " ".join(
            send.fate + "(batch)" * send.batched + "(replay)" * send.replay
            + "?" * send.doubted for send in self.trail.sent(message)[:8])
        return f"{self.trail.name}: {message}; sent: {sends or 'never'}"

    def commit(self, message):
        # A forwarded message can have the same source and id at each
        # destination. After a refusal, the commit is another destination's.
        keys = [(send.source, send.id) for send in self.trail.sent(message)
                if send.fate != "refused"]
        keys.append((f"/gateways/{self.trail.dest}", message.id))
        return next(filter(None, map(self.commits.get, keys)), None)

    def has_arrived(self, message):
        """Whether the back end has committed the message.  The back end cannot
        read a message without an envelope, so for such a message the broker's
        PUBACK is enough."""
        return self.commit(message) is not None or any(
            send.fate == "passed" and send.acked and not send.is_readable
            for send in self.trail.sent(message))

    def had(self, message, fate):
        return any(send.fate == fate for send in self.trail.sent(message))

    def may_need_receipt(self, message):
        return any(options.needs_receipt(chosen, message.topic or "")
                   for _, chosen in self.trail.options)

    def is_too_large(self, message):
        limit = self.trail.packet_limit
        return limit and len(message.payload) + ENVELOPE_BYTES > limit

    def is_replaced(self, message):
        return (message.coalesce is not None
                and self.newest[alike(message)] is not message)

    def has_lost_successor(self, message):
        """Whether a limit may have dropped the value that replaced `message`.
        A relay that has skipped `message`, but not yet saved its cursor, can
        then send it after all."""
        return message.coalesce is not None and any(
            m.seq > message.seq and alike(m) == alike(message)
            and not self.trail.sent(m)
            for loss in self.state.losses if loss.reason == "limit"
            for m in self.within(loss))

    def may_have_failed(self, message):
        return (self.had(message, "refused") or self.had(message, "lost")
                or self.is_too_large(message) or self.trail.kills >= 5)

    @functools.cached_property
    def last_accepted(self):
        """Maps each topic to the highest seq that was sent on it and not
        refused."""
        found = {}
        for message, sends in self.trail.sends.items():
            if any(send.fate != "refused" for send in sends):
                found[message.topic] = max(message.seq,
                                           found.get(message.topic, 0))
        return found

    def may_die_unauthorized(self, message):
        return (any(map(self.trail.ever, options.LIMITS_OF_WAITING))
                or message.seq < self.last_accepted.get(message.topic, 0))

    def hang_ups(self, message):
        """Returns the sends in which this message alone made the broker close
        the connection."""
        return [send for send in self.trail.sent(message)
                if send.closed and not send.batched]

    def is_large(self, hang_up):
        """Whether the relay may conclude that the Send `hang_up` failed
        because of its size. The packet must be larger than SMALL_BYTES. It
        must also be larger than every earlier packet whose PUBACK the same
        relay process has surely read."""
        return hang_up.size > SMALL_BYTES and not any(
            send.size >= hang_up.size and send.acked and not send.doubted
            and not send.replay
            and send.starts == hang_up.starts and send.at < hang_up.at
            for sends in self.trail.sends.values() for send in sends)

    def followers(self, message):
        """Returns the later messages with the same key and lane as
        `message`."""
        return [m for m in self.known if message.key and m.seq > message.seq
                and (m.key, m.lane) == (message.key, message.lane)]

    def witnesses(self, message):
        """Returns the messages that the relay could have sent to test whether
        the topic of `message` is forbidden. These are the later unfinished
        messages of the same topic and lane that do not share its key. They
        must have been put before the broker last hung up on `message`."""
        return [m for m in self.known if m.seq > message.seq
                and (m.topic, m.lane) == (message.topic, message.lane)
                and not (message.key and m.key == message.key)
                and m.put_by < self.hang_ups(message)[-1].at
                and self.state.is_unfinished(m)]

    @functools.cached_property
    def dead_of_topic(self):
        """Returns the messages that are dead because the broker hung up on
        them, although the cause may be their topic and not the message
        itself."""
        dead = [self.trail.messages[seq] for seq, error
                in sorted(self.state.dead().items())
                if error.startswith(HUNG_UP)]
        return [m for m in dead if self.hang_ups(m)
                and not self.may_die_unauthorized(m)
                and not any(map(self.is_large, self.hang_ups(m)))]

    @functools.cached_property
    def beyond_share(self):
        """Returns the messages that the relay may drop because held and dead
        messages take too much of a small disk.

        These are all messages that may have been held or dead. But the result
        is empty if they are sure to fit in an eighth of the disk, or if no
        message is dead and the broker has never accepted one."""
        held, keys = set(), set()
        may_give_way = self.trail.disk_bytes and (self.last_accepted
                                                  or self.state.dead())
        for m in self.known if may_give_way else ():
            if (self.may_have_failed(m) or m.replays or m.handed_back
                    or m.key and (m.key, m.lane) in keys):
                held.add(m)
                keys.add((m.key, m.lane))
        # Double each row's size, because a row can leave almost half of its
        # database page unused.
        most = sum(2 * (len(m.payload) + HELD_ROW_BYTES) for m in held)
        return held if held and most > self.trail.disk_bytes // 8 else set()

    def may_be_detached(self, message):
        """Whether this message may be dropped because this destination is
        slower than another one.  With overflow = drop_oldest, the faster
        destination's relay may drop the slower one's bulk messages."""
        return (self.trail.has_other_dest and message.lane == 0
                and message.may_overflow)

    def may_die_unconfirmed(self, message):
        """Whether a detach may have made this message dead while it waited for
        its receipt.  The back end may have it all the same."""
        return (self.may_be_detached(message)
                and bool(self.trail.sent(message))
                and self.may_need_receipt(message))

    def may_trim_unconfirmed(self, loss, message):
        """Whether `loss` may count the dead copy that a detach has left of
        this message.  The drop of such a copy is never marked exact."""
        return (loss.reason == "dead_overflow" and not loss.exact
                and bool(self.trail.ever("dead_max_rows"))
                and self.may_die_unconfirmed(message))

    def applies(self, loss, message):
        if message.topic is None:
            return True
        if loss.reason == "ttl":
            return bool(message.ttl_ms) and (
                message.put_at + message.ttl_ms / 1000
                <= loss.at + CLOCK_SLACK_S)
        if loss.reason == "coalesced":
            return self.is_replaced(message)
        if loss.reason == "limit":
            may_go = (message.may_overflow
                      or message.may_yield and self.trail.disk_bytes)
            return message.lane == 0 and may_go and (
                message.rewound or all(send.doubted for send
                                       in self.trail.sent(message)))
        if loss.reason == "detached":
            return self.may_be_detached(message)
        if self.may_trim_unconfirmed(loss, message):
            return True
        if loss.reason == "dead_overflow":
            return message in self.beyond_share or (
                bool(self.trail.ever("dead_max_rows"))
                and self.may_have_failed(message))
        return loss.reason == "discarded" and message.discarded

    def within(self, loss):
        for seq in range(loss.lo, min(loss.hi, len(self.trail.messages)) + 1):
            message = self.trail.messages[seq]
            if message.dest in (None, self.trail.dest):
                yield message

    @functools.cached_property
    def records(self):
        """Maps each Message to the rows of outbox_lost whose range includes it
        and whose reason applies to it."""
        found = collections.defaultdict(list)
        for loss in self.state.losses:
            for message in self.within(loss):
                if self.applies(loss, message):
                    found[message].append(loss)
        return found

    @functools.cached_property
    def detached_behind_a_gap(self):
        """Returns the messages that a detach dropped after one that never
        arrived.  A detach drops all messages above the saved cursor, which
        cannot pass such a gap.  So it also counts those that overtook it."""
        found, is_behind_gap = set(), False
        for m in sorted(self.known, key=lambda m: m.seq):
            if any(loss.reason == "detached" for loss in self.records[m]):
                if is_behind_gap:
                    found.add(m)
                is_behind_gap |= not self.has_arrived(m)
            elif (self.may_be_detached(m) and self.has_arrived(m)
                  and not (m.key or self.may_have_failed(m))):
                # This message was never held, so a detach would have dropped
                # it.  Any later drop belongs to another detach.
                is_behind_gap = False
        return found

    def may_count_as_dropped(self, message):
        """Whether outbox_lost may count a message as dropped although it
        arrived.  The manual allows that if the relay sent the message but did
        not record its PUBACK."""
        if message in self.detached_behind_a_gap:
            return True
        # A discard cannot stop a send that is under way.
        if message.discarded and all(
                send.at < message.discarded_by + CONNECTION_S
                for send in self.trail.sent(message)):
            return True
        return (message.rewound or any(
            send.doubted and send.fate != "refused"
            # The back end cannot confirm a message that was sent without an
            # envelope. If the options require a receipt for it, it stays
            # unconfirmed and may be dropped.
            or not send.is_readable and self.may_need_receipt(message)
            for send in self.trail.sent(message)))

    def may_count_twice(self, message):
        """Whether a skipped value may be counted as coalesced once more.  A
        summary in outbox_lost names no seqs, so the next relay takes the value
        for a sent one that the back end lacks."""
        return (message in self.trail.left_unconfirmed
                and not self.has_arrived(message)
                and self.may_need_receipt(message)
                and any(loss.reason == "coalesced" and not loss.exact
                        for loss in self.records[message]))

    def is_cover(self, loss):
        """Whether this row of outbox_lost is a cover: a merge of several
        ranges of seqs. A cover is marked exact, although its range includes
        more messages than were dropped. The manual allows Postbag to list
        every message in that range as dropped, even a delivered one."""
        return (loss.exact and loss.reason not in ("limit", "coalesced")
                and len(self.state.losses) >= LOST_RANGES
                and loss.n < len(list(self.within(loss))))

    def is_surely_delivered(self, message):
        return (self.has_arrived(message)
                and not (message.replays or message.handed_back)
                and not self.may_count_as_dropped(message))

    @functools.cached_property
    def missing(self):
        return [message for message in self.known
                if not self.has_arrived(message)
                and message.seq not in self.state.held]

    @functools.cached_property
    def matching(self):
        """Returns a Matching that assigns messages to the rows of outbox_lost.
        Each row gets at most as many messages as its count says.  The messages
        that never arrived are assigned first.  Then come the other messages
        that may be counted as dropped."""
        matching = Matching({loss: loss.n for loss in self.state.losses})
        # Assign the messages that were never sent first. If outbox_lost counts
        # too few messages, the violation then names a sent message. That
        # helps, because an unrecorded loss is more likely to have hit a sent
        # one.
        for message in sorted(self.missing,
                              key=lambda m: bool(self.trail.sent(m))):
            matching.add(message, self.records[message])
        missing = set(self.missing)
        for message in self.own:
            copies = message.replays + message.handed_back + message.rewound
            copies += self.may_count_twice(message)
            is_gone = (message not in missing
                       and message.seq not in self.state.held)
            if is_gone and (not self.has_arrived(message)
                            or self.may_count_as_dropped(message)):
                copies += 1
            elif is_gone and self.may_die_unconfirmed(message):
                matching.add((message, "unconfirmed"), [
                    loss for loss in self.records[message]
                    if self.may_trim_unconfirmed(loss, message)])
            for copy in range(copies):
                matching.add((message, copy), self.records[message])
        return matching


# Rule 1: each message arrives intact, or its loss is recorded with a valid
# reason.

@rule(1, "neither delivered nor recorded")
def unaccounted(view):
    for message in view.missing:
        if message not in view.matching.placed:
            yield view.describe(message)


@rule(1, "outbox_lost counts more messages than its reason applies to")
def overcounted(view):
    for loss in view.state.losses:
        if free := view.matching.free(loss):
            others = [m for m in view.within(loss)
                      if m not in view.matching.placed]
            others.sort(key=lambda m: not view.applies(loss, m))
            suspects = [f"{view.describe(m)}; age {loss.at - m.put_at:.3f} s"
                        for m in others]
            yield (f"{view.trail.name}: {free} too many in {loss};"
                   f" it covers {suspects[:2]}")


@rule(1, "reported as dropped, but delivered or pending")
def falsely_dropped(view):
    named = {message: loss for loss in view.state.shown_losses if loss.exact
             for message in view.within(loss)
             if message.lane == 0 or loss.reason != "limit"}
    covered = {message for loss in view.state.losses if view.is_cover(loss)
               for message in view.within(loss)}
    for message in view.known:
        if ((message in named or message.seq in view.state.shown_dropped)
                and (view.is_surely_delivered(message)
                     and message not in covered
                     or message.seq in view.state.pending)):
            yield (f"{view.describe(message)};"
                   f" in {named.get(message, 'outbox_status')}")


@rule(1, "dead for a reason that does not apply")
def falsely_dead(view):
    for seq, error in view.state.dead().items():
        message = view.trail.messages[seq]
        if message.topic is None or view.is_too_large(message):
            continue
        if error.startswith("refused"):
            applies = view.had(message, "refused")
        elif error.startswith(HUNG_UP):
            applies = view.hang_ups(message)
        elif error.startswith("no receipt"):
            # The error "no receipt" is valid if the broker lost the message.
            #
            # It is also valid if a backup was restored, and the broker then
            # refused the message. That happens in these steps:
            # 1. The backup lacks the receipt, so the relay asks for it again.
            # 2. The back end has forgotten the message, so the relay resends
            #    it.
            # 3. The broker refuses it until its attempts are used up.
            applies = view.had(message, "lost") or (
                message.rewound and view.had(message, "refused"))
            # The error is also valid if another destination's relay may have
            # dropped this destination's backlog. Messages that were sent but
            # not confirmed then become dead.
            applies |= (view.may_be_detached(message)
                        and bool(view.trail.sent(message)))
        else:
            applies = error.startswith("suspect") and view.trail.kills >= 5
        if not applies:
            yield f"{view.describe(message)}; {error}"


@rule(1, "dead because of the broker's ACL")
def dead_of_acl(view):
    for seq, error in view.state.dead().items():
        message = view.trail.messages[seq]
        if (error.startswith(DENIED) and message.topic
                and not view.may_die_unauthorized(message)):
            yield f"{view.describe(message)}; {error}"


@rule(1, "dead because the broker hangs up on its topic")
def dead_of_hang_ups(view):
    """Yields each message that became dead although the broker may be hanging
    up on its whole topic. Each relay process is allowed one such dead message
    per topic, but only if it had no other message with which to test the
    topic."""
    for group in groups(view.dead_of_topic,
                        lambda m: (m.topic, view.hang_ups(m)[-1].starts)):
        excused = next((m for m in group if not view.witnesses(m)), None)
        yield from (view.describe(m) for m in group if m is not excused)


@rule(1, "still dead, although the next of its key ends connections too")
def not_requeued(view):
    for message in view.dead_of_topic:
        last = view.hang_ups(message)[-1]
        for follower in view.followers(message)[:1]:
            later = [send for send in view.hang_ups(follower)
                     if last.at < send.at < view.state.at
                     and send.starts == last.starts]
            if (follower.topic == message.topic
                    and len(later) > SEARCH_CONNECTIONS):
                yield f"{view.describe(message)}; next is seq {follower.seq}"


@rule(1, "the payload or topic changed")
def changed(view):
    for message, sends in view.trail.sends.items():
        forms = {message.payload if send.payload is not None
                 else form_in_event(message) for send in sends}
        # After a restore or a clone, the message may have been sent with or
        # without a JSON envelope. So accept both forms of its payload.
        if message.rewound:
            forms |= {message.payload, form_in_event(message)}
        commit = view.commit(message)
        if commit and commit.payload not in forms:
            yield f"{view.describe(message)}; got {commit.payload[:24]!r}"
        elif any(send.payload not in (None, message.payload)
                 or send.topic != message.topic for send in sends):
            yield view.describe(message)


@rule(1, "accepted by a broker, but never stored")
def not_stored(payloads, stored):
    """Yields each of `payloads` that is missing from `stored`, the rows of the
    outbox. `payloads` lists the forwarded messages and replies that the relay
    should have put.

    A row may be purged before the checker has read its payload. Such a row
    could have held any payload. So a violation is reported only if more
    payloads are missing than there are such rows."""
    seen = {message.payload for message in stored}
    missing = [payload for payload in payloads if payload not in seen]
    if len(missing) > sum(message.topic is None for message in stored):
        yield from missing


# Rule 2: a message is confirmed only if the back end has committed it.

@rule(2, "confirmed, but the consumer lacks it")
def falsely_confirmed(view):
    for message in view.missing:
        sends = view.trail.sent(message)
        if ((view.state.confirmed and not view.state.is_unfinished(message)
             or message.seq in view.state.shown_confirmed)
                and sends and all(send.receipt for send in sends)
                and not view.records[message]):
            yield view.describe(message)


# Rule 3: order, coalescing, repeats and size limits are as the manual states.

def groups(messages, name_of):
    found = collections.defaultdict(list)
    for message in messages:
        found[name_of(message)].append(message)
    return found.values()


def was_put_back_in_order(view, message, newer):
    """A bundle may overtake a refused one on its way to the broker, if the
    back end does not store it first."""
    own, later = view.commit(message), view.commit(newer)
    return (not message.ttl_ms and view.trail.sent(newer)[0].bundled
            and any(send.bundled and send.fate == "refused"
                    for send in view.trail.sent(message))
            and not (own and later and later.number < own.number))


@rule(3, "a key's messages left out of order")
def out_of_order(view):
    trail = view.trail
    first = {}
    for message in view.known:
        taken = [send for send in trail.sent(message)
                 if send.fate != "refused"]
        if (message.key and taken and not message.requeued
                and not (message.replays or taken[0].replay)):
            first[message] = taken[0].at
    for group in groups(first, lambda m: (m.key, m.lane)):
        # Look for a message that a later one has overtaken. The loop goes from
        # the highest seq down. Of the later messages, `newer` is the one that
        # was sent first.
        newer = group[-1]
        for message in reversed(group):
            if first[message] <= first[newer]:
                newer = message
            elif not (trail.ever("key_order") and view.had(message, "refused")
                      or was_put_back_in_order(view, message, newer)
                      or view.has_lost_successor(message)
                      or any(first[newer] - RESTORE_NOTICE_S < at
                             and message.rewound for at in trail.rewinds)):
                yield f"{view.describe(message)}; after seq {newer.seq}"


@rule(3, "a coalesced value arrived after a newer one")
def stale_value(view):
    def committed(message):
        commit = view.commit(message)
        return commit and commit.number

    def published(message):
        return next((send.at for send in view.trail.sent(message)
                     if send.fate == "passed" and send.acked), None)

    values = [message for message in view.known if message.coalesce]
    for group in groups(values, alike):
        for arrival in (committed, published):
            newest = 0
            for m in sorted(filter(arrival, group), key=arrival):
                if m.seq < newest and not (m.replays or m.requeued
                                           or m.rewound):
                    yield f"{view.describe(m)}; after seq {newest}"
                newest = max(newest, m.seq)


def known_fates(view, message, at):
    """Returns the fates of the sends before `at`, except for the PUBACKs that
    the relay may have missed."""
    return [send.fate for send in view.trail.sent(message) if send.at < at
            and (send.fate == "refused" or send.acked and not send.doubted)]


def waits_after_refusal(view, message, at):
    is_dropped = message in view.missing and view.records[message] and all(
        loss.at + SUSPECT_WAIT_S < at for loss in view.records[message])
    return (known_fates(view, message, at)[-1:] == ["refused"]
            and not is_dropped)


def may_test_topic(view, message, send):
    """While a refused message waits, the relay may test its topic by repeating
    the key's last delivered message, unless that has expired.  A message of
    another lane and topic does not count, since no order is promised there."""
    if message.ttl_ms and send.at > message.put_at + message.ttl_ms / 1000:
        return False
    others = [m for m in view.known
              if message.key and m.key == message.key and m is not message
              and (m.lane == message.lane or m.topic == message.topic)]
    is_last = all(fate == "refused" for m in others if m.seq > message.seq
                  for fate in known_fates(view, m, send.at))
    return is_last and any(waits_after_refusal(view, m, send.at)
                           for m in others if m.topic == message.topic)


def topic_tests(view, message, repeats):
    """Counts the `repeats` that the relay may have sent to test a topic."""
    by_process = collections.Counter(send.starts for send in repeats
                                     if may_test_topic(view, message, send))
    return sum(min(count, TOPIC_TESTS) for count in by_process.values())


@rule(3, "repeated without a cause, although it needs no receipt")
def repeated(view):
    twins = collections.Counter(message.payload for message in view.known)
    for message in view.known:
        taken = [send for send in view.trail.sent(message)
                 if send.fate != "refused"]
        # If the message is a reply, it may be sent once for each delivery of
        # its command.
        firsts = max(1, view.trail.commands.count(message.payload))
        if (len(taken) > firsts + message.replays
                + sum(send.doubted for send in taken)
                + topic_tests(view, message, taken[1:])
                and not message.rewound and not view.may_need_receipt(message)
                # If the send lacks this message's id, it may belong to another
                # row with the same payload. So count it as a repeat only if
                # the payload is unique.
                and (taken[0].id == message.id or twins[message.payload] < 2)):
            yield view.describe(message)


@rule(3, "a command had two effects")
def answered_twice(payloads, stored):
    replies = groups(stored, lambda message: message.payload)
    for group in replies:
        if group[0].payload in payloads and len({m.id for m in group}) > 1:
            yield str(group[0])


@rule(3, "a put contradicts max_rows or max_bytes")
def wrong_limit(puts, has_small_disk):
    def limit_of(limits, name, lane):
        limit = limits["max_" + name] or float("inf")
        return limit if lane or not limits["max_" + name] \
            else limit - limit // 8

    for limits, before, after, accepted, refusal in puts:
        lane = max((message.lane for message in accepted), default=0)
        sizes = [len(m.topic) + len(m.payload) for m in accepted]
        excess = max(sizes, default=0)
        if limits["overflow"] == "drop_oldest":
            # drop_oldest drops at most the limit's worth of bytes for one new
            # message. So if a message is larger than the limit, the backlog
            # can grow by its size minus the limit.
            excess += sum(max(0, size - limit_of(limits, "bytes", m.lane))
                          for size, m in zip(sizes, accepted))
        if (after.rows > max(before.rows, limit_of(limits, "rows", lane))
                or after.bytes > excess + max(
                    before.bytes, limit_of(limits, "bytes", lane))):
            yield f"accepted from {before} to {after} with {limits}"
        if refusal and not has_small_disk:
            message, backlog = refusal
            if (backlog.rows < limit_of(limits, "rows", message.lane) and
                    backlog.bytes < limit_of(limits, "bytes", message.lane)):
                yield f"refused at {backlog} with {limits}: {message}"


@rule(3, "more dead messages than dead_max_rows")
def too_many_dead(view):
    dead = len(view.state.dead())
    if dead > max(view.trail.ever("dead_max_rows"), default=dead):
        yield f"{view.trail.name}: {dead}"


def window_of(chosen):
    return chosen.get("receipt_window", options.RECEIPT_WINDOW)


@rule(3, "the log keeps settled rows without a bound")
def unbounded_log(trails, state):
    """Reports a log that keeps too many settled rows. The manual allows
    receipt_window settled rows for each lane of each destination. A few more
    may be waiting for the next purge."""
    chosen = [one for trail in trails for _, one in trail.options]
    if any("keep_s" in one or "keep_rows" in one for one in chosen):
        return
    lanes = {message.lane for message in trails[0].messages.values()}
    bound = PURGE_SLACK_ROWS + len(lanes) * len(trails) * max(
        window_of(one) * ("receipt_topic" in one) for one in chosen)
    if state.settled_rows > bound:
        yield f"{trails[0].name}: {state.settled_rows} rows, above {bound}"


def purged(view):
    return [m for m in view.known if m.seq not in view.state.stored
            and not view.state.is_unsettled(m) and view.is_surely_delivered(m)]


@rule(3, "a delivered message was purged before keep_s had passed")
def purged_early(view):
    """A small disk is exempt, since keep_s yields if room is short.  The time
    of a held message can start before its first send, when the cursor passes
    it."""
    trail = view.trail
    keep_s = min(chosen.get("keep_s", 0) for _, chosen in trail.options)
    if trail.disk_bytes or not keep_s:
        return
    may_be_held = any(map(view.may_have_failed, view.known))
    for m in purged(view):
        sends = trail.sent(m)
        starts_early = may_be_held or m in trail.left_held
        since = sends[0].at if sends and not starts_early else m.put_at
        if view.state.read_by + CLOCK_SLACK_S < since + keep_s:
            yield view.describe(m)


@rule(3, "delivered messages stay although keep_s has passed")
def never_purged(view):
    """Call this only when all work is complete, and allow time for keep_s and
    the next purge."""
    stored = view.state.stored
    if max(stored) - min(stored) >= UNPURGED_ROWS:
        yield f"{view.trail.name}: seq {min(stored)} of {max(stored)}"


# Rule 4: while the broker refuses some messages, the others are delivered.

def allowed(view, is_refused):
    """Returns the messages that have no reason to wait, although the broker
    refuses each message for which is_refused(topic, size) is true."""
    chosen = view.trail.options[-1][1]
    found, waiting_keys, full_lanes = [], set(), set()
    for m in view.known:
        if (m.key, m.lane) in waiting_keys:
            # Once a key reaches held_max_per_key, its further messages stay in
            # the log and block their whole lane.
            if "held_max_per_key" in chosen:
                full_lanes.add(m.lane)
        elif is_refused(m.topic, len(m.payload)):
            if m.key and (view.state.is_unfinished(m)
                          or view.had(m, "refused")):
                waiting_keys.add((m.key, m.lane))
        elif m.lane not in full_lanes and (m.lane
                                           or "bulk_hours" not in chosen):
            found.append(m)
    return found


def waits(view, is_refused, since):
    """Yields a Wait for each message from allowed() that had no PUBACK at the
    time `since`. The caller must ensure that refusals have been the only fault
    since then."""
    state, dead = view.state, view.state.dead()
    for m in allowed(view, is_refused):
        began = max(since, m.put_by)
        sent_at = next((send.at for send in view.trail.sent(m) if send.acked),
                       None)
        has_expired = m.ttl_ms and m.put_at + m.ttl_ms / 1000 < state.at
        if sent_at is not None:
            if sent_at > began:
                yield Wait(m, sent_at - began, True)
        elif ((m.seq in state.pending or m.seq in state.held)
              and not (m.seq in dead or has_expired or view.is_replaced(m))):
            yield Wait(m, state.at - began, False)


def wait_bound(view, is_refused):
    """Returns how many seconds a message from allowed() may wait from now on.
    This is the sum of three times:
    - The searches for messages that make the broker hang up. The relay needs
      two to block a topic, and one more for each large refused message. Each
      search costs SEARCH_CONNECTIONS connections and a retry backoff.
    - The time that a suspect may wait for the PUBACK of another message.
    - The time to send the backlog."""
    backlog = [m for m in view.known
               if m.seq in view.state.pending or m.seq in view.state.held]
    large = sum(is_refused(m.topic, len(m.payload))
                and len(m.payload) + ENVELOPE_BYTES > SMALL_BYTES
                for m in backlog)
    connection_s = options.TIMERS["reconnect_cap_ms"] / 1000 + CONNECTION_S
    search_s = (SEARCH_CONNECTIONS * connection_s
                + options.TIMERS["retry_cap_ms"] / 1000)
    return ((2 + min(large, TOPIC_SUSPECTS)) * search_s + SUSPECT_WAIT_S
            + len(backlog) / SLOWEST_RATE)


@rule(1, "a live value is repeated, overtaken or not bare")
def wrong_values(values, retain=False):
    """`values` is Proxy.values.  A payload starts with its process's id and a
    rising number."""
    last = {}
    for first, properties, payload in values:
        process, number = map(int, payload.split()[:2])
        # The low bits of the first byte are DUP, the QoS and RETAIN.
        if (first & 15 != retain or properties
                or number <= last.get(process, 0)):
            yield f"value {number} of process {process}"
        last[process] = number


@rule(3, "an old command arrived in a clean session")
def queued_in_a_clean_session(sent_while_away, arrived):
    return sorted(map(repr, set(sent_while_away) & set(arrived)))


@rule(4, "live values do not arrive on a healthy link")
def missing_values(values, log, connected_s):
    """`values` have arrived since the faults ended.  The last three must have
    no gap, unless the relay's `log` has announced a pause that may still last.
    The relay last connected `connected_s` seconds ago."""
    pauses = re.findall(r"live values pause for (\d+) s", log)
    if pauses and "; next try" in log and connected_s < int(pauses[-1]):
        return
    last = [int(payload.split()[1]) for _, _, payload in values[-3:]]
    if len(last) < 3 or last[2] - last[0] != 2:
        yield f"the last values are {last}"


@rule(4, "an allowed message waits too long for refused ones")
def kept_waiting(view, found):
    """Yields each message that is still waiting, according to the Waits in
    `found`. The caller reports a violation only if the result stays non-empty
    for longer than wait_bound()."""
    for wait in found:
        if not wait.is_over:
            yield f"{view.describe(wait.message)}; {wait.seconds:.1f} s"


# Rule 5: `postbag check` warns of losses and delays, and is OK in a healthy
# run.

@rule(5, "a lane is held up below its receipt window")
def held_up(view):
    """Yields each lane that sends nothing, although it has pending messages
    and room in its receipt_window. This rule ignores the result of `postbag
    check`, which cannot detect such a stall.

    Call this only while the relay is connected and the broker accepts every
    message."""
    trail, state = view.trail, view.state
    chosen = trail.options[-1][1]
    if (state.paused or 0 < state.max_bytes < AMPLE_BYTES or trail.rewinds
            or len(state.held) > len(state.dead())):
        return
    for lane in groups(view.own, lambda message: message.lane):
        waiting = [m for m in lane if m.seq in state.pending]
        sends = [send for message in lane for send in trail.sent(message)]
        # Skip a lane that has a valid reason to wait.  One reason is
        # bulk_hours.  The other is that the broker has lost some of the lane's
        # messages, because a loss shrinks the receipt window.
        if not waiting or waiting[0].lane == 0 and "bulk_hours" in chosen \
                or any(send.replay or send.fate == "lost"
                       and send.at < trail.answered_at for send in sends):
            continue
        used = sum(1 + len(m.payload) // 4000 for m in lane
                   if state.is_unfinished(m) and trail.sent(m)
                   or m is waiting[0])
        # Paced bulk goes beyond its first few messages only with answers.
        is_paced = trail.is_paced and waiting[0].lane == 0
        if used < (PACED_WINDOW if is_paced else window_of(chosen) * 3 // 4):
            yield (f"{trail.name}: lane {waiting[0].lane} stays at seq"
                   f" {waiting[0].seq} with {used - 1} unconfirmed")


def limit_drops(view):
    return [loss for loss in view.state.losses
            if loss.reason in ("limit", "dead_overflow", "detached")]


# A relay reports no overdue receipt for 5 s after its first request. The
# audit already allows 1 s of that, for its --warn-age.
FIRST_ANSWER_S = 4


@rule(5, "check is OK although a message is overdue")
def overdue(view, verdict, before):
    """Yields each message that `postbag check` should have warned about, if
    its `verdict` was OK. These are the messages that began to wait, for their
    send or their receipt, earlier than the time `before`.

    The wait for a receipt counts only from when the relay can ask for it,
    which needs the message's PUBACK, a connection, and no pause. A pause by
    the back end restarts the wait of pending bulk."""
    if verdict != "OK":
        return
    bulk_waits = view.trail.ever("bulk_hours")
    for m in view.known:
        is_lost = (view.state.confirmed and view.had(m, "lost")
                   and not (m.ttl_ms or m.coalesce or view.has_arrived(m)))
        acked = [send.at for send in view.trail.sent(m)
                 if send.acked and not send.replay]
        since = (max(*acked, view.trail.connected_at, view.trail.resumed_at)
                 + options.RECEIPT_S if acked else m.put_by)
        if m.seq not in view.state.pending:
            since = max(since, view.trail.first_asked_at + FIRST_ANSWER_S)
        if (since < before and (m.lane or not bulk_waits)
                and (m.seq in view.state.pending
                     or is_lost and view.state.is_unfinished(m))):
            yield view.describe(m)


def lapsed(view):
    """Yields each message that expired after the broker had lost it.  Only
    losses since the relay's last start count."""
    for message in view.missing:
        sends = view.trail.sent(message)
        if (message.ttl_ms and sends and sends[-1].fate == "lost"
                and sends[-1].at > view.trail.started_at
                and not (message.coalesce or message.discarded
                         or message.requeued or sends[-1].doubted
                         or view.trail.ever("dead_max_rows")
                         or view.trail.rewinds)):
            yield message


@rule(5, "check is OK although messages were lost")
def silent_loss(view, verdict):
    if verdict == "OK":
        yield from map(view.describe, lapsed(view))
        yield from (f"seq {seq} is dead" for seq in view.state.dead())
        yield from map(str, limit_drops(view))


@rule(5, "check is not OK although all is well")
def false_alarm(view, report, happened):
    """Yields each warning of `postbag check` that has no cause in the history.
    Call this only when all work is complete."""
    trail = view.trail
    causes = {
        "dead": view.state.dead(),
        # A clone's name has changed, which can explain refused messages.
        "name": trail.name.startswith("clone") and view.state.dead(),
        "lease": trail.kills or trail.rewinds,
        "database_changes": trail.rewinds,
        "sessions_lost": "kill_broker" in happened and not any(
            "clean_session" in applied for _, applied in trail.options),
        "receipts_expired": any(message.ttl_ms and (
            view.had(message, "lost") or view.may_count_as_dropped(message))
            for message in trail.sends) or trail.rewinds,
        "pressure": "small_disk" in happened,
        "room": "small_disk" in happened,
        "limit_drops": limit_drops(view),
    }
    for finding in report["findings"]:
        if finding["state"] != "OK" and not causes.get(finding["check"]):
            yield f"{trail.name}: {finding['check']}: {finding['text']}"


AT_ANY_TIME = (falsely_confirmed, falsely_dead, dead_of_acl, dead_of_hang_ups,
               not_requeued, falsely_dropped, purged_early)
AT_THE_END = (*AT_ANY_TIME, unaccounted, overcounted, changed, out_of_order,
              stale_value, repeated, too_many_dead)
