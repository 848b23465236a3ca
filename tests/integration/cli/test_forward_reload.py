# SPDX-License-Identifier: MIT
# ctest: gate threads
"""A reload of the configuration restarts only the parts that changed.
Forwarding continues during the reload."""
import os
import signal
import unittest

from forwarding import LONG, Link, TwoWayCase, user
from harness import Relay, need, wait_for
from mqttwire import CONNACK, packet


class SlowLink(Link):
    """Holds the first CONNACK until `release` is called."""
    release = None

    def from_broker(self, link, first, body):
        if first >> 4 != CONNACK or self.release is not None:
            return False
        self.release = lambda: link.down.put(packet(CONNACK, 0, bytes(body)))
        return True


class Reload(TwoWayCase):
    def setUp(self):
        super().setUp()
        self.begin()

    def connects(self):
        """Returns two counts of the relay's connections: those that the
        section [forward local] made to the local broker, and those made to the
        upstream broker."""
        return (self.local.err().count("-local (p5"),
                self.upstream.err().count(" as gw "))

    def other(self, topic):
        return f"[forward b]\nuri = {self.local.uri()}\ntopic = {topic}"

    def test_removing_an_overlapping_rule_duplicates_no_queued_message(self):
        self.stop(
            self.bridge("up/# out", "up/a out", "down/# in", "down/a in"))
        for payload in ("1", "1", "2"):
            self.site.send("up/a", payload)
            self.cloud.send("down/a", payload)
        self.bridge("up/# out", "down/# in")
        self.assert_crossed(
            *([(topic, payload, 0) for payload in "112"]
              for topic in ("up/a", "down/a")))

    def test_moving_a_rule_to_another_section_counts_as_a_lost_session(self):
        far = self.waking(self.upstream)
        relay = self.bridge("a out", "b out", upstream=far)
        self.reload(relay, "a out", "b out", upstream=far,
                    forward=self.other("a"))
        self.wait_log(relay, "forward b: subscribed to a at")
        self.assertNotIn("another session", relay.log_text())
        self.reload(relay, "a out", upstream=far, forward=self.other("b"))
        self.wait_log(relay, "forward b: subscribed to b at")
        self.assertIn("b was taken by another session", relay.log_text())
        self.wait_for_status(forward_sessions_lost=1)

    def test_changing_one_forward_section_keeps_the_other_connections(self):
        far = self.waking(self.upstream)
        relay = self.bridge("t both", upstream=far)
        for topic in ("a", "b"):
            self.reload(relay, "t both", upstream=far,
                        forward=self.other(topic))
            self.wait_log(relay, f"subscribed to {topic} at")
        self.site.send("a", "old")
        self.cross(self.site, "b", self.cloud)
        self.reload(relay, "t both", upstream=far)
        self.local.wait_err("-b disconnected", 2)
        self.site.send("b", "removed")
        self.assert_crossed()
        self.assertEqual(self.connects(), (1, 1))

    @LONG
    def test_adding_an_inbound_rule_reconnects_only_the_upstream_link(self):
        relay = self.bridge("t both")
        self.reload(relay, "t both", forward=self.other("cmd in"))
        self.upstream.wait_err("gw 1 cmd", 2)
        self.cross(self.cloud, "cmd", self.site)
        self.assert_crossed()
        self.assertEqual(self.connects(), (1, 2))

    @LONG
    def test_reload_can_add_and_remove_the_only_inbound_rule(self):
        relay = self.forward(filter="t")
        self.wait_for_status(link="up")
        self.reload(relay, "t")
        self.wait_log(relay, "subscribed to", 3)
        self.assert_crossed()
        self.wait_idle()
        self.configure(filter="t")
        relay.process.send_signal(signal.SIGHUP)
        self.wait_log(relay, "subscribed to t at", 2)
        self.upstream.wait_err(" as gw ", 3)
        self.upstream.wait_err("Sending UNSUBACK to gw")
        self.cloud.send("mark/in", "removed")
        self.cross(self.site, "t", self.cloud)
        self.assertEqual(self.site.take_news(), [])
        self.assertNotRegex(self.upstream.err().split(" as gw ")[-1],
                            "Sending PUBLISH to gw ")

    def test_inbound_rule_added_during_connect_gets_a_persistent_session(self):
        far = SlowLink(self.upstream)
        self.addCleanup(far.close)
        parts = {"local": self.waking(self.local), "upstream": far.uri()}
        relay = self.forward(filter="t", **parts)
        wait_for(lambda: far.release, "the CONNACK is held")
        self.reload(relay, "t", **parts)
        self.wait_log(relay, "reconnect requested")
        far.call(far.release)
        self.wait_log(relay, "subscribed to mark/in at the remote broker")
        far.down()
        self.cloud.send("mark/in", "queued")
        far.up()
        self.site.until("queued")
        self.assertNotIn("reports no session", relay.log_text())

    def test_forwarding_continues_while_a_reload_waits_for_a_handler(self):
        begun, fifo = self.path("begun"), self.path("fifo")
        os.mkfifo(fifo)
        script = self.write("job", f"#!/bin/sh\ntouch {begun}\ncat {fifo}\n",
                            0o700)
        job = f"[consumer job]\nfilter = job\nexec = {script}"
        relay = self.bridge("t both", forward=job)
        self.upstream.wait_err(" 1 job")
        self.cloud.send("job", "x", user([("id", "1")]))
        wait_for(lambda: os.path.exists(begun), "the program runs")
        self.reload(relay, "t both", "alarm", postbag="bulk_rate = 500",
                    forward=f"{job}\n{self.other('late')}")
        self.wait_log(relay, "subscribed to late")
        self.wait_log(relay, "alarm, mark/out")
        # Wait a fixed time, because nothing observable shows that the engine
        # has begun to stop.
        self.site.pump(.5)
        self.cross(self.site, "alarm", self.cloud)
        self.cross(self.cloud, "t", self.site)
        self.assertEqual(relay.log_text().count("relaying"), 1)
        with open(fifo, "w", encoding="utf-8"):
            pass
        self.wait_log(relay, "relaying", 2)
        self.assert_crossed()
        self.assertEqual(self.connects(), (2, 2))

    @LONG
    def test_an_engine_restart_keeps_the_local_connection(self):
        relay = self.bridge("t both")
        numbers = [str(i) for i in range(300)]
        for number in numbers:
            if number in ("100", "200"):
                self.reload(relay, "t both", postbag=f"bulk_rate = {number}00")
            self.site.send("t", number)
            self.cloud.send("t", number)
            if number in ("199", "299"):
                self.wait_log(relay, "relaying", 1 + int(number[0]))
        self.settle()
        for peer in (self.site, self.cloud):
            self.assertEqual(
                list(dict.fromkeys(one[1] for one in peer.take_news())),
                numbers)
        self.assertEqual(self.connects()[0], 1)

    def test_messages_of_a_removed_section_are_sent_if_it_is_added_again(self):
        near = self.link(self.local)
        near.down()
        other = f"[forward b]\nuri = {near.uri()}\ntopic = cmd in"
        far = self.waking(self.upstream)
        relay = self.bridge(upstream=far, forward=other)
        self.cloud.send("cmd", "kept")
        wait_for(self.waiting, "the message is stored")
        self.wait_counters(forwards_blocked=1)
        self.reload(relay, upstream=far)
        self.wait_log(relay, "forward/b: the section was removed")
        self.wait_counters(forwards_blocked=0)
        self.assertIn("forward/b", self.ok("inbox", "ls", self.db))
        near.up()
        self.reload(relay, upstream=far, forward=other)
        self.site.until("kept")

    def test_restarted_engine_still_reports_a_local_broker_outage(self):
        near = self.link(self.local)
        near.down()
        relay = self.launch(local=near.uri())
        self.wait_counters(forwards_blocked=1)
        self.reload(relay, local=near.uri(), postbag="bulk_rate = 500")
        self.wait_log(relay, " at the remote broker")
        self.wait_log(relay, "relaying", 2)
        self.cloud.send("mark/in", "x")
        self.wait_counters(forwarded_in=1, forwards_blocked=1)
        near.up()
        self.wait_counters(forwards_blocked=0)

    @LONG
    def test_forwarding_resumes_after_a_reload_changes_storage_options(self):
        relay = self.bridge()
        for count, postbag in enumerate(
                ("sector_padding = 1", "single_process = 1", ""), 2):
            self.reload(relay, postbag=postbag)
            for side in ("local", "remote"):
                self.wait_log(relay, f" at the {side} broker", count)
            self.assert_crossed()
        self.assertNotIn("old configuration", relay.log_text())

    def test_reload_stops_only_the_relay_whose_database_was_deleted(self):
        for name in "ab":
            self.ok("init", self.path(f"app-{name}.db"))
        self.db, own = self.path("app-*.db"), self.db
        relay = self.relay(self.upstream.port, "gw-%n")
        self.db = own
        self.upstream.wait_err(" as gw-", 2)
        os.remove(self.path("app-a.db"))
        relay.process.send_signal(signal.SIGHUP)
        self.wait_log(relay, "a: stopped")
        self.ok("put", self.path("app-b.db"), "t", "-m", "of b")
        self.cloud.until("of b")
        self.assertEqual(self.upstream.err().count(" as gw-"), 2)
        self.assertFalse(os.path.exists(self.path("app-a.db")))

    @LONG
    def test_reload_retries_a_database_whose_relay_failed_to_start(self):
        for name in "ab":
            self.ok("init", self.path(f"app-{name}.db"))
        self.ok("dest", "add", self.path("app-b.db"), "cloud")
        self.db, own = self.path("app-*.db"), self.db
        relay = self.relay(self.upstream.port, "gw-%n",
                           more="[postbag]\ndest = cloud")
        self.db = own
        self.wait_log(relay, "b: relaying")
        self.ok("dest", "add", self.path("app-a.db"), "cloud")
        self.ok("put", self.path("app-a.db"), "t", "-m", "of a")
        relay.process.send_signal(signal.SIGHUP)
        self.cloud.until("of a")
        self.assertEqual(relay.log_text().count("b: relaying"), 1)

    def test_reload_of_an_invalid_configuration_changes_nothing(self):
        relay = self.bridge("t both")
        for count, (topic, parts) in enumerate((
                ("a/#/b", {}), ("u both", {"mqtt": "mqtt_version = 4"}),
                ("u", {"postbag": "no_such_key = 1"}),
                ("u", {"forward": "ca_file = /no/such/file"})), 1):
            self.reload(relay, topic, **parts)
            self.wait_log(relay, "with the old configuration", count)
        self.site.send("t", "x")
        self.site.send("u", "x")
        self.assert_crossed(out=[("t", "x", 0)])
        self.assertEqual(self.connects(), (1, 1))

    def test_adding_a_database_does_not_reconnect_the_other_databases(self):
        far = self.waking(self.upstream)

        def configure(topic):
            path = self.configure(f'{topic} both 1 %n/ gw/%n/',
                                  db=self.path("app-*.db"), upstream=far)
            with open(path, encoding="utf-8") as file:
                text = file.read().replace("= gw\n", "= gw-%n\n")
            return self.write("gw.ini", text, 0o600)

        def exchange(name):
            self.cross(self.site, f"{name}/t", self.cloud)
            self.assertEqual(self.cloud.messages[-1].topic, f"gw/{name}/t")
            self.cross(self.cloud, f"gw/{name}/t", self.site)

        self.ok("init", self.path("app-b.db"))
        relay = Relay(configure("t"), self.path("gw.log"))
        self.addCleanup(relay.close)
        self.relays.append(relay)
        self.wait_log(relay, "subscribed to", 2)
        self.ok("init", self.path("app-a.db"))
        relay.process.send_signal(signal.SIGHUP)
        self.wait_log(relay, "subscribed to", 4)
        exchange("a")
        exchange("b")
        self.assertEqual(self.local.err().count("-local (p5"), 2)
        self.assertEqual(self.upstream.err().count(" as gw-"), 2)


if __name__ == "__main__":
    need("mosquitto")
    unittest.main()
