# SPDX-License-Identifier: MIT
# ctest: prove COST=100
"""A broker that does what mosquitto would not do on demand: whatever it
answers, nothing is lost and no message is charged for it."""
import re

import rig

REFUSALS = (0x80, 0x81, 0x82, 0x83, 0x84, 0x85, 0x86, 0x87, 0x88, 0x89, 0x8a,
            0x8c, 0x90, 0x95, 0x97, 0x99, 0x9a, 0x9b, 0x9c, 0x9d, 0x9f)
DISCONNECTS = (0x00, 0x80, 0x81, 0x82, 0x83, 0x87, 0x89, 0x8b, 0x8d, 0x8f,
               0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99, 0x9a, 0x9b,
               0x9c, 0x9d, 0x9e, 0xa0, 0xa1, 0xa2)
if not rig.FULL:  # a connection takes Paho a second
    REFUSALS, DISCONNECTS = REFUSALS[::4], DISCONNECTS[::4]
QUICK = ("reconnect_base_ms=10", "reconnect_cap_ms=50")


class ScriptedBroker(rig.Case):
    def start(self, *settings, words=QUICK):
        self.fake = self.fake_broker(*settings)
        self.relay = self.gateway(self.fake.uri(), *words)
        self.own = self.database()

    def check_delivered(self, count):
        """All of them, none was held, none charged, no page is damaged."""
        counts = self.own.wait_settled()
        self.assertEqual((counts["delivered"], counts["held"]), (count, 0))
        self.assert_sound(self.own)

    def sent(self):
        """Payloads, as often as they were sent."""
        return re.findall(r"< PUBLISH .* payload=b'(\d+) *'", self.fake.log())

    def most_in_flight(self):
        return max(int(n) for n in
                   re.findall(r" inflight=(\d+)", self.fake.log()))


class Answers(ScriptedBroker):
    def test_one_publish_without_an_answer_is_sent_again(self):
        self.start("skipack=7", words=(*QUICK, "ack_timeout_ms=2000"))
        self.own.put_many(1, 20)
        self.relay.wait_err("no PUBACK in time")
        self.check_delivered(20)
        self.assertGreater(self.sent().count("7"), 1)
        # those that were answered on the first link stay delivered
        self.assertEqual(self.sent().count("1"), 1)

    def check_each_is_sent_once(self, *settings):
        self.start(*settings)
        self.relay.wait_err("outbound link: connected")
        self.own.put_many(1, 500)
        self.check_delivered(500)
        self.assertEqual(self.sent(), [str(n) for n in range(1, 501)])
        self.assertEqual(
            self.relay.err().count("outbound link: connected"), 1)

    def test_backward_answers_settle_each_once(self):
        self.check_each_is_sent_once("ackorder=reverse")

    def test_answers_at_random_settle_each_once(self):
        self.check_each_is_sent_once("ackorder=random")

    def test_late_answers_settle_each_once(self):
        self.check_each_is_sent_once("ackdelay=50")

    def test_doubled_answers_settle_each_once(self):
        self.check_each_is_sent_once("acktwice=1")

    def test_answers_for_unknown_ids_settle_nothing(self):
        self.check_each_is_sent_once("ackunknown=1")


class Poison(ScriptedBroker):
    """A broker without reason codes that hangs up on one message."""

    def held(self):
        return self.own.rows("SELECT topic, state, attempts, error FROM"
                             " outbox_held ORDER BY seq")

    def put(self, topic, key):
        self.own.run("INSERT INTO outbox(topic, payload, key)"
                     " VALUES (?, ?, ?)", topic, topic, key)

    def test_one_bad_message_dies_and_all_others_arrive_in_order(self):
        self.start("cuttopic=bad", words=(
            *QUICK, "mqtt_version=4", "retry_base_ms=500",
            "retry_cap_ms=1000", "ack_delay_ms=10"))
        self.relay.wait_err("outbound link: connected")
        self.own.put_many(1, 20)
        self.put("bad", "k")
        self.put("after1", "k")
        self.put("after2", "k")
        self.own.put_many(21, 20)
        seen = rig.wait_for(
            lambda: [row[:3] for row in self.held()
                     if "suspect" in (row[3] or "")],
            "it is suspect")
        # who looks late finds it dead already
        self.assertIn(seen[0], [("bad", "retry", 0), ("bad", "dead", 1)])
        rig.wait_for(lambda: [row[1] for row in self.held()] == ["dead"],
                     "it is dead")
        self.assertEqual(self.held()[0][:3], ("bad", "dead", 1))
        rig.wait_for(lambda: self.own.counts()["delivered"] == 42,
                     "all others are delivered")
        topics = re.findall(r"< PUBLISH .* topic=(\S+)", self.fake.log())
        after = [t for t in topics if t.startswith("after")]
        self.assertEqual(after, ["after1", "after2"])
        # Each connection that it ended had settled another message, or was
        # one of two in company, three alone, and one as a suspect; and each
        # costs at most to send again what was not settled.
        bad = topics.count("bad")
        print(f"{bad} times the bad one, {len(topics)} PUBLISHes", flush=True)
        self.assertLessEqual(bad, 42 + 2 + 3 + 1)
        self.assertLessEqual(len(topics), 42 + 43 * bad)
        self.assert_sound(self.own)


    def test_one_never_answered_dies_and_all_others_arrive(self):
        self.start("noacktopic=mute", words=(
            *QUICK, "ack_timeout_ms=2000", "retry_base_ms=500",
            "retry_cap_ms=1000", "ack_delay_ms=10"))
        self.relay.wait_err("outbound link: connected")
        self.put("mute", "k")
        self.put("after", "k")
        # more than the relay looks ahead, so that some are left to be answered
        # on the connection on which the suspect is tried
        self.own.put_many(1, 400)
        self.relay.wait_err("message 1 is set aside: suspect: the link was up")
        rig.wait_for(lambda: [row[:3] for row in self.held()]
                     == [("mute", "dead", 1)], "it is dead")
        rig.wait_for(lambda: self.own.counts()["delivered"] == 401,
                     "all others are delivered")
        self.assertIn("no PUBACK came for it", self.held()[0][3])
        topics = re.findall(r"< PUBLISH .* topic=(\S+)", self.fake.log())
        self.assertEqual(topics.count("mute"), 3 + 1)
        self.assert_sound(self.own)


class ReceiveMaximum(ScriptedBroker):
    def test_short_receive_maximum_is_kept(self):
        self.start("recvmax=3", "hold=1")
        self.own.put_many(1, 20)
        # the bulk lane leaves one of the three to urgent messages
        self.fake.wait_log("< PUBLISH", 2)
        self.own.run("INSERT INTO outbox(topic, payload, priority)"
                     " VALUES ('t', 'alarm', 3)")
        self.fake.wait_log("< PUBLISH", 3)
        self.own.put_many(21, 20)
        rig.wait_for(lambda: self.live_state().get("put_seq") == "41",
                     "the relay sees the others, too")
        self.assertEqual(self.fake.log().count("< PUBLISH"), 3)
        self.fake.tell("set hold=")
        self.assertEqual(self.own.wait_settled()["delivered"], 41)

    def test_paho_is_handed_no_more_than_the_receive_maximum(self):
        """It would queue the rest, and send one window a second."""
        self.start("recvmax=5", "hold=1")
        self.relay.wait_err("outbound link: connected")
        self.own.put_many(1, 1000)
        # the bulk lane leaves one of the five to urgent messages
        self.fake.wait_log("< PUBLISH", 4)
        handed = rig.wait_for(lambda: int(self.live_state().get("sent", 0)),
                              "the relay reports its attempts")
        self.assertLessEqual(handed, 4)
        self.assertEqual(self.fake.log().count("< PUBLISH"), 4)

    def test_thousand_pending_leave_five_at_a_time_without_a_timer(self):
        """Each of the relay's timers is longer than this test waits for the
        next message, so it is the PUBACKs that refill the window."""
        self.start("recvmax=5", "ackdelay=1", words=(
            "run_dir=none", "poll_ms=60000", "ack_delay_ms=60000",
            "ack_timeout_ms=600000", "lease_ms=3600000"))
        self.relay.wait_err("outbound link: connected")
        self.own.put_many(1, 1000)
        self.fake.wait_log("> PUBACK", 1000)
        self.assertEqual(self.relay.end(), 0)
        self.check_delivered(1000)
        self.assertIn(self.most_in_flight(), (4, 5))


class Links(ScriptedBroker):
    def test_cut_connections_charge_no_message(self):
        self.start("cutafter=7", words=("reconnect_cap_ms=100",))
        self.own.put_many(1, 50)
        self.relay.wait_err("next try in", 8)
        self.fake.tell("set cutafter=")
        self.check_delivered(50)

    def test_each_refusal_is_named_and_waited_out(self):
        self.start(f"refuse={REFUSALS[0]}")
        self.own.put("patient")
        for code in REFUSALS:
            self.fake.tell(f"set refuse={code}")
            self.relay.wait_err(f"refused the connection: {code:#04x}")
        self.fake.tell("set refuse=")
        self.check_delivered(1)

    def test_each_server_disconnect_is_named_and_survived(self):
        # After 0x87, the topic is probed with the backoff of a refusal.
        self.start(words=(*QUICK, "retry_base_ms=10", "retry_cap_ms=50"))
        for turn, code in enumerate(DISCONNECTS, 1):
            self.fake.tell(f"set discafter=1:{code}")
            self.own.put(f"{turn}")
            self.relay.wait_err(f"the broker disconnected us: {code:#04x}")
            self.fake.tell("set discafter=")
            self.own.wait_settled()
        self.check_delivered(len(DISCONNECTS))

    def test_packets_cut_in_two_lose_nothing(self):
        self.start()
        for turn, setting in enumerate(
                ("halfconnack=1", "halfpacket=3", "cutwithin=300"), 1):
            self.fake.tell(f"set {setting}")
            if turn == 1:
                self.fake.tell("cut")
            self.own.put_many(turn * 100, 10, size=500)
            self.relay.wait_err("next try in", self.tries() + 2)
            self.fake.tell(f"set {setting.split('=')[0]}=")
            self.check_delivered(turn * 10)

    def tries(self):
        return self.relay.err().count("next try in")


class Silence(ScriptedBroker):
    def test_silence_after_connack_ends_by_the_puback_timeout(self):
        self.start("silent=1", words=(*QUICK, "ack_timeout_ms=2000"))
        self.own.put_many(1, 20)
        self.relay.wait_err("no PUBACK in time", 2)
        self.fake.tell("set silent=")
        self.check_delivered(20)

    def test_silence_after_subscribe_ends_by_the_suback_timeout(self):
        self.start("subsilent=cmd", words=(
            *QUICK, "ack_timeout_ms=2000", "commands=cmd"))
        self.relay.wait_err("inbound link: no SUBACK within 2000 ms")
        self.fake.tell("set subsilent=")
        self.relay.wait_err("inbound link: subscribed")
        self.own.put("not held up")
        self.check_delivered(1)

    def test_silence_with_nothing_to_send_ends_by_keep_alive(self):
        self.start("silent=1", words=(*QUICK, "keepalive_s=5"))
        self.relay.wait_err("outbound link: the connection was lost")
        self.fake.wait_log("packet 12, not answered")
        self.fake.tell("set silent=")
        self.own.put("after all")
        self.check_delivered(1)

    def test_silence_instead_of_connack_ends_by_the_connect_timeout(self):
        self.start("dropconnack=1", words=(*QUICK, "connect_timeout_ms=300"))
        self.own.put("patient")
        self.relay.wait_err("no connection within", 3)
        self.fake.tell("set dropconnack=")
        self.check_delivered(1)


if __name__ == "__main__":
    rig.main()
