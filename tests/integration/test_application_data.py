# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli
"""Tests that Postbag's subcommands and repairs leave the application's schema
and rows unchanged, and never wrongly report them as damaged."""
import os
import pathlib
import random
import shutil
import sqlite3
import subprocess

import application as app
import rig

PARTS = {**app.BUILT_IN, **app.OWN}
COMMANDS = (
    "init DB", "put DB t -m x", "status DB", "top DB --count 1", "metrics DB",
    "pause DB", "resume DB", "ls DB", "tail DB", "show DB 1", "dead ls DB",
    "dead requeue DB --all", "dead discard DB --all --yes", "lost ls DB",
    "dest add DB other --from oldest", "dest ls DB",
    "dest remove DB other --yes", "inbox ls DB", "inbox requeue DB --all",
    "inbox discard DB --all --yes", "archive DB --to sent.jsonl",
    "relay DB --uri URI --once", "replay DB --from 1", "purge DB --yes",
    "init DB --prepare 4M", "migrate DB",
    "verify DB", "doctor DB")


class Case(rig.Case):
    uri = None

    def postbag(self, line, codes=(0,)):
        words = [{"DB": self.db_path, "URI": self.uri}.get(word, word)
                 for word in line.split()]
        done = subprocess.run(
            [rig.COMMAND, *words], stdout=subprocess.PIPE, cwd=self.folder,
            stderr=subprocess.STDOUT, text=True, errors="replace",
            check=False, timeout=rig.WAIT_S)
        self.assertIn(done.returncode, codes, f"{line}: {done.stdout}")
        return done.stdout

    def calmly(self, line, codes=(0,)):
        said = self.postbag(line, codes)
        if not line.startswith("metrics"):
            self.assertNotRegex(said, "damaged|malformed|--salvage", line)
        return said

    def sql(self, script):
        with app.connect(self.db_path) as db:
            db.executescript(script)

    def value(self, query, *values):
        with app.connect(self.db_path) as db:
            return db.execute(query, values).fetchone()[0]

    def remove(self, *ends):
        for end in ends:
            pathlib.Path(self.db_path + end).unlink(missing_ok=True)

    def start(self, page_size=4096, auto_vacuum=0):
        self.remove("", "-wal", "-shm", "-witness")
        self.page_size = page_size
        self.sql(f"PRAGMA page_size = {page_size};"
                 f"PRAGMA auto_vacuum = {auto_vacuum};"
                 "PRAGMA user_version = -7; PRAGMA application_id = 77")
        self.postbag("init DB")
        with app.connect(self.db_path) as db:
            self.ours = app.objects(db)

    def add(self, part, name="t", count=400):
        with app.connect(self.db_path) as db:
            app.create(db, PARTS[part], name, self.random, count)

    def snapshot(self):
        with app.connect(self.db_path) as db:  # a replay adds this table
            later = {row for row in app.objects(db)
                     if row[1] == "outbox_discarded"}
        return app.snapshot(self.db_path, self.ours | later)

    def assert_same(self, before, after_what):
        now = self.snapshot()
        self.assertEqual([key for key in {**before, **now}
                          if before.get(key, 0) != now.get(key, 0)], [],
                         after_what)

    def put(self, count):
        self.sql("BEGIN;" + count * (
            "INSERT INTO outbox(topic, payload)"
            f" VALUES ('t', zeroblob({self.page_size // 5}));") + "COMMIT")

    def write(self, at, data):
        self.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        with open(self.db_path, "r+b") as file:
            file.seek(at)
            file.write(data)

    def leaf(self, name):
        return self.value("SELECT pageno FROM dbstat WHERE name = ? AND"
                          " pagetype = 'leaf' LIMIT 1 OFFSET 1", name)

    def erase(self, page):
        self.write((page - 1) * self.page_size, bytes(self.page_size))

    def salvage(self, code):
        said = self.postbag("doctor DB --salvage new.db", [code])
        self.remove("-wal", "-shm")
        os.rename(os.path.join(self.folder, "new.db"), self.db_path)
        for side_file in pathlib.Path(self.folder).glob("new.db-*"):
            side_file.unlink()
        return said

    def relay(self):
        return self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", self.db_path, "--uri", self.uri]))

    def rebuild(self):
        relay = self.relay()
        rig.wait_for(lambda: self.value(
            "SELECT count(*) FROM outbox_meta WHERE key = 'damage_found'"),
            "the rebuild", interval=0.2)
        self.assertEqual(relay.end(), 0)


class Seeded(Case):
    def restore(self, before):
        backup = os.path.join(self.folder, "backup.db")
        for way in ("beside the relay", "file", "file, keeping the WAL"):
            with app.connect(self.db_path) as db, app.connect(backup) as copy:
                db.backup(copy)
            relay = self.relay()
            self.put(1)
            rig.wait_for(lambda: self.value(
                "SELECT max(acked) = (SELECT max(seq) FROM outbox)"
                " FROM outbox_cursor"), "the delivery", interval=0.1)
            self.sql("CREATE TABLE later AS SELECT zeroblob(99999)")
            if way == "beside the relay":
                with app.connect(self.db_path) as db, \
                        app.connect(backup) as copy:
                    copy.backup(db)
            self.assertEqual(relay.end(), 0)
            if way == "file":
                self.remove("-wal", "-shm")
            if way != "beside the relay":
                shutil.copyfile(backup, self.db_path)
            os.remove(backup)
            self.assert_same(before, f"restore: {way}")
            self.calmly("verify DB")

    def live_with(self, parts):
        choose = self.random.choice
        self.start(choose((512, 1024, 4096, 16384)), choose((0, 1, 2)))
        for n, part in enumerate(parts):
            self.add(part, f"{choose(app.NAMES)}{n}", choose((0, 30, 30, 90)))
        self.sql(choose(("", "ANALYZE")))
        before = self.snapshot()
        for line in COMMANDS:
            self.calmly(line)
            if rig.PROVE:
                self.assert_same(before, line)
        self.calmly("check DB", (0, 1, 2))
        self.assert_same(before, "the commands")
        self.calmly("vacuum DB", (0, 1) if app.OWN.keys() & parts else (0,))
        self.assert_same(before, "vacuum")
        self.restore(before)
        self.salvage(0)
        self.assert_same(before, "salvage")
        self.put(40)
        self.erase(self.value(
            "SELECT pageno FROM dbstat WHERE name = 'outbox' AND"
            " pagetype = 'leaf' ORDER BY path DESC LIMIT 1 OFFSET 2"))
        self.rebuild()
        self.assert_same({**before, "auto_vacuum": [(0,)]}, "rebuild")
        self.salvage(0)
        self.assert_same(before, "salvage after the rebuild")
        self.calmly("verify DB")

    def test_subcommands_and_repairs_keep_application_schema_and_rows(self):
        print("SQLite", sqlite3.sqlite_version)
        self.uri = self.broker().uri()
        for n in range(30 if rig.PROVE else 2):
            self.random = random.Random(rig.SEED + n)
            parts = list(PARTS if n % 2 else app.BUILT_IN)
            self.live_with(self.random.sample(
                parts, len(parts) if n < 2 else self.random.randint(1, 8)))


class Damage(Case):
    def test_salvage_loses_only_the_rows_of_the_damaged_leaf_page(self):
        for part in app.OWN:
            self.start(auto_vacuum=1)
            self.add(part)
            before = self.snapshot()
            page = self.leaf("t")
            lost = self.value(
                "SELECT ncell FROM dbstat WHERE pageno = ?", page)
            self.erase(page)
            self.assertIn("--salvage", self.postbag("verify DB", [6]))
            self.salvage(6)
            kept = self.snapshot()["rows", "t"]
            self.assertLess(set(kept), set(before["rows", "t"]), part)
            self.assertEqual(len(kept), len(before["rows", "t"]) - lost, part)
            self.assert_same({**before, ("rows", "t"): kept}, part)

    def test_salvage_names_an_index_that_it_cannot_rebuild(self):
        for part, index in (("index collation", "ti"),
                            ("column collation", "sqlite_autoindex_t_1")):
            self.start()
            self.add(part)
            before = self.snapshot()
            self.erase(self.leaf(index))
            self.assertIn(f"left out: index {index}:", self.salvage(6))
            self.sql(before["index", index] or "REINDEX")
            self.assert_same(before, part)

    def test_custom_index_on_the_outbox_is_not_reported_as_damage(self):
        self.start()
        self.sql("CREATE INDEX i ON outbox(own(seq) COLLATE backwards)")
        self.put(40)
        self.calmly("verify DB")
        self.salvage(0)
        self.assertEqual(self.value("PRAGMA integrity_check"), "ok")

    def test_salvage_keeps_a_virtual_table_named_like_a_damaged_table(self):
        self.start()
        self.add("fts5", count=9)
        self.add("no key", "t_old")
        self.erase(self.leaf("t_old"))
        self.assertNotIn("left out", self.salvage(6))

    def test_a_used_page_on_the_freelist_is_found_and_repaired(self):
        self.uri = self.broker().uri()
        self.start()
        self.add("no key")
        self.put(40)
        # The damage must be found even if SQLite's quick_check skips the
        # freelist. It does so if a view comes first in SQLite's internal list
        # of tables. Add views until one comes first.
        with app.connect(self.db_path) as db:
            for n in range(99):
                db.executescript(f"CREATE VIEW v{n} AS SELECT 1;"
                                 "PRAGMA writable_schema = RESET")
                if "[0," in str(db.execute(
                        f"EXPLAIN PRAGMA quick_check -- {n}").fetchall()):
                    break
        self.sql("CREATE TABLE x AS SELECT zeroblob(20000); DROP TABLE x")
        before = self.snapshot()
        trunk = int.from_bytes(
            pathlib.Path(self.db_path).read_bytes()[32:36], "big")
        self.write((trunk - 1) * 4096 + 8, self.leaf("t").to_bytes(4, "big"))
        self.assertIn("freelist", self.postbag("doctor DB", [6]))
        self.postbag("vacuum DB", [1])
        self.erase(self.leaf("outbox"))
        self.rebuild()
        self.postbag("vacuum DB")
        self.assert_same(before, "rebuild")

    def start_named_relay(self, is_damaged):
        """Runs the first relay with a client id on a database with free pages.
        Returns the application's rows from before."""
        self.start()
        self.add("no key")
        self.put(40)
        self.sql("CREATE TABLE x AS SELECT zeroblob(20000); DROP TABLE x;"
                 "DROP TABLE outbox_name;"
                 "PRAGMA wal_checkpoint(TRUNCATE)")
        before = self.snapshot()["rows", "t"]
        if is_damaged:
            trunk = int.from_bytes(
                pathlib.Path(self.db_path).read_bytes()[32:36], "big")
            self.write((trunk - 1) * 4096 + 8,
                       self.leaf("t").to_bytes(4, "big"))
            self.erase(self.leaf("outbox"))
        config = pathlib.Path(self.folder, "gw.ini")
        config.write_text(f"[postbag]\ndb = {self.db_path}\n[mqtt]\n"
                          f"uri = {self.broker().uri()}\nclient_id = gw1\n")
        relay = self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", config]))
        rig.wait_for(lambda: self.value(
            "SELECT max(acked) >= 40 FROM outbox_cursor"), "the delivery",
            interval=0.2)
        self.assertEqual(relay.end(), 0)
        return before

    def test_first_start_takes_no_page_from_a_damaged_freelist(self):
        before = self.start_named_relay(is_damaged=True)
        self.assertEqual(self.snapshot()["rows", "t"], before)

    def test_first_start_stores_the_name_if_the_freelist_is_sound(self):
        self.start_named_relay(is_damaged=False)
        self.assertEqual(self.value("SELECT name FROM outbox_name"), "gw1")


class Refusals(Case):
    def assert_refused(self, cause, codes=(1, 3, 5)):
        self.uri = rig.nowhere()
        before = pathlib.Path(self.db_path).read_bytes()
        for line in ("init DB", "status DB", "verify DB", "doctor DB",
                     "check DB", "vacuum DB", "doctor DB --salvage new.db",
                     "relay DB --uri URI --once"):
            self.assertIn(cause, self.calmly(line, codes), line)
        self.assertEqual(pathlib.Path(self.db_path).read_bytes(), before)
        self.remove("")

    def test_file_that_looks_encrypted_is_refused_and_left_unchanged(self):
        pathlib.Path(self.db_path).write_bytes(self.random.randbytes(40960))
        # For an encrypted file, the subcommands exit with other codes than
        # assert_refused expects by default. Released versions return these
        # codes, so they must not change.
        self.assert_refused("encrypted", (1, 2, 5, 6))

    def test_file_in_a_newer_sqlite_format_is_refused_and_left_unchanged(self):
        self.start()
        with app.connect(self.db_path) as db:
            db.executescript("CREATE TABLE t(a);" + app.edit(")", ") X", "t"))
        with open(self.db_path, "r+b") as file:
            file.seek(96)
            file.write((3999000).to_bytes(4, "big"))
        self.assert_refused("SQLite 3.999")

    def test_failed_vacuum_reports_the_missing_collation_or_function(self):
        for part, cause in (("index collation", "backwards"),
                            ("check function", "own"),
                            ("replaced collation", "an index of t")):
            self.start()
            self.add(part, count=30)
            self.add("no key", "u", 30)
            before = self.snapshot()
            self.assertIn(cause, self.calmly("vacuum DB", [1]))
            self.assert_same(before, part)


if __name__ == "__main__":
    rig.need("mosquitto")
    rig.main()
