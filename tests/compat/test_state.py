# SPDX-License-Identifier: MIT
# ctest: slow_asan
"""Today's relay finishes the work left in databases of older releases.

The sample databases are from release 0.3.0 and later. test_databases.py
describes them. The samples with receipts are tested in test_receipts.py.
"""
import json
import sqlite3
import subprocess
import sys
import time
from datetime import datetime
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
PULLED = """
[consumer valve]
filter = cmd/valve
no_identity = unprotected
"""
FORWARD = """
[forward site]
uri = {}
client_id = site-gw
topic = cfg/# both 1 "" gw/
"""


def without_time_questions(subscriber):
    """A relay asks for the time if this machine has no NTP."""
    return [one for one in subscriber.messages()
            if "/postbag/doctor" not in one.payload]


class Case(release.Case):
    def open(self, name):
        self.copy(name)
        self.pass_for_original()
        return self.database()

    def all_messages(self, subscriber, topic):
        self.publish(subscriber.broker, topic, "end")
        subscriber.wait_payload("end")
        return subscriber.messages()[:-1]

    def broker_with_session(self, client_id, topic):
        broker = self.broker(name=client_id)
        subprocess.run(
            ["mosquitto_sub", "-V", "5", "-h", "127.0.0.1", "-p",
             str(broker.port), "-c", "-i", client_id, "-t", topic, "-E"],
            check=True, timeout=rig.WAIT_S)
        return broker


class State030(Case):
    def test_stored_replies_are_sent_and_no_handler_runs_again(self):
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

    def test_forwarding_continues_after_one_of_two_rules_is_removed(self):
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

    def test_replayed_message_does_not_replace_a_newer_retained_value(self):
        self.open("forward.db")
        broker = self.broker()
        self.relay_once(broker.uri(), keep_rows=10)
        self.ok("replay", "--from", "2", "--to", "2")
        self.relay_once(broker.uri())
        retained = self.subscriber(broker, topic="gw/cfg/out")
        self.assertEqual(rig.wait_for(retained.payloads, "a value"), ["out 2"])

    def test_relay_removes_the_insert_limit_trigger_if_the_disk_has_room(self):
        db = self.open("metered.db")
        with self.assertRaisesRegex(sqlite3.DatabaseError, "is full"):
            db.put_many(0, 20, 60000)
        self.relay(self.broker().uri())
        rig.wait_for(lambda: not db.rows(
            "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_limit_room'"),
            "the guard is removed")
        db.put_many(0, 20, 60000)
        self.assertEqual(db.wait_settled()["delivered"], 22)

    def test_vacuum_subcommand_enables_auto_vacuum_in_a_rebuilt_database(self):
        self.copy("rebuilt.db")
        self.ok("vacuum")
        db = self.database()
        self.assertEqual(db.value("PRAGMA auto_vacuum"), 2)
        self.assertEqual(db.rows("SELECT * FROM reading"), [(21.5,)])
        lost, = json.loads(self.ok("lost ls", "-o", "json"))
        self.assertEqual((lost["reason"], lost["messages"]), ("damaged", 4))
        self.assert_sound(db)


class State040(Case):
    def status(self):
        dest, = json.loads(self.ok("status", "--run-dir", "run", "-o",
                                   "json"))["destinations"]
        return dest

    def command(self, broker, name, topic):
        self.publish(broker, topic, name, "-D", "publish", "user-property",
                     "id", name, "-D", "publish", "response-topic",
                     f"res/{name}")

    def test_held_messages_of_a_refused_topic_are_sent_in_key_order(self):
        db = self.open("parked.db")
        self.assertTrue(db.rows(
            "SELECT 1 FROM outbox_held WHERE due_boot = zeroblob(16)"))
        held = db.rows("SELECT payload, key FROM outbox_held ORDER BY seq")
        self.assertEqual(len(held), 150)
        broker = self.broker()
        listener = self.subscriber(broker)
        self.relay(broker.uri(), retry_base_ms=10, retry_cap_ms=10)
        db.wait_drained()
        sent = [one.payload for one in self.all_messages(listener, "end")]
        self.assertCountEqual(sent, [payload for payload, _ in held])
        keyed = [payload for payload, key in held if key]
        self.assertEqual([one for one in sent if one in keyed], keyed)

    def test_attempts_are_not_counted_while_the_topic_is_refused(self):
        db = self.open("parked.db")
        acl = Path(self.folder, "acl")
        acl.write_text("topic read #\n", "utf-8")
        broker = self.broker(lines=[f"acl_file {acl}"])
        parked = ("SELECT seq, attempts FROM outbox_held WHERE state = 'retry'"
                  " AND due_boot = zeroblob(16)")
        before = set(db.rows(parked))
        relay = self.relay(broker.uri(), retry_base_ms=10, retry_cap_ms=10,
                           max_attempts=2)
        broker.wait_err("Denied PUBLISH", 200)
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertTrue(before)
        self.assertLessEqual(before, set(db.rows(
            "SELECT seq, attempts FROM outbox_held WHERE state = 'retry'")))

    def test_drop_oldest_keeps_urgent_messages_before_and_after_upgrade(self):
        db = self.open("urgent.db")
        stored = [payload for payload, in db.rows(
            "SELECT payload FROM outbox ORDER BY seq")]
        db.put("released trigger")
        self.gateway(rig.nowhere()).end()
        db.put("today's trigger")
        broker = self.broker()
        listener = self.subscriber(broker)
        self.relay_once(broker.uri())
        self.assertCountEqual(
            [one.payload for one in self.all_messages(listener, "end")],
            [*stored[:40], *stored[42:], "released trigger",
             "today's trigger"])

    def test_sector_padding_stays_on_after_an_upgrade(self):
        db = self.open("padded.db")
        filler = "SELECT value FROM outbox_meta WHERE key = 'padding'"
        before = db.value(filler)
        gateway = self.gateway(self.broker().uri(), "work=1")
        gateway.wait_out("worked")
        self.assertNotEqual(db.value(filler), before)
        counts = db.wait_settled()
        self.assertEqual(counts["delivered"], counts["put"])
        self.assertEqual(db.value("PRAGMA auto_vacuum"), 2)

    def test_upgrade_keeps_the_stored_state_of_forwarding(self):
        db = self.open("retained.db")
        self.assertEqual(self.status()["forward_lost"], 1)
        remote = self.broker_with_session("gw", "none")
        local = self.broker_with_session("site-gw", "none")
        for name, value in (("same", 1), ("replaced", 1), ("changed", 2)):
            self.publish(remote, f"gw/cfg/{name}", f"{name} {value}", "-r")
        cloud = self.subscriber(remote, name="cloud", login=["-R"])
        health = self.subscriber(remote, name="health", topic="health")
        site = self.subscriber(local, name="site")
        relay = self.relay(remote.uri(), health_topic="health",
                           sections=FORWARD.format(local.uri()))
        site.wait_payload("changed 2")
        db.wait_drained()
        self.publish(remote, "gw/cfg/live", "live")
        for subscriber in (site, cloud):
            subscriber.wait_payload("live")
        self.assertEqual(site.payloads(), ["changed 2", "live"])
        self.assertEqual(
            [one.payload for one in cloud.messages() if one.topic != "health"],
            ["replaced 2", "live"])
        report = json.loads(rig.wait_for(health.payloads, "a report")[0])
        self.assertEqual(report["losses"], {"forward_lost": 1})

        relay.wait_err("subscribed to cfg/# at the local broker")
        self.publish(local, "cfg/large", "x" * 70000)
        relay.wait_err("cfg/large")
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertEqual(self.status()["forward_lost"], 2)

    def test_postbag_check_reports_a_recreated_table_for_only_one_day(self):
        self.copy("recreated.db")
        db = self.database()
        for hours, is_reported in ((23, True), (25, False)):
            db.run("UPDATE outbox_meta SET value = json_replace(value,"
                   " '$.boot', '', '$.at_ms', ?) WHERE key = 'recreated'",
                   int(time.time() - hours * 3600) * 1000)
            report = self.postbag("check", self.db_path).stdout
            self.assertEqual("dropped 1 of Postbag's tables" in report,
                             is_reported, report)

    def test_reply_to_a_requeued_command_gets_the_stored_priority(self):
        db = self.open("commands.db")
        command = json.loads(self.ok("inbox next", "valve", "-o", "json"))
        self.assertEqual(command["id"], "requeued")
        self.ok("inbox done", str(command["arrival"]), "-m", "open",
                "--reply-topics", "res/#")
        self.assertEqual(db.rows(
            "SELECT topic, priority FROM outbox WHERE payload IN"
            " ('open', CAST('open' AS BLOB))"), [("res/requeued", 2)])

    def test_retained_command_without_an_id_is_not_stored_twice(self):
        db = self.open("commands.db")
        broker = self.broker()
        self.publish(broker, "cmd/valve", "desired", "-r")
        self.relay(broker.uri(), sections=PULLED).wait_err("subscribed")
        self.command(broker, "new", "cmd/valve")
        rig.wait_for(lambda: db.rows(
            "SELECT 1 FROM inbox WHERE CAST(id AS TEXT) = 'new'"), "a command")
        self.assertEqual(db.rows(
            "SELECT CAST(payload AS TEXT) FROM inbox ORDER BY arrival"),
            [("requeued",), ("desired",), ("new",)])

    def test_command_whose_reply_was_deleted_does_not_run_again(self):
        db = self.open("yielded.db")
        with self.assertRaisesRegex(sqlite3.DatabaseError, "is full"):
            db.put_many(0, 100, 60000)
        broker = self.broker()
        ran = Path(self.folder, "ran")
        relay = self.relay(broker.uri(), reply_topics="res/#",
                           sections=CONSUMERS.format(ran))
        relay.wait_err("subscribed")
        self.command(broker, "large", "cmd/echo")
        relay.wait_err("the stored reply was deleted")
        rig.wait_for(lambda: not db.rows(
            "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_limit_room'"),
            "the guard is removed")
        db.wait_drained()
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertFalse(ran.exists())
        self.assertEqual(self.status()["replies_dropped"], 1)


class State050(Case):
    def test_relay_drops_only_the_messages_of_a_discarded_topic(self):
        db = self.open("discard.db")
        broker = self.broker()
        listener = self.subscriber(broker)
        self.relay(broker.uri(), retry_base_ms=10, retry_cap_ms=10)
        db.wait_drained()
        self.assertCountEqual(
            [one.payload for one in self.all_messages(listener, "end")],
            ["waits 1", "waits 2", "later"])
        self.assertEqual(
            db.rows("SELECT reason, sum(n) FROM outbox_lost GROUP BY reason"),
            [("discarded", 3)])
        rig.wait_for(lambda: not db.rows("SELECT 1 FROM outbox_discard"),
                     "the request is deleted")

    def test_overtaken_message_does_not_replace_the_newer_retained_value(self):
        self.open("overtaken.db")
        broker = self.broker()
        self.publish(broker, "v", "new", "-r")
        self.relay_once(broker.uri())
        self.assertCountEqual(
            [(one.topic, one.payload)
             for one in self.all_messages(self.subscriber(broker), "end")],
            [("v", "new"), ("w", "only")])

    def test_batch_is_sent_early_when_backlog_nears_detach_after_bytes(self):
        """The database stores detach_after_bytes = 2000. A relay stops waiting
        for a fuller batch when its backlog reaches half of that limit."""
        db = self.open("detach.db")
        db.put_many(2, 1, 1000)
        broker = self.broker()
        listener = self.subscriber(broker)
        self.relay(broker.uri(), dest="backup", batch_max=100,
                   batch_wait_ms=3600000)
        rig.wait_for(listener.messages, "the first batch")
        db.put_many(3, 1, 1000)
        rig.wait_for(lambda: len(listener.messages()) == 2, "the second batch")
        self.assertEqual(db.rows("SELECT * FROM outbox_detach"),
                         [("main", 86400, 2000)])

    def test_postbag_check_reports_a_salvage_made_by_an_older_release(self):
        self.copy("salvage-report.db")
        self.database().run(
            "UPDATE outbox_meta SET value = json_replace(value, '$.at_ms', ?)"
            " WHERE key = 'recreated'", int(time.time()) * 1000)
        done = self.postbag("check", self.db_path)
        self.assertEqual(done.returncode, 2)
        self.assertIn("salvaged", done.stdout)
        lost, = json.loads(self.ok("lost ls", "-o", "json"))
        self.assertEqual((lost["reason"], lost["messages"]), ("damaged", 2))


class State060(Case):
    def test_waiting_rejection_is_sent_with_its_reason(self):
        db = self.open("renamed.db")
        broker = self.broker()
        replies = self.subscriber(broker, topic="res/#")
        self.relay(broker.uri(), reply_topics="res/#", reply_dead=1,
                   sections=PULLED)
        rig.wait_for(replies.messages, "the reply")
        db.wait_drained()
        reply, = self.all_messages(replies, "res/end")
        self.assertEqual((reply.topic, reply.property("status")),
                         ("res/dose", "rejected"))
        self.assertIn("reason:too much", reply.properties)

    def test_refusal_names_the_client_id_that_an_older_release_stored(self):
        self.open("renamed.db").put("refused", "gw/bench/t")
        acl = Path(self.folder, "acl")
        acl.write_text("topic readwrite t\n", "utf-8")
        relay = self.relay(self.broker(lines=[f"acl_file {acl}"]).uri())
        relay.wait_err('"bench"')


class State080(Case):
    def test_replay_leaves_out_what_the_release_has_discarded(self):
        self.open("discarded.db")
        broker = self.broker()
        listener = self.subscriber(broker)
        self.ok("replay", "--from", "1")
        self.relay_once(broker.uri())
        self.assertCountEqual(
            [one.payload for one in self.all_messages(listener, "end")],
            ["first", "third", "pending"])


class State090(Case):
    def setUp(self):
        super().setUp()
        self.db = self.open("paced.db")
        self.mosquitto = self.broker()

    def test_relay_without_a_file_keeps_what_the_release_has_kept(self):
        for name in "abcde":
            self.db.run(
                "INSERT INTO inbox(consumer, id, content_hash, state, topic,"
                " payload, error, received_ms) VALUES"
                " ('c', ?, zeroblob(32), 'dead', 't', '', 'bad', 1)", name)
        relay = self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", self.db_path, "--uri",
            self.mosquitto.uri()]))
        rig.wait_for(lambda: self.db.value(
            "SELECT sum(state = 'dead') FROM inbox") == 3, "the stored limit")
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertEqual(self.db.value("SELECT count(*) FROM outbox"), 308)
        self.assertEqual(
            self.db.value("SELECT keep_rows FROM outbox_retention"), 1000)

    def test_backlog_is_still_paced_after_a_power_cut(self):
        # The release stopped cleanly.  A power cut leaves its lease behind.
        self.db.run("UPDATE outbox_dest SET owner = randomblob(16),"
                    " boot = randomblob(16), lease_until = 1")
        for _ in range(10):
            self.db.put("later", "gw/t")
        sent = self.subscriber(self.mosquitto, topic="gw/t")
        asked = self.subscriber(self.mosquitto, name="asked", topic="gw/r/ask")
        self.relay(self.mosquitto.uri(), source="/gw", receipt_topic="gw/r",
                   receipt_topics="gw/#")
        sent.wait_payload("3")
        rig.wait_for(lambda: without_time_questions(asked),
                     "the relay waits for a receipt")
        self.assertEqual([one.payload for one in self.all_messages(
            sent, "gw/t")], list("0123"))

    def test_backlog_is_not_paced_after_a_clean_stop(self):
        for n in range(10):
            self.db.put(f"later {n}", "gw/t")
        sent = self.subscriber(self.mosquitto, topic="gw/#")
        self.relay(self.mosquitto.uri(), source="/gw", receipt_topic="gw/r",
                   receipt_topics="gw/#")
        sent.wait_payload("later 9")
        self.assertEqual(
            [one.topic for one in without_time_questions(sent)[:18]],
            18 * ["gw/t"])

    def test_repeat_of_an_oversized_command_gets_the_stored_reply(self):
        (reply_id,), = release.frozen(
            "paced.db", "SELECT reply_id FROM inbox_dead_reply")
        replies = self.subscriber(self.mosquitto, topic="gw/res/2")
        self.relay(self.mosquitto.uri(), reply_dead=1, reply_topics="gw/res/#",
                   receipt_topic="none",
                   sections="[consumer c]\nfilter = cmd/#"
                   ).wait_err("subscribed")
        self.publish(self.mosquitto, "cmd/big", 2000 * "x",
                     "-D", "publish", "user-property", "id", "big",
                     "-D", "publish", "response-topic", "gw/res/2")
        reply, = rig.wait_for(replies.messages, "the reply")
        self.assertEqual(reply.property("status"), "rejected")
        self.assertEqual(reply.property("id").replace("-", ""), reply_id.hex())


class State091(Case):
    def test_two_stored_crashes_end_the_command(self):
        db = self.open("crashed.db")
        db.run("UPDATE inbox SET consumer = 'app'")  # the test gateway's name
        gateway = self.gateway(self.broker().uri(), "commands=gw/gw1/cmd/#")
        rig.wait_for(lambda: db.value("SELECT state FROM inbox") != "due",
                     "the command ends")
        self.assertEqual(gateway.end(), 0)
        self.assertEqual(db.rows("SELECT state, attempts FROM inbox"),
                         [("dead", 2)])
        self.assertEqual(db.value("SELECT count(*) FROM effect"), 0)


class State0120(Case):
    def test_replies_go_to_the_brokers_of_their_commands(self):
        db = self.open("origins.db")
        for arrival in "234":
            self.ok("inbox done", arrival, "-m", "ok", "--reply-topics", "#")
        self.assertCountEqual(db.rows(
            "SELECT json_extract(headers, '$.causationid'), dest FROM outbox"),
            [("queued", "main"), ("m", "main"), ("c", "customer"),
             ("both", "main"), ("both", "customer")])

    def test_only_a_command_from_after_the_restore_is_denied(self):
        db = self.open("restored.db")
        for arrival in "12":
            self.ok("inbox fail", arrival, "--reject", "--reason", "no")
        self.relay(rig.nowhere(), source="/gateways/gw1", sections=(
            "[consumer commands]\nfilter = gw/gw1/cmd/#"))
        reasons = ("SELECT json_extract(headers, '$.reason') FROM outbox"
                   " WHERE headers LIKE '%reason%' ORDER BY seq")
        rig.wait_for(lambda: len(db.rows(reasons)) == 2, "the replies")
        self.assertEqual(db.rows(reasons),
                         [("its work had begun; no",), ("no",)])


class State0130(Case):
    def start(self, *sections, receipt_topic="none"):
        """Starts a relay, and returns the subscriber to its messages."""
        broker = self.broker()
        sent = self.subscriber(broker, topic="gw/gw1/#")
        self.relay(broker.uri(), client_id="gw1", reply_dead=1,
                   reply_topics="gw/gw1/res/#", topic_prefixes="gw/gw1/",
                   receipt_topic=receipt_topic, sections="\n".join(
                       ["[consumer commands]\nfilter = gw/gw1/cmd/#",
                        "yield_to_narrower = 1", *sections]))
        return sent

    def wait_statuses(self, sent, *commands):
        """Returns the status in each command's reply."""
        def replies():
            found = {one.property("causationid"): one.property("status")
                     for one in sent.messages()}
            return {*commands} <= found.keys() and [*map(found.get, commands)]
        return rig.wait_for(replies, "the replies")

    def test_action_that_had_begun_is_recovered_or_fails(self):
        db = self.open("actions.db")
        hardware = Path(self.folder, "hardware")
        hardware.write_text("begin 0.hold.recoverable\n"
                            "end 0.hold.recoverable\n", "ascii")
        sent = self.start()
        self.keep(rig.Process(
            self.folder, "pumps",
            [sys.executable, "-B", release.PUMPS, self.db_path + ".ini"],
            release.CLIENT_ENV, cwd=self.folder))
        self.assertEqual(
            self.wait_statuses(sent, "0.hold.cut", "0.hold.recoverable",
                               "0.ok.waiting")[:2], ["failed", None])
        # The waiting command may have expired, which depends on the date.
        has_run = db.value("SELECT state = 'done' FROM inbox"
                           " WHERE id = '0.ok.waiting'")
        self.assertEqual(
            [line for line in hardware.read_text("ascii").splitlines()
             if line.startswith("begin")][1:],
            has_run * ["begin 0.ok.waiting"])

    def run_programs(self):
        """Returns the ids of the commands whose program has run."""
        ran = Path(self.folder, "ran")
        ran.touch()
        program = f"exec = sh -c 'printenv POSTBAG_ID >>{ran}'"
        self.wait_statuses(self.start(
            "[consumer download]\nfilter = gw/gw1/cmd/download", program,
            "[consumer door]\nfilter = gw/gw1/cmd/door", program,
            "max_attempts = 1"), "download", "begun", "queued")
        return ran.read_text("ascii").split()

    def test_interrupted_programs_do_not_run_again(self):
        self.open("programs.db")
        self.assertEqual(self.run_programs(), ["queued"])
        self.assertEqual(self.ok("inbox next", "commands"), "2\n")

    def test_program_with_one_attempt_does_not_run_after_a_restore(self):
        self.copy("programs.db")
        self.assertEqual(self.run_programs(), [])

    def test_backlog_is_dated_by_the_stored_start_of_its_boot(self):
        self.open("boots.db")
        sent = self.start(receipt_topic="gw/gw1/receipts")
        sent.wait_payload("backlog 2")
        message, = (one for one in sent.messages()
                    if one.payload == "backlog 2")
        (put_ms,), = release.frozen(
            "boots.db", "SELECT created_ms FROM outbox WHERE seq = 3")
        self.assertEqual(message.property("timequality"), "server")
        self.assertAlmostEqual(
            datetime.fromisoformat(message.property("time")).timestamp(),
            put_ms / 1000 + 3 * 3600, delta=1)

    def test_rule_of_topic_prefixes_holds_before_a_relay_starts(self):
        db = self.open("starter-0130.db")
        with self.assertRaisesRegex(sqlite3.IntegrityError, "topic_prefixes"):
            db.put("reading", "other")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
