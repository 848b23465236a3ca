# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests downgrades. A database that the current build has used must work with
the last release, and then with the current build again."""
import os
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

import faultproxy
import mqttwire
import release
import released
import rig
import test_receipts

sys.path.insert(1, str(release.HERE.parent / "checker"))
import mounts

DISK_BYTES = 4 << 20
RECEIPTS = {"receipt_topic": "gw/r", "receipt_s": 1, "source": "/gw",
            "receipt_topics": "gw/#"}


class Case(released.Case):
    """A test case that runs today's relay and that of the last release in
    turn, with the same database and configuration."""

    def begin(self):
        self.old = released.command()
        self.mosquitto = self.broker()
        self.ok("init")
        self.db = self.database()
        self.expected = set()
        self.puts = 0

    def put(self, size=0, coalesce=None):
        """Puts a new message and returns its payload. Returns None if the
        outbox or the disk is full."""
        self.puts += 1
        payload = (b"%d" % self.puts).ljust(size)
        try:
            self.db.run("INSERT INTO outbox(topic, payload, coalesce)"
                        " VALUES ('gw/t', ?, ?)", payload, coalesce)
        except sqlite3.DatabaseError as error:
            self.assertIn("is full", str(error))
            return None
        self.expected.add(payload)
        return payload

    def meta(self):
        return {key for key, in self.db.rows("SELECT key FROM outbox_meta")}

    def wait_complete(self):
        rig.wait_for(lambda: self.expected <= set(self.received()),
                     "every message arrives", interval=.05)
        self.db.wait_drained()
        rig.wait_for(lambda: not self.status().get("unconfirmed"),
                     "every message is confirmed", interval=.05)

    def verify_with_both(self):
        self.verify_with(rig.COMMAND, self.old)

    def take_over(self, command, work):
        self.verify_with_both()
        relay = self.start(command)
        self.wait_complete()
        work()
        self.wait_complete()
        self.assertEqual(relay.end(), 0, relay.err())
        self.verify_with_both()


class DroppedTables(Case):
    options = RECEIPTS

    def test_old_and_new_relay_work_after_init_recreates_dropped_tables(self):
        self.old = released.command()
        self.mosquitto = self.broker()
        db = sqlite3.connect(self.db_path)
        db.executescript(subprocess.check_output(
            [rig.COMMAND, "init", "--sql"], text=True))
        db.close()
        self.db = self.database()
        self.expected, self.puts = set(), 0
        self.start_consumer(self.mosquitto)
        self.take_over(self.old, self.put)
        for tables in (["outbox"], ["outbox_receipt", "outbox_meta"],
                       ["outbox", "outbox_cursor", "outbox_receipt"]):
            for table in tables:
                self.db.run("DROP TABLE " + table)
            self.ok_with(rig.COMMAND, "init")
            self.assertIn("recreated", self.meta())
            self.put()
            self.take_over(self.old, self.put)
        self.take_over(rig.COMMAND, self.put)


class DiscardedTopic(Case):
    def test_downgrade_works_while_a_topic_is_still_being_discarded(self):
        self.begin()
        self.start_consumer(self.mosquitto)
        acl = Path(self.folder, "acl")
        acl.write_text("topic read #\n", "utf-8")
        refusing = self.broker(name="refusing", lines=[f"acl_file {acl}"])
        dropped = self.put()
        relay = self.start(rig.COMMAND, refusing.uri())
        rig.wait_for(lambda: self.db.rows("SELECT 1 FROM outbox_held"),
                     "the message is held")
        self.assertEqual(relay.end(), 0, relay.err())
        pending = self.put()
        self.assertEqual(self.ok("dead discard", "--topic", "gw/", "--yes"),
                         "2 discarded\n")
        self.expected -= {dropped, pending}
        self.take_over(self.old, self.put)
        self.take_over(rig.COMMAND, self.put)
        self.assertEqual(set(self.received()), self.expected)
        self.assertEqual(self.db.rows("SELECT * FROM outbox_discard"), [])


class DiscardedRows(Case):
    options = {"keep_s": 3600}

    def test_discards_are_remembered_while_the_old_release_runs(self):
        self.begin()
        self.start_consumer(self.mosquitto)
        strict = self.broker(name="strict", lines=["message_size_limit 50"])
        self.expected.remove(self.put(60))
        relay = self.start(rig.COMMAND, strict.uri())
        rig.wait_for(lambda: self.status()["dead"], "the message is dead")
        self.assertEqual(relay.end(), 0, relay.err())
        self.ok("dead discard", "--seq", "1", "--yes")
        self.take_over(self.old, self.put)
        self.assertEqual(self.db.rows("SELECT lo, hi FROM outbox_discarded"),
                         [(1, 1)])
        for build in (self.old, rig.COMMAND):
            self.ok_with(build, "replay", "--from", "1")
            self.assertEqual(self.status()["held"], len(self.expected))
            self.take_over(build, self.put)
        self.assertEqual(set(self.received()), self.expected)


class NameAndReason(Case):
    options = {"reply_topics": "gw/res/#", "reply_dead": 1, "keep_s": 3600,
               "sections": "[consumer c]\nfilter = gw/cmd/#"}

    def reject(self, command_id):
        self.db.run(
            "INSERT INTO inbox(consumer, id, content_hash, topic, payload,"
            " response_topic, received_ms) VALUES ('c', ?, zeroblob(32),"
            " 'gw/cmd/dose', '', 'gw/res/1', 1)", command_id)
        arrival = self.ok("inbox next", "c").strip()
        self.ok("inbox fail", arrival, "--reject", "--reason", "too much")

    def replies(self):
        return self.db.rows(
            "SELECT json_extract(headers, '$.status'), json_extract(headers,"
            " '$.reason') FROM outbox WHERE topic = 'gw/res/1' ORDER BY seq")

    def test_downgrade_works_with_old_client_ids_and_rejected_commands(self):
        self.begin()
        self.start_consumer(self.mosquitto)
        for name in "earlier", "gw":
            self.options = {**self.options, "client_id": name}
            self.take_over(rig.COMMAND, self.put)
        for count, command in enumerate((self.old, rig.COMMAND), 1):
            self.reject(str(count))
            self.take_over(command, lambda count=count: rig.wait_for(
                lambda: len(self.replies()) == count, "the reply"))
        self.assertEqual(self.replies(), 2 * [("rejected", "too much")])
        self.assertEqual(self.db.rows("SELECT * FROM outbox_name"),
                         [("main", "gw", "earlier")])
        self.take_over(self.old, self.put)
        self.assertEqual(
            self.db.rows("SELECT status, reason FROM inbox_dead_reply"),
            2 * [("rejected", "too much")])


class Resend(Case):
    section = "[consumer postbag]\nfilter = gw/postbag/do/+\nidentity = id"
    options = {**RECEIPTS, "keep_s": 3600, "receipt_window": 50,
               "sections": section}

    def roll_back_during_resend(self, **old_options):
        self.begin()
        consumer = self.start_consumer(self.mosquitto)
        self.take_over(rig.COMMAND, lambda: [self.put() for _ in range(400)])
        consumer.kill()
        for path in Path(self.folder).glob("backend.db*"):
            path.unlink()
        self.db.run(
            "INSERT INTO inbox(consumer, id, content_hash, topic, payload,"
            " received_ms) VALUES ('postbag', '1', zeroblob(32),"
            " 'gw/postbag/do/resend', '{}', 1)")
        self.start_consumer(self.mosquitto)
        self.options = {**self.options, "bulk_rate": 50}
        relay = self.start(rig.COMMAND)
        rig.wait_for(lambda: len(self.received()) > 60, "the resend runs")
        relay.kill()
        self.assertLess(len(self.received()), 400)
        self.options = {**RECEIPTS, **old_options}
        self.take_over(self.old, self.put)
        self.take_over(rig.COMMAND, self.put)
        self.assertCountEqual(self.received(), self.expected)

    def test_old_release_finishes_a_resend_with_its_old_file(self):
        self.roll_back_during_resend()

    def test_old_release_finishes_a_resend_with_the_new_file(self):
        self.roll_back_during_resend(**self.options)

    def test_old_release_reads_the_file_of_setup_remote(self):
        ini = Path(self.folder, "remote.ini")
        subprocess.run(
            [rig.COMMAND, "setup", rig.nowhere(), "--offline", "--remote",
             "--name=gw", "--db", self.db_path, "--config", ini], check=True,
            stdout=subprocess.DEVNULL)
        done = subprocess.run(
            [released.command(), "relay", "--check", "--config",
             ini], capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_old_release_ends_the_rule_of_topic_prefixes(self):
        put = "INSERT INTO outbox(topic, payload) VALUES ('other', 'x')"
        self.begin()
        self.start_consumer(self.mosquitto)
        self.options = {"topic_prefixes": "gw/", "reply_topics": "app/+"}
        self.take_over(rig.COMMAND, self.put)
        with self.assertRaisesRegex(sqlite3.IntegrityError, "topic_prefixes"):
            self.db.rows(put)
        self.ok_with(self.old, "verify")
        self.options = {}
        self.take_over(self.old, self.put)
        self.db.rows(put)
        self.ok_with(self.old, "verify")


class SmallDisk(Case):
    def setUp(self):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        disk = os.path.join(self.folder, "disk")
        os.mkdir(disk)
        mounts.small_disk(disk, DISK_BYTES)
        self.addCleanup(mounts.unmount, disk)
        super().setUp()
        self.db_path = os.path.join(disk, "gw.db")
        self.begin()

    def guard(self):
        return self.db.value("SELECT ifnull(max(sql), '') FROM sqlite_schema"
                             " WHERE name = 'outbox_limit_room'")

    def put_some(self):
        for _ in range(5):
            rig.wait_for(lambda: self.put(20000), "a put is accepted")

    def start_guarding(self):
        relay = self.start(rig.COMMAND, rig.nowhere())
        rig.wait_for(lambda: "room_small" in self.guard(), "the guard")
        # At its start, the relay shrinks the spare file, and then grows the
        # database file into the freed space. Wait for the second step. If the
        # relay were killed before it, plain SQL could take that space and
        # stall any relay, as docs/storage.md says.
        rig.wait_for(lambda: os.path.getsize(self.db_path) > DISK_BYTES // 3,
                     "the database file grows")
        return relay

    def test_downgrade_works_after_a_relay_is_killed_on_a_small_disk(self):
        self.start_guarding().kill()
        self.fill()
        self.roll_back()

    def test_downgrade_works_after_a_relay_is_stopped_on_a_small_disk(self):
        self.assertEqual(self.start_guarding().end(), 0)
        self.assertTrue(all(self.put(20000) for _ in range(20)))
        self.roll_back()

    def test_downgrade_works_after_puts_fill_the_disk_without_a_relay(self):
        self.assertEqual(self.start_guarding().end(), 0)
        self.fill()
        self.roll_back()

    def fill(self):
        """Puts messages, and asserts that one is refused.

        On a small disk, a trigger lets writers add only a limited number of
        bytes. Only a running relay renews that allowance. So the puts must
        soon fail if no relay runs.
        """
        self.assertFalse(all(self.put(20000)
                             for _ in range(DISK_BYTES // 20000)))

    def roll_back(self):
        self.assertIn("room_small", self.guard())
        self.assertLessEqual({"room_small", "room_large"}, self.meta())
        self.start_consumer(self.mosquitto)
        self.take_over(self.old, self.put_some)
        self.take_over(rig.COMMAND, self.put_some)


class SmallPages(SmallDisk):
    def begin(self):
        subprocess.run(
            [rig.COMMAND, "setup", rig.nowhere(), *rig.offline(), "--name=gw",
             "--db", self.db_path, "--config", f"{self.folder}/setup.ini"],
            check=True, capture_output=True)
        super().begin()
        self.assertEqual(self.db.value("PRAGMA page_size"), 1024)


class FullOutbox(Case):
    """A relay rewrites another version's trigger for max_bytes when it starts.
    Here both the outbox and the disk are full at that moment."""
    overflow = "reject"

    def setUp(self):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        self.disk = Path(self.folder, "disk")
        self.disk.mkdir()
        mounts.small_disk(str(self.disk), 8 * DISK_BYTES)
        self.addCleanup(mounts.unmount, str(self.disk))
        super().setUp()
        self.db_path = str(self.disk / "gw.db")
        self.options = {"max_bytes": 80000, "overflow": self.overflow}
        self.begin()

    def fill_outbox(self):
        """Puts more than max_bytes allows. Expects the messages that stay."""
        earlier = set(self.expected)
        puts = [self.put(996) for _ in range(80)]
        kept = puts[:70] if self.overflow == "reject" else puts[-70:]
        self.expected = earlier | set(kept)
        self.assertEqual([payload for payload, in self.db.rows(
            "SELECT payload FROM outbox ORDER BY seq")][-70:], kept)
        self.assertEqual(self.status()["pending"], 70)

    def fill_disk(self):
        self.db.rows("PRAGMA wal_checkpoint(TRUNCATE)")
        with open(self.disk / "other", "ab", buffering=0) as other:
            with self.assertRaisesRegex(OSError, "No space left"):
                while True:
                    other.write(bytes(4096))

    def run_with_room(self, build):
        """Runs a relay until it has created its spare file."""
        spare = Path(self.db_path + "-reserved-space")
        spare.unlink(missing_ok=True)
        relay = self.start(build)
        rig.wait_for(lambda: spare.exists() and spare.stat().st_size,
                     "the spare file")
        self.assertEqual(relay.end(), 0, relay.err())

    def test_full_outbox_is_delivered_after_each_change_of_version(self):
        self.start_consumer(self.mosquitto)
        self.run_with_room(self.old)
        for build in (rig.COMMAND, self.old, rig.COMMAND):
            self.fill_outbox()
            self.fill_disk()
            relay = self.start(build)
            self.wait_complete()
            self.assertEqual(relay.end(), 0, relay.err())
            (self.disk / "other").unlink()
            self.verify_with(build, rig.COMMAND)
            self.run_with_room(build)
        self.assertEqual(set(self.received()), self.expected)


class FullOutboxThatDrops(FullOutbox):
    overflow = "drop_oldest"


class DropOldest(Case):
    options = {"max_rows": 80, "max_bytes": 100000, "overflow": "drop_oldest"}

    def test_drop_oldest_keeps_urgent_messages_under_either_version(self):
        self.begin()
        for build in (rig.COMMAND, self.old, rig.COMMAND):
            relay = self.start(build, rig.nowhere())
            self.verify_with(build, rig.COMMAND)
            for _ in range(0 if self.puts else 40):
                self.db.run("INSERT INTO outbox(topic, payload, priority)"
                            " VALUES ('gw/t', 'urgent', 1)")
            newest = [self.put(coalesce=str(self.puts)) for _ in range(50)]
            self.assertEqual(relay.end(), 0, relay.err())
            self.assertIn("no_bulk", self.meta())
            self.assertEqual(
                [payload for payload, in self.db.rows(
                    "SELECT payload FROM outbox ORDER BY seq")],
                ["urgent"] * 40 + newest[-30:])
            self.verify_with(build, rig.COMMAND)

    def test_old_release_accepts_a_database_with_a_requeued_command(self):
        self.begin()
        self.db.run("INSERT INTO inbox(consumer, id, state, topic, payload,"
                    " received_ms, content_hash)"
                    " VALUES ('a', '1', 'dead', 't', 'p', 0, zeroblob(32))")
        self.ok("inbox requeue", "--all")
        self.assertIn("inbox_repairs", self.meta())
        self.assertEqual(self.start(self.old).end(), 0)
        self.verify_with_both()


class KeptReplies(Case):
    options = {"max_rows": 8, "reply_topics": "res/#",
               "sections": "[consumer a]\nfilter = cmd/a\nexec = printf ok"}

    def test_reply_waiting_for_space_is_sent_once_after_a_downgrade(self):
        self.begin()
        replies = self.keep(rig.Subscriber(self.folder, self.mosquitto,
                                           topic="res/#"))

        def command(number):
            subprocess.run(
                ["mosquitto_pub", "-V", "5", "-p", str(self.mosquitto.port),
                 "-h", "127.0.0.1", "-q", "1", "-t", "cmd/a", "-m",
                 "x", *rig.id_option(number), "-D", "publish",
                 "response-topic", f"res/{number}"],
                check=True, timeout=rig.WAIT_S)
            rig.wait_for(lambda: len(self.db.rows(
                "SELECT 1 FROM inbox WHERE state = 'done'")) == number, "done")

        self.ok("pause")
        relay = self.start(rig.COMMAND)
        relay.wait_err("subscribed")
        self.db.put_many(0, 7)
        command(1)
        relay.kill()
        self.ok("resume")
        for build in (self.old, rig.COMMAND):
            self.verify_with_both()
            relay = self.start(build)
            if build == self.old:
                command(2)
            rig.wait_for(lambda: len(replies.messages()) == 2, "the replies")
            self.db.wait_drained()
            self.assertEqual(relay.end(), 0, relay.err())
            self.assertEqual([one.topic for one in replies.messages()],
                             ["res/1", "res/2"])
        self.verify_with_both()


class LargeReply(Case):
    options = {"reply_topics": "res/#",
               "sections": "[consumer a]\nfilter = cmd/a\n"
               "exec = head -c 70000 /dev/zero\nexec_max_output = 80000"}

    def test_command_whose_reply_was_not_stored_stays_done(self):
        self.begin()
        self.ok("init", "--max-payload", "100000")
        for repeats, build in enumerate((rig.COMMAND, self.old, rig.COMMAND)):
            relay = self.start(build)
            relay.wait_err("subscribed")
            # The second command shows that the first has been taken.
            for command in "large", repeats:
                subprocess.run(
                    ["mosquitto_pub", "-V", "5", "-h", "127.0.0.1", "-q", "1",
                     "-p", str(self.mosquitto.port), "-t", "cmd/a", "-m",
                     "x", *rig.id_option(command), "-D", "publish",
                     "response-topic", "res/1"],
                    check=True, timeout=rig.WAIT_S)
            rig.wait_for(lambda n=repeats + 2: n == len(self.db.rows(
                "SELECT 1 FROM inbox WHERE state = 'done'")), "done")
            self.db.wait_drained()
            self.assertEqual(relay.end(), 0, relay.err())
            self.assertEqual(self.status()["delivered"], repeats + 2)
            self.assertEqual(
                self.db.value("SELECT error FROM inbox WHERE arrival = 1"),
                "reply too large to store")
            self.verify_with_both()


class Forwarding(Case):
    def forward(self, command):
        self.options = {"sections": "[forward site]\n"
                        f"uri = {self.local.uri()}\ntopic = t/# both"}
        return self.start(command)

    def test_forwarding_survives_upgrade_downgrade_and_upgrade(self):
        self.begin()
        self.local = self.broker(name="local", lines=[
            "persistence true", f"persistence_location {self.folder}/"])
        cloud = self.subscriber(self.mosquitto, topic="t/#")

        def send(broker, payload, *seen_by):
            self.publish(broker, "t/" + payload, payload, "-r")
            for subscriber in seen_by:
                subscriber.wait_payload(payload)

        def finish(relay):
            self.db.wait_drained()
            self.assertEqual(relay.end(), 0, relay.err())
            self.verify_with_both()

        relay = self.forward(self.old)
        relay.wait_err("subscribed to")
        send(self.local, "old", cloud)
        finish(relay)

        # Today's relay resumes the session that the old relay left at the
        # local broker. The forwarded message "in" must not travel back to the
        # remote broker.
        site = self.subscriber(self.local, name="site", topic="t/#")
        relay = self.forward(rig.COMMAND)
        relay.wait_err("subscribed to", 2)
        send(self.mosquitto, "in", site)
        send(self.local, "new", cloud)
        self.assertEqual(cloud.payloads().count("in"), 1)
        site.end()
        self.local.end()
        send(self.mosquitto, "waiting")
        rig.wait_for(lambda: self.db.rows(
            "SELECT 1 FROM inbox WHERE topic = 't/waiting'"), "it is stored")
        finish(relay)
        self.assertLessEqual({"retain", "retain-in"},
                             {key.split("/")[0] for key in self.meta()})

        self.local.restart()
        send(self.local, "queued")
        relay = self.forward(self.old)
        cloud.wait_payload("queued")
        send(self.local, "rolled-back", cloud)
        finish(relay)

        site = self.subscriber(self.local, name="site2", topic="t/waiting")
        relay = self.forward(rig.COMMAND)
        site.wait_payload("waiting")
        send(self.local, "last", cloud)
        self.assertEqual(cloud.payloads().count("waiting"), 1)
        finish(relay)


class RetainedValues(Case):
    def test_retained_values_are_forwarded_once_across_version_changes(self):
        self.begin()
        local = self.broker(name="local")
        self.options = {"sections": "[forward site]\n"
                        f"uri = {local.uri()}\ntopic = t/# both"}
        brokers = (local, self.mosquitto)
        seen = [self.subscriber(broker, name=f"reader{side}", topic="t/#")
                for side, broker in enumerate(brokers)]
        self.publish(local, "t/same", "same", "-r")
        self.publish(self.mosquitto, "t/also", "also", "-r")
        for turn, command in enumerate((self.old, rig.COMMAND) * 2):
            # Publish a retained value while no relay runs. It has QoS 0, so
            # the broker does not queue it. The next relay can find it only by
            # comparing the broker's retained values with those that the
            # previous relay recorded.
            self.publish(brokers[turn // 2], "t/set", f"missed{turn}", "-r",
                         "-q", "0")
            relay = self.start(command)
            relay.wait_err("subscribed to", 2)
            seen[1 - turn // 2].wait_payload(f"missed{turn}")
            for side, broker in enumerate(brokers):
                self.publish(broker, "t/set", f"live{turn}{side}", "-r")
                seen[1 - side].wait_payload(f"live{turn}{side}")
            self.db.wait_drained()
            self.assertEqual(relay.end(), 0, relay.err())
        for reader in seen:
            self.assertCountEqual(reader.payloads(), set(seen[0].payloads()))


class Losses(Case):
    def test_forwarding_loss_counts_survive_a_downgrade(self):
        self.begin()
        local = self.broker(name="local")
        self.options = {"sections": "[forward site]\n"
                        f"uri = {local.uri()}\ntopic = t/# out"}
        self.start_consumer(self.mosquitto)
        for count in (1, 2):
            relay = self.start(rig.COMMAND)
            relay.wait_err("subscribed to")
            self.publish(local, "t/large", "x" * 70000)
            rig.wait_for(lambda n=count: self.status()["forward_lost"] == n,
                         "the loss is counted", interval=.05)
            self.assertEqual(relay.end(), 0, relay.err())
            self.assertIn("losses/main", self.meta())
            self.take_over(self.old, self.put)
            self.assertEqual(self.status()["forward_lost"], count)


class Receipts(Case):
    options = RECEIPTS

    def setUp(self):
        super().setUp()
        self.begin()

    def put_some(self):
        for _ in range(5):
            self.assertTrue(self.put())

    def test_unconfirmed_messages_arrive_after_a_kill_and_a_downgrade(self):
        """The back end starts only after the relay is killed. Until then the
        broker has no subscriber, so it discards the messages."""
        self.db.run("INSERT INTO outbox(topic, payload, coalesce)"
                    " VALUES ('gw/t', 'old', 'c')")
        self.put_some()
        relay = self.start(rig.COMMAND)
        self.db.wait_settled()
        self.put(coalesce="c")
        # These 100 messages need no receipt, so the relay can purge them.
        # Before it does, it moves the older, unconfirmed messages from the log
        # to the table outbox_owed.
        self.db.put_many(0, 100)
        rig.wait_for(lambda: self.db.rows(
            "SELECT 1 FROM outbox_owed WHERE retain = -1"), "a replaced row")
        relay.kill()
        self.assertLessEqual({"receipts/main", "streams/main"}, self.meta())
        # Add the outbox_meta key that today's relay leaves after it rebuilds a
        # damaged table. The old release must tolerate that key.
        self.db.run("INSERT INTO outbox_meta VALUES ('auto_vacuum', 1)")
        self.put_some()
        self.start_consumer(self.mosquitto)
        self.take_over(self.old, self.put_some)
        self.take_over(rig.COMMAND, self.put_some)
        self.assertEqual(self.status()["dead"], 0)


class AddsPace(faultproxy.Proxy):
    """Mocks a back end that paces, by adding `pause_ms` to each answer."""

    def from_broker(self, link, first, body):
        if first >> 4 == mqttwire.PUBLISH:
            link.down.put(mqttwire.packet(mqttwire.PUBLISH, first & 15,
                                          body[:-1] + b',"pause_ms":0}'))
            return True


class Paced(Case):
    options = RECEIPTS

    def test_stored_pace_ends_with_the_next_clean_stop(self):
        self.begin()
        self.start_consumer(self.mosquitto)
        proxy = AddsPace(self.mosquitto.port)
        self.addCleanup(proxy.close)
        relay = self.start(rig.COMMAND, proxy.uri())
        self.put()
        self.wait_complete()
        relay.kill()
        for command, is_paced in ((self.old, True), (rig.COMMAND, False)):
            self.assertEqual("paced/main" in self.meta(), is_paced)
            for _ in range(30):
                self.put()
            self.take_over(command, self.put)
        self.assertNotIn("paced/main", self.meta())


class SourceAndPadding(Case):
    def test_new_source_and_sector_padding_settings_survive_a_downgrade(self):
        self.options = RECEIPTS
        self.begin()
        self.put()
        relay = self.start(self.old)
        self.db.wait_settled()
        self.assertEqual(relay.end(), 0, relay.err())
        self.options = {**RECEIPTS, "source": "/new", "sector_padding": 1}
        self.start_consumer(self.mosquitto)
        for command in (rig.COMMAND, self.old, rig.COMMAND):
            self.take_over(command, self.put)
            self.db.run("REPLACE INTO outbox_meta"
                        " VALUES ('padding', randomblob(4096))")
        self.assertIn("sector_padding", self.meta())
        self.assertEqual(self.db.value(
            "SELECT value FROM outbox_meta WHERE key = 'sources/main'"),
            b"1 /new\x000 /gw\x00")

    def test_messages_arrive_if_the_source_option_changes_at_a_downgrade(self):
        self.begin()
        for command, source in ((rig.COMMAND, "/new"), (self.old, "/gw")):
            self.options = {**RECEIPTS, "source": source}
            self.put()
            relay = self.start(command)
            self.db.wait_settled()
            self.assertEqual(relay.end(), 0, relay.err())
        self.start_consumer(self.mosquitto)
        self.take_over(rig.COMMAND, self.put)
        self.assertEqual(self.db.value(
            "SELECT value FROM outbox_meta WHERE key = 'sources/main'"),
            b"1 /gw\x000 /new\x00")


class Parked(Case):
    options = {"retry_base_ms": 10, "retry_cap_ms": 20, "max_attempts": 10000}

    def test_messages_held_by_one_release_are_sent_by_the_other_release(self):
        self.begin()
        self.start_consumer(self.mosquitto)
        acl = Path(self.folder, "acl")
        acl.write_text("topic read #\n", "utf-8")
        refusing = self.broker(name="refusing", lines=[f"acl_file {acl}"])
        for first, second in ((rig.COMMAND, self.old),
                              (self.old, rig.COMMAND)):
            for _ in range(150):
                self.put()
            relay = self.start(first, refusing.uri())
            rig.wait_for(lambda: self.db.rows(
                "SELECT 1 FROM outbox_held WHERE due_boot = zeroblob(16)"),
                "messages are parked")
            self.assertEqual(relay.end(), 0, relay.err())
            self.take_over(second, self.put)


class WrongAcl(Case):
    """The broker's ACL refuses every publish. max_attempts is unset, so
    today's relay lets the messages wait, and none becomes dead."""
    options = {"retry_base_ms": 10, "retry_cap_ms": 20}
    # A third of the messages have no key, and the others share five keys.
    BACKLOG = """INSERT INTO outbox(topic, key, priority, payload)
        WITH RECURSIVE n(i) AS (VALUES (?1) UNION ALL
                                SELECT i + 1 FROM n WHERE i + 1 < ?2)
        SELECT 'gw/t' || (i % 2), iif(i % 3, 'k' || (i % 5), NULL),
               i % 50 = 0, CAST(i AS BLOB) FROM n"""

    def put_backlog(self, count):
        numbers = range(self.puts + 1, self.puts + 1 + count)
        self.db.run(self.BACKLOG, numbers.start, numbers.stop)
        self.expected.update(b"%d" % number for number in numbers)
        self.puts += count

    def held(self, where):
        return {payload for payload, in self.db.rows(
            f"SELECT payload FROM outbox_held WHERE {where}")}

    def refuse(self, build, count):
        """Starts a relay, and waits for `count` more refusals by the
        broker."""
        before = self.mosquitto.err().count("Denied PUBLISH")
        relay = self.start(build)
        self.mosquitto.wait_err("Denied PUBLISH", before + count)
        return relay

    def upgrade_and_roll_back(self):
        """Runs the old relay, then today's relay, and then the old one again.
        All the while, the broker's ACL refuses every publish. Returns the last
        relay, which is still running."""
        self.begin()
        self.acl = Path(self.folder, "acl")
        self.acl.write_text("topic read #\n", "utf-8")
        self.mosquitto = self.broker(name="acl",
                                     lines=[f"acl_file {self.acl}"])
        self.start_consumer(self.mosquitto)
        self.put_backlog(600)
        relay = self.refuse(self.old, 50)
        self.assertEqual(relay.end(), 0, relay.err())
        self.verify_with_both()

        dead = self.held("state = 'dead'")
        self.put_backlog(200)
        relay = self.refuse(rig.COMMAND, 50)
        self.put_backlog(200)
        self.mosquitto.wait_err("Denied PUBLISH", self.mosquitto.err().count(
            "Denied PUBLISH") + 400)
        relay.kill()
        self.assertEqual(self.held("state = 'dead'"), dead)
        self.verify_with_both()
        self.put_backlog(50)
        return self.refuse(self.old, 50)

    def correct_acl(self):
        self.acl.write_text("topic readwrite #\n", "utf-8")
        self.mosquitto.signal(signal.SIGHUP)
        rig.wait_for(lambda: not self.status()["pending"]
                     and not self.held("state <> 'dead'"),
                     "nothing waits", interval=.05)

    def assert_nothing_is_lost(self, relay, dead):
        rig.wait_for(lambda: self.expected - dead <= set(self.received()),
                     "all but the dead letters arrive", interval=.05)
        self.assertEqual(self.held("state = 'dead'"), dead)
        self.assertLess(len(dead), len(self.expected) // 4)
        self.assertEqual(self.db.rows("SELECT * FROM outbox_lost"), [])
        self.ok("dead requeue", "--all")
        self.wait_complete()
        self.assertEqual(relay.end(), 0, relay.err())
        self.verify_with_both()

    def test_old_relay_sends_the_refused_backlog_once_the_acl_is_fixed(self):
        relay = self.upgrade_and_roll_back()
        self.correct_acl()
        self.assert_nothing_is_lost(relay, self.held("state = 'dead'"))

    def test_refused_backlog_is_sent_after_a_downgrade_and_an_upgrade(self):
        self.upgrade_and_roll_back().kill()
        dead = self.held("state = 'dead'")
        relay = self.refuse(rig.COMMAND, 50)
        self.correct_acl()
        self.assert_nothing_is_lost(relay, dead)


class ManyDeadLetters(Case):
    """The broker refuses messages over its size limit, so they become dead.
    Its ACL refuses the topic gw/no, so those messages are held."""

    def put_many(self, count, topic="gw/t", size=60):
        numbers = range(self.puts + 1, self.puts + 1 + count)
        self.db.run(
            "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
            " (VALUES (?1) UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ?2)"
            " SELECT ?3, printf('%-*d', ?4, i) FROM n",
            numbers.start, numbers.stop, topic, size)
        self.puts += count

    def run_until(self, build, uri, **wanted):
        """Runs a relay until each column of outbox_cursor that `wanted` names
        adds up to the given value."""
        def counts():
            return {key: self.db.value(f"SELECT sum({key}) FROM outbox_cursor")
                    for key in wanted}
        relay = self.start(build, uri)
        rig.wait_long(lambda: counts() == wanted, str(wanted), counts,
                      interval=.1)
        self.assertEqual(relay.end(), 0, relay.err())
        self.verify_with_both()

    def upgrade(self):
        """Runs the old relay and then today's. They leave 20 held messages and
        12,000 dead ones."""
        self.begin()
        acl = Path(self.folder, "acl")
        acl.write_text("topic write gw/t\n", "utf-8")
        strict = self.broker(name="strict", lines=[
            f"acl_file {acl}", "message_size_limit 50"]).uri()
        self.put_many(100)
        # Put only one message on the forbidden topic. With several, the number
        # held would vary: the old relay holds only those that it sent before
        # it blocked the topic.
        self.put_many(1, "gw/no", 1)
        self.run_until(self.old, strict, dead_rows=100, held_rows=1)
        self.put_many(19, "gw/no", 1)
        self.put_many(11900)
        self.run_until(rig.COMMAND, strict, settled_rows=12020,
                       dead_rows=12000, held_rows=20)

    def test_old_relay_keeps_the_dead_letters(self):
        self.upgrade()
        cloud = self.subscriber(self.mosquitto)
        self.options = {"retry_cap_ms": 1000}
        self.run_until(self.old, None, delivered=20, dead_rows=12000)
        self.ok_with(self.old, "dead requeue", "--all")
        self.run_until(self.old, None, delivered=12020, dropped=0)
        rig.wait_for(lambda: set(map(int, cloud.payloads())) == set(
            range(1, 12021)), "all arrive", interval=.1)


class TablesOnDemand(Case):
    options = {"detach_after_s": 3600}

    def test_old_release_tolerates_tables_that_are_created_on_demand(self):
        self.begin()
        self.start_consumer(self.mosquitto)
        for build in (rig.COMMAND, self.old, rig.COMMAND):
            self.db.run("INSERT INTO outbox(topic, payload, retain, priority)"
                        " VALUES ('v', 'old', 1, 0), ('v', 'new', 1, 3)")
            self.take_over(build, self.put)
            for table in ("outbox_overtaken", "outbox_detach"):
                self.assertEqual(
                    self.db.value(f"SELECT count(*) FROM {table}"), 1)


class BackEnd(Case):
    options = {**RECEIPTS, "receipt_topic": "gw/t/receipts"}

    def received(self):
        return [payload for payload, in release.query(
            self.backend, "SELECT payload FROM postbag_message")]

    def start_worker(self, source, turn):
        if not os.path.exists(self.backend):
            rig.init_backend(self.backend, test_receipts.PYTHON,
                             source / "port/backend")
        worker = self.keep(rig.Process(self.folder, f"worker{turn}", [
            test_receipts.PYTHON, "-B", "-m", "postbag_backend", "run",
            self.mosquitto.uri("mqtt"), "--db", self.backend],
            {"PYTHONPATH": str(source / "port/backend")}))
        self.mosquitto.wait_err("Sending SUBACK to postbag-backend", turn)
        return worker

    def test_back_ends_of_both_versions_apply_each_message_once(self):
        """Runs the current back end with the old relay, and the old back end
        with the current relay. All messages are replayed after each of these
        runs, so the next back end gets duplicates."""
        self.begin()
        self.options = {**self.options, "keep_rows": 10}
        self.backend = os.path.join(self.folder, "backend.db")
        turns = ((release.HERE.parents[1], self.old),
                 (released.source(), rig.COMMAND))
        for turn, (source, build) in enumerate(turns * 2, 1):
            worker = self.start_worker(source, turn)
            self.take_over(build, self.put)
            self.assertEqual(worker.end(), 0, worker.err())
            self.assertCountEqual(self.received(), self.expected)
            self.ok("replay", "--from", "1")

    def test_gateway_and_back_end_fall_back_after_a_kill_in_a_drain(self):
        self.begin()
        self.backend = os.path.join(self.folder, "backend.db")
        self.options = {**self.options, "bulk_rate": 50}
        for _ in range(300):
            self.put()
        worker = self.start_worker(release.HERE.parents[1], 1)
        relay = self.start(rig.COMMAND)
        rig.wait_for(lambda: len(self.received()) > 20, "the drain runs")
        worker.kill()
        relay.kill()
        self.assertLess(len(self.received()), 300)
        self.start_worker(released.source(), 2)
        self.take_over(self.old, self.put)
        self.assertCountEqual(self.received(), self.expected)


if __name__ == "__main__":
    rig.need("mosquitto")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    CAN_MOUNT = mounts.isolate()
    released.source()  # This skips all tests without the git history.
    rig.main()
