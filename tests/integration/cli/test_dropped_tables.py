# SPDX-License-Identifier: MIT
"""Tests what happens after another program has dropped some of Postbag's
tables, indexes or triggers.

The environment variable ROUNDS sets how many random sets of these objects are
dropped for each database.
"""
import os
import pathlib
import random
import shutil
import unittest

from harness import ERROR, OK, RelayCase, wait_for

COMPAT = pathlib.Path(__file__).resolve().parents[2] / "compat"
ROUNDS = int(os.environ.get("ROUNDS", "4"))
OURS = "FROM sqlite_schema WHERE name GLOB '*box*' AND sql NOT NULL"
REPORT = "another program dropped"
RETIRED = "outbox_receipt_keep", "outbox_receipt_extra", "outbox_receipt_pause"
STREAM = "SELECT value FROM outbox_meta WHERE key = 'stream'"
WAITING = ("SELECT dest, id FROM outbox_status"
           " WHERE state IN ('pending', 'sending')")


class Case(RelayCase):
    def objects(self, *kinds):
        return [row for row in self.sql(f"SELECT type, name {OURS}")
                if not kinds or row[0] in kinds]

    def definitions(self):
        return sorted(self.sql(f"SELECT sql {OURS}"))

    def drop(self, objects):
        self.sql("BEGIN", *(f"DROP {kind} IF EXISTS {name}"
                            for kind, name in objects))

    def check(self):
        return self.run_cli("check", self.db, "--run-dir", self.run_dir).out

    def recover(self):
        result = self.run_cli("init", self.db)
        self.assertEqual(result.returncode, OK, result.err)
        self.assertIn(REPORT, result.err)
        verified = self.run_cli("verify", self.db)
        self.assertEqual(verified.returncode, OK, verified.out)
        return result.err


class Init(Case):
    def test_init_recreates_all_tables_when_only_the_view_is_left(self):
        self.sql("CREATE TABLE app(x)")
        self.put_many(100)
        stream = self.sql(STREAM)
        self.drop(self.objects("table"))
        self.assertRegex(self.check(), "dropped.*run postbag init")
        self.assertIn("messages in them are lost", self.recover())
        self.assertNotEqual(self.sql(STREAM), stream)
        self.sql("ALTER TABLE app RENAME TO renamed")
        self.init()
        self.assertIn(REPORT, self.check())

    def test_postbag_check_reports_recreated_indexes_for_only_a_day(self):
        self.drop(self.objects("index"))
        self.assertNotIn("lost", self.recover())
        for change, is_reported in (("'$.mono_ms', -86400000", False),
                                    ("'$.boot', 'another'", True),
                                    ("'$.at_ms', 1704067200000", False)):
            self.sql("UPDATE outbox_meta SET value = json_set(value,"
                     f" {change}) WHERE key = 'recreated'")
            self.assertEqual(REPORT in self.check(), is_reported, change)

    def test_postbag_check_notices_any_dropped_table_index_or_trigger(self):
        complete, self.db = COMPAT / "0.2.0/receipts.db", self.path("0.db")
        shutil.copyfile(complete, self.db)
        for kind, name in self.objects("table", "index", "trigger"):
            self.db = self.path(name + ".db")
            shutil.copyfile(complete, self.db)
            self.drop([(kind, name)])
            self.assertEqual("run postbag init" in self.check(),
                             name not in RETIRED, name)

    def test_dropping_only_the_view_is_not_reported_as_a_loss(self):
        before = self.definitions()
        self.drop(self.objects("view"))
        self.assertNotIn("dropped", self.check())
        self.init()
        self.assertEqual(self.definitions(), before)

    def test_stored_options_survive_dropped_tables_and_triggers(self):
        self.init("--max-payload", "999", "--profile", "aws")
        self.once(self.config(self.broker().port, more="[postbag]\n"
                              "max_rows = 900\noverflow = drop_oldest\n"))
        before = self.definitions()
        self.assertIn("max_rows (900)", str(before))
        self.drop([("table", "outbox_meta"), ("table", "outbox_dest")])
        self.refused(ERROR, "postbag init", "put", self.db, "t", "-m", "x")
        self.recover()
        self.drop(self.objects("trigger"))
        self.put_many(600)
        self.recover()
        self.assertEqual(self.definitions(), before)
        self.assertEqual(self.status()["pending"], 600)

    def test_init_refuses_an_application_table_that_has_a_postbag_name(self):
        self.drop([("table", "outbox_seen"), ("table", "inbox")])
        for name in ("inbox", "outbox", "outbox_meta", "Outbox_Status"):
            self.sql(f"CREATE TABLE {name}(key, value)")
            before = self.definitions()
            self.refused(ERROR, f"named {name.lower()},", "init", self.db)
            self.assertEqual(self.definitions(), before)
            if name == "outbox":
                self.refused(ERROR, "named outbox,", "status", self.db)
            self.db = self.path(name + ".db")

    def drop_and_recover(self, dropped):
        names = {name for _, name in dropped}
        kept = {table: set(self.sql(f"SELECT id, payload FROM {table}"))
                for table in {"outbox", "outbox_held", "inbox"} - names}
        waiting = set(self.sql(WAITING))
        self.drop(dropped)
        self.recover()
        for table, rows in kept.items():
            self.assertLessEqual(
                rows, set(self.sql(f"SELECT id, payload FROM {table}")))
        if not names & {"outbox", "outbox_dest"}:
            self.assertLessEqual(waiting, set(self.sql(WAITING)))
        for lane in range(4):
            self.sql("INSERT INTO outbox(topic, payload, priority)"
                     f" VALUES ('new', '', {lane})")
        self.assertEqual(self.sql(
            "SELECT DISTINCT state IN ('pending', 'sending')"
            " FROM outbox_status WHERE topic = 'new'"), [(1,)])

    def test_init_recovers_from_random_sets_of_dropped_objects(self):
        rng = random.Random(1)
        for n, frozen in enumerate(ROUNDS * [
                "0.1.0/states.db", "0.1.0/schema-1.db", "0.2.0/receipts.db"]):
            self.db = self.path(f"{n}.db")
            shutil.copyfile(COMPAT / frozen, self.db)
            dropped = rng.sample(self.objects("table"), rng.randint(1, 11))
            dropped += rng.sample(self.objects("index", "trigger", "view"), 4)
            with self.subTest(frozen=frozen, dropped=dropped):
                self.drop_and_recover(dropped)


class Relays(Case):
    def deliver(self, topic):
        self.put(topic, "x")
        wait_for(lambda: f"'{topic}'" in self.mosquitto.err(), topic)

    def start(self):
        self.mosquitto = self.broker("allow_anonymous true", "log_type all")
        return self.relay(self.mosquitto.port)

    def test_starting_relay_recreates_dropped_tables_and_reports_it(self):
        self.put_many(100)
        self.drop(self.objects("table"))
        relay = self.start()
        wait_for(lambda: ", epoch " in relay.log_text(), "the relay starts")
        self.assertIn(REPORT, relay.log_text())
        self.deliver("after")
        self.assertIn(REPORT, self.check())
        self.drop(self.objects("table"))
        wait_for(lambda: "run postbag init" in relay.log_text(),
                 "the log advises postbag init")

    def test_running_relay_delivers_again_after_init_recreates_tables(self):
        self.start()
        self.put_many(300)
        self.deliver("before")
        for n, objects in enumerate((
                [("table", "outbox")], [("table", "outbox_cursor")],
                self.objects("index", "trigger"), self.objects())):
            self.drop(objects)
            self.recover()
            self.deliver(f"after/{n}")
        self.assertIn(REPORT, self.check())
        self.ok("verify", self.db)


if __name__ == "__main__":
    unittest.main()
