# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests forwarding with brokers that behave differently from mosquitto. A
proxy in front of mosquitto imitates them."""
import unittest

from forwarding import LONG, Link, TwoWayCase, user
from harness import need, wait_for

from mqttwire import PUBLISH, SUBSCRIBE, Reader, packet, varint

IDENTIFIER, RECEIVE_MAXIMUM, NO_LOCAL, NO_REPLAY = 0x0b, 0x21, 4, 0x20
RULES = ('heat both 1 "" gw/', 'mode in 1 "" gw/')


class Habits(Link):
    # If set, `rename` is a function that maps the Subscription Identifier of
    # each PUBLISH from the broker to a new one. A result of 0 removes the
    # identifier.
    rename = None
    ignores_no_local = replays_nothing = False

    def from_client(self, link, first, body):
        if first >> 4 == SUBSCRIBE and self.replays_nothing:
            link.up.put(packet(SUBSCRIBE, 2,
                               body[:-1] + bytes([body[-1] & 15 | NO_REPLAY])))
            return True
        if first >> 4 == SUBSCRIBE and self.ignores_no_local:
            link.up.put(packet(SUBSCRIBE, 2,
                               body[:-1] + bytes([body[-1] & ~NO_LOCAL])))
            return True
        return super().from_client(link, first, body)

    def from_broker(self, link, first, body):
        if first >> 4 == PUBLISH and self.rename:
            old = dict(Reader(body).publish(first)[2]).get(IDENTIFIER, 0)
            new = self.rename(old)
            reader = Reader(body)
            reader.bytes()
            reader.take(2 if first & 6 else 0)
            head = body[:reader.at]
            properties = reader.take(reader.varint()).replace(
                b"\x0b" + varint(old), b"\x0b" + varint(new) if new else b"")
            body = head + varint(len(properties)) + properties + reader.rest()
        link.down.put(packet(first >> 4, first & 15, bytes(body)))
        return True


class Case(TwoWayCase):
    def habits(self, broker, **habits):
        link = self.link(broker, Habits)
        vars(link).update(habits)
        return link

    def mend(self, link):
        """Restores the link, and waits until the relay has resubscribed."""
        before = self.upstream.err().count("mark/in (QoS")
        link.up()
        self.upstream.wait_err("mark/in (QoS", before + 2)

    def store_offline(self, link, values, retain):
        self.wait_idle()
        link.down()
        stored = self.stored()
        for value in values:
            self.site.send("heat", value, retain=retain)
        wait_for(lambda: self.stored() == stored + len(values), "the backlog")


class Replays(Case):
    def assert_setting_survives(self, rename, repeated=()):
        self.begin()
        far = self.habits(self.upstream, rename=rename)
        self.cloud.send("gw/heat", "18", retain=1)
        self.cloud.send("gw/mode", "auto", retain=1)
        self.bridge(*RULES, local=self.waking(self.local), upstream=far.uri())
        self.assert_crossed(back=[("heat", "18", 1), ("mode", "auto", 1)])
        self.store_offline(far, ["22"], 1)
        self.mend(far)
        self.assert_crossed([("gw/heat", "22", 1)], repeated)
        self.cloud.send("gw/mode", "auto", retain=1)
        self.cloud.send("gw/heat", "18", retain=1)
        self.assert_crossed(back=[("mode", "auto", 1), ("heat", "18", 1)])

    def test_retained_replay_is_ignored_even_without_its_subscription_id(self):
        self.assert_setting_survives(lambda n: 0 if n % 2 else n)

    def test_retained_replay_that_looks_new_overwrites_no_newer_value(self):
        self.assert_setting_survives(lambda n: n + n % 2,
                                     repeated=[("mode", "auto", 1)])
        self.assert_check(0)

    def test_new_message_is_forwarded_even_if_it_is_marked_as_a_replay(self):
        self.begin()
        far = self.habits(self.upstream, rename=lambda n: n - 1 + n % 2)
        self.cloud.send("gw/mode", "auto", retain=1)
        self.bridge(*RULES, upstream=far.uri())
        self.cloud.send("gw/mode", "auto", retain=1)
        self.assert_crossed(back=[("mode", "auto", 1)] * 2)

    @LONG
    def test_retained_replay_is_ignored_if_broker_omits_subscription_ids(self):
        self.assert_setting_survives(lambda n: 0)


class NoReplay(Case):
    """Tests with a broker that sends no retained messages after a SUBSCRIBE.
    Either it has none, or it omits them, as RabbitMQ does for a wildcard
    filter."""
    MARKS = ("mark/out out 1", "mark/in in 1")

    def assert_answer_crosses(self, values, **parts):
        self.begin()
        far = self.link(self.upstream)
        self.bridge(*RULES, local=self.waking(self.local), upstream=far.uri(),
                    **parts)
        self.store_offline(far, values, 1)
        far.up()
        self.assert_crossed(out=[("gw/heat", value, 1) for value in values])
        self.cloud.send("gw/heat", "answer", retain=1)
        self.assert_crossed(back=[("heat", "answer", 1)])

    def test_remote_value_is_forwarded_after_a_backlog_on_its_topic(self):
        self.assert_answer_crosses("123")

    def test_remote_value_is_forwarded_after_a_local_value_was_sent_raw(self):
        self.assert_answer_crosses("1", postbag="envelope = raw")

    def test_remote_value_is_forwarded_after_a_backlog_was_sent_raw(self):
        self.assert_answer_crosses("123", postbag="envelope = raw")

    def confirm(self, waiting, later=()):
        """Simulates a local device that confirms the value 18 by publishing it
        back. Returns the payloads that the relay forwards upstream.

        1. The cloud publishes the retained values in `waiting`, while the
           relay cannot reach the local broker.
        2. The local broker becomes reachable, and those values arrive.
        3. The cloud publishes the retained values in `later`.
        4. The device publishes 18."""
        self.begin()
        near = self.link(self.local)
        near.down()
        relay = self.launch(*RULES, local=near.uri(),
                            upstream=self.waking(self.upstream))
        self.wait_log(relay, " at the remote broker")
        for value in waiting:
            self.cloud.send("gw/heat", value, retain=1)
        wait_for(lambda: self.waiting() == len(waiting), "the values wait")
        near.up()
        self.site.until("18")
        for value in later:
            self.cloud.send("gw/heat", value, retain=1)
            self.site.until(value)
        self.site.send("heat", "18", retain=1)
        self.settle()
        return [one[1] for one in self.cloud.take_news()]

    def test_device_can_publish_a_delayed_remote_value_back_upstream(self):
        self.assertEqual(self.confirm(["17", "18"]), ["18"])

    def test_device_can_publish_an_outdated_remote_value_back_upstream(self):
        self.assertEqual(self.confirm(["18"], later=["19"]), ["18"])

    def begin_with_values(self):
        self.begin()
        far = self.habits(self.upstream, replays_nothing=True)
        # No topic rule has QoS 0, so drop_qos0 must have no effect.
        self.bridge(*RULES, local=self.waking(self.local), upstream=far.uri(),
                    forward="drop_qos0 = yes")
        self.send_values()
        return far

    def send_values(self):
        self.cloud.send("gw/heat", "18", retain=1)
        self.cloud.send("gw/mode", "auto", retain=1)
        self.assert_crossed(back=[("heat", "18", 1), ("mode", "auto", 1)])

    def test_values_republished_just_after_a_reconnect_are_forwarded(self):
        far = self.begin_with_values()
        self.store_offline(far, ["99"], 1)
        self.mend(far)
        self.assert_crossed(out=[("gw/heat", "99", 1)])
        self.send_values()
        self.assert_check(0)

    @LONG
    def test_relay_warns_if_it_drops_a_retained_value_that_may_be_new(self):
        far = self.begin_with_values()
        self.ok("pause", self.db)
        self.wait_log(self.relays[0], "paused")
        self.store_offline(far, ["99"], 1)
        self.mend(far)
        self.cloud.send("gw/heat", "18", retain=1)
        self.wait_counters(forward_guesses=1)
        self.wait_log(self.relays[0], "retained message on gw/heat")
        self.ok("resume", self.db)
        self.assert_crossed(out=[("gw/heat", "99", 1)])
        self.stop(self.relays[0])
        self.bridge(*RULES, upstream=far.uri())
        self.assert_check(1, "may have been new")

    def test_retained_value_survives_a_local_outage_despite_drop_qos0(self):
        self.begin()
        near = self.link(self.local)
        far = self.habits(self.upstream, replays_nothing=True)
        relay = self.bridge("set/# in 0", local=near.uri(), upstream=far.uri(),
                            forward="drop_qos0 = yes")
        near.down()
        self.wait_log(relay, "the connection was lost")
        self.cloud.send("set/a", "1", retain=1)
        self.cloud.send("mark/in", "mark read")
        wait_for(self.waiting, "the relay stores a message")
        near.up()
        self.assert_crossed(back=[("set/a", "1", 1)])


class Echoes(Case):
    def test_nothing_loops_if_the_remote_broker_ignores_the_nolocal_flag(self):
        self.begin()
        far = self.habits(self.upstream, ignores_no_local=True)
        self.bridge(*RULES, '"" out 1 ping test', '"" in 1 pong test',
                    local=self.waking(self.local), upstream=far.uri())
        self.store_offline(far, "112", 0)
        self.site.send("ping", "?")
        far.up()
        self.cloud.until("?")
        envelope = user(self.cloud.messages[0].user)
        self.cloud.send("gw/heat", "2")
        self.cloud.send("gw/mode", "reply", envelope)
        self.assert_crossed(
            [*(("gw/heat", value, 0) for value in "112"), ("test", "?", 0)],
            [("pong", "?", 0), ("heat", "2", 0), ("mode", "reply", 0)])

    def test_nothing_loops_if_the_local_broker_ignores_the_nolocal_flag(self):
        self.begin()
        near = self.habits(self.local, ignores_no_local=True)
        self.bridge(*RULES, local=near.uri(), forward="mark_incoming = yes")
        self.cloud.send("gw/heat", "1")
        self.assert_crossed(back=[("heat", "1", 0)])
        self.site.send("heat", "1")
        self.assert_crossed(out=[("gw/heat", "1", 0)])

    def test_message_that_a_local_client_republishes_goes_back_upstream(self):
        self.begin()
        self.bridge(*RULES)
        for value in "12":
            self.cloud.send("gw/heat", value)
            self.site.until(value)
            self.site.send("heat", value, user(self.site.messages[-1].user))
            self.assert_crossed([("gw/heat", value, 0)], [("heat", value, 0)])


class Sessions(Case):
    def test_retained_values_are_resent_after_the_remote_broker_restarts(self):
        self.begin()
        self.site.send("heat", "18", retain=1)
        relay = self.forward(filter="heat", local=self.waking(self.local))
        self.cloud.until("18")
        self.wait_idle()
        self.upstream.restart()
        wait_for(lambda: self.retained(self.upstream) == {"heat": "18"},
                 "the value is restored")
        self.assertNotIn("may be lost", relay.log_text())

    @LONG
    def test_lost_session_is_noticed_even_if_the_broker_caps_keep_alive(self):
        self.begin(upstream=["max_keepalive 120"])
        self.site.send("heat", "18", retain=1)
        relay = self.bridge(*RULES, mqtt="keepalive_s = 300")
        self.cloud.until("18")
        self.stop(relay)
        self.upstream.restart()
        self.bridge(*RULES, mqtt="keepalive_s = 300")
        self.wait_counters(forward_sessions_lost=1)
        wait_for(lambda: self.retained(self.upstream) == {"gw/heat": "18"},
                 "the value is restored")

    @LONG
    def test_both_connections_announce_a_receive_maximum_of_512(self):
        self.begin()
        far = self.link(self.upstream)
        self.bridge(upstream=far.uri(), forward="[consumer c]\nfilter = c")
        wait_for(lambda: far.connects[1:], "both connections")
        self.assertEqual({one[RECEIVE_MAXIMUM] for one in far.connects}, {512})


class Records(Case):
    def wait_records(self, count):
        wait_for(lambda: self.sql("SELECT count(*) FROM outbox_meta WHERE key"
                                  " GLOB 'forward-retained/*'") == [(count,)],
                 f"{count} records")

    @LONG
    def test_records_of_retained_values_are_deleted_once_they_are_unused(self):
        self.begin()
        for topic in ("set/kept", "set/cleared", "up/missed", "rule", "b"):
            self.site.send(topic, topic, retain=1)
        relay = self.bridge(
            "set/# both", "up/# out", "rule both",
            forward=f"[forward b]\nuri = {self.local.uri()}\ntopic = b")
        self.wait_records(8)
        self.site.send("set/cleared", "", retain=1)
        self.wait_records(6)
        self.stop(relay)
        self.publish("up/missed", "", "-r", "-q", "0")
        self.bridge("set/# both", "up/# out")
        self.wait_records(2)


if __name__ == "__main__":
    need("mosquitto_pub")
    unittest.main()
