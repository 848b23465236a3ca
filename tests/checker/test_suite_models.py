# SPDX-License-Identifier: MIT
"""Tests the checker's rules for forwarding and for commands: each rule must
accept a correct history, and reject that history after one change."""
import unittest

import commands_model
import forward_model
from commands_model import Command, Consumer
from forward_model import History, Published, View
from forward_rules import LOCAL, REMOTE, Rule, Section
from history import Loss, Outbox, Row, Send

SITE = Section("site", (Rule("up/#", "out", ("", "gw/")),
                        Rule("down/#", "in", ("site/", "gw/")),
                        Rule("set/#", "both", ("", "gw/"))), ("+/secret",))
FILTERS = frozenset(("site", rule.filter(side)) for rule in SITE.rules
                    for side in (LOCAL, REMOTE))


class Case(unittest.TestCase):
    def setUp(self):
        self.outbox = Outbox([], [], [], {}, [{}])
        self.now = 0

    def tick(self):
        self.now += 1
        return self.now

    def store(self, topic, payload, id_=None):
        seq = len(self.outbox.rows) + 1
        self.outbox.rows.append(
            Row(seq, id_ or seq, topic, payload, self.tick()))

    def record(self, reason):
        self.outbox.losses[:] = [Loss(1, 9, 1, reason, False, self.now)]


class Forwarding(Case):
    def setUp(self):
        super().setUp()
        self.history = History([5, 5], [(0, (SITE,))], outbox=self.outbox)

    def configure(self, **changes):
        self.history.configs[:] = [(0, (SITE._replace(**changes),))]

    def publish(self, side, topic, retain=False, filters=FILTERS):
        self.history.published.append(Published(
            side, topic, b"p%d" % self.now, retain, self.tick(), 0, filters))
        return self.history.published[-1]

    def send(self, one, side, topic, **more):
        send = Send(self.tick(), topic, payload=one.payload, acked=True,
                    **{"retain": one.retain, **more})
        (self.history.local_sends, self.outbox.sends)[side].append(send)
        return send

    def expect(self, *rules):
        self.assertEqual({rule.__name__ for rule in forward_model.AT_THE_END
                          if rule(View(self.history))}, set(rules))

    def test_first_matching_rule_with_a_prefix_sets_the_new_topic(self):
        section = Section("s", (Rule("#", "out", ("", "")),
                                Rule("+/a", "out", ("", "x/")),
                                Rule("up/#", "out", ("", "y/"))))
        self.assertEqual([section.cross(LOCAL, topic).topic for topic
                          in ("up/a", "up/b", "b")], ["x/up/a", "y/up/b", "b"])
        self.assertIsNone(section.cross(REMOTE, "x/up/a"))

    def test_message_must_be_forwarded_if_the_relay_had_subscribed_to_it(self):
        self.publish(REMOTE, "gw/down/a", filters=frozenset())
        self.expect()
        one = self.publish(REMOTE, "gw/down/a")
        self.expect("lost")
        send = self.send(one, LOCAL, "site/down/a")
        self.expect()
        send.acked = False
        self.expect("lost")

    def test_outbox_message_must_arrive_even_if_a_broker_lost_its_data(self):
        one = self.publish(LOCAL, "up/a")
        self.history.wipes[LOCAL].append(self.tick())
        self.expect()
        self.store("gw/up/a", one.payload)
        self.expect("lost")
        self.outbox.dead[1] = "refused"
        self.expect()

    def test_drop_must_be_recorded_with_a_valid_reason_and_count(self):
        self.store("gw/up/a", self.publish(LOCAL, "up/a").payload)
        self.record("limit")
        self.expect("lost")
        self.outbox.options.append({"overflow": "drop_oldest"})
        self.expect()
        self.store("gw/up/a", self.publish(LOCAL, "up/a").payload)
        self.expect("lost")

    def test_only_an_older_message_may_be_dropped_by_coalescing(self):
        old, new = self.publish(LOCAL, "up/a"), self.publish(LOCAL, "up/a")
        self.store("gw/up/a", old.payload)
        self.store("gw/up/a", new.payload)
        send = self.send(new, REMOTE, "gw/up/a")
        self.record("coalesced")
        self.expect("lost")
        self.configure(coalesce=True)
        self.expect()
        send.payload = old.payload
        self.expect("lost")

    def test_excluded_or_unmatched_message_is_not_forwarded(self):
        for topic in ("up/secret", "private/a"):
            self.outbox.sends.clear()
            one = self.publish(LOCAL, topic)
            self.expect()
            self.send(one, REMOTE, "gw/" + topic)
            self.expect("stray")

    def test_message_may_be_echoed_only_to_a_broker_that_lost_its_data(self):
        one = self.publish(LOCAL, "set/a", retain=True)
        self.send(one, REMOTE, "gw/set/a")
        self.expect()
        self.send(one, LOCAL, "set/a")
        self.expect("stray")
        self.history.wipes[LOCAL].append(self.tick())
        self.expect()

    def test_forwarded_retain_flag_must_follow_the_retain_option(self):
        send = self.send(self.publish(LOCAL, "up/a", retain=True), REMOTE,
                         "gw/up/a", retain=False)
        self.expect("stray")
        self.configure(retain=False)
        self.expect()
        send.retain = True
        self.expect("stray")

    def test_incoming_value_may_lose_its_retain_flag_only_if_repeated(self):
        one = self.publish(REMOTE, "gw/down/a", retain=True)
        first = self.send(one, LOCAL, "site/down/a")
        self.history.breaks[REMOTE].append(self.tick())
        self.send(one, LOCAL, "site/down/a", retain=False)
        self.expect()
        first.retain = False
        self.expect("stray")

    def test_incoming_messages_keep_their_order(self):
        for topic in ("down/a", "down/b"):
            self.send(self.publish(REMOTE, "gw/" + topic), LOCAL,
                      "site/" + topic)
        self.expect()
        self.history.local_sends.reverse()
        self.expect("out_of_order")

    def test_message_may_be_forwarded_twice_only_after_a_disconnect(self):
        self.history.breaks[REMOTE].append(self.tick())
        one = self.publish(REMOTE, "gw/down/a")
        first = self.send(one, LOCAL, "site/down/a")
        self.send(one, LOCAL, "site/down/a")
        self.expect("repeated")
        self.history.breaks[REMOTE].append(first.at)
        self.expect()

    def test_message_may_be_stored_twice_only_if_the_local_link_broke(self):
        one = self.publish(LOCAL, "up/a")
        for _ in range(2):
            self.store("gw/up/a", one.payload)
            self.send(one, REMOTE, "gw/up/a")
        self.history.breaks[REMOTE].append(one.at + 1)
        self.expect("repeated")
        self.history.breaks[LOCAL].append(one.at + 1)
        self.expect()

    def test_message_matching_two_filters_may_repeat_after_a_reconnect(self):
        one = self.publish(LOCAL, "up/a", filters=FILTERS | {("site", "up/+")})
        for _ in range(2):
            self.store("gw/up/a", one.payload)
            self.send(one, REMOTE, "gw/up/a")
        self.expect("repeated")
        self.history.local_closings.append(one.at + 2)
        self.expect()
        one.filters = FILTERS
        self.expect("repeated")

    def test_stale_or_needlessly_resent_retained_value_is_a_violation(self):
        old = self.publish(LOCAL, "up/a", retain=True)
        new = self.publish(LOCAL, "up/a", retain=True)
        send = self.send(new, REMOTE, "gw/up/a")
        view = View(self.history)
        for there, differs in ((new, False), (old, True)):
            self.assertEqual(differs, bool(forward_model.diverged(
                view, [{"up/a": new.payload}, {"gw/up/a": there.payload}])))
        self.assertFalse(forward_model.resent(view, send.at))
        self.assertTrue(forward_model.resent(view, send.at - 1))

    def test_retained_value_must_be_resent_if_a_connack_shows_data_loss(self):
        one = self.publish(LOCAL, "up/a", retain=True)
        self.history.wipes[REMOTE].append(self.tick())
        values = [{"up/a": one.payload}, {}]
        self.assertTrue(forward_model.diverged(View(self.history), values))
        self.history.missed_connack = (False, True)
        self.assertFalse(forward_model.diverged(View(self.history), values))

    def test_new_rule_must_forward_existing_retained_values(self):
        one = self.publish(LOCAL, "set/a", retain=True, filters=frozenset())
        values = [{"set/a": one.payload}, {}]
        self.assertTrue(forward_model.diverged(View(self.history), values))
        self.send(one, LOCAL, "set/a")
        self.assertFalse(forward_model.diverged(View(self.history), values))
        one.filters = FILTERS
        self.assertTrue(forward_model.diverged(View(self.history), values))

    def test_old_value_that_a_conflict_brings_back_need_not_be_echoed(self):
        old = self.publish(LOCAL, "set/a", retain=True)
        new = self.publish(LOCAL, "set/a", retain=True)
        self.send(old, LOCAL, "set/a")
        values = [{"set/a": old.payload}, {"gw/set/a": new.payload}]
        self.history.configs[:] = [(0, (SITE._replace(
            rules=(Rule("set/#", "out", ("", "gw/")),)),))]
        self.assertTrue(forward_model.diverged(View(self.history), values))
        self.send(self.publish(REMOTE, "x/set/a", retain=True), LOCAL, "set/a")
        self.assertFalse(forward_model.diverged(View(self.history), values))
        values[REMOTE].clear()
        self.assertTrue(forward_model.diverged(View(self.history), values))

    def test_false_report_of_link_state_or_session_loss_is_a_violation(self):
        self.assertFalse(forward_model.wrong_state(b"0", False))
        self.assertTrue(forward_model.wrong_state(b"1", False))
        self.assertTrue(forward_model.wrong_state(None, True))
        report = {"findings": [{"check": "forward_sessions_lost",
                                "state": "WARNING", "text": ""}]}
        self.assertTrue(forward_model.false_alarm(self.history, report))
        self.history.wipes[LOCAL].append(1)
        self.assertFalse(forward_model.false_alarm(self.history, report))


class Commands(Case):
    def setUp(self):
        super().setUp()
        self.commands = []
        self.kills = {"relay": [], "client": []}

    def command(self, kind="ok", runner="relay", limit=3, state="done",
                attempts=(1,)):
        one = Command(f"c{self.now}", Consumer(runner, runner, limit), kind,
                      self.tick(), state, list(attempts),
                      effects=int(runner == "client" and state == "done"))
        self.commands.append(one)
        if state == "done":
            topic = f"gw/reply/{one.id}"
            self.store(topic, b"re " + one.id.encode())
            self.outbox.sends.append(Send(self.now, topic, acked=True))
        return one

    def expect(self, *rules):
        self.assertEqual([violation.rule for violation in commands_model.judge(
            self.commands, self.outbox, self.kills)], list(rules))

    def test_only_a_command_with_another_key_may_overtake_a_retry(self):
        first, second = self.command("flaky", attempts=(1, 2)), self.command()
        first.places, second.places = [0, 2], [1]
        first.key, second.key = "a", "b"
        self.expect()
        second.key = "a"
        self.expect("C6")

    def test_command_that_is_neither_done_nor_dead_is_a_violation(self):
        self.command(state="due")
        self.expect("C1")

    def test_each_kill_of_the_handler_process_allows_one_extra_run(self):
        self.kills["relay"].append(self.tick())
        self.command(attempts=(1, 2))
        self.kills["client"].append(self.tick())
        self.expect("C2")
        self.command(attempts=(1, 2))
        self.kills["relay"].append(self.tick())
        self.expect("C2")
        self.kills["relay"].append(self.tick())
        self.expect()

    def test_failing_command_must_run_exactly_max_attempts_times(self):
        one = self.command("fail", limit=2, state="dead", attempts=(1, 2))
        self.expect()
        one.attempts.pop()
        self.expect("C2")

    def test_command_with_max_attempts_1_must_not_rerun_after_a_kill(self):
        one = self.command(limit=1, state="dead")
        self.expect("C2")
        self.kills["relay"].append(self.tick())
        self.expect()
        one.attempts.append(2)
        self.expect("C2")

    def test_two_recorded_crashes_must_end_a_command(self):
        one = self.command("crash", "client", None, "dead", (1, 1, 2))
        self.expect()
        one.attempts.append(3)
        self.kills["client"].append(self.tick())
        self.expect("C2")

    def test_crashes_must_use_all_attempts_that_the_user_has_set(self):
        one = self.command("crash", "client", 3, "dead", (1, 2))
        self.expect("C2")
        one.attempts.append(3)
        self.expect()

    def test_ordinary_failure_must_start_the_count_of_crashes_afresh(self):
        kind = "crash,fail,crash,ok"
        self.command(kind, "client", None, "done", (1, 2, 3, 4))
        self.expect()
        self.command(kind, "client", None, "dead", (1, 2, 3))
        self.expect("C2")

    def test_one_kill_must_not_end_a_command(self):
        self.command("fail,ok", "client", None, "dead", (1, 2))
        self.kills["client"].append(self.tick())
        self.expect("C2")
        self.kills["client"].append(self.tick())
        self.expect()

    def test_sender_must_learn_that_crashes_ended_its_command(self):
        one = self.command("crash", "client", None, "dead", (1, 2))
        self.outbox.options.append({"reply_dead": 1})
        topic = f"gw/reply/{one.id}"
        self.store(topic, b"")
        self.outbox.sends.append(Send(self.now, topic, acked=True))
        self.expect("C5")
        one.reason = "the process ended while the handler ran"
        self.expect()

    def test_done_command_whose_handler_never_ran_is_a_violation(self):
        self.command(attempts=())
        self.kills["relay"].append(self.tick())
        self.expect("C2")

    def test_repeated_attempt_number_or_overlapping_run_is_a_violation(self):
        one = self.command("flaky", attempts=(1, 1))
        self.expect("C3")
        one.attempts = [1, 2]
        self.expect()
        one.overlaps = True
        self.expect("C3")

    def test_done_command_has_exactly_one_effect(self):
        one = self.command("put", "client", attempts=(1, 1, 1))
        self.expect("C4")
        self.store(f"gw/effect/{one.id}", b"")
        self.expect()
        one.effects = 2
        self.expect("C4")

    def test_lost_or_second_reply_to_a_done_command_is_a_violation(self):
        self.command()
        reply, = self.outbox.rows
        self.store(reply.topic, reply.payload, reply.id)
        self.expect()
        self.outbox.sends[0].fate = "lost"
        self.expect("C5")
        self.outbox.dead[reply.seq] = "no receipt"
        self.expect()
        self.store(reply.topic, reply.payload)
        self.expect("C5")

    def test_dead_command_must_have_a_reply_if_reply_dead_is_set(self):
        self.command("reject", state="dead")
        self.expect()
        self.outbox.options.append({"reply_dead": 1})
        self.expect("C5")


if __name__ == "__main__":
    unittest.main()
