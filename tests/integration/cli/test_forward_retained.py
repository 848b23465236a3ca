# SPDX-License-Identifier: MIT
# ctest: gate
"""After an outage, both brokers end up with the same retained values. The
relay does not resend values that have not changed."""
import signal
import unittest

from forwarding import LONG, Link, TwoWayCase, user
from harness import need, wait_for

import faultproxy
from mqttwire import SUBSCRIBE

RULES = ("up/# out", "down/# in", 'set/# both 1 "" gw/')
UNSPECIFIED, NOT_AUTHORIZED, QUOTA_EXCEEDED = 0x80, 0x87, 0x97
PAYLOAD_INVALID = 0x99


class Interrupting(Link):
    """Drops the second SUBSCRIBE of the filter `cuts` on each connection."""
    cuts = None

    def from_client(self, link, first, body):
        if first >> 4 == SUBSCRIBE and self.cuts and self.cuts in body:
            link.subscribes = getattr(link, "subscribes", 0) + 1
            if link.subscribes > 1:
                return True
        return super().from_client(link, first, body)


class Retained(TwoWayCase):
    def begin_with_values(self, local=(), upstream=(), **parts):
        self.begin(local, upstream)
        self.near = self.link(self.local, Interrupting)
        self.far = self.link(self.upstream, Interrupting)
        self.parts = {"local": self.near.uri(), "upstream": self.far.uri(),
                      **parts}
        for peer, topic in ((self.site, "up/a"), (self.site, "set/l"),
                            (self.cloud, "down/a"), (self.cloud, "gw/set/r")):
            peer.send(topic, "1", retain=1)
        self.relay = self.bridge(*RULES, **self.parts)
        self.assert_crossed([("up/a", "1", 1), ("gw/set/l", "1", 1)],
                            [("down/a", "1", 1), ("set/r", "1", 1)])
        self.wait_idle()

    def restart_relay(self):
        self.stop(self.relay)
        self.relay = self.bridge(*RULES, **self.parts)

    def mend(self, link):
        """Restores the link, and waits until the relay has resubscribed."""
        broker, mark = ((self.local, "mark/out (QoS") if link is self.near
                        else (self.upstream, "mark/in (QoS"))
        before = broker.err().count(mark)
        link.up()
        broker.wait_err(mark, before + 2)

    def miss(self, broker, topic, payload):
        """Publishes a retained value while the relay is disconnected. It uses
        QoS 0, so the broker does not queue the message for the relay's
        session."""
        self.publish(topic, payload, "-r", "-q", "0", broker=broker)
        peer = self.site if broker is self.local else self.cloud
        peer.until(payload)
        peer.take_news()

    def test_restarted_relay_forwards_only_the_values_that_have_changed(self):
        self.begin_with_values()
        self.stop(self.relay)
        self.miss(self.local, "up/a", "2")
        self.miss(self.local, "set/r", "3")
        self.miss(self.upstream, "down/a", "4")
        self.miss(self.upstream, "gw/set/l", "5")
        self.relay = self.bridge(*RULES, **self.parts)
        self.assert_crossed([("up/a", "2", 1), ("gw/set/r", "3", 1)],
                            [("down/a", "4", 1), ("set/l", "5", 1)])
        self.restart_relay()
        self.assert_crossed()

    def test_remote_broker_that_reloads_old_data_gets_the_newer_values(self):
        self.begin_with_values(upstream=self.persistence("upstream"))
        self.upstream.popen.send_signal(signal.SIGUSR1)
        self.upstream.wait_err("Saving in-memory database")
        self.site.send("up/a", "2", retain=1)
        self.site.send("set/l", "3", retain=1)
        self.assert_crossed(out=[("up/a", "2", 1), ("gw/set/l", "3", 1)])
        self.wait_idle()
        self.upstream.popen.kill()
        self.upstream.restart()
        wanted = {"up/a": "2", "gw/set/l": "3"}
        wait_for(
            lambda: wanted.items() <= self.retained(self.upstream).items(),
            "the newer values")
        self.assertEqual(self.retained(self.local)["set/l"], "3")

    def test_stale_local_broker_is_updated_with_the_mark_incoming_option(self):
        self.begin_with_values(local=self.persistence("local"))
        self.restart_with(*RULES, forward="mark_incoming = yes")
        self.cloud.send("gw/set/r", "old", retain=1)
        self.assert_crossed(back=[("set/r", "old", 1)])
        self.local.popen.send_signal(signal.SIGUSR1)
        self.local.wait_err("Saving in-memory database")
        self.cloud.send("gw/set/r", "new", retain=1)
        self.assert_crossed(back=[("set/r", "new", 1)])
        self.wait_idle()
        self.local.popen.kill()
        self.local.restart()
        wait_for(lambda: self.retained(self.local)["set/r"] == "new",
                 "the newer value")
        self.assertEqual(self.retained(self.upstream)["gw/set/r"], "new")

    def restart_with(self, *rules, **more):
        self.stop(self.relay)
        self.relay = self.bridge(*rules, **self.parts, **more)
        self.settle()
        self.assertNotIn("gone back", self.relay.log_text())
        self.assertNotIn("up/a", [one[0] for one in self.cloud.take_news()])

    def test_adding_an_exclude_option_does_not_resend_retained_values(self):
        self.begin_with_values()
        self.restart_with(*RULES, forward="exclude = set/l")

    @LONG
    def test_retained_values_appear_under_a_new_local_prefix(self):
        self.begin_with_values()
        self.restart_with(*RULES[:2], "set/# both 1 new/ gw/")
        wanted = {"new/set/l", "new/set/r"}
        wait_for(lambda: wanted <= self.retained(self.local).keys(),
                 "the values under the new prefix")

    @LONG
    def test_changing_the_direction_of_a_rule_resends_no_unrelated_value(self):
        self.begin_with_values()
        self.restart_with(*RULES[:2], 'set/# out 1 "" gw/')
        self.site.send("set/l", "2", retain=1)
        self.cloud.until("2")
        self.restart_with(*RULES)

    def test_conflict_on_one_topic_causes_no_resend_of_other_topics(self):
        self.begin_with_values()
        self.ok("pause", self.db)
        self.wait_log(self.relay, "paused")
        stored = self.stored()
        self.site.send("set/l", "ours", retain=1)
        wait_for(lambda: self.stored() == stored + 1, "the value is stored")
        self.cloud.send("gw/set/l", "theirs", retain=1)
        self.site.until("theirs")
        self.ok("resume", self.db)
        self.assert_crossed([("gw/set/l", "ours", 1)],
                            [("set/l", "theirs", 1)])
        self.restart_relay()
        self.assert_crossed(back=[("set/l", "ours", 1)])
        self.restart_relay()
        self.assert_crossed()
        self.upstream.restart()
        wait_for(
            lambda: self.retained(self.upstream).get("gw/set/l") == "ours",
            "the value that had come back")

    def test_in_a_conflict_the_incoming_value_wins_if_it_arrived_last(self):
        self.begin_with_values()
        self.parts["forward"] = "mark_incoming = yes"
        self.restart_with(*RULES)
        self.cloud.send("gw/set/l", "theirs", retain=1)
        self.site.until("theirs")
        mark = user(self.site.messages[-1].user)
        self.site.send("set/l", "ours", retain=1)
        self.assert_crossed([("gw/set/l", "ours", 1)],
                            [("set/l", "theirs", 1)])
        self.stop(self.relay)
        # Simulate that the forwarded value "theirs" reached the local broker
        # after "ours". To do so, publish it there again, with the user
        # properties that mark it as forwarded by the relay.
        self.site.send("set/l", "theirs", mark, retain=1)
        self.bridge(*RULES, **self.parts)
        self.assert_crossed(out=[("gw/set/l", "theirs", 1)])

    def test_republished_value_is_forwarded_even_if_it_is_unchanged(self):
        self.begin_with_values()
        self.site.send("set/l", "1", retain=1)
        self.cloud.send("gw/set/r", "1", retain=1)
        self.assert_crossed([("gw/set/l", "1", 1)], [("set/r", "1", 1)])
        self.stop(self.relay)
        self.site.send("up/a", "1", retain=1)
        self.cloud.send("down/a", "1", retain=1)
        self.bridge(*RULES, **self.parts)
        self.assert_crossed([("up/a", "1", 1)], [("down/a", "1", 1)])

    @LONG
    def test_value_missed_in_an_outage_of_either_link_is_forwarded(self):
        self.begin_with_values()
        self.near.down()
        self.miss(self.local, "up/a", "2")
        self.mend(self.near)
        self.assert_crossed(out=[("up/a", "2", 1)])
        self.wait_idle()
        self.far.down()
        self.miss(self.upstream, "down/a", "3")
        self.mend(self.far)
        self.assert_crossed(back=[("down/a", "3", 1)])

    def interrupt_subscribing(self, link, broker, topic_filter):
        """Takes the link down between the filter's two SUBSCRIBE packets. The
        broker then marks all that it queues as replayed."""
        mark = f"\t{topic_filter} (QoS"
        before = broker.err().count(mark)
        link.cuts = topic_filter.encode()
        link.cut()
        broker.wait_err(mark, before + 1)
        link.down()
        link.cuts = None

    def test_interrupted_subscription_skips_no_remote_value(self):
        self.begin_with_values()
        self.interrupt_subscribing(self.far, self.upstream, "gw/set/#")
        for value in "234":
            self.cloud.send("gw/set/l", value, retain=1)
        self.mend(self.far)
        self.assert_crossed(back=[("set/l", value, 1) for value in "234"])

    def test_interrupted_subscription_skips_no_local_value(self):
        self.begin_with_values()
        self.interrupt_subscribing(self.near, self.local, "set/#")
        for value in "234":
            self.site.send("set/r", value, retain=1)
        self.mend(self.near)
        self.assert_crossed(out=[("gw/set/r", value, 1) for value in "234"])

    def test_interrupted_subscription_skips_no_value_in_a_conflict(self):
        self.begin_with_values()
        self.interrupt_subscribing(self.far, self.upstream, "gw/set/#")
        stored = self.stored()
        self.site.send("set/l", "ours", retain=1)
        wait_for(lambda: self.stored() == stored + 1, "the value is stored")
        self.cloud.send("gw/set/l", "theirs", retain=1)
        self.mend(self.far)
        self.settle()
        self.assertIn("theirs", self.site.payloads())
        self.assertIn("ours", self.cloud.payloads())

    def test_redelivered_replay_does_not_restore_a_replaced_value(self):
        self.begin_with_values()
        self.near.down()
        self.near.loses_pubacks = True
        self.mend(self.near)
        self.cloud.send("gw/set/l", "2", retain=1)
        self.site.until("2")
        self.wait_idle()
        self.near.down()
        self.near.loses_pubacks = False
        self.mend(self.near)
        self.assert_crossed(back=[("set/l", "2", 1)])

    def test_reconnect_with_a_backlog_does_not_restore_outdated_values(self):
        self.begin_with_values()
        self.far.down()
        stored = self.stored()
        self.site.burst("up/log", map(str, range(200)))
        self.site.send("set/r", "2", retain=1)
        self.site.send("set/l", "", retain=1)
        wait_for(lambda: self.stored() == stored + 202, "the backlog")
        self.mend(self.far)
        self.assert_crossed([*(("up/log", str(i), 0) for i in range(200)),
                             ("gw/set/r", "2", 1), ("gw/set/l", "", 1)])
        self.wait_idle()
        self.near.down()
        self.cloud.send("gw/set/r", "3", retain=1)
        wait_for(self.waiting, "the backlog")
        self.mend(self.near)
        self.assert_crossed(back=[("set/r", "3", 1)])
        self.restart_relay()
        self.assert_crossed()

    def test_relay_restores_values_that_the_local_broker_has_lost(self):
        self.begin_with_values()
        self.near.down()
        self.local.restart()
        self.site = self.peer(self.local)
        self.near.up()
        wanted = {"down/a": "1", "set/l": "1", "set/r": "1"}
        wait_for(lambda: self.retained(self.local) == wanted, "the values")
        self.wait_counters(forward_sessions_lost=1)
        self.settle()
        self.assertEqual(self.cloud.take_news(), [])

    @LONG
    def test_relay_stopped_while_connecting_restores_lost_values_later(self):
        self.begin_with_values()
        self.near.down()
        self.local.restart()
        self.near.faults = faultproxy.Faults(delay_ms=100)
        connects = len(self.near.connects)
        self.near.up()
        wait_for(lambda: len(self.near.connects) > connects, "a CONNECT")
        self.assertEqual(self.relay.stop(), 0)
        self.assertIn("reports no session", self.relay.log_text())
        self.near.faults = faultproxy.Faults()
        self.bridge(*RULES, **self.parts)
        wait_for(lambda: self.retained(self.local).get("down/a") == "1",
                 "the value")

    def assert_restored_around_new_value(self):
        wanted = {"down/a": "1", "set/l": "1", "set/r": "new"}
        wait_for(lambda: len(self.retained(self.local)) == 3, "the values")
        self.cloud.until("new")
        self.wait_idle()
        self.assertEqual(self.retained(self.local), wanted)
        self.assertEqual(self.retained(self.upstream)["gw/set/r"], "new")

    def test_restoring_values_does_not_overwrite_a_newer_local_value(self):
        self.begin_with_values()
        self.stop(self.relay)
        self.local.restart()
        self.peer(self.local).send("set/r", "new", retain=1)
        self.near.faults = faultproxy.Faults(delay_ms=500)
        self.bridge(*RULES, **self.parts)
        self.assert_restored_around_new_value()

    @LONG
    def test_full_outbox_does_not_let_an_old_value_replace_a_newer_one(self):
        self.begin_with_values(postbag="max_rows = 16")
        self.far.down()
        self.local.restart()
        self.wait_log(self.relay, "mark/out at the local broker", 2)
        self.ok("pause", self.db)
        self.site = self.peer(self.local)
        self.site.burst("up/log", map(str, range(30)))
        self.site.send("set/r", "new", retain=1)
        self.wait_log(self.relay, "leaving messages at the local broker")
        self.far.up()
        # Wait until the relay has restored down/a, whose value is "1", at the
        # local broker. That topic is only forwarded inwards, so the relay can
        # restore it even while the outbox is full.
        self.site.until("1")
        self.ok("resume", self.db)
        self.assert_restored_around_new_value()

    @LONG
    def test_relay_restores_values_that_the_remote_broker_has_lost(self):
        self.begin_with_values()
        self.upstream.restart()
        wanted = {"up/a": "1", "gw/set/l": "1", "gw/set/r": "1"}
        wait_for(lambda: self.retained(self.upstream) == wanted, "the values")

    def assert_converges(self):
        self.cloud.until("2")
        self.settle()
        self.assertEqual(
            dict(one[:2] for one in self.cloud.take_news() if one[2]),
            {"up/a": "2", "gw/set/r": "2"})
        self.assertEqual(self.site.take_news(), [])

    def change_offline(self):
        self.far.down()
        stored = self.stored()
        self.site.send("up/a", "2", retain=1)
        self.site.send("set/r", "2", retain=1)
        wait_for(lambda: self.stored() == stored + 2, "the values are stored")

    @LONG
    def test_a_value_that_expired_in_the_outbox_is_sent_again(self):
        self.begin_with_values(forward="ttl_ms = 2s")
        self.change_offline()
        self.site.pump(2.2)
        self.mend(self.far)
        self.assert_converges()

    @LONG
    def test_a_value_dropped_from_a_full_outbox_is_forwarded_again(self):
        self.begin_with_values(postbag="max_rows = 64\noverflow = drop_oldest")
        self.change_offline()
        stored = self.stored()
        self.site.burst("up/log", map(str, range(100)))
        wait_for(lambda: self.stored() == stored + 100, "the backlog")
        self.mend(self.far)
        self.assert_converges()

    def test_coalescing_never_drops_a_retained_message_for_a_plain_one(self):
        self.begin_with_values(forward="coalesce = yes")
        self.change_offline()
        stored = self.stored()
        self.site.send("up/a", "3", retain=1)
        self.site.send("set/l", "", retain=1)
        for topic in ("up/a", "up/a", "set/r", "set/l"):
            self.site.send(topic, "plain")
        wait_for(lambda: self.stored() == stored + 6, "the backlog")
        self.mend(self.far)
        self.assert_crossed([
            ("gw/set/r", "2", 1), ("up/a", "3", 1), ("gw/set/l", "", 1),
            ("up/a", "plain", 0), ("gw/set/r", "plain", 0),
            ("gw/set/l", "plain", 0)])
        self.restart_relay()
        self.assert_crossed()

    @LONG
    def test_forwarded_value_is_not_sent_back_after_a_lost_puback(self):
        self.begin_with_values()
        self.near.down()
        self.near.loses_pubacks = True
        self.mend(self.near)
        self.cloud.send("gw/set/r", "2", retain=1)
        self.site.until("2")
        self.wait_idle()
        self.near.down()
        self.near.loses_pubacks = False
        self.mend(self.near)
        self.assert_crossed(back=[("set/r", "2", 1)])

    def overtake(self, reason, options=""):
        """Makes the retained value "new" overtake the earlier value "old" of
        the same topic. The upstream broker refuses "old" with `reason`, and
        accepts "new"."""
        self.begin_with_values(
            postbag="retry_base_ms = 10\nretry_cap_ms = 50\n" + options)
        self.far.down()
        self.far.refusals = {"old": reason}
        stored = self.stored()
        self.site.send("up/a", "old", retain=1)
        self.site.send("up/a", "new", retain=1)
        wait_for(lambda: self.stored() == stored + 2, "the values are stored")
        self.far.up()
        self.cloud.until("new")

    def assert_newer_value_stays(self):
        self.cloud.until("old")
        self.assertEqual(self.retained(self.upstream)["up/a"], "new")

    def test_a_retried_value_does_not_replace_a_newer_one(self):
        self.overtake(UNSPECIFIED, "max_attempts = 1000")
        self.far.refusals = {}
        self.assert_newer_value_stays()

    def test_a_value_refused_by_a_quota_does_not_replace_a_newer_one(self):
        self.overtake(QUOTA_EXCEEDED)
        self.far.refusals = {}
        self.assert_newer_value_stays()

    def test_a_requeued_dead_letter_does_not_replace_a_newer_value(self):
        self.overtake(UNSPECIFIED, "max_attempts = 1")
        self.wait_for_status(dead=1)
        self.restart_relay()
        self.far.refusals = {}
        self.ok("dead", "requeue", self.db, "--all")
        self.assert_newer_value_stays()

    def overtake_on_the_way_in(self, reason):
        """Makes the relay forward two retained values of one topic, "old" and
        "new", to the local broker at the same time. That broker refuses "old"
        with `reason`. It also refuses the payload "only", which is the single
        value of another topic."""
        self.begin_with_values(postbag="retry_base_ms = 10\nretry_cap_ms = 50"
                               "\nmax_attempts = 100000")
        self.near.down()
        self.near.refusals = {"old": reason, "only": reason}
        for topic, payload in (("down/a", "old"), ("down/a", "new"),
                               ("down/b", "only")):
            self.cloud.send(topic, payload, retain=1)
        wait_for(lambda: self.waiting() == 3, "all are stored")
        self.near.faults = faultproxy.Faults(delay_ms=100)
        self.near.up()
        wait_for(lambda: self.sql("SELECT 1 FROM inbox WHERE attempts > 0"
                                  " AND payload = CAST('old' AS BLOB)"),
                 "the refusal")
        self.near.heal()

    def assert_newest_values_are_local(self):
        wait_for(lambda: not self.waiting(), "the inbox is empty")
        values = self.retained(self.local)
        self.assertEqual([values["down/a"], values.get("down/b")],
                         ["new", "only"])
        self.site.until("old")

    def test_a_retried_incoming_value_does_not_replace_a_newer_one(self):
        self.overtake_on_the_way_in(QUOTA_EXCEEDED)
        self.near.refusals = {}
        self.assert_newest_values_are_local()

    @LONG
    def test_a_value_delayed_by_the_acl_does_not_replace_a_newer_one(self):
        self.begin_with_values(postbag="retry_base_ms = 10\nretry_cap_ms = 50")
        self.near.refusals = {"old": NOT_AUTHORIZED, "new": NOT_AUTHORIZED}
        for payload in ("old", "new"):
            self.cloud.send("down/a", payload, retain=1)
        wait_for(lambda: self.waiting() == 2, "both are stored")
        self.wait_counters(forwards_blocked=1)
        self.near.refusals = {}
        wait_for(lambda: not self.waiting(), "the inbox is empty")
        self.assertEqual(self.retained(self.local)["down/a"], "new")

    @LONG
    def test_a_requeued_incoming_value_does_not_replace_a_newer_one(self):
        self.overtake_on_the_way_in(PAYLOAD_INVALID)
        wait_for(lambda: not self.waiting(), "two are dead")
        self.restart_relay()
        self.near.refusals = {}
        self.ok("inbox", "requeue", self.db, "--all")
        self.assert_newest_values_are_local()

    @LONG
    def test_incoming_backlog_keeps_the_retain_flag_of_each_message(self):
        self.begin_with_values()
        self.near.down()
        for payload in "23":
            self.cloud.send("down/a", payload, retain=1)
        wait_for(lambda: self.waiting() == 2, "both are stored")
        self.near.up()
        self.assert_crossed(back=[("down/a", "2", 1), ("down/a", "3", 1)])

    def hold(self, topic="up/a", **parts):
        """Publishes the retained value "2" locally. The upstream broker
        refuses it, so the relay holds it for a retry."""
        self.begin_with_values(
            postbag="retry_base_ms = 10\nretry_cap_ms = 50\n"
            "max_attempts = 1000\nack_batch = 1", **parts)
        self.far.refusals = {"2": UNSPECIFIED}
        self.site.send(topic, "2", retain=1)
        wait_for(lambda: self.sql(
            "SELECT 1 FROM outbox_held WHERE attempts > 1"), "a retry")

    def test_retried_value_keeps_its_retain_flag_if_it_is_the_newest(self):
        self.hold()
        self.site.send("up/b", "other", retain=1)
        self.cloud.until("other")
        self.far.refusals = {}
        self.cloud.until("2")
        self.assertEqual(self.retained(self.upstream)["up/a"], "2")

    def test_a_retried_value_does_not_replace_a_newer_remote_one(self):
        self.hold("set/l")
        self.cloud.send("gw/set/l", "3", retain=1)
        self.site.until("3")
        # A retry that was sent before "3" arrived still has the RETAIN flag,
        # and would overwrite "3" if it were accepted. So keep refusing until
        # that retry has been answered.
        attempts = "SELECT attempts FROM outbox_held"
        before = self.sql(attempts)
        wait_for(lambda: self.sql(attempts) != before,
                 "the next attempt is refused")
        self.far.refusals = {}
        self.cloud.until("2")
        self.assertEqual(self.retained(self.upstream)["gw/set/l"], "3")

    def test_a_requeued_value_does_not_replace_a_newer_local_one(self):
        self.begin_with_values()
        self.near.refusals = {"2": PAYLOAD_INVALID}
        self.cloud.send("gw/set/r", "2", retain=1)
        wait_for(lambda: self.waiting("dead"), "a dead letter")
        self.site.send("set/r", "3", retain=1)
        self.cloud.until("3")
        self.near.refusals = {}
        self.ok("inbox", "requeue", self.db, "--all")
        self.site.until("2")
        self.assertEqual(self.retained(self.local)["set/r"], "3")

    def test_value_refused_by_the_acl_does_not_replace_a_newer_local_one(self):
        self.begin_with_values(postbag="retry_base_ms = 10\nretry_cap_ms = 50")
        self.near.refusals = {"2": NOT_AUTHORIZED}
        self.cloud.send("gw/set/r", "2", retain=1)
        self.wait_counters(forwards_blocked=1)
        self.site.send("set/r", "3", retain=1)
        self.cloud.until("3")
        self.near.refusals = {}
        self.site.until("2")
        self.assertEqual(self.retained(self.local)["set/r"], "3")

    def test_old_bulk_value_does_not_replace_a_newer_urgent_value(self):
        self.begin_with_values()
        self.far.down()
        stored = self.stored()
        self.site.send("up/a", "old", retain=1)
        wait_for(lambda: self.stored() == stored + 1, "the backlog")
        self.reload(self.relay, *RULES, **self.parts, forward="priority = 1")
        self.wait_log(self.relay, "mark/out at the local broker", 2)
        self.site.send("up/a", "new", retain=1)
        wait_for(lambda: self.stored() == stored + 2, "the backlog")
        self.far.up()
        self.cloud.until("new")
        self.assert_newer_value_stays()

    @LONG
    def test_held_value_is_not_replaced_by_an_unretained_message(self):
        self.hold(forward="coalesce = yes")
        self.site.send("up/a", "not retained")
        self.cloud.until("not retained")
        self.far.refusals = {}
        wait_for(lambda: self.retained(self.upstream)["up/a"] == "2",
                 "the retained value")

    @LONG
    def test_retained_values_are_resent_under_a_new_remote_prefix(self):
        self.begin_with_values()
        self.reload(self.relay, 'up/# out 1 "" new/', *RULES[1:], **self.parts)
        self.wait_log(self.relay, "mark/out at the local broker", 2)
        self.assert_crossed(out=[("new/up/a", "1", 1)])

    @LONG
    def test_retained_values_converge_on_mqtt_3_1_1(self):
        self.begin()
        old = {"mqtt": "mqtt_version = 4", "forward": "mqtt_version = 4"}
        self.site.send("up/a", "1", retain=1)
        self.cloud.send("down/a", "1", retain=1)
        relay = self.bridge(*RULES[:2], **old)
        self.assert_crossed([("up/a", "1", 1)], [("down/a", "1", 1)])
        self.stop(relay)
        self.miss(self.upstream, "down/b", "2")
        self.bridge(*RULES[:2], **old)
        self.assert_crossed(back=[("down/b", "2", 1)])


if __name__ == "__main__":
    need("mosquitto_pub")
    unittest.main()
