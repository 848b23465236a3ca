# SPDX-License-Identifier: MIT
# ctest: gate threads
"""Tests the options with which forwarding matches a mosquitto bridge: QoS 0,
notifications of the link's state, and a low overhead in bytes."""
import unittest

from forwarding import LONG, Link, TwoWayCase
from harness import USAGE, need, wait_for

from mqttwire import PUBLISH, packet


class Tap(Link):
    """A proxy that adds up the bytes of the relay's PUBLISH packets in `size`.
    While `swallows` is set, it drops these packets."""
    size, swallows = 0, False

    def from_client(self, link, first, body):
        if first >> 4 == PUBLISH:
            self.size += len(packet(PUBLISH, 0, body))
        return self.swallows or super().from_client(link, first, body)


class Case(TwoWayCase):
    def tap(self, broker):
        link = Tap(broker)
        self.addCleanup(link.close)
        return link


class Qos0(Case):
    MARKS = ("mark/out out 1", "mark/in in 1")

    def begin_dropping(self):
        self.begin()
        self.near, self.far = self.tap(self.local), self.tap(self.upstream)
        self.bridge("now/# both 0", "mixed/# both", "mixed/kept both 1",
                    local=self.near.uri(), upstream=self.far.uri(),
                    forward="drop_qos0 = yes")
        self.assert_live()

    def assert_live(self):
        for peer in (self.site, self.cloud):
            peer.send("now/a", "live")
            peer.send("mixed/a", "live")
        self.assert_crossed(*[[("now/a", "live", 0),
                               ("mixed/a", "live", 0)]] * 2)
        self.wait_idle()

    def test_option_drop_qos0_drops_messages_while_either_broker_is_away(self):
        self.begin_dropping()
        for link in (self.far, self.near):
            link.down()
            stored = self.stored()
            for peer in (self.site, self.cloud):
                for topic in ("now/a", "mixed/a", "mixed/kept"):
                    peer.send(topic, "late")
            wait_for(lambda n=stored: self.stored() > n or self.waiting(),
                     "the relay has read them")
            link.up()
            self.assert_crossed(*[[("mixed/kept", "late", 0)]] * 2)
            self.assert_live()
        self.assert_check(0)

    def lose_sessions(self, *rules):
        """Restarts both brokers without their sessions, as a reboot does.
        Returns the log of the next relay."""
        self.MARKS = ("mark/out out 0", "mark/in in 0")
        self.begin()
        self.stop(self.bridge(*rules, forward="drop_qos0 = yes"))
        self.local.restart()
        self.upstream.restart()
        return self.bridge(*rules, forward="drop_qos0 = yes").log_text()

    def test_lost_session_is_no_problem_if_it_held_only_droppable_values(self):
        self.assertNotIn("no session", self.lose_sessions("now/# both 0"))
        self.wait_for_status(link="up", forward_sessions_lost=0)
        self.assert_check(0)

    def test_lost_session_is_a_problem_if_one_rule_stores_messages(self):
        self.lose_sessions("now/# both 0", "now/kept both 1")
        self.wait_counters(forward_sessions_lost=2)
        self.assert_check(1, "did not continue the earlier session")

    @LONG
    def test_qos_0_message_lost_on_a_silent_link_is_not_resent(self):
        self.begin_dropping()
        size, self.far.swallows = self.far.size, True
        self.site.send("now/a", "late")
        wait_for(lambda: self.far.size > size, "the message is dropped")
        self.far.down()
        self.far.swallows = False
        self.far.up()
        self.assert_crossed()

    @LONG
    def test_only_the_current_retained_value_is_sent_after_an_outage(self):
        self.begin_dropping()
        self.far.down()
        self.wait_log(self.relays[0], "next try")
        stored = self.stored()
        for value in "123":
            self.site.send("now/a", value, retain=1)
        self.site.send("mark/out", "mark read")
        wait_for(lambda: self.stored() > stored, "the relay has read them")
        self.far.up()
        self.cloud.until("3")
        self.assert_crossed(out=[("now/a", "3", 1)])


class RemoteState(Case):
    def test_remote_state_topic_shows_link_state_and_is_not_forwarded(self):
        def wait_state(value):
            wait_for(lambda: self.retained(self.upstream).get("gw/up")
                     == value, f"the state {value}")

        self.begin()
        far = self.link(self.upstream)
        relay = self.bridge("gw/# in", upstream=far.uri(),
                            forward="remote_state_topic = gw/up")
        for change, value in ((far.up, "1"), (far.down, "0"), (far.up, "1")):
            change()
            wait_state(value)
        self.settle()
        self.assertEqual(self.site.take_news(), [])
        self.stop(relay)
        wait_state("0")


class Bytes(Case):
    TOPIC = "sensors/".ljust(38, "x")

    def measure(self, far):
        self.cloud.messages.clear()
        self.peer(self.local).burst(self.TOPIC,
                                    (f"{n:15}" for n in range(100)))
        self.cloud.until(f"{99:15}")
        return far.size / 100

    @LONG
    def test_raw_envelope_uses_at_most_5_percent_more_data_than_a_bridge(self):
        self.begin()
        sizes = {}
        for envelope in ("cloudevents", "raw"):
            far = self.tap(self.upstream)
            relay = self.bridge(
                "sensors/# out 1", upstream=far.uri(),
                postbag=f"source = /gateways/gw7\nenvelope = {envelope}")
            sizes[envelope] = self.measure(far)
            self.stop(relay)
        far = self.tap(self.upstream)
        self.local = self.start_broker(
            "bridge", "connection c", f"address 127.0.0.1:{far.port}",
            "notifications false", "topic sensors/# out 1")
        self.local.wait_err("Received CONNACK")
        sizes["bridge"] = self.measure(far)
        print(sizes)
        self.assertLessEqual(sizes["raw"], 1.05 * sizes["bridge"])


class Check(Case):
    def judge(self, *topics, code=0, **parts):
        result = self.run_cli("relay", "--check", "--config", self.configure(
            *topics, local="tcp://127.0.0.1:1", upstream="tcp://127.0.0.1:2",
            **parts))
        self.assertEqual(result.returncode, code, result.err)
        return result.err

    def test_qos_0_rule_causes_a_warning_unless_drop_qos0_is_set(self):
        for rule in ("a/# out 0", "a/# in", "a/#"):
            self.assertRegex(self.judge(rule), "rule a/# .*QoS 0.*drop_qos0")
        self.assertNotIn("the rule", self.judge("a", forward="drop_qos0 = 1"))

    def test_rule_that_matches_the_relays_own_messages_gets_a_warning(self):
        self.assertRegex(self.judge('"" out 1 ping t', '"" in 1 pong t'),
                         "pong in from t does not get.*ping out to t.*remote")
        self.assertRegex(self.judge('"" in 1 t a', '"" out 1 t b'),
                         "t out to b does not get.*t in from a.*local")
        self.assertRegex(
            self.judge("t out 1", forward="[forward b]\ntopic = t in 1\n"
                       "uri = tcp://127.0.0.1:3"), "forward b.*does not get")
        self.assertIn("own state",
                      self.judge("t out 1", forward="state_topic = t"))
        self.assertNotIn("the rule", self.judge('# both 1 "" gw/',
                                                "# in 1 a/ gw/a/"))

    def test_conflicting_or_wildcard_remote_state_topic_is_refused(self):
        # A connection has only one will. So remote_state_topic conflicts with
        # each other option that sets a will.
        key = "remote_state_topic = up\n"
        for parts in ({"postbag": "health_topic = h"},
                      {"mqtt": "will_topic = w"},
                      {"forward": "remote_state_topic = +"},
                      {"forward": f"{key}[forward b]\n{key}topic = b\n"
                       "uri = tcp://127.0.0.1:3"}):
            self.assertIn("remote_state_topic", self.judge(
                "a", code=USAGE, **{"forward": key, **parts}))


if __name__ == "__main__":
    need("mosquitto")
    unittest.main()
