# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests forwarding between two real brokers: incoming messages, the options of
a [forward] section, and the prevention of loops."""
import os
import signal
import subprocess
import unittest

from forwarding import (CONTENT_TYPE, CORRELATION, EXPIRY, IS_TEXT, LONG,
                        RESPONSE_TOPIC, TwoWayCase, user)
from harness import DEADLINE_S, USAGE, need, rig, wait_for

import pages

CONSUMER = os.path.join(pages.ROOT,
                        "boards/host/examples/backend/consumer_sqlite.py")
NUMBERS = [str(i) for i in range(30)]


def on(topic, payloads):
    return [(topic, payload, 0) for payload in payloads]


class WayIn(TwoWayCase):
    def test_incoming_messages_arrive_intact_even_if_two_share_an_id(self):
        self.begin()
        self.bridge('# in 1 site/ gw/')
        odd = [("id", "1"), ("tag", "a"), ("tag", "b"), ("", ""),
               ('q"\\:ü', "$(x)'\"\\"), ("postbag.retain", "1")]
        binary = bytes(range(256))
        for _ in range(2):
            self.cloud.send("gw/a", binary, user(odd) + b"\3\0\3x/y"
                            b"\x08\0\3r/1" b"\x09\0\2\0\xff" b"\2\0\0\0\x64")
        self.cloud.send("gw/b", "ü", b"\1\1", retain=1)
        self.cloud.send("gw/c", "")
        self.settle()
        *twins, b, c = self.site.messages[:4]
        for a in twins:
            self.assertEqual((a.topic, a.payload, a.retain, a.user),
                             ("site/a", binary, 0, odd))
            self.assertEqual([a.properties[code] for code in (
                CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION)],
                [b"x/y", b"r/1", b"\0\xff"])
            self.assertIn(a.properties[EXPIRY], range(1, 101))
        self.assertEqual(b[:4], ("site/b", "ü".encode(), 1, {IS_TEXT: 1}))
        self.assertEqual(c[:4], ("site/c", b"", 0, {}))
        self.wait_counters(forwarded_in=6, forwarded=2)

    def test_unstorable_message_counts_as_lost_and_later_messages_pass(self):
        # From 2.1 on, mosquitto's default limit is 2 MB.
        self.begin(upstream=["max_packet_size 4000000"])
        self.bridge("# in 1 a/ gw/", postbag="max_payload = 300000",
                    forward=f"[forward b]\nuri = {self.local.uri()}\n"
                    'topic = # in 1 "" gw/')
        self.cloud.send("gw/large", "x" * 3000000)
        # [forward b] cannot store this message, because its topic is empty
        # once the prefix gw/ is removed.
        self.cloud.send("gw/", "nameless")
        self.cloud.send("gw/t", "x" * 300000)
        self.settle()
        wait_for(lambda: not self.waiting(), "the inbox is empty")
        self.settle()
        self.assertCountEqual(
            [(topic, len(payload)) for topic, payload, _
             in self.site.take_news()],
            [("a/", 8), ("a/t", 300000), ("t", 300000)])
        self.wait_counters(forward_lost=2, forwards_blocked=0)

    def test_waiting_for_the_local_broker_uses_no_attempts(self):
        self.begin()
        near = self.link(self.local)
        self.bridge("cmd in", local=near.uri(),
                    upstream=self.waking(self.upstream),
                    postbag="max_attempts = 1\nretry_base_ms = 10")
        near.down()
        self.cloud.burst("cmd", NUMBERS)
        wait_for(lambda: self.waiting() == len(NUMBERS), "all are stored")
        tries = len(near.accepts)
        wait_for(lambda: len(near.accepts) >= tries + 2, "more connects")
        self.wait_counters(forwards_blocked=1)
        self.assertEqual(self.sql("SELECT max(attempts) FROM inbox"), [(0,)])
        near.up()
        self.assert_crossed(back=on("cmd", NUMBERS))

    @LONG
    def test_a_message_that_expires_while_it_waits_is_dead(self):
        self.begin()
        near = self.link(self.local)
        self.bridge("cmd in", local=near.uri())
        near.down()
        self.cloud.send("cmd", "late", b"\2\0\0\0\2")
        self.cloud.send("cmd", "lasting")
        wait_for(lambda: self.waiting() == 2, "both are stored")
        self.site.pump(2.1)
        near.up()
        self.assert_crossed(back=on("cmd", ["lasting"]))
        self.assertEqual(self.waiting("dead"), 1)

    def test_a_lifetime_ends_if_the_clock_is_earlier_after_a_reboot(self):
        self.begin()
        near = self.link(self.local)
        self.bridge("cmd in", local=near.uri())
        near.down()
        self.cloud.send("cmd", "late", b"\2\0\1\0\0")  # for 18 hours
        self.cloud.send("cmd", "lasting")
        wait_for(lambda: self.waiting() == 2, "both are stored")
        self.sql("UPDATE inbox SET boot = zeroblob(16),"
                 " received_ms = received_ms + 3600000")
        near.up()
        self.assert_crossed(back=on("cmd", ["lasting"]))
        self.assertEqual(self.waiting("dead"), 1)

    def test_incoming_message_waits_until_the_local_acl_allows_its_topic(self):
        self.write("acl", "topic readwrite mark/#\ntopic read cmd\n")
        self.begin(local=[f"acl_file {self.path('acl')}"])
        relay = self.bridge("cmd in",
                            postbag="retry_base_ms = 10\nretry_cap_ms = 50")
        self.cloud.send("cmd", "open")
        self.wait_log(relay, "the messages of its topic wait")
        self.assert_crossed()
        self.wait_counters(forwards_blocked=1)
        self.assertIn(" on cmd: not authorized", relay.log_text())
        self.assert_check(1, "the local broker refuses cmd: not authorized")
        self.assertIn("not authorized", self.ok("inbox", "ls", self.db))
        self.sql("UPDATE inbox SET mono_ms = mono_ms - 20000")
        status = self.ok("status", self.db, "--run-dir", self.run_dir)
        self.assertIn("refuses cmd: not authorized", status)
        self.assertIn("waits to be forwarded", status)
        self.ok("verify", self.db)
        self.write("acl", "topic readwrite #\n")
        self.local.signal(signal.SIGHUP)
        self.site.until("open")
        self.assert_crossed(back=on("cmd", ["open"]))
        self.wait_counters(forwards_blocked=0)

    @LONG
    def test_a_refused_message_is_dead_and_can_be_requeued(self):
        self.write("acl", "topic readwrite mark/#\ntopic read cmd\n")
        self.begin(local=[f"acl_file {self.path('acl')}"])
        relay = self.bridge("cmd in", postbag="max_attempts = 1")
        self.cloud.send("cmd", "open")
        self.assert_crossed()
        self.wait_log(relay, "is dead: the local broker refused it")
        self.assertIn("forward/local", self.ok("inbox", "ls", self.db))
        self.assert_check(1, "dead")
        self.write("acl", "topic readwrite #\n")
        self.local.signal(signal.SIGHUP)
        self.local.wait_err("Reloading config")
        self.ok("inbox", "requeue", self.db, "--all")
        self.site.until("open")
        self.assert_crossed(back=on("cmd", ["open"]))
        self.assertEqual(self.waiting("dead"), 0)

    @LONG
    def test_reload_probes_a_forbidden_topic_at_once(self):
        self.write("acl", "topic readwrite mark/#\ntopic read cmd\n")
        self.begin(local=[f"acl_file {self.path('acl')}"])
        relay = self.bridge("cmd in", postbag="retry_base_ms = 5m")
        self.cloud.send("cmd", "open")
        self.wait_counters(forwards_blocked=1)
        self.write("acl", "topic readwrite #\n")
        self.local.signal(signal.SIGHUP)
        self.local.wait_err("Reloading config")
        relay.signal(signal.SIGHUP)
        wait_for(lambda: self.waiting() == 0, "the probe passes", 20)
        self.assert_crossed(back=on("cmd", ["open"]))

    @LONG
    def test_check_names_the_topic_on_which_the_local_broker_hangs_up(self):
        self.begin(local=["max_packet_size 1000"])
        relay = self.bridge("cmd/# in", forward="mqtt_version = 4")
        self.cloud.send("cmd/a", "x" * 2000)
        self.cloud.send("cmd/b", "other")
        self.site.until("other")
        self.wait_log(relay, " on cmd/a: it closes the connection")
        self.wait_counters(forwards_blocked=1)
        self.assert_check(1, "refuses cmd/a: it closes the connection")
        self.assertEqual(self.waiting("dead"), 0)

    @LONG
    def test_message_that_causes_local_disconnects_blocks_no_others(self):
        self.begin(local=["max_packet_size 1000"])
        self.bridge("cmd in", forward="mqtt_version = 4",
                    postbag="max_attempts = 2\nretry_base_ms = 10")
        self.cloud.burst("cmd", ["before", "x" * 2000, "after"])
        self.settle()
        self.assertEqual(list(dict.fromkeys(self.site.take_news())),
                         on("cmd", ["before", "after"]))
        self.assertEqual(self.sql("SELECT length(payload) FROM inbox"
                                  " WHERE state = 'dead'"), [(2000,)])

    def test_incoming_messages_are_forwarded_while_the_outbox_is_full(self):
        self.begin()
        self.ok("pause", self.db)
        relay = self.bridge("t both", postbag="max_rows = 8",
                            upstream=self.waking(self.upstream))
        self.site.burst("t", NUMBERS)
        self.wait_log(relay, "leaving messages at the local broker")
        self.cloud.burst("t", NUMBERS)
        self.assertEqual(self.site.until(NUMBERS[-1]), NUMBERS)
        self.assert_check(2, "waiting for room")
        self.ok("resume", self.db)
        self.assert_crossed(on("t", NUMBERS), on("t", NUMBERS))
        self.wait_counters(forwards_blocked=0, forward_lost=0)

    def fill_the_inbox(self, **parts):
        """Fills the inbox with messages for [forward b], whose local broker is
        down. Asserts that outgoing messages still pass, and that all incoming
        ones arrive once that broker is back."""
        near = self.link(self.local)
        near.down()
        relay = self.bridge(
            "up out", **{"postbag": "inbox_max_rows = 8", **parts},
            forward=f"[forward b]\nuri = {near.uri()}\ntopic = cmd in")
        self.cloud.burst("cmd", NUMBERS)
        self.wait_log(relay, "leaving messages at the remote broker")
        self.site.burst("up", NUMBERS)
        self.assertEqual(self.cloud.until(NUMBERS[-1]), NUMBERS)
        # The last eighth of the inbox is reserved for commands.
        self.assertEqual(self.waiting(), 7)
        self.assert_check(1, "waiting for room")
        near.up()
        self.site.until(NUMBERS[-1])
        self.assert_crossed(on("up", NUMBERS), on("cmd", NUMBERS))
        self.wait_counters(forwards_blocked=0, forward_lost=0)

    def test_outgoing_messages_are_forwarded_while_the_inbox_is_full(self):
        self.begin()
        self.fill_the_inbox(local=self.waking(self.local))

    @LONG
    def test_full_inbox_loses_no_message_over_tls(self):
        self.begin()
        uri, keys = self.with_tls("upstream")
        self.cloud = self.peer(self.upstream)
        self.fill_the_inbox(upstream=uri, mqtt=keys)

    @LONG
    def test_full_outbox_loses_no_message_over_tls(self):
        """The configuration has no `in` rule. In that case, the relay stops
        the flow of messages by disconnecting from the local broker while the
        outbox is full."""
        self.begin()
        uri, keys = self.with_tls("local")
        self.site = self.peer(self.local)
        self.ok("pause", self.db)
        relay = self.forward(local=uri, forward=keys, postbag="max_rows = 8")
        self.site.burst("t", NUMBERS)
        self.wait_log(relay, "leaving messages at the local broker")
        self.ok("resume", self.db)
        self.assertEqual(list(dict.fromkeys(self.cloud.until(NUMBERS[-1]))),
                         NUMBERS)
        self.wait_counters(forwards_blocked=0, forward_lost=0)

    @LONG
    def test_full_inbox_loses_no_message_with_mqtt_3_1_1(self):
        self.begin()
        self.fill_the_inbox(mqtt="mqtt_version = 4")

    def with_tls(self, side):
        port = rig.free_port()
        setattr(self, side, self.start_broker(
            side + "-tls", f"listener {port} 127.0.0.1", "psk_hint test",
            "psk_file " + self.write("keys", "gw:abcdef\n")))
        return (f"ssl://127.0.0.1:{port}", "psk_identity = gw\npsk_file = "
                + self.write("psk", "abcdef\n", 0o600))

    def exchange(self, out, back):
        self.site.burst(out, NUMBERS)
        self.cloud.burst(back, NUMBERS)
        self.assert_crossed(on(out, NUMBERS), on(back, NUMBERS))

    def test_forwarding_works_with_tls_to_both_brokers(self):
        local, forward = self.with_tls("local")
        upstream, mqtt = self.with_tls("upstream")
        self.site, self.cloud = self.peer(self.local), self.peer(self.upstream)
        self.bridge("# both", local=local, forward=forward, upstream=upstream,
                    mqtt=mqtt)
        self.exchange("t", "t")

    @LONG
    def test_forwarding_works_with_mqtt_3_1_1_to_either_broker(self):
        self.begin()
        for side in ("mqtt", "forward"):
            with self.subTest(side):
                relay = self.bridge(
                    "a/# out", "a/up out", "a/+/set in",
                    **{"mqtt": "", "forward": "exclude = a/+/set",
                       side: "mqtt_version = 4\n"
                       + "exclude = a/+/set" * (side == "forward")})
                self.exchange("a/up", "a/lamp/set")
                self.stop(relay)

    @LONG
    def test_forwarding_and_a_consumer_can_share_a_single_connection(self):
        self.begin()
        self.bridge("t both", postbag="single_connection = 1\n"
                    "reply_topics = res", forward="[consumer job]\n"
                    "filter = job\nexec = printf done")
        self.upstream.wait_err("gw 1 job")
        self.cloud.send("job", "x", user([("id", "1")]) + b"\x08\0\3res")
        self.cloud.until("done")
        self.cloud.take_news()
        self.exchange("t", "t")
        self.assertEqual(self.upstream.err().count(" as gw"), 1)

    def test_remote_session_survives_doctor_and_a_relay_with_once_flag(self):
        self.begin()
        self.stop(self.bridge("cmd in"))
        self.cloud.send("cmd", "1")
        self.run_cli("doctor", self.db, "--config", self.path("gw.ini"))
        self.upstream.wait_err(" as gw ", 2)
        self.cloud.send("cmd", "2")
        self.put("t", "x")
        self.assertEqual(self.once(self.path("gw.ini")).returncode, 0)
        self.cloud.send("cmd", "3")
        self.bridge("cmd in")
        self.assert_crossed(on("t", "x"), on("cmd", "123"))
        self.wait_counters(forward_sessions_lost=0)

    def assert_way_out_works(self, setting, words):
        """Asserts that the relay logs `words` and still delivers outgoing
        messages when its remote subscription fails. The remote broker is a
        mock, because mosquitto grants every filter."""
        self.begin()
        mock = rig.FakeBroker(self.folder, setting)
        self.addCleanup(mock.clean_up)
        relay = self.launch("t both", upstream=mock.uri())
        self.wait_log(relay, "at the local broker")
        self.wait_log(relay, words)
        self.site.send("t", "x")
        self.wait_for_status(delivered=1)
        self.wait_counters(forwards_blocked=1)

    @LONG
    def test_refused_remote_filter_does_not_stop_outgoing_messages(self):
        self.assert_way_out_works("subrefuse=135", "refused the filter t")

    @LONG
    def test_outgoing_messages_pass_if_the_broker_hangs_up_on_subscribe(self):
        self.assert_way_out_works("subcut=t", "going on without subscribing")


class Keys(TwoWayCase):
    def test_forward_section_obeys_its_retain_and_exclude_options(self):
        self.begin(upstream=["retain_available false"])
        self.site.send("s/old", "1", retain=1)
        self.bridge('s/# both 1 "" gw/', "s/+/set in 1 \"\" gw/",
                    forward="retain = no\nexclude = s/debug/#, +/raw")
        for topic in ("s/debug", "s/debug/a", "s/raw", "s/raw/a"):
            self.site.send(topic, "2", retain=1)
            self.cloud.send("gw/" + topic, "3")
        self.assert_crossed([("gw/s/old", "1", 0), ("gw/s/raw/a", "2", 0)],
                            [("s/raw/a", "3", 0)])
        self.wait_counters(unsolicited=0)

    def test_excluded_topic_comes_in_only_if_a_rule_names_it_exactly(self):
        self.begin()
        self.bridge("s/# out", "s/set in", "# in 1 far/ gw/",
                    forward="exclude = s/set , gw/secret")
        self.site.send("s/set", "stays")
        self.cloud.send("s/set", "comes")
        self.cloud.send("gw/secret", "stays")
        self.cloud.send("gw/open", "comes")
        self.assert_crossed(
            back=[("s/set", "comes", 0), ("far/open", "comes", 0)])

    def test_topic_rule_may_omit_the_qos_before_its_prefixes(self):
        self.begin()
        self.bridge('a "" gw/ ; no direction', "b l/ r/", "c in x- y-")
        self.site.send("a", "1")
        self.site.send("l/b", "2")
        self.cloud.send("y-c", "3")
        self.assert_crossed([("gw/a", "1", 0), ("r/b", "2", 0)],
                            [("x-c", "3", 0)])

    def test_leading_wildcard_skips_topics_that_start_with_a_dollar(self):
        self.begin()
        self.bridge('+/t out 1 "" wide/', '$x/t out 1 "" own/',
                    forward="exclude = +/t")
        self.site.send("$x/t", "x")
        self.assert_crossed(on("own/$x/t", "x"))

    def test_coalesce_option_forwards_only_the_last_message_per_topic(self):
        self.begin()
        self.ok("pause", self.db)
        self.bridge("s/# out", forward="coalesce = yes")
        self.site.burst("s/a", NUMBERS)
        self.site.burst("s/b", NUMBERS)
        wait_for(lambda: self.stored() == 60, "all are stored")
        self.ok("resume", self.db)
        self.assert_crossed([("s/a", "29", 0), ("s/b", "29", 0)])

    def test_state_topic_shows_whether_the_upstream_link_is_up(self):
        def wait_state(value):
            wait_for(lambda: self.retained(self.local).get("link") == value,
                     f"the state {value}")

        self.begin()
        far = self.link(self.upstream)
        far.down()
        parts = {"local": self.waking(self.local), "upstream": far.uri(),
                 "forward": "state_topic = link"}
        relay = self.launch("link out", **parts)
        for change, value in ((far.down, "0"), (far.up, "1"), (far.down, "0"),
                              (far.up, "1")):
            change()
            wait_state(value)
        self.stop(relay)
        wait_state("0")
        relay = self.bridge("link out", **parts)
        wait_state("1")
        self.settle()
        self.assertEqual(self.cloud.take_news(), [])
        relay.kill()
        wait_state("0")


class Sessions(TwoWayCase):
    def test_relay_asks_the_local_broker_for_a_session_without_expiry(self):
        self.begin()
        near, far = self.link(self.local), self.link(self.upstream)
        self.bridge("t both", local=near.uri(), upstream=far.uri())
        self.assertEqual([link.connects[0][0x11] for link in (near, far)],
                         [0xFFFFFFFF, 604800])

    def test_relay_removes_old_subscriptions_that_a_broker_has_restored(self):
        self.begin(self.persistence("local"), self.persistence("upstream"))
        near, far = self.link(self.local), self.link(self.upstream)
        parts = {"local": near.uri(), "upstream": far.uri()}
        relay = self.bridge("old/# both", **parts)
        for broker in (self.local, self.upstream):
            broker.signal(signal.SIGUSR1)
            broker.wait_err("Saving in-memory database")
        self.reload(relay, "new/# both", **parts)
        for side in ("local", "remote"):
            self.wait_log(relay, f" at the {side} broker", 2)
        self.settle()
        self.wait_idle()
        for link, broker in ((near, self.local), (far, self.upstream)):
            link.down()
            broker.kill()
            broker.restart()
        self.site, self.cloud = self.peer(self.local), self.peer(self.upstream)
        self.site.send("old/l", "queued")
        self.cloud.send("old/r", "queued")
        self.site.send("new/l", "1", retain=1)
        self.cloud.send("new/r", "1", retain=1)
        near.up()
        far.up()
        self.cloud.until("1")
        self.site.until("1")
        self.assert_crossed([("new/l", "1", 1)], [("new/r", "1", 1)])
        sent = [broker.err().count("'old/")
                for broker in (self.local, self.upstream)]
        self.site.send("old/l", "live")
        self.cloud.send("old/r", "live")
        self.assert_crossed()
        self.assertEqual([broker.err().count("'old/") - 1
                          for broker in (self.local, self.upstream)], sent)


class Loops(TwoWayCase):
    def test_one_forward_section_does_not_echo_the_messages_of_another(self):
        self.begin()
        relay = self.bridge(
            "t/# in", forward=f"[forward b]\nuri = {self.local.uri()}\n"
            "topic = t/# out\ntopic = mark/b out")
        self.wait_log(relay, "mark/b at the local broker")
        self.cloud.send("t/a", "in", retain=1)
        self.site.until("in")
        mark = user(self.site.messages[0].user)
        self.site.send("t/a", "a reply with the same properties", mark)
        self.cross(self.site, "mark/b", self.cloud)
        self.assert_crossed(on("t/a", ["a reply with the same properties"]),
                            [("t/a", "in", 1)])

    def test_message_is_not_sent_back_through_a_shared_subscription(self):
        """A shared subscription cannot have the No Local option, so the broker
        sends the relay's own messages back to it."""
        self.begin()
        self.bridge("$share/g/t out", "t in")
        self.cloud.send("t", "in")
        self.site.send("t", "out")
        self.assert_crossed(on("t", ["out"]), on("t", ["in"]))

    def test_subscription_left_by_release_0_2_0_causes_no_echo(self):
        """Release 0.2.0 subscribed without the No Local option. A broker may
        keep that old subscription unchanged when the new relay subscribes. It
        would then send the relay's own messages back."""
        self.begin()
        subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.local.port),
             "-V", "5", "-c", "-i", "old", "-q", "1", "-t", "t", "-E"],
            check=True, timeout=DEADLINE_S)
        self.sql("INSERT INTO outbox_meta VALUES ('forward/old', 't')")
        for _ in range(2):
            relay = self.bridge("t both", forward="client_id = old")
            self.cloud.send("t", "in")
            self.site.send("t", "out")
            self.assert_crossed(on("t", ["out"]), on("t", ["in"]))
            self.stop(relay)

    def test_the_health_topic_is_not_forwarded_to_the_local_broker(self):
        self.begin()
        self.bridge("gw/# in", postbag="health_topic = gw/health")
        self.cloud.send("gw/health", "as a will is", retain=1)
        self.cloud.send("gw/t", "x")
        self.settle()
        self.assertEqual(self.site.take_news(), on("gw/t", "x"))

    def test_burst_of_equal_messages_is_not_reported_as_a_loop(self):
        self.begin()
        self.bridge("t both")
        self.site.burst("t", ["on"] * 500)
        self.cloud.burst("t", ["on"] * 500)
        self.assert_crossed(on("t", ["on"] * 500), on("t", ["on"] * 500))
        self.wait_counters(forwarded=502, forward_repeats=0)
        self.assert_check(0)

    @LONG
    def test_postbag_check_warns_of_a_loop_through_a_bridge(self):
        self.upstream = self.start_broker("upstream")
        self.local = self.start_broker(
            "local", "connection in", 'topic site/# in 1 "" gw/7/',
            f"address 127.0.0.1:{self.upstream.port}", "notifications false")
        self.local.wait_err("Received SUBACK")
        self.site = self.peer(self.local)
        relay = self.forward(filter="site/#", forward="prefix = gw/7/")
        # The relay detects a loop by how fast a message repeats. Twenty
        # messages in the loop repeat fast enough even on a slow machine.
        self.site.burst("site/lamp", ["on"] * 20)
        self.wait_log(relay, "is there a loop")
        self.assert_check(1, "loop")

    @LONG
    def test_receipts_are_not_forwarded_to_the_local_broker(self):
        self.begin()
        self.bridge("# both", postbag="receipt_topic = r\nreceipt_s = 1\n"
                    "source = /gw\nhealth_topic = health")
        consumer = rig.Process(self.folder, "consumer", [
            "/usr/bin/python3", "-B", CONSUMER, "127.0.0.1",
            str(self.upstream.port), "backend", "#", self.path("backend.db")])
        self.addCleanup(consumer.clean_up)
        self.upstream.wait_err("Sending SUBACK to backend\n")
        self.site.burst("t", NUMBERS)
        wait_for(lambda: "'r/answer'" in self.upstream.err(), "an answer")
        self.wait_for_status(unconfirmed=0, delivered=30)
        self.settle()
        self.assertEqual(self.site.take_news(), [])
        self.assertEqual([one for one in self.cloud.take_news()
                          if one[0] == "t"], on("t", NUMBERS))


class Mistakes(TwoWayCase):
    def judge(self, *topics, **parts):
        return self.run_cli("relay", "--check", "--config", self.configure(
            *topics, local="tcp://127.0.0.1:1", upstream="tcp://127.0.0.1:2",
            **parts))

    def assert_refused(self, words, *topics, **parts):
        with self.subTest(topics=topics, **parts):
            result = self.judge(*topics, **parts)
            self.assertEqual(result.returncode, USAGE, result.err)
            self.assertRegex(result.err, r"gw\.ini:\d+: .*" + words)

    def test_invalid_topic_lines_are_refused(self):
        for line, words in (
                ("a/#/b", "invalid pattern"), ("a+ in", "invalid pattern"),
                ("a inn", "must be PATTERN"), ("a inn 1", "must be PATTERN"),
                ("a out 3", "QoS"), ("a out -1", "QoS"),
                ("a out 1 b/ c/ d/", "must be PATTERN"),
                ('"" out 1 a ""', "needs both prefixes"),
                ("a out 1 +/ b/", "in a prefix"),
                ("# out 1 a b/", "before a wildcard"),
                ("a out 1 '' b/", "quote"),
                ("a out 1 \u201c\u201d b/", "quote"),
                ('a out 1 " b/', "quote"), ("a 1 in", "direction after"),
                ("a out b/", "must be PATTERN"), ("a 1 b c d", "must be"),
                ("+a", "invalid pattern"), ("a\x01", "control characters"),
                ("a" * 4096, "4095 bytes")):
            self.assert_refused(words, "fine", line)

    def test_invalid_options_in_a_forward_section_are_refused(self):
        self.assert_refused("exclude", "a", forward="exclude = a, b/#/c")
        self.assert_refused("exclude", "a", forward="exclude = a,,b")
        self.assert_refused("state_topic", "a", forward="state_topic = a/+")
        self.assert_refused("state_topic", "a", forward="state_topic = a\x01")
        self.assert_refused("prefix belongs", "a", forward="prefix = b/")
        self.assert_refused("retain", "a", forward="retain = no\nretain = no")
        self.assert_refused(
            "single connection", "# in", postbag="single_connection = 1",
            forward="[consumer job]\nfilter = job\nexec = true")

    def test_overlapping_in_and_out_rules_are_refused_with_mqtt_3_1_1(self):
        old = "mqtt_version = 4"
        self.assert_refused("a loop.*remote broker", "a both", mqtt=old)
        self.assert_refused("a loop.*local broker", "a both", forward=old)
        self.assert_refused("a loop.*remote broker", 'a/# out 1 "" gw/',
                            '+/set in 1 b/ gw/a/', mqtt=old)
        self.assert_refused(
            "a loop.*local broker", "a/# out", forward="[forward b]\n"
            f"uri = tcp://localhost:1\ntopic = +/set in\n{old}")
        self.assertEqual(self.judge('a/# out 1 "" up/', 'a/# in 1 "" down/',
                                    mqtt=old).returncode, 0)
        self.assert_refused("a loop.*remote broker", '# out 1 "" gw/',
                            "+/set in", mqtt=old, forward="exclude = a")
        self.assert_refused("a loop.*local broker", "a out", "a/# in",
                            forward=old)
        for topics, more in ((("# out", "$x/a in"), ""),
                             (("$x/a out", "+/a in"), ""),
                             (("a out",), "\n[forward b]\ntopic = a in\n"
                              "uri = tcp://127.0.0.1:3")):
            result = self.judge(*topics, forward=old + more)
            self.assertEqual(result.returncode, 0, result.err)

    def test_inbound_rule_without_a_client_id_is_refused(self):
        self.refused(USAGE, "the way in needs client_id", "relay", "--check",
                     "--config", self.write("gw.ini", (
                         f"[postbag]\ndb = {self.db}\n[mqtt]\n"
                         "uri = tcp://127.0.0.1:1\n[forward f]\n"
                         "uri = tcp://127.0.0.1:2\ntopic = a in\n")))

    def test_rule_that_overlaps_a_consumer_is_refused_on_one_connection(self):
        job = "[consumer job]\nfilter = job\nexec = true"
        self.assert_refused("single connection", "# in", forward=job,
                            postbag="profile = thingsboard")
        self.assertEqual(self.judge("job in", forward=job,
                                    postbag="profile = any").returncode, 0)


if __name__ == "__main__":
    need("mosquitto_pub", "mosquitto_sub")
    unittest.main()
