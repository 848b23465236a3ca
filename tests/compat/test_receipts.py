# SPDX-License-Identifier: MIT
"""Tests that today's relay gets receipts for the unconfirmed messages in
databases that older releases wrote.

The back end is the example consumer of the last release."""
import json
import os
import subprocess
import sys
import uuid

import release
import rig

CONSUMER = release.HERE / "consumer_sqlite.py"
MESSAGES = "SELECT id, CAST(payload AS BLOB) FROM "
UNCONFIRMED_OR_PENDING = (MESSAGES + """outbox WHERE seq > (
  SELECT confirmed FROM outbox_receipt WHERE lane = priority)""")
OWED = MESSAGES + "outbox_owed"
HELD = MESSAGES + "outbox_held WHERE state <> 'dead'"
DEAD = MESSAGES + "outbox_held WHERE state = 'dead'"


def python_with_paho():
    for python in (sys.executable, "/usr/bin/python3"):
        if os.path.exists(python) and subprocess.run(
                [python, "-c", "import paho.mqtt.client"], check=False,
                stderr=subprocess.DEVNULL).returncode == 0:
            return python
    print("skipped: not installed: python3-paho-mqtt")
    sys.exit(77)


def messages(name, *queries):
    """Runs the queries on the released database `name`, and returns the
    selected payloads by message id."""
    return {str(uuid.UUID(bytes=raw)): payload for sql in queries
            for raw, payload in release.frozen(name, sql)}


class Case(release.Case):
    def start_consumer(self, broker):
        self.backend = os.path.join(self.folder, "backend.db")
        subscribed = "Sending SUBACK to backend\n"
        before = broker.err().count(subscribed)
        consumer = self.keep(rig.Process(self.folder, "consumer", [
            PYTHON, "-B", CONSUMER, "127.0.0.1", str(broker.port), "backend",
            "gw/#", self.backend]))
        broker.wait_err(subscribed, before + 1)
        return consumer

    def status(self):
        dest, = json.loads(self.ok("status", "-o", "json"))["destinations"]
        return dest

    def finish(self, broker, expected, **options):
        """Runs a relay until it has nothing left to send. Asserts that the
        back end has stored and confirmed exactly the `expected` messages."""
        def seen():
            return {one for one, in release.query(self.backend,
                                                  "SELECT id FROM seen")}

        self.relay_once(broker.uri(), receipt_topic="gw/r", receipt_s=1,
                        retry_base_ms=10, retry_cap_ms=10, **options)
        self.assertEqual(seen(), set(expected))
        self.assertCountEqual([payload for payload, in release.query(
            self.backend, "SELECT payload FROM reading")], expected.values())
        status = self.status()
        for count in ("unconfirmed", "pending", "held"):
            self.assertEqual(status[count], 0, count)
        self.verify()


class Receipts(Case):
    def setUp(self):
        super().setUp()
        self.copy("receipts.db")
        self.ok("init")
        self.assertEqual(self.status()["unconfirmed"], 8)
        self.mosquitto = self.broker()
        self.start_consumer(self.mosquitto)
        self.expected = messages("receipts.db", UNCONFIRMED_OR_PENDING, OWED,
                                 HELD)
        self.assertEqual(len(self.expected), 13)

    def test_messages_left_unconfirmed_by_an_old_release_get_receipts(self):
        self.pass_for_original()
        self.finish(self.mosquitto, self.expected)
        self.assertEqual(self.status()["dead"], 2)

    def test_dead_messages_requeued_in_a_database_copy_are_delivered(self):
        self.ok("dead requeue", "--all")
        self.expected.update(messages("receipts.db", DEAD))
        self.finish(self.mosquitto, self.expected, batch_max=10)
        self.assertEqual(self.status()["dead"], 0)


class Streams(Case):
    """The databases streams.db and copies.db each contain five unconfirmed
    messages, which PAYLOADS lists. A sixth message was dropped by coalescing.
    The remaining messages need no receipt."""
    PAYLOADS = (b"owed", b"newest", b"second run", b"third run", b"pending")

    def complete(self, name, **options):
        """Runs a relay on a copy of the database `name` until every message is
        confirmed. Returns a dictionary that maps each payload to the stream id
        with which it was sent."""
        self.copy(name)
        self.pass_for_original()
        broker = self.broker()
        listener = self.subscriber(broker, topic="gw/t", login=("-t", "t"))
        self.start_consumer(broker)
        stored = messages(name, MESSAGES + "outbox", OWED, HELD)
        self.finish(broker, {id_: payload for id_, payload in stored.items()
                             if payload in self.PAYLOADS},
                    source="/gw", **options)
        self.publish(broker, "t", "end")
        listener.wait_payload("end")
        streams = {one.payload.encode(): one.property("sequence")[:32]
                   for one in listener.messages()[:-1]}
        self.assertCountEqual(streams, self.PAYLOADS)
        self.assertEqual(release.query(
            self.db_path, "SELECT reason, n FROM outbox_lost"),
            [("coalesced", 1)])
        return streams

    def test_resent_messages_keep_the_stream_id_of_their_first_send(self):
        sent = self.complete("streams.db", receipt_topics="gw/#")
        (runs,), = release.frozen("streams.db", "SELECT value FROM outbox_meta"
                                  " WHERE key = 'streams/main'")
        self.assertEqual(
            [sent[b"owed"], sent[b"second run"], sent[b"third run"]],
            [runs[at:at + 16].hex() for at in (0, 24, 48)])
        self.assertGreater(sent[b"pending"], sent[b"third run"])

    def test_unconfirmed_messages_copied_to_outbox_held_are_resent(self):
        self.complete("copies.db", receipt_topics="gw/#")


class Sources(Case):
    def test_resent_messages_keep_their_original_source_attribute(self):
        self.copy("sources.db")
        self.pass_for_original()
        broker = self.broker()
        listener = self.subscriber(broker, topic="gw/t")
        self.start_consumer(broker)
        self.finish(broker, messages("sources.db", MESSAGES + "outbox"),
                    source="/today")
        self.publish(broker, "gw/t", "end")
        listener.wait_payload("end")
        self.assertEqual(
            {(one.payload, one.property("source"))
             for one in listener.messages()[:-1]},
            {("first", "/first"), ("second", "/second"),
             ("pending", "/today")})


class FalseRange(Case):
    """In false-range.db, a row of outbox_lost wrongly claims that a size limit
    dropped every message in a range of seqs. In fact, 29 messages of that
    range are still stored."""

    def setUp(self):
        super().setUp()
        self.copy("false-range.db")
        self.ok("init")

    def test_cli_does_not_report_stored_messages_as_dropped(self):
        self.assertEqual(self.status()["unconfirmed"], 70)
        rows = json.loads(self.ok("ls", "--limit", "99", "-o", "json"))
        self.assertEqual([row["state"] for row in rows], 70 * ["published"])
        lost, = json.loads(self.ok("lost ls", "-o", "json"))
        self.assertEqual((lost["messages"], lost["exact"]), (30, "no"))
        archive = os.path.join(self.folder, "archive")
        self.ok("archive", "--to", archive)
        with open(archive, encoding="utf-8") as lines:
            self.assertEqual(len(list(lines)), 70)
        self.ok("replay", "--from", "1")
        self.assertEqual(self.status()["held"], 70)

    def test_messages_wrongly_recorded_as_lost_are_still_delivered(self):
        broker = self.broker()
        self.start_consumer(broker)
        self.finish(broker, messages("false-range.db", MESSAGES + "outbox"))
        self.assertEqual(release.query(
            self.db_path, "SELECT DISTINCT state FROM outbox_status"),
            [("published",)])


if __name__ == "__main__":
    rig.need("mosquitto")
    PYTHON = python_with_paho()
    rig.main()
