# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests forwarding when a broker refuses requests or imposes limits, and when
writes to the database fail."""
import sqlite3
import unittest

from forwarding import LONG, Link, TwoWayCase
from harness import Relay, need, wait_for

from mqttwire import CONNACK, CONNECT, PUBLISH, SUBACK, content, packet

NUMBERS = [str(i) for i in range(30)]
UNSPECIFIED, IMPLEMENTATION, NOT_AUTHORIZED, QUOTA = 0x80, 0x83, 0x87, 0x97
CLEAN_START = 2


def on(topic, payloads):
    return [(topic, payload, 0) for payload in payloads]


class Stingy(Link):
    """A proxy that makes the broker seem to refuse or limit things, because
    mosquitto itself grants everything."""
    # If set, this replaces the reason codes of each SUBACK.
    grant = None
    # If set, this replaces the properties of each CONNACK.
    connack = None
    # If true, the next CONNECT gets Clean Start, so the broker drops the
    # session.
    forgets = False
    # The proxy holds back the relay's first messages until it has received
    # this many. They are then all in flight together.
    answers_after = 0

    def __init__(self, broker):
        self.published = []
        self.unanswered = []
        super().__init__(broker)

    def from_client(self, link, first, body):
        if first >> 4 == CONNECT and self.forgets:
            self.forgets = False
            link.up.put(packet(CONNECT, 0, bytes(
                [*body[:7], body[7] | CLEAN_START, *body[8:]])))
            return True
        if first >> 4 == PUBLISH:
            self.published.append(content(body)[2].decode())
            if len(self.published) < self.answers_after:
                self.unanswered.append((link, first, body))
                return True
            while self.unanswered:
                super().from_client(*self.unanswered.pop(0))
        return super().from_client(link, first, body)

    def from_broker(self, link, first, body):
        if first >> 4 == SUBACK and self.grant is not None:
            body = body[:3] + bytes([self.grant] * len(body[3:]))
        elif first >> 4 == CONNACK and self.connack is not None:
            body = body[:2] + bytes([len(self.connack)]) + self.connack
        link.down.put(packet(first >> 4, first & 15, bytes(body)))
        return True


class Case(TwoWayCase):
    def stingy(self, broker):
        link = Stingy(broker)
        self.addCleanup(link.close)
        return link

    def dead(self):
        return self.sql("SELECT CAST(payload AS TEXT), attempts, error"
                        " FROM inbox WHERE state = 'dead' ORDER BY arrival")


class Grants(Case):
    def test_inbound_forwarding_works_if_a_local_subscription_is_refused(self):
        self.begin()
        near = self.stingy(self.local)
        near.grant = NOT_AUTHORIZED
        relay = self.launch("t both", local=near.uri())
        self.wait_log(relay, "the local broker refused the filter t")
        self.wait_log(relay, " at the remote broker")
        self.cross(self.cloud, "t", self.site)
        self.wait_counters(forwards_blocked=1)
        near.grant = None
        near.cut()
        self.wait_log(relay, " at the local broker")
        self.wait_counters(forwards_blocked=0)

    @LONG
    def test_relay_warns_once_if_a_broker_lowers_qos_or_session_expiry(self):
        self.begin()
        near, far = self.stingy(self.local), self.stingy(self.upstream)
        for link in (near, far):
            link.grant, link.connack = 0, b"\x11\0\0\0\x3c"
        relay = self.bridge("t both", local=near.uri(), upstream=far.uri())
        near.cut()
        far.cut()
        self.settle()
        for side in ("local", "remote"):
            for words in ("grants only QoS 0 for t,",
                          "keeps the session for only 60 s"):
                self.assertEqual(
                    relay.log_text().count(f"the {side} broker {words}"), 1,
                    relay.log_text())

    @LONG
    def test_forwarding_continues_if_the_broker_refuses_the_state_topic(self):
        self.begin()
        near = self.link(self.local)
        near.refusals = {"0": NOT_AUTHORIZED, "1": NOT_AUTHORIZED}
        relay = self.bridge(local=near.uri(), forward="state_topic = link")
        self.wait_log(relay, "the local broker refused state_topic")
        self.assert_crossed()

    @LONG
    def test_a_local_broker_that_does_not_answer_is_tried_again(self):
        self.begin()
        self.local.pause()
        relay = self.launch()
        self.wait_log(relay, "forward local: ")
        self.wait_counters(forwards_blocked=1)
        self.local.resume()
        self.wait_log(relay, " at the local broker")
        self.assert_crossed()


class WayIn(Case):
    def test_message_that_exceeds_the_local_brokers_limits_dies_at_once(self):
        self.begin(local=["max_packet_size 1000", "retain_available false"])
        relay = self.bridge("cmd in")
        self.cloud.burst("cmd", ["before", "x" * 2000])
        self.cloud.send("cmd", "retained", retain=1)
        self.cloud.send("cmd", "after")
        self.assert_crossed(back=on("cmd", ["before", "after"]))
        wait_for(lambda: not self.waiting(), "the inbox is empty")
        self.assertEqual([row[:2] for row in self.dead()],
                         [("x" * 2000, 1), ("retained", 1)])
        self.assertEqual(relay.log_text().count("too large, or retained"), 1)
        self.assertEqual(self.local.err().count(" as postbag-"), 1)

    def assert_attempts(self, expected, **broker):
        """Forwards the messages "a" to "e" to a local broker that accepts only
        "e". Asserts that "a" to "d" become dead after the `expected` numbers
        of attempts."""
        self.begin()
        near = self.stingy(self.local)
        vars(near).update(broker)
        near.refusals = {"a": UNSPECIFIED, "b": IMPLEMENTATION, "c": QUOTA,
                         "d": NOT_AUTHORIZED}
        self.bridge("cmd in", local=near.uri(),
                    postbag="max_attempts = 3\nretry_base_ms = 10")
        self.cloud.burst("cmd", "abcde")
        wait_for(lambda: self.waiting("dead") == 4, "a to d are dead")
        self.assert_crossed(back=on("cmd", "e"))
        self.assertEqual([row[:2] for row in self.dead()],
                         list(zip("abcd", expected)))
        self.assertEqual([near.published.count(one) for one in "abcd"],
                         expected)

    def test_a_temporary_refusal_is_retried_up_to_max_attempts(self):
        """All five messages are in flight together, so the broker accepts "e"
        at once. The relay thus learns that the topic is allowed, and blames
        "not authorized" on the message "d" itself. So "d" becomes dead at its
        second refusal, while "a" to "c" get three attempts."""
        self.assert_attempts([3, 3, 3, 2], answers_after=5)

    def test_probe_of_a_refused_topic_counts_towards_max_attempts(self):
        """With a Receive Maximum of 1, "e" waits behind "d". The broker has
        accepted no message yet, so the whole topic may be forbidden. The relay
        therefore retries "d" as a probe, until "d" has used all three
        attempts."""
        self.assert_attempts([3, 3, 3, 3], connack=b"\x21\0\1")

    def refuse_the_first(self):
        self.begin()
        near = self.stingy(self.local)
        near.refusals = {"first": QUOTA}
        self.bridge("cmd in", local=near.uri(), postbag="max_attempts = 100000"
                    "\nretry_base_ms = 50\nretry_cap_ms = 50")
        self.cloud.send("cmd", "first")
        wait_for(lambda: near.published.count("first") > 1, "a retry")
        self.cloud.burst("cmd", NUMBERS)
        wait_for(lambda: self.waiting() == 1 + len(NUMBERS), "all are stored")
        tries = len(near.published)
        wait_for(lambda: len(near.published) > tries + 1, "more retries")
        return near

    def test_later_messages_wait_while_a_refused_message_is_retried(self):
        self.refuse_the_first().refusals = {}
        self.assert_crossed(back=on("cmd", ["first", *NUMBERS]))

    @LONG
    def test_discarding_a_refused_message_releases_later_ones(self):
        self.refuse_the_first()
        self.ok("inbox", "discard", self.db, "--arrival", "1", "--yes")
        self.assert_crossed(back=on("cmd", NUMBERS))

    @LONG
    def test_a_backlog_keeps_its_order_at_any_receive_maximum(self):
        self.begin()
        near = self.stingy(self.local)
        numbers = [str(i) for i in range(200)]
        self.bridge("cmd in", local=near.uri(), forward="state_topic = link")
        for most in (1, 65535):
            near.connack = b"\x21" + most.to_bytes(2, "big")
            self.wait_idle()
            near.down()
            self.wait_counters(forwards_blocked=1)
            self.cloud.burst("cmd", numbers)
            wait_for(lambda: self.waiting() == len(numbers), "all are stored")
            near.up()
            self.settle()
            self.assertEqual([one for one in self.site.take_news()
                              if one[0] != "link"], on("cmd", numbers))

    def test_message_for_two_sections_is_stored_for_both_or_for_neither(self):
        self.begin()
        near = self.link(self.local)
        relay = self.bridge(
            "cmd in 1 a/ gw/", local=near.uri(), postbag="inbox_max_rows = 9",
            forward=f"[forward b]\nuri = {near.uri()}\n"
            "topic = cmd in 1 b/ gw/")
        near.down()
        self.cloud.burst("gw/cmd", NUMBERS[:8])
        self.wait_log(relay, "leaving messages at the remote broker")
        self.assertEqual(self.waiting() % 2, 0)
        near.up()
        wait_for(lambda: self.site.pump(.02)
                 or self.site.payloads().count("7") == 2,
                 "both copies of the last message")
        self.settle()
        self.assertEqual(
            sorted(self.site.take_news(), key=lambda one: one[0]),
            on("a/cmd", NUMBERS[:8]) + on("b/cmd", NUMBERS[:8]))


class Sessions(Case):
    @LONG
    def test_relay_with_a_full_inbox_resubscribes_after_a_lost_session(self):
        self.begin()
        near, far = self.link(self.local), self.stingy(self.upstream)
        relay = self.bridge("cmd in", local=near.uri(), upstream=far.uri(),
                            postbag="inbox_max_rows = 8")
        near.down()
        self.cloud.burst("cmd", NUMBERS)
        self.wait_log(relay, "leaving messages at the remote broker")
        far.forgets = True
        near.up()
        self.wait_counters(forward_sessions_lost=1)
        wait_for(lambda: "\tcmd (QoS" in self.upstream.err().rpartition(
            " as gw ")[2], "the new subscription")
        self.cross(self.cloud, "cmd", self.site)

    @LONG
    def test_full_inbox_drains_promptly_even_after_many_reconnects(self):
        self.begin()
        near, far = self.link(self.local), self.link(self.upstream)
        relay = self.bridge("cmd in", local=near.uri(), upstream=far.uri(),
                            postbag="inbox_max_rows = 8")
        near.down()
        self.cloud.burst("cmd", NUMBERS)
        self.wait_log(relay, "leaving messages at the remote broker")
        for count in range(2, 10):
            far.cut()
            wait_for(lambda n=count: self.upstream.err().count(
                "Sending CONNACK to gw ") >= n, "a reconnect")
            self.ok("put", self.db, "t", "-m", f"up {count}")
            self.cloud.until(f"up {count}")
        near.up()
        wait_for(lambda: self.site.pump(.02)
                 or "7" in self.site.payloads(), "message 7", 15)

    @LONG
    def test_relay_with_a_full_outbox_resubscribes_after_a_lost_session(self):
        self.begin()
        self.ok("pause", self.db)
        near = self.stingy(self.local)
        relay = self.bridge("t out", local=near.uri(), postbag="max_rows = 8")
        self.site.burst("t", NUMBERS)
        self.wait_log(relay, "leaving messages at the local broker")
        near.forgets = True
        self.ok("resume", self.db)
        self.wait_counters(forward_sessions_lost=1, forwards_blocked=0)
        self.wait_log(relay, "mark/out at the local broker", 2)
        self.cross(self.site, "t", self.cloud)

    @LONG
    def test_renamed_section_keeps_its_session_if_client_id_is_set(self):
        self.begin()
        self.stop(self.bridge("t out", forward="client_id = mine"))
        self.site.send("t", "while away")
        path = self.path("gw.ini")
        with open(path, encoding="utf-8") as file:
            text = file.read().replace("[forward local]", '[forward "new"]')
        self.relays.append(Relay(self.write("gw.ini", text, 0o600),
                                 self.path("new.log")))
        self.addCleanup(self.relays[-1].close)
        self.wait_log(self.relays[-1], "forward new: subscribed")
        self.assert_crossed(on("t", ["while away"]))
        self.wait_counters(forward_sessions_lost=0)


class Storage(Case):
    def spoil(self, *events, how="ROLLBACK"):
        """Adds a trigger for each of `events` that makes the statement fail.
        By default, SQLite then rolls back the whole transaction, as after an
        I/O error."""
        self.sql(*(f"CREATE TRIGGER spoil{i} BEFORE {event} BEGIN"
                   f" SELECT RAISE({how}, 'spoiled'); END"
                   for i, event in enumerate(events)))

    def mend(self):
        self.sql(*(f"DROP TRIGGER {name}" for name, in self.sql(
            "SELECT name FROM sqlite_schema WHERE name GLOB 'spoil*'")))

    def test_messages_stay_at_their_broker_if_storing_them_fails(self):
        self.begin()
        relay = self.bridge("t both")
        self.spoil(*(f"INSERT ON {table} WHEN CAST(new.payload AS TEXT) = '9'"
                     for table in ("outbox", "inbox")))
        self.site.burst("t", NUMBERS)
        self.cloud.burst("t", NUMBERS)
        for side in ("local", "remote"):
            self.wait_log(relay, f"leaving messages at the {side} broker")
        self.mend()
        self.assert_crossed(on("t", NUMBERS), on("t", NUMBERS))
        self.wait_counters(forward_lost=0, forwards_blocked=0)

    def test_retained_message_is_not_stored_if_recording_its_value_fails(self):
        self.begin()
        relay = self.bridge("up out", "down in")
        self.spoil("INSERT ON outbox_meta"
                   " WHEN new.key GLOB 'forward-retained/*'", how="ABORT")
        self.site.send("up", "1", retain=1)
        self.cloud.send("down", "2", retain=1)
        for side in ("local", "remote"):
            self.wait_log(relay, f"leaving messages at the {side} broker")
        self.assertEqual((self.stored(), self.waiting()), (0, 0))
        self.mend()
        self.assert_crossed([("up", "1", 1)], [("down", "2", 1)])

    def test_message_is_forwarded_once_even_if_marking_it_done_fails(self):
        self.begin()
        near = self.link(self.local)
        relay = self.bridge("cmd in", local=near.uri())
        self.spoil("UPDATE OF state ON inbox")
        self.cloud.send("cmd", "once")
        self.wait_log(relay, "cannot record a delivery")
        near.cut()
        self.local.wait_err(" as postbag-", 2)
        self.mend()
        self.assert_crossed(back=on("cmd", ["once"]))

    @LONG
    def test_forwarding_works_even_if_saving_the_subscriptions_fails(self):
        self.begin()
        self.spoil("INSERT ON outbox_meta"
                   " WHEN new.key GLOB 'forward-filters/*'")
        relay = self.bridge()
        self.wait_log(relay, "cannot record the subscriptions", 2)
        self.assert_crossed()

    @LONG
    def test_records_of_retained_values_are_cleared_if_too_numerous(self):
        records = "FROM outbox_meta WHERE key GLOB 'forward-retained/*'"
        self.begin()
        self.site.send("t", "1", retain=1)
        relay = self.bridge("t out")
        self.assert_crossed([("t", "1", 1)])
        self.stop(relay)
        self.sql("INSERT INTO outbox_meta WITH RECURSIVE n(i) AS (SELECT 1"
                 " UNION ALL SELECT i + 1 FROM n WHERE i < 100000) SELECT"
                 f" key || i, value FROM n, (SELECT * {records})")
        self.bridge("t out")
        self.assert_crossed([("t", "1", 1)])
        self.assertEqual(self.sql("SELECT count(*) " + records), [(1,)])

    @LONG
    def test_incoming_messages_get_no_puback_while_the_db_is_locked(self):
        self.begin()
        relay = self.bridge("cmd in")
        other = sqlite3.connect(self.db, isolation_level=None, timeout=20)
        self.addCleanup(other.close)
        other.execute("BEGIN IMMEDIATE")
        self.cloud.burst("cmd", NUMBERS)
        self.wait_log(relay, "leaving messages at the remote broker")
        self.assertNotIn("Received PUBACK from gw ", self.upstream.err())
        other.execute("ROLLBACK")
        self.assert_crossed(back=on("cmd", NUMBERS))


if __name__ == "__main__":
    need("mosquitto")
    unittest.main()
