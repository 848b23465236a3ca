# SPDX-License-Identifier: MIT
# ctest: Values
# ctest: Faults PostgresqlValues PostgresqlFaults prove
#   NAME=backend_mirror_faults TIMEOUT=1800
"""Tests mirror.py with its handler. The tests take the messages from the
outbox and give them to the handler in a random order, without a broker."""
import contextlib
import itertools
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from pathlib import Path
from unittest import mock

import mirrors
import mirror_handler
import rig
from postbag_backend import Message
from postbag_backend.protocol import structured
from postbag_backend.testing import deliver

sys.path += [str(mirrors.CLIENT), str(mirrors.SCRIPT.parent)]
import mirror

WELL = None, 0, True
UNSET_S = 60 - time.time()
ODD = ("NULL", "0", "1", "1.5", "'1'", "x'31'", "''", "x''", "'a'", "'A'",
       "'a '", "-9223372036854775808", "9223372036854775807", "1e999",
       "-1e999", "1e300", "5e-324", "1700000000.123456", "'a' || char(0)",
       "CAST(x'e4' AS TEXT)", "'水\"''%s?\\u0000'")


class Case(mirrors.Case):
    def setUp(self):
        super().setUp()
        self.start_relay(rig.refusing_port()).end()
        self.taken = set()

    def create(self, table="t", columns="(id INTEGER PRIMARY KEY, v)", rows=0):
        self.program.execute(f"CREATE TABLE {table}{columns}")
        self.name_copy(table)
        self.add(rows, table)

    def add(self, count, table="t", value="random()"):
        self.program.execute(
            f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"
            f" LIMIT {count}) INSERT INTO {table}(v) SELECT {value} FROM n")

    def script(self, *words, code=0, **options):
        return self.finish(self.start_script(*words, **options), code)

    def take(self):
        """Returns the messages that were put since the last call."""
        rows = [row for row in self.on_gateway(
            "SELECT id, topic, payload FROM outbox WHERE topic GLOB '*/mirror'"
            " ORDER BY seq") if row[0] not in self.taken]
        self.taken.update(row[0] for row in rows)
        return [Message("gw1", topic, {}, payload.encode())
                for _, topic, payload in rows]

    def deliver(self, messages=None):
        messages = self.take() if messages is None else messages
        self.random.shuffle(messages)
        deliver(mirror_handler.handle, self.server, *messages)
        return messages

    def carry_commands(self, wrap=bytes):
        """Is a mock of the worker and relay. Returns the commands' number."""
        rows = self.server.execute(
            "UPDATE postbag_command SET state = 'answered'"
            " WHERE state = 'waiting' RETURNING id, name, payload").fetchall()
        for command, name, payload in rows:
            self.on_gateway(
                "INSERT INTO inbox(consumer, id, topic, payload, received_ms,"
                " content_hash) VALUES ('mirror', ?, 'gw/gw1/cmd/' || ?, ?, 0,"
                " zeroblob(32))", command, name, wrap(payload))
        return len(rows)

    def sync(self, *words, **options):
        """Sweeps, and asserts that the copy of `t` is equal to its source."""
        self.carry_commands()
        self.script("t", "--sweep=0", *words, **options)
        messages = self.deliver()
        self.assertEqual(self.in_copy("t"), self.in_source("t"))
        self.assertEqual(self.status()["t"], WELL)
        return messages

    def set_option(self, option):
        name, value = option.split("=")
        relay = self.start_relay(rig.refusing_port(), option)
        rig.wait_for(lambda: [(value,)] == self.on_gateway(
            "SELECT CAST(value AS text) FROM outbox_meta WHERE key = ?", name),
            option)
        relay.end()


class Values(Case):
    def test_values_and_keys_of_any_type_and_collation_arrive_exactly(self):
        tables = {
            "plain": "(a, b, v)",
            "nulls": "(a, b, v, PRIMARY KEY (a, b))",
            "mixed": "(a, b, v, PRIMARY KEY (a DESC, b)) WITHOUT ROWID",
            "nocase": "(a COLLATE NOCASE, b TEXT COLLATE RTRIM, v, PRIMARY KEY"
                      " (b COLLATE BINARY, a)) WITHOUT ROWID"}
        self.program.execute("CREATE TEMP TABLE odd(x)")
        self.program.execute(f"INSERT INTO odd VALUES ({'), ('.join(ODD)})")
        for table, columns in tables.items():
            self.create(table, columns)
            self.program.execute(f"INSERT OR IGNORE INTO {table}"
                                 " SELECT a.x, b.x, -0.0 FROM odd a, odd b")
            self.assertGreater(len(self.in_source(table)), 256)
        # In this table, each page ends on a key that is not UTF-8.
        self.create("latin", "(v PRIMARY KEY) WITHOUT ROWID")
        self.add(600, "latin", "CAST(x'e4' AS TEXT) || i")
        self.add(1, "latin", "hex(randomblob(4000))")  # too long for an index
        tables["latin"] = None
        self.program.create_function("chance", 0, self.random.random)
        for share in 0, 0.5:
            for table in tables:
                self.program.execute(
                    f"DELETE FROM {table} WHERE chance() < {share}")
            self.script(*tables, "--sweep=0")
            self.deliver()
            for table in tables:
                self.assertEqual(self.in_copy(table), self.in_source(table))
        self.assertEqual(self.status(), dict.fromkeys(tables, WELL))

    def test_odd_names_stay_text_and_never_collide(self):
        tables = "x'); DROP TABLE mirror_copy; --", 'a"b %s ?', "É", "é"
        names = ("gateway", "key", "version", "deleted", "data", "rowid", "É",
                 "é", "n" * 70 + "1", "n" * 70 + "2", 'a""b', "%s ? {x}", "")
        for table in tables:
            quoted = '"%s"' % table.replace('"', '""')
            self.program.execute(
                f"""CREATE TABLE {quoted}("{'", "'.join(names)}")""")
            self.program.execute(
                f"INSERT INTO {quoted} VALUES ({','.join('?' * len(names))})",
                [table + name for name in names])
            self.name_copy(table)
        self.script(*tables)
        self.deliver()
        for table in tables:
            self.assertEqual(self.in_copy(table, omitted=["_rowid_"]),
                             self.in_source(table))

    def test_order_of_arrival_is_irrelevant(self):
        self.create(rows=3)
        for change in ("UPDATE t SET v = 1", "DELETE FROM t WHERE id < 3",
                       "REPLACE INTO t VALUES (1, 2), (2, 2), (3, 2)",
                       "DELETE FROM t WHERE id = 1"):
            self.program.execute(change)
            self.script("t")
        messages = self.take()
        for order in itertools.permutations(messages):
            self.server.execute("BEGIN")
            deliver(mirror_handler.handle, self.server, *order)
            self.assertEqual(self.in_copy("t"), self.in_source("t"))
            self.assertEqual(self.in_copy("t", deleted=True),
                             ["[('id', 1), ('v', 2)]"])
            self.assertEqual(self.status()["t"], WELL)
            self.assertEqual(self.carry_commands(), 0)
            self.server.execute("ROLLBACK")

    def test_look_that_finds_nothing_writes_nothing(self):
        self.create(rows=600)
        self.create("small", rows=2)
        self.script("t", "small")
        db = self.database()  # It keeps the WAL, as the relay does.
        before = db.value("PRAGMA data_version")

        def files():
            return {path.name: (path.stat().st_mtime_ns, path.stat().st_size)
                    for path in Path().iterdir() if path.name != "gw1.db-shm"}
        old = files()
        self.script("t", "small")
        self.assertEqual(files(), old)
        self.assertEqual(db.value("PRAGMA data_version"), before)

    def test_omitted_column_is_never_sent_even_after_a_rename(self):
        self.create(columns="(id INTEGER PRIMARY KEY, v, secret DEFAULT 'pw')",
                    rows=2)
        words = "t", "--omit", "t", "secret"
        self.script(*words)
        self.script("t", "--omit", "T", "secret", code=2)
        self.program.execute("ALTER TABLE t RENAME secret TO password")
        self.script(*words, code=1)
        self.assertNotIn("pw", str([each.payload for each in self.deliver()]))
        self.assertEqual(self.in_copy("t"), self.in_source("t", ["password"]))
        self.assertEqual(self.status()["t"][0], "no such column: secret")

    def test_run_by_hand_with_other_arguments_changes_nothing(self):
        self.create(columns="(v, secret DEFAULT 'pw')", rows=2)
        key, omit = ("--key", "t", "v"), ("--omit", "t", "secret")
        source, self.source = self.source, "typo.db"
        self.assertIn("No such file", self.script("t", *key, *omit, code=1))
        self.source = source
        self.script("t", *key, *omit)
        for words in key, omit:
            self.assertIn("--change", self.script("t", "--resend", *words,
                                                  code=1))
        self.source = "typo.db"
        self.assertIn("No such file", self.script("t", "--change", code=1))
        self.source = source
        self.name_copy("T")
        self.script("T", code=1)
        self.script("t", *key, *omit)
        self.assertNotIn("pw", str([each.payload for each in self.deliver()]))
        self.assertEqual(self.in_copy("t"), self.in_source("t", ["secret"]))
        self.assertEqual(self.in_copy("t", deleted=True), [])
        self.assertEqual(self.status()["t"], WELL)
        self.sync("--change", *key)

    def test_server_gets_a_new_series_also_on_mqtt_311(self):
        self.create(rows=1)
        first, *_ = self.sync()
        self.deliver([first])  # A restored gateway repeats its numbers.
        self.assertEqual(self.carry_commands(lambda data: structured.encode(
            {"specversion": "1.0"}, data)), 1)
        self.assertEqual(len(self.sync()), 2)

    def test_handler_refuses_bad_messages_and_ignores_other_topics(self):
        self.create(rows=1)
        self.script("t")
        good = json.loads(self.take()[0].payload)
        for members in ({"table": "other"}, {"version": 2**44},
                        {"series": ["x" * 300]},
                        {"rows": [[1]]}, {"rows": [[1, "\0"]]},
                        {"rows": [[1, float("nan")]]}):
            with self.assertRaises((ValueError, LookupError)):
                self.deliver([Message("gw1", "gw/gw1/mirror", {},
                                      json.dumps(good | members).encode())])
        self.assertEqual(self.in_copy("t"), [])
        for copy in 'a"b', "Upper", "n" * 64:
            self.assertRaises(ValueError, mirror_handler.schema, "u", copy)
        self.deliver([Message("gw1", "gw/gw1/evt/mirror", {"id": "1"}, b"x")])
        self.assertEqual(self.server.execute(
            "SELECT topic FROM postbag_message").fetchall(), [])


class Faults(Case):
    def test_look_finds_new_rows_and_a_sweep_the_older_changes(self):
        self.create(rows=1000)
        self.sync()
        self.program.execute("UPDATE t SET v = 'old' WHERE id = 1")
        self.add(600)
        self.script("t")
        self.deliver()
        self.assertEqual({*self.in_source("t")} - {*self.in_copy("t")},
                         {"[('id', 1), ('v', 'old')]"})
        for offset_s in 3601, UNSET_S:
            self.script("t", offset_s=offset_s)
            self.deliver()
            self.assertEqual(self.in_copy("t"), self.in_source("t"))
            self.program.execute("DELETE FROM t WHERE id = 1")
        self.assertEqual(self.in_copy("t", deleted=True),
                         ["[('id', 1), ('v', 'old')]"])

    def test_rewritten_rows_and_an_empty_column_resend_nothing(self):
        self.create(columns="(at, v)")
        self.program.execute("INSERT INTO t VALUES (1, 2), (NULL, 3)")
        self.sync("--key", "t", "at")
        self.program.executescript(
            "CREATE TABLE n(v, at, more); INSERT INTO n SELECT v, at, NULL"
            " FROM t ORDER BY v DESC; DROP TABLE t; ALTER TABLE n RENAME TO t")
        self.assertFalse([each for each in self.sync("--key", "t", "at")
                          if b'"key"' in each.payload])

    def test_changed_key_replaces_the_rows(self):
        self.create(rows=3)
        self.sync()
        self.sync("--change", "--key", "t", "v")
        self.assertEqual(len(self.in_copy("t", deleted=True)), 3)

    def test_renamed_or_cloned_gateway_sends_all_rows(self):
        self.create(rows=3)
        self.script("t")
        self.take()
        ini = Path("gw1.ini")
        ini.write_text(ini.read_text().replace("/gw1", "/gw2")
                       .replace("client_id = gw1", "client_id = gw2"))
        self.script("t")
        self.deliver([Message("gw2", each.topic, {}, each.payload)
                      for each in self.take()])
        self.assertEqual(self.in_copy("t"), self.in_source("t"))
        self.assertEqual(self.status()["t"], WELL)

    def test_copy_follows_each_kind_of_restore_with_any_clock(self):
        self.create()
        for files, offset_s in itertools.product(
                (["gw1.db"], [self.source], ["gw1.db", self.source], []),
                (0, UNSET_S, -86400)):
            with self.subTest(files=files, offset_s=offset_s):
                self.add(3)
                self.sync()
                for name in files:
                    mirrors.copy_database(name, name + ".copy")
                self.program.executescript(
                    "UPDATE t SET v = random(); INSERT INTO t(v) VALUES (0);"
                    "DELETE FROM t WHERE id = (SELECT min(id) FROM t)")
                self.sync()
                for name in files:
                    mirrors.copy_database(name + ".copy", name)
                if not files:  # All of Postbag's files are lost.
                    for path in Path().glob("gw1.db*"):
                        path.unlink()
                    self.start_relay(rig.refusing_port()).end()
                self.program.executescript(
                    "DELETE FROM t WHERE v = 0; UPDATE t SET v = random()"
                    " WHERE id = (SELECT max(id) FROM t)")
                self.sync(offset_s=offset_s)

    def test_restore_is_noticed_without_the_witness_and_a_second_time(self):
        self.create(rows=1)
        self.sync()
        for name in "early", "late":
            mirrors.copy_database("gw1.db", name)
            self.add(1)
            self.sync()
        for name in "early", "late", None:
            mirrors.copy_database(name or "late", "gw1.db")
            if not name:
                os.unlink("gw1.db-mirror")
            self.program.execute("DELETE FROM t WHERE id > 2")
            self.sync(offset_s=UNSET_S)
            self.add(1)
            self.sync(offset_s=UNSET_S)

    def test_copy_follows_a_restored_disk_image(self):
        """With `lost` messages, the restored gateway first fills their gap."""
        self.create(rows=1)
        for lost, offset_s in (0, 0), (0, UNSET_S), (2, 86400):
            with self.subTest(lost=lost, offset_s=offset_s):
                self.sync()
                for name in "gw1.db", self.source:
                    mirrors.copy_database(name, name + ".copy")
                shutil.copy("gw1.db-mirror", "witness")
                for _ in range(3):
                    self.program.execute("UPDATE t SET v = random()")
                    self.add(1)
                    self.script("t")
                self.deliver(self.take()[lost:])
                for name in "gw1.db", self.source:
                    mirrors.copy_database(name + ".copy", name)
                shutil.copy("witness", "gw1.db-mirror")
                if not offset_s:  # Otherwise, only the daily report is sent.
                    self.add(1)
                self.script("t", offset_s=offset_s)
                self.deliver()
                self.sync(offset_s=offset_s)
                self.assertEqual(self.carry_commands(), 0)

    def test_lost_message_shows_on_the_server_and_a_resend_repairs_it(self):
        self.create(rows=300)
        self.script("t")
        lost, *others = self.take()
        self.deliver(others)
        self.assertEqual(self.status()["t"], (None, 1, True))
        self.program.execute("DELETE FROM t WHERE id > 290")
        self.sync("--resend")
        self.deliver([lost])
        self.assertEqual(self.in_copy("t"), self.in_source("t"))

    def test_copy_ends_right_if_an_old_series_arrives_late(self):
        self.create(rows=2)
        self.script("t")
        first = self.take()
        for path in Path().glob("gw1.db*"):
            path.unlink()
        self.start_relay(rig.refusing_port()).end()
        self.program.execute("UPDATE t SET v = 2")
        self.script("t")
        second = self.take()
        self.program.execute("DELETE FROM t WHERE id = 1")
        self.script("t", "--resend")
        third = self.take()
        for messages in third, second:  # The third names the second.
            self.deliver(messages)
            self.assertEqual(self.in_copy("t"), self.in_source("t"))
        self.carry_commands()
        self.script("t")
        self.assertEqual(self.take(), [])
        self.deliver(first)
        self.sync()

    def test_kill_before_any_statement_neither_skips_nor_repeats_a_row(self):
        self.create(rows=1)
        self.sync()
        for statement in itertools.count(1):
            self.program.execute("DELETE FROM t")
            self.program.execute("INSERT INTO t VALUES (?, 0)", [-statement])
            script = self.start_script("t", kill_at=statement)
            self.finish(script, 0, -signal.SIGKILL)
            self.assertEqual(len([each for each in self.sync()
                                  if b'"key"' in each.payload]), 2)
            if script.returncode == 0:
                break
        self.assertGreater(statement, 30)

    def test_overlapping_runs_send_each_row_once(self):
        self.create(rows=3000)
        for script in [self.start_script("t") for _ in range(3)]:
            self.finish(script, 0)
        self.assertEqual(sum(len(json.loads(each.payload).get("rows", ()))
                             for each in self.sync()), 3000)

    def during_pause(self, action):
        """Runs a sweep in this process, and `action` between two pages."""
        clock = mock.Mock(time=time.time, sleep=lambda _: action())
        with (mock.patch("mirror.time", clock),
              mock.patch("mirror.fcntl"),  # Only an exit ends the run's lock.
              mock.patch.dict(os.environ, mirrors.ENV),
              mock.patch("sys.argv", ["mirror.py", "gw1.ini", self.source,
                                      "t", "--sweep=0"])):
            return mirror.main()

    def test_program_can_write_between_pages_and_a_moved_row_stays(self):
        self.create(columns="(v PRIMARY KEY)", rows=600)
        self.sync()
        self.program.execute("PRAGMA busy_timeout = 0")
        self.assertEqual(self.during_pause(lambda: self.program.execute(
            "REPLACE INTO t SELECT v FROM t WHERE rowid = 1")), 0)
        self.assertFalse([each for each in self.take()
                          if b'"key"' in each.payload])

    def test_restore_during_a_run_is_noticed(self):
        self.create(rows=600)
        self.sync()
        mirrors.copy_database("gw1.db", "copy")
        self.program.execute("UPDATE t SET v = 0")
        with self.assertRaisesRegex(Exception, "restored during the run"):
            self.during_pause(lambda: mirrors.copy_database("copy", "gw1.db"))
        self.sync()

    def test_rows_that_cannot_be_sent_are_reported_once(self):
        self.create(columns="(at, v)")
        words = "t", "--key", "t", "at"
        for values, problem in (
                ("(1, 0), (2, zeroblob(9000000))", "[2] exceeds max_payload"),
                ("(1, 0), (NULL, 1), (NULL, 2)",
                 "[null] shares its key with another")):
            self.program.executescript(
                f"DELETE FROM t; INSERT INTO t VALUES {values}")
            self.assertIn(problem, self.script(*words, code=1))
            self.deliver()
            self.assertEqual(self.status()["t"][0], f"the row {problem}")
            self.assertIn("[('at', 1), ('v', 0)]", self.in_copy("t"))
            self.script(*words, code=1)
            self.assertEqual(self.take(), [])
        self.program.execute("DELETE FROM t WHERE v = 2")
        self.sync(*words[1:])

    def test_unreadable_table_is_reported_and_is_no_deletion(self):
        self.create(rows=3)
        self.sync()
        rows = self.in_copy("t")

        def assert_reported(words):
            self.assertIn(words, self.script("t", code=1))
            self.deliver()
            self.assertIn(words, self.status()["t"][0])
            self.assertEqual(self.in_copy("t"), rows)
        self.program.execute("BEGIN EXCLUSIVE")
        assert_reported("locked")
        self.program.close()
        subprocess.run(
            ["sqlite3", self.source, "PRAGMA cache_size = 1; BEGIN;"
             " INSERT INTO t(v) VALUES (zeroblob(200000))",
             ".system kill -9 $PPID"])
        assert_reported("readonly")
        self.open_program()
        self.assertEqual(self.in_source("t"), rows)
        source = Path(self.source)
        source.rename("kept")
        assert_reported("No such file")
        source.touch()
        assert_reported("no such table")
        source.write_bytes(b"x" * 4096)
        assert_reported("not a database")
        Path("kept").rename(source)
        self.sync()

    def test_second_source_needs_a_prefix(self):
        self.create(rows=1)
        self.sync()
        self.source = shutil.copy(self.source, "second.db")
        self.assertIn("--prefix", self.script("t", code=1))
        self.name_copy("b_t")
        self.script("t", "--prefix=b_")
        self.deliver()
        self.assertEqual(self.in_copy("b_t"), self.in_source("t"))

    def test_options_that_lose_messages_are_refused(self):
        self.create(rows=1)
        self.set_option("overflow=drop_oldest")
        self.assertIn("overflow = reject", self.script("t", code=1))
        for path in Path().glob("gw1.db*"):
            path.unlink()
        self.call("init", "gw1.db", program=[rig.COMMAND])
        self.assertIn("receipts are off", self.script("t", code=1))
        self.consumer = ""
        self.start_relay(rig.refusing_port()).end()
        self.assertIn("[consumer mirror]", self.script("t", code=1))
        self.deliver()
        self.assertEqual(self.in_copy("t"), [])

    def test_backfill_leaves_room_and_new_rows_pass_it(self):
        self.set_option("max_bytes=100000")
        self.create(rows=5000)
        self.script("t", code=75)
        self.assertLess(sum(len(each.payload) for each in self.deliver()),
                        40000)
        self.add(1, value="'newest'")
        self.script("t", code=75)
        self.deliver()
        self.assertIn("[('id', 5001), ('v', 'newest')]", self.in_copy("t"))
        self.set_option("max_bytes=10000000")
        self.sync()

    def test_backfill_reads_each_row_about_twice_however_many_runs(self):
        self.create(columns="(v PRIMARY KEY, w) WITHOUT ROWID")
        self.add(40 * 256, value="randomblob(8)")
        pauses = []

        def room_for_a_page(outbox):  # a mock of a slow link
            if outbox.room < -10000:
                raise mirror.postbag.OutboxFull
        with mock.patch("mirror.Outbox.check_room", room_for_a_page):
            for runs in range(1, 100):
                if self.during_pause(lambda: pauses.append(1)) == 0:
                    break
                self.program.execute(
                    "UPDATE t SET w = ? WHERE v = (SELECT v FROM t"
                    " ORDER BY v DESC LIMIT 1 OFFSET 300)", [runs])
        self.assertGreater(runs, 10)
        self.assertLess(len(pauses), 3 * 40)
        self.deliver()
        self.assertEqual(self.in_copy("t"), self.in_source("t"))
        self.assertEqual(self.status()["t"], WELL)

    def test_rows_that_do_not_fit_in_the_outbox_are_sent_later(self):
        self.create(rows=1)
        self.sync()
        self.set_option("max_rows=8")
        self.add(3000)
        self.assertIn("outbox is full", self.script("t", code=75))
        self.set_option("max_rows=1000")
        self.script("t")
        self.deliver()
        self.assertEqual(self.in_copy("t"), self.in_source("t"))

    def test_source_stays_unchanged(self):
        self.create()
        for mode in "DELETE", "WAL":
            self.program.execute(f"PRAGMA journal_mode = {mode}")
            self.add(2)
            self.program.close()
            before = Path(self.source).read_bytes()
            self.script("t")
            self.assertEqual(Path(self.source).read_bytes(), before)
            self.open_program()
        self.add(1)  # This row is only in the WAL.
        self.sync()

    def test_other_user_creates_no_wal_files(self):
        """The other user is a mock of geteuid."""
        self.create(rows=1)
        for mode, code in ("DELETE", 0), ("WAL", 1):
            with contextlib.closing(sqlite3.connect(self.source)) as db:
                db.execute(f"PRAGMA journal_mode = {mode}")
            with mock.patch("os.geteuid", return_value=os.geteuid() + 1):
                self.assertEqual(self.during_pause(None), code)
            self.assertEqual(list(Path().glob("program*-*")), [])
        self.deliver()
        self.assertIn("as its owner", self.status()["t"][0])


class PostgresqlValues(mirrors.OnPostgresql, Values):
    pass


class PostgresqlFaults(mirrors.OnPostgresql, Faults):
    pass


if __name__ == "__main__":
    rig.need("sqlite3")
    rig.main()
