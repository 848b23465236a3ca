# SPDX-License-Identifier: MIT
"""Today's relay completes the work in the databases of 0.3.0.

test_databases.py describes them, and test_receipts.py has those with receipts.
"""
import json
import sqlite3
import subprocess
from pathlib import Path

import release
import rig
import wire

CONSUMERS = """
[consumer echo]
filter = cmd/echo
exec = touch {0}
[consumer once]
filter = cmd/once
exec = touch {0}
max_attempts = 1
[consumer valve]
filter = cmd/valve
"""
FORWARD = """
[forward site]
uri = {}
client_id = site-gw
topic = cfg/# both 1 "" gw/
"""


class State(release.Case):
    def open(self, name):
        self.copy(name)
        self.pass_for_original()
        return self.database()

    def all_messages(self, subscriber, topic):
        self.publish(subscriber.broker, topic, "end")
        subscriber.wait_payload("end")
        return subscriber.messages()[:-1]

    def test_kept_replies_are_sent_and_no_program_runs_again(self):
        db = self.open("replies.db")
        broker = self.broker()
        replies = self.subscriber(broker, topic="res/#")
        ran = Path(self.folder, "ran")
        relay = self.relay(broker.uri(), reply_topics="res/#", reply_dead=1,
                           retry_base_ms=10, retry_cap_ms=10,
                           sections=CONSUMERS.format(ran))
        rig.wait_for(lambda: len(replies.messages()) >= 6, "the replies")
        db.wait_drained()
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertEqual(
            [(one.topic, one.correlation, one.payload, one.property("status"))
             for one in self.all_messages(replies, "res/end")],
            [("res/done", "for-done", "ping", None),
             ("res/failed", "for-failed", "", "failed"),
             ("res/pulled", "for-pulled", '{"open":true}', None),
             ("res/repeat", "for-repeat", "ping", None),
             ("res/rejected", "for-rejected", "", "rejected"),
             ("res/cut", "for-cut", "", "failed")])
        self.assertFalse(ran.exists())
        self.assertEqual(db.rows("SELECT * FROM inbox_reply"), [])
        self.assertEqual(db.counts()["delivered"], 8 + 6)

    def broker_with_session(self, client_id, topic):
        broker = self.broker(name=client_id)
        subprocess.run(
            ["mosquitto_sub", "-V", "5", "-h", "127.0.0.1", "-p",
             str(broker.port), "-c", "-i", client_id, "-t", topic, "-E"],
            check=True, timeout=rig.WAIT_S)
        return broker

    def test_forwarding_continues_without_the_second_rule(self):
        db = self.open("forward.db")
        remote = self.broker_with_session("gw", "gw/old/#")
        local = self.broker_with_session("site-gw", "old/#")
        self.publish(remote, "gw/cfg/same", "same 1", "-r")
        self.publish(remote, "gw/cfg/changed", "changed 2", "-r")
        cloud = self.subscriber(remote, name="cloud", login=["-R"])
        site = self.subscriber(local, name="site", kind=wire.Publish,
                               login=["--retain-as-published"])
        relay = self.relay(remote.uri(), sections=FORWARD.format(local.uri()))
        site.wait_payload("changed 2")
        db.wait_drained()
        for broker, client_id in ((remote, "gw"), (local, "site-gw")):
            broker.wait_err(f"Received UNSUBSCRIBE from {client_id}\n")
        self.publish(remote, "gw/cfg/live", "live")
        site.wait_payload("live")
        cloud.wait_payload("live")
        self.assertEqual(relay.end(), 0, relay.err())

        self.assertEqual(cloud.payloads(),
                         ["out 1", "out 2", "own id", "live"])
        self.assertEqual(site.payloads(),
                         ["in 1", "in 2", "changed 2", "live"])
        self.assertEqual(site.messages()[1].fields, {
            "topic": "cfg/in", "retain": "1", "is_text": "1",
            "content_type": "text/plain", "response_topic": "res",
            "correlation_data": "c1", "payload": b"in 2".hex(),
            "properties": ["unit:C"]})

    def test_replay_of_an_outdated_forwarded_value_is_not_retained(self):
        self.open("forward.db")
        broker = self.broker()
        self.relay_once(broker.uri(), keep_rows=10)
        self.ok("replay", "--from", "2", "--to", "2")
        self.relay_once(broker.uri())
        retained = self.subscriber(broker, topic="gw/cfg/out")
        self.assertEqual(rig.wait_for(retained.payloads, "a value"), ["out 2"])

    def test_allowance_ends_when_a_relay_finds_room(self):
        db = self.open("metered.db")
        with self.assertRaisesRegex(sqlite3.DatabaseError, "is full"):
            db.put_many(0, 20, 60000)
        self.relay(self.broker().uri())
        rig.wait_for(lambda: not db.rows(
            "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_limit_room'"),
            "the guard is removed")
        db.put_many(0, 20, 60000)
        self.assertEqual(db.wait_settled()["delivered"], 22)

    def test_vacuum_restores_the_mode_that_a_rebuild_suspended(self):
        self.copy("rebuilt.db")
        self.ok("vacuum")
        db = self.database()
        self.assertEqual(db.value("PRAGMA auto_vacuum"), 2)
        self.assertEqual(db.rows("SELECT * FROM reading"), [(21.5,)])
        lost, = json.loads(self.ok("lost ls", "-o", "json"))
        self.assertEqual((lost["reason"], lost["messages"]), ("damaged", 4))
        self.assert_sound(db)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
