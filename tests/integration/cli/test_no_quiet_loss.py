# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests each way in which a message can be dropped. The guide on
monitoring lists them.

No command or SQL view may show a dropped message as published. `postbag check`
must report the drop, unless an operator or the message itself asked for it."""
import json
import os
import shutil
import unittest

from harness import OK, RelayCase, wait_for

PUT = "INSERT INTO outbox(topic, payload, {}) VALUES ('{}', 'x', {})"
# `postbag check` reports these findings because no relay is running. They say
# nothing about a drop, so the tests ignore them.
UNRELATED = {"lease", "pressure"}


class Ways(RelayCase):
    """Each scenario method drops the message with seq 1 in one way. If it
    drops further messages, it returns their seqs."""

    def setUp(self):
        super().setUp()
        self.port = self.strict_broker().port

    def options(self, more):
        return "[postbag]\nkeep_s = 1000\nack_delay_ms = 10\n" + more

    def drain(self, more=""):
        self.once(self.config(self.port, more=self.options(more)))

    def run_until(self, query, more=""):
        relay = self.relay(self.port, more=self.options(more))
        wait_for(lambda: self.sql(query), query)
        self.assertEqual(relay.stop(), OK)

    def insert(self, topic="gw/t", column="key", value="NULL", count=1):
        self.sql(*[PUT.format(column, topic, value)] * count)

    def make_dead(self, count=1, more=""):
        self.insert("denied", count=count)
        self.insert()
        self.drain("max_attempts = 1\n" + more)

    def salvage(self):
        self.run_cli("doctor", self.db, "--salvage", self.path("new.db"))
        self.db = self.path("new.db")

    def expiry(self):
        self.insert(column="ttl_ms", value=1)
        self.ok("pause", self.db)
        self.run_until("SELECT 1 FROM outbox_lost")

    def coalescing(self):
        self.insert(column="coalesce", value="'c'", count=2)
        self.drain()

    def coalescing_of_a_held_message(self):
        self.insert("denied", "coalesce", "'c'")
        self.run_until("SELECT 1 FROM outbox_held")
        self.insert("gw/t", "coalesce", "'c'")
        self.drain()

    def discard(self):
        self.make_dead()
        self.ok("dead", "discard", self.db, "--all", "--yes")

    def removed_destination(self):
        self.ok("dest", "add", self.db, "cloud")
        self.insert(column="dest", value="'cloud'")
        self.ok("dest", "remove", self.db, "cloud", "--yes")
        self.drain()

    def discard_of_a_topic(self):
        self.insert("denied", count=2)
        self.run_until("SELECT 1 FROM outbox_held WHERE seq = 2")
        self.ok("dead", "discard", self.db, "--topic", "denied", "--yes")
        self.drain()
        return [2]

    def drop_oldest(self):
        self.drain("max_rows = 8\noverflow = drop_oldest\n")
        self.insert(count=8)
        self.drain()

    def dead_overflow(self):
        self.make_dead(2, "dead_max_rows = 1\n")
        self.ok("dead", "discard", self.db, "--all", "--yes")
        return [2]

    def detach(self):
        self.ok("dest", "add", self.db, "cloud")
        self.insert()
        self.run_until("SELECT 1 FROM outbox_lost",
                       "dest = cloud\ndetach_after_s = 1\n")

    def more_than_1000_ranges(self):
        self.sql("INSERT INTO outbox(topic, payload) WITH n(i) AS (VALUES (1)"
                 " UNION ALL SELECT i + 1 FROM n WHERE i < 2020)"
                 " SELECT iif(i % 2, 'denied', 'gw/t'), 'x' FROM n")
        # Move the cursor past all messages, and make the odd ones dead.
        self.sql("INSERT INTO outbox_held(dest, seq, state, id, topic,"
                 " payload, priority, retain, created_ms, dead_ms)"
                 " SELECT 'main', seq, 'dead', id, topic, payload, 0, 0,"
                 " created_ms, created_ms FROM outbox WHERE seq % 2",
                 "UPDATE outbox_cursor SET acked = 2020, sent_hi = 2020,"
                 " settled_rows = 2020, delivered = 1010, settled_bytes ="
                 " (SELECT sum(length(topic) + 1) FROM outbox) WHERE lane = 0")
        self.ok("dead", "discard", self.db, "--all", "--yes")
        self.assertEqual(self.state_in_sql()[2020], "published")
        return range(3, 2020, 2)

    def dropped_table(self, table):
        self.sql("DROP TABLE " + table)
        self.assertEqual(self.run_cli("init", self.db).returncode, OK)

    def dropped_outbox(self):
        self.insert()
        self.dropped_table("outbox")

    def dropped_outbox_held(self):
        self.make_dead(3)
        self.dropped_table("outbox_held")
        return [2, 3]

    def dropped_outbox_lost(self):
        self.discard()
        self.dropped_table("outbox_lost")

    def deleted_by_sql(self):
        self.insert(count=3)
        self.sql("DELETE FROM outbox WHERE seq = 1")
        self.run_until("SELECT 1 FROM outbox_lost")

    def restore(self):
        has_owner = "SELECT 1 FROM outbox_dest WHERE owner NOT NULL"
        self.run_until(has_owner)
        self.sql(f"VACUUM INTO '{self.path('backup.db')}'")
        self.insert()
        self.ok("pause", self.db)
        self.run_until(has_owner)
        for suffix in ("", "-wal", "-shm"):
            if os.path.exists(self.db + suffix):
                os.unlink(self.db + suffix)
        shutil.copyfile(self.path("backup.db"), self.db)
        self.drain()

    def rebuild(self):
        self.make_dead()
        self.spoil_table("outbox_held")
        self.insert("denied")
        self.relay(self.port, more=self.options(""))
        wait_for(lambda: "database_damage" in self.findings(), "the repair")

    def salvage_of_held_messages(self):
        # Add a second destination that has no relay. The messages stay pending
        # for it, which keeps them in the table `outbox`.
        self.ok("dest", "add", self.db, "cloud")
        self.make_dead()
        self.spoil_table("outbox_held")
        self.salvage()

    def salvage_after_a_discard(self):
        self.ok("dest", "add", self.db, "cloud")
        self.discard()
        self.salvage()

    def state_in_sql(self):
        return dict(self.sql(
            "SELECT seq, state FROM outbox_status WHERE dest = 'main'"))

    def findings(self):
        report = self.run_cli("check", self.db, "--run-dir", self.run_dir,
                              "-o", "json").out
        return {one["check"] for one in json.loads(report)["findings"]}

    def views(self):
        """Yields a pair (name, states) for each command or view that shows the
        states of messages. `states` is a dict from seq to state. The commands
        `ls`, `show` and `archive` print what the admin API returns, so they
        test that API too."""
        listed = self.json("ls", self.db, "--limit", "9999")
        shown = self.run_cli("show", self.db, "1", "-o", "json").out
        archived = self.run_cli("archive", self.db, "--to", "-").out
        yield "outbox_status", self.state_in_sql()
        for view, rows in (
                ("ls", listed), ("show", [json.loads(shown)] if shown else []),
                ("archive", map(json.loads, archived.splitlines()))):
            yield view, {row["seq"]: row["state"] for row in rows}

    def try_way(self, way, finding):
        dropped = {1, *(way(self) or ())}
        for view, states in self.views():
            self.assertEqual(
                [seq for seq in dropped if states.get(seq) == "published"], [],
                view)
        found = self.findings() - UNRELATED - {"paused"}
        if finding:
            self.assertIn(finding, found)
        else:
            self.assertEqual(found, set())
        if way is not Ways.rebuild:
            self.ok("verify", self.db)

    def test_held_messages_can_be_replayed_after_their_table_is_dropped(self):
        self.dropped_outbox_held()
        self.ok("replay", self.db, "--from", "1")
        self.assertEqual(self.status()["held_retry"], 4)

    def test_salvage_corrects_a_too_high_seq_in_outbox_overtaken(self):
        self.insert(column="retain", value=1)
        self.insert(column="retain, priority", value="1, 3")
        self.drain()
        # The second retained message has overtaken the first, and its seq is
        # stored in outbox_overtaken. Change that seq to 99, as if the end of
        # the log had been lost. New messages would get seqs below 99, count as
        # overtaken, and lose their RETAIN flag. To prevent that, the salvage
        # must lower the stored seq.
        self.sql("UPDATE outbox_overtaken SET seq = 99")
        self.salvage()
        self.assertEqual(self.sql("SELECT seq FROM outbox_overtaken"), [(3,)])


for name, reported_as in {
        "expiry": None,
        "coalescing": None,
        "coalescing_of_a_held_message": None,
        "discard": None,
        "discard_of_a_topic": None,
        "removed_destination": None,
        "more_than_1000_ranges": None,
        "salvage_after_a_discard": None,
        "drop_oldest": "limit_drops",
        "dead_overflow": "limit_drops",
        "detach": "limit_drops",
        "dropped_outbox": "recreated",
        "dropped_outbox_held": "recreated",
        "dropped_outbox_lost": "recreated",
        "salvage_of_held_messages": "recreated",
        "deleted_by_sql": "database_changes",
        "restore": "database_changes",
        "rebuild": "database_damage"}.items():
    setattr(Ways, "test_" + name,
            lambda self, way=getattr(Ways, name), finding=reported_as:
            self.try_way(way, finding))

if __name__ == "__main__":
    unittest.main()
