# SPDX-License-Identifier: MIT
"""Tests the checker's own rules: each rule must accept a correct history, and
reject that history after one change."""
import unittest

import model
from history import (Backlog, Commit, Held, Loss, Message, Send, State, Trail)
from matching import Matching

SOURCE = "/gateways/main"
OPTIONS = {"receipt_topic": "r", "receipt_topics": "gw/#"}
LANES = range(4)
HUNG_UP = Held("dead", "the link died while it alone was in flight")


def is_forbidden(topic, _):
    return topic == "gw/forbidden"


class Controls(unittest.TestCase):
    def setUp(self):
        self.trail = Trail("gw", "main", options=[(0, OPTIONS)])
        self.state = State(acked=dict.fromkeys(LANES, 100),
                           confirmed=dict.fromkeys(LANES, 100))
        self.commits = {}
        self.now = 10

    def put(self, topic="gw/event", payload=b"x", **columns):
        seq = len(self.trail.messages) + 1
        message = Message(topic, payload, id=str(seq), seq=seq, put_at=10,
                          **columns)
        self.trail.messages[seq] = message
        return message

    def send(self, message, fate="passed"):
        self.now += 1
        send = Send(self.now, message.topic, message.id, SOURCE,
                    message.payload, fate=fate, acked=fate != "refused",
                    receipt=message.topic.startswith("gw/"))
        self.trail.sends.setdefault(message, []).append(send)
        if fate == "passed":
            self.commits.setdefault((SOURCE, message.id),
                                    Commit(self.now, message.payload))
        return send

    def hang_up(self, message, size=100, starts=0):
        send = self.send(message, "refused")
        send.closed, send.size, send.starts = True, size, starts
        return send

    def waits(self, since=0):
        return {wait.message.seq: (wait.seconds, wait.is_over)
                for wait in model.waits(self.view(), is_forbidden, since)}

    def record(self, lo, hi, n, reason, exact=True):
        self.state.losses = self.state.shown_losses = [
            Loss(lo, hi, n, reason, exact, 20)]

    def view(self):
        return model.View(self.trail, self.state, self.commits)

    def expect(self, *rules):
        self.assertEqual(
            {rule.__name__ for rule in model.AT_THE_END if rule(self.view())},
            set(rules))

    def test_live_values_must_be_bare_and_ascend_in_each_process(self):
        good = [(0x30, [], b"7 1 .."), (0x30, [], b"7 5 .."),
                (0x30, [], b"8 1 ..")]
        self.assertFalse(model.wrong_values(good))
        self.assertTrue(model.wrong_values(good, True))
        self.assertFalse(model.wrong_values([(0x31, [], b"7 1")], True))
        for bad in ((0x30, [], b"7 5 .."), (0x32, [], b"7 6 .."),
                    (0x30, [(0x26, ("id", "1"))], b"7 6 ..")):
            self.assertTrue(model.wrong_values([*good, bad]))

    def test_live_values_must_arrive_unless_a_pause_lasts(self):
        values = [(0x30, [], b"7 %d .." % n) for n in (1, 2, 4, 5, 6)]
        pause = "live values pause for 10 s"
        hang_up = "connection lost; next try in 5 ms\n"
        self.assertFalse(model.missing_values(values, "", 1))
        self.assertFalse(model.missing_values([], hang_up + pause, 9))
        self.assertTrue(model.missing_values([], hang_up + pause, 11))
        self.assertTrue(model.missing_values([], pause, 9))
        for count in (0, 2, 4):
            self.assertTrue(model.missing_values(values[:count], "", 1))

    def test_clean_session_must_not_get_a_command_of_an_absence(self):
        self.assertFalse(model.queued_in_a_clean_session([b"c1"], [b"c2"]))
        self.assertTrue(model.queued_in_a_clean_session([b"c1"], [b"c1"]))

    def test_delivered_message_must_be_kept_for_keep_s(self):
        self.trail.options = [(0, {**OPTIONS, "keep_s": 5})]
        sent_at = self.send(self.put()).at
        self.state.stored, self.state.read_by = {1}, sent_at + 4.5
        self.expect()
        self.state.stored = set()
        self.expect("purged_early")
        self.state.read_by = sent_at + 5
        self.expect()

    def test_skipped_value_may_count_twice_only_in_a_summary_at_a_stop(self):
        skipped = self.put(coalesce="level")
        self.send(self.put(coalesce="level"))
        self.record(1, 2, 2, "coalesced", exact=False)
        self.expect("overcounted")
        self.trail.left_unconfirmed.add(skipped)
        self.expect()
        self.record(1, 1, 2, "coalesced")
        self.expect("overcounted")

    def test_only_the_newest_rows_may_outlast_keep_s(self):
        self.state.stored = set(range(256, 512))
        self.assertFalse(model.never_purged(self.view()))
        self.state.stored.add(255)
        self.assertTrue(model.never_purged(self.view()))

    def test_a_missing_message_needs_a_loss_record(self):
        message = self.put(ttl_ms=1000)
        self.expect("unaccounted")
        self.record(1, 1, 1, "ttl")
        self.expect()
        message.ttl_ms = 60000
        self.expect("unaccounted", "overcounted")

    def test_held_messages_may_be_dropped_only_if_the_disk_is_small(self):
        self.send(self.put("act", bytes(70000), key="k"), "refused")
        behind = self.put(key="k")
        self.record(1, 2, 2, "dead_overflow")
        for self.trail.disk_bytes in (None, 8 << 20):
            self.expect("unaccounted", "overcounted")
        self.trail.disk_bytes = 1 << 20
        # The disk is now small enough to justify the drop. But the drop stays
        # a violation until the broker has accepted some other message.
        self.expect("unaccounted", "overcounted")
        self.send(self.put())
        self.expect()
        behind.key = "other"
        self.expect("unaccounted", "overcounted")

    def test_loss_record_must_count_exactly_the_missing_messages(self):
        for _ in range(3):
            newest = self.put(coalesce="v")
        self.send(newest)
        for n, rules in ((1, ["unaccounted"]), (2, []), (3, ["overcounted"])):
            self.record(1, 3, n, "coalesced", exact=False)
            self.expect(*rules)

    def test_exact_loss_record_must_not_include_a_delivered_message(self):
        self.put(may_overflow=True)
        self.send(self.put())
        self.record(1, 1, 1, "limit")
        self.expect()
        self.record(1, 2, 1, "limit")
        self.expect("falsely_dropped")

    def test_dead_message_is_a_violation_unless_its_reason_applies(self):
        message = self.put()
        self.send(message, "refused")
        self.state.held = {1: Held("dead", "refused: unspecified error")}
        self.expect()
        self.state.held = {1: Held("dead", "no receipt")}
        self.expect("falsely_dead")
        message.rewound = True
        self.expect()

    def test_denied_message_may_die_if_max_attempts_is_set(self):
        self.send(self.put(), "refused")
        self.state.held = {1: Held("dead", "refused: not authorized")}
        self.expect("dead_of_acl")
        self.trail.options.append((5, {**OPTIONS, "max_attempts": 3}))
        self.expect()

    def test_denied_message_may_die_if_a_later_one_on_its_topic_arrives(self):
        self.send(self.put())
        self.send(self.put(), "refused")
        self.send(self.put("gw/other"))
        self.state.held = {2: Held("dead", "refused: not authorized")}
        self.expect("dead_of_acl")
        self.send(self.put())
        self.expect()

    def test_invalid_topic_refusal_is_judged_like_not_authorized(self):
        self.send(self.put(), "refused")
        self.state.held = {1: Held("dead", "refused: topic name invalid")}
        self.expect("dead_of_acl")

    def test_message_may_die_of_a_hang_up_only_if_it_was_not_batched(self):
        self.trail.options.append((5, {**OPTIONS, "max_attempts": 3}))
        message = self.put()
        self.send(message, "refused")
        self.state.held = {1: HUNG_UP}
        self.expect("falsely_dead")
        self.hang_up(message).batched = True
        self.expect("falsely_dead")
        self.hang_up(message)
        self.expect()

    def test_small_message_may_die_of_hang_ups_if_a_later_one_arrives(self):
        first, second = self.put(), self.put(put_by=0)
        self.hang_up(first, model.SMALL_BYTES)
        self.send(self.put("gw/other"))
        self.state.held = {1: HUNG_UP, 2: Held("retry", "")}
        self.expect("dead_of_hang_ups")
        self.send(second)
        self.expect()

    def test_message_may_die_of_hang_ups_if_it_is_alone_on_its_topic(self):
        self.hang_up(self.put())
        self.state.held = {1: HUNG_UP}
        self.expect()

    def test_large_message_may_die_unless_one_as_large_was_accepted(self):
        accepted = self.send(self.put("gw/other"))
        hang_up = self.hang_up(self.put(), model.SMALL_BYTES + 1)
        self.put(put_by=0)
        self.state.held = {2: HUNG_UP, 3: Held("retry", "")}
        self.expect()
        accepted.size = hang_up.size
        self.expect("dead_of_hang_ups")
        hang_up.starts += 1
        self.expect()

    def test_process_may_give_up_one_message_if_a_topic_has_one_key(self):
        first, second, third = (self.put(key="k", put_by=0) for _ in range(3))
        self.hang_up(first)
        self.state.held = {1: HUNG_UP, 2: Held("retry", ""),
                           3: Held("retry", "")}
        self.expect()
        second.key = third.key = "other"
        self.expect("dead_of_hang_ups")
        second.key = third.key = "k"
        hang_up = self.hang_up(second)
        self.state.held[2] = HUNG_UP
        self.expect("dead_of_hang_ups")
        hang_up.starts += 1
        self.expect()

    def test_dead_message_must_be_requeued_if_the_next_causes_hang_ups(self):
        first, second = self.put(key="k"), self.put(key="k")
        self.hang_up(first)
        self.state.at, self.state.held = 99, {1: HUNG_UP, 2: Held("retry", "")}
        for _ in range(model.SEARCH_CONNECTIONS):
            self.hang_up(second)
        self.expect()
        self.hang_up(second)
        self.expect("not_requeued")
        self.state.held[1] = Held("retry", "")
        self.expect()

    def test_wait_lasts_from_the_put_or_last_fault_to_the_accepted_send(self):
        self.put("gw/forbidden")
        message = self.put(put_by=10)
        self.state.at, self.state.pending = 15, {1, 2}
        self.send(message).acked = False
        self.assertEqual(self.waits(), {2: (5, False)})
        self.assertEqual(self.waits(since=11), {2: (4, False)})
        self.send(message)
        self.assertEqual(self.waits(), {2: (2, True)})
        self.assertEqual(self.waits(since=13), {})

    def test_waiting_message_on_a_permitted_topic_is_a_violation(self):
        def is_violation():
            view = self.view()
            return model.kept_waiting(view, model.waits(view, is_forbidden, 0))
        message = self.put()
        self.state.at, self.state.held = 15, {1: Held("retry", "suspect:")}
        self.assertTrue(is_violation())
        message.ttl_ms = 1000
        self.assertFalse(is_violation())
        message.ttl_ms = None
        self.send(message)
        self.assertFalse(is_violation())

    def test_only_large_refused_messages_add_seconds_to_the_wait_limit(self):
        def growth(topic, size):
            before = model.wait_bound(self.view(), is_forbidden)
            self.state.pending.add(self.put(topic, bytes(size)).seq)
            return model.wait_bound(self.view(), is_forbidden) - before
        self.assertLess(growth("gw/forbidden", 100), .1)
        self.assertLess(growth("gw/event", 9000), .1)
        for _ in range(model.TOPIC_SUSPECTS):
            self.assertGreater(growth("gw/forbidden", 9000), 1)
        self.assertLess(growth("gw/forbidden", 9000), .1)

    def test_message_may_wait_if_its_key_or_an_option_blocks_it(self):
        self.send(self.put("gw/forbidden", key="k"), "refused")
        self.put(key="k")
        self.put(key="other")
        self.put(key="k", lane=1)
        self.state.pending = {1, 2, 3, 4}
        self.assertEqual(set(self.waits()), {3, 4})
        for option in ("held_max_per_key", "bulk_hours"):
            self.trail.options.append((5, {**OPTIONS, option: 1}))
            self.assertEqual(set(self.waits()), {4})

    def test_a_slow_destination_may_lose_only_bulk_messages(self):
        message = self.put(may_overflow=True)
        self.record(1, 1, 1, "detached")
        self.expect("unaccounted", "overcounted")
        self.trail.has_other_dest = True
        self.expect()
        message.lane = 1
        self.expect("unaccounted", "overcounted")

    def test_detach_may_count_a_delivered_message_only_after_a_gap(self):
        self.trail.has_other_dest = True
        older, newer = (self.put(may_overflow=True) for _ in range(2))
        self.record(1, 2, 2, "detached")
        self.send(newer)
        self.expect()
        self.send(older)
        self.expect("overcounted", "falsely_dropped")

    def test_message_that_a_detach_made_dead_may_be_trimmed(self):
        self.trail.options = [(0, {**OPTIONS, "dead_max_rows": 3})]
        message = self.put(may_overflow=True)
        self.send(message)
        self.record(1, 1, 1, "dead_overflow", exact=False)
        self.expect("overcounted")
        self.trail.has_other_dest = True
        self.expect()
        self.record(1, 1, 2, "dead_overflow", exact=False)
        self.expect("overcounted")
        self.record(1, 1, 1, "dead_overflow")
        self.expect("overcounted", "falsely_dropped")
        self.record(1, 1, 1, "dead_overflow", exact=False)
        message.lane = 1
        self.expect("overcounted")

    def test_gap_of_one_detach_does_not_excuse_the_next_detach(self):
        self.trail.has_other_dest = True
        _, between, last = (self.put(may_overflow=True) for _ in range(3))
        self.state.losses = self.state.shown_losses = [
            Loss(seq, seq, 1, "detached", True, 20) for seq in (1, 3)]
        self.send(between)
        self.send(last)
        self.expect("overcounted", "falsely_dropped")

    def test_loss_records_may_be_merged_only_if_outbox_lost_is_full(self):
        self.put(ttl_ms=1)
        self.send(self.put())
        self.record(1, 2, 1, "ttl")
        self.expect("falsely_dropped")
        for _ in range(model.LOST_RANGES):
            seq = self.put(ttl_ms=1).seq
            self.state.losses.append(Loss(seq, seq, 1, "ttl", True, 20))
        self.expect()

    def test_payload_may_change_only_by_json_compaction(self):
        for payload, arrives in ((b'\n{"a b": 1}', b'{"a b":1}'),
                                 (b"\n1", b"\n1"), (b"{ a", b"{ a")):
            message = self.put(payload=payload)
            self.send(message).payload = None
            self.commits[SOURCE, message.id] = Commit(message.seq, arrives)
        self.expect()
        self.commits[SOURCE, "2"] = Commit(2, b"1")
        self.expect("changed")

    def test_confirming_a_message_that_the_broker_lost_is_a_violation(self):
        self.send(self.put(), "lost")
        self.assertTrue(model.falsely_confirmed(self.view()))
        self.state.owed = {1}
        self.assertFalse(model.falsely_confirmed(self.view()))

    def test_messages_of_a_key_keep_their_order_unless_requeued(self):
        old, new = self.put(key="k"), self.put(key="k")
        self.send(new)
        self.send(old)
        self.expect("out_of_order")
        old.requeued = True
        self.expect()

    def test_coalesced_value_arriving_after_a_newer_one_is_a_violation(self):
        old, new = self.put(coalesce="v"), self.put(coalesce="v")
        self.send(old, "lost")
        self.send(new)
        self.send(old)
        self.expect("stale_value")

    def test_resend_is_a_violation_unless_the_puback_may_have_been_lost(self):
        message = self.put("act/relay")
        first = self.send(message)
        self.send(message)
        self.expect("repeated")
        first.doubted = True
        self.expect()

    def test_live_message_may_be_repeated_after_a_refusal_in_its_key(self):
        good = self.put("act/relay", key="k")
        refused = self.put("act/relay", b"y", key="k")
        self.send(good)
        self.send(refused, "refused")
        self.send(good)
        self.send(refused)
        self.expect()
        good.ttl_ms = 2000
        self.expect("repeated")
        good.ttl_ms, refused.key = 0, "other"
        self.expect("repeated")

    def refuse_after(self, count):
        """Delivers `count` messages of a key, and refuses the next."""
        *good, refused = (self.put("act/relay", b"%d" % number, key="k")
                          for number in range(count + 1))
        for message in good:
            self.send(message)
        self.send(refused, "refused")
        return *good, refused

    def test_only_the_last_delivered_message_may_test_a_topic(self):
        older, last, refused = self.refuse_after(2)
        self.send(last)
        self.state.held = {refused.seq: Held("retry", "refused")}
        self.expect()
        self.send(older)
        self.expect("repeated")

    def test_topic_test_may_follow_only_another_lane_and_topic(self):
        good = self.put("act/relay", key="k")
        alarm = self.put("act/alarm", b"a", key="k", lane=1)
        refused = self.put("act/relay", b"y", key="k")
        self.send(good)
        self.send(alarm)
        self.send(refused, "refused")
        self.send(good)
        self.send(refused)
        self.expect()
        alarm.lane = 0
        self.expect("repeated")

    def test_topic_is_not_tested_once_the_refused_message_is_accepted(self):
        good, refused = self.refuse_after(1)
        accepted = self.send(refused)
        self.send(good)
        self.expect("repeated")
        accepted.doubted = True
        self.expect()

    def test_topic_is_not_tested_once_the_refused_message_is_dropped(self):
        good, refused = self.refuse_after(1)
        refused.discarded = True
        self.record(2, 2, 1, "discarded")
        self.send(good)
        self.expect()
        self.now += 80
        self.send(good)
        self.expect("repeated")

    def test_each_process_may_test_a_topic_twelve_times(self):
        good, refused = self.refuse_after(1)
        repeats = [self.send(good) for _ in range(13)]
        self.send(refused)
        self.expect("repeated")
        repeats[-1].starts += 1
        self.expect()

    def test_discarded_message_may_arrive_only_if_it_was_under_way(self):
        message = self.put(discarded=True, discarded_by=20)
        self.send(message, "refused")
        self.record(1, 1, 1, "discarded")
        send = self.send(message)
        send.at = 20.1
        self.expect()
        send.at = 100
        self.expect("falsely_dropped", "overcounted")

    def test_reply_may_be_repeated_only_if_its_command_was_repeated(self):
        reply = self.put("act/reply", b"c1")
        self.send(reply)
        self.send(reply)
        self.trail.commands = [b"c1", b"c2", b"c2"]
        self.expect("repeated")
        self.trail.commands.append(b"c1")
        self.expect()

    def test_full_backlog_may_grow_by_message_size_minus_max_bytes(self):
        def put(overflow, size, growth):
            return [({"max_rows": 0, "max_bytes": 80, "overflow": overflow},
                     Backlog(9, 900), Backlog(9, 900 + growth),
                     [self.put("t", bytes(size - 1))] * 9, None)]
        self.assertFalse(model.wrong_limit(put("drop_oldest", 90, 270), False))
        self.assertTrue(model.wrong_limit(put("drop_oldest", 90, 271), False))
        self.assertTrue(model.wrong_limit(put("drop_oldest", 70, 71), False))
        self.assertTrue(model.wrong_limit(put("reject", 90, 91), False))

    def test_backlog_and_log_must_stay_within_their_limits(self):
        def put(rows):
            return [({"max_rows": 80, "max_bytes": 0, "overflow": "reject"},
                     Backlog(0, 0), Backlog(rows, 0), [self.put()], None)]
        self.assertFalse(model.wrong_limit(put(70), False))
        self.assertTrue(model.wrong_limit(put(71), False))
        self.assertFalse(model.unbounded_log([self.trail], self.state))
        self.state.settled_rows = 3000
        self.assertTrue(model.unbounded_log([self.trail], self.state))

    def test_stalled_lane_is_a_violation_if_its_receipt_window_has_room(self):
        self.put(lane=3)
        self.state.pending = {1}
        self.assertTrue(model.held_up(self.view()))
        self.assertTrue(model.overdue(self.view(), "OK", 11))
        self.assertFalse(model.overdue(self.view(), "WARNING", 11))
        self.state.paused = True
        self.assertFalse(model.held_up(self.view()))

    def test_reconnect_extends_the_deadline_for_a_receipt(self):
        self.now = 100
        send = self.send(self.put(), "lost")
        self.state.confirmed = dict.fromkeys(LANES, 0)
        self.assertFalse(model.overdue(self.view(), "OK", send.at))
        self.assertTrue(model.overdue(self.view(), "OK", send.at + 2))
        self.trail.connected_at = send.at + 2
        self.assertFalse(model.overdue(self.view(), "OK", send.at + 2))

    def test_pause_extends_the_deadline_for_a_receipt(self):
        self.now = 100
        send = self.send(self.put(), "lost")
        self.state.confirmed = dict.fromkeys(LANES, 0)
        self.trail.resumed_at = send.at + 2
        self.assertFalse(model.overdue(self.view(), "OK", send.at + 2))
        self.assertTrue(model.overdue(self.view(), "OK", send.at + 4))

    def test_back_end_gets_time_to_answer_the_first_question(self):
        self.now = 100
        send = self.send(self.put(), "lost")
        self.state.confirmed = dict.fromkeys(LANES, 0)
        self.trail.first_asked_at = send.at
        self.assertFalse(model.overdue(self.view(), "OK", send.at + 3))
        self.assertTrue(model.overdue(self.view(), "OK", send.at + 5))

    def test_expiry_warning_must_appear_only_if_a_lost_message_expired(self):
        report = {"findings": [
            {"state": "WARNING", "check": "receipts_expired", "text": ""}]}
        self.assertTrue(model.false_alarm(self.view(), report, set()))
        self.send(self.put(ttl_ms=1000), "lost")
        self.assertFalse(model.false_alarm(self.view(), report, set()))
        self.assertTrue(model.silent_loss(self.view(), "OK"))
        self.assertFalse(model.silent_loss(self.view(), "WARNING"))

    def test_another_destination_may_deliver_a_publishers_own_id(self):
        message = self.put(ttl_ms=1000)
        send = self.send(message, "refused")
        send.source, send.receipt = "plc7", None
        self.commits["plc7", send.id] = Commit(self.now, message.payload)
        self.expect("unaccounted")
        self.record(1, 1, 1, "ttl")
        self.expect()

    def test_a_warning_about_the_name_needs_a_clone_and_a_dead_message(self):
        report = {"findings": [
            {"check": "name", "state": "WARNING", "text": "differs"}]}
        self.send(self.put(), "refused")
        self.trail.name = "clone-main"
        self.assertTrue(model.false_alarm(self.view(), report, set()))
        self.state.held[1] = Held("dead", "refused: not authorized")
        self.assertFalse(model.false_alarm(self.view(), report, set()))
        self.trail.name = "gw-main"
        self.assertTrue(model.false_alarm(self.view(), report, set()))

    def test_a_value_may_be_late_only_if_a_limit_dropped_its_successor(self):
        value, event = self.put(key="k", coalesce="level"), self.put(key="k")
        successor = self.put(key="k", coalesce="level")
        self.send(event)
        self.send(value)
        self.assertTrue(model.out_of_order(self.view()))
        self.record(3, 3, 1, "limit")
        self.assertFalse(model.out_of_order(self.view()))
        successor.coalesce = "state"
        self.assertTrue(model.out_of_order(self.view()))

    def test_matching_reassigns_an_item_so_that_a_second_item_fits(self):
        matching = Matching({"ttl": 1, "limit": 1})
        matching.add("either", ["ttl", "limit"])
        matching.add("expired", ["ttl"])
        matching.add("too many", ["ttl", "limit"])
        self.assertEqual(matching.placed, {"either", "expired"})


if __name__ == "__main__":
    unittest.main()
