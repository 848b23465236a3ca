# SPDX-License-Identifier: MIT
"""Tests a client library's connections, its put function and its argument
checks. The argument, Python or Node, selects the client."""
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import threading
import time
import uuid
from pathlib import Path

import languages
import rig
from node_tools import HERE

sys.path.insert(0, str(languages.Python.CLIENT.parent))
import postbag

ID = "01234567-89ab-4def-8123-456789abcdef"


class Config:
    """Tests how a client reads the relay's configuration file. A subclass sets
    `READ` to a program that prints the device name and the database path from
    that file, or the client's error."""

    def read(self, *path, folder=os.path.dirname(rig.COMMAND)):
        script = Path(self.folder, "read" + self.SUFFIX)
        script.write_text(self.READ)
        program, *flags = self.PROGRAM
        return json.loads(subprocess.check_output(
            [shutil.which(program), *flags, script, *path], cwd=self.folder,
            env={**os.environ, **self.env, "PATH": folder},
            timeout=rig.WAIT_S))

    def mock(self, script):
        """Creates a fake `postbag` command that runs the shell code `script`.
        Returns its folder, for use as PATH."""
        path = Path(self.folder, "postbag")
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o700)
        return self.folder

    def test_read_config_expands_variables_in_the_name_and_database_path(self):
        Path(self.folder, "name").write_text("SN-0003\n")
        for path in "gateway.ini", "--help", "a b;$(c)'ü.ini":
            Path(self.folder, path).write_text(
                "[variables]\ndevice = file:name\n"
                "[postbag]\ndb = /data/ü ${device}.db\n"
                "[mqtt]\nuri = tcp://127.0.0.1:1\nclient_id = ${device}\n")
            self.assertEqual(self.read(path),
                             ["SN-0003", "/data/ü SN-0003.db"])

    def test_read_config_gives_the_name_without_quotes_or_a_remark(self):
        for written in '"gw1"', "gw1    # hall 2":
            Path(self.folder, "gateway.ini").write_text(
                f"[postbag]\ndb = /a.db\n[mqtt]\nclient_id = {written}\n")
            self.assertEqual(self.read("gateway.ini"), ["gw1", "/a.db"])

    def test_read_config_without_a_path_lets_postbag_find_the_file(self):
        folder = self.mock("""printf '{"name":"%s","db":"a","new":1}' "$*" """)
        self.assertEqual(self.read(folder=folder), ["config -o json", "a"])

    def test_read_config_passes_on_the_error_text_of_the_postbag_cli(self):
        done = subprocess.run([rig.COMMAND, "config", "--config", "no.ini"],
                              cwd=self.folder, capture_output=True, text=True)
        self.assertIn("no.ini", done.stderr)
        self.assertEqual(self.read("no.ini"), done.stderr.strip())

    def test_read_config_reports_a_missing_or_broken_postbag_command(self):
        self.assertIn("not in PATH", self.read("a.ini", folder=self.folder))
        for script, error in (
                ("kill -9 $$", "has failed"), ("echo", "not understood"),
                ("echo {}", "not understood")):
            self.assertIn(error, self.read("a.ini", folder=self.mock(script)))


class PythonConfig(Config, languages.Python, languages.Case):
    READ = """import json, sys, postbag
try:
    config = postbag.read_config(*sys.argv[1:])
    assert config == (config.name, config.db)
    print(json.dumps(config))
except postbag.Error as error:
    print(json.dumps(str(error)))"""


class NodeConfig(Config, languages.Node, languages.Case):
    READ = """const postbag = require("postbag");
try {
  const { name, db } = postbag.readConfig(process.argv[2]);
  console.log(JSON.stringify([name, db]));
} catch (error) {
  if (!(error instanceof postbag.PostbagError))
    throw error;
  console.log(JSON.stringify(error.message));
}"""


class Python(languages.Case):
    def setUp(self):
        super().setUp()
        self.own = postbag.connect(self.db_path)
        self.addCleanup(self.own.close)
        self.own.execute("CREATE TABLE state(n)")

    def test_connect_sets_synchronous_busy_timeout_and_autocheckpoint(self):
        self.assertEqual(
            [self.own.execute(f"PRAGMA {name}").fetchone()[0] for name in
             ("synchronous", "busy_timeout", "wal_autocheckpoint")],
            [2, 5000, 1000])

    def test_transaction_keeps_a_busy_timeout_that_was_changed(self):
        for ms in 5000, 70, 0, 9000:
            self.own.execute(f"PRAGMA busy_timeout = {ms}")
            with postbag.transaction(self.own):
                self.assertEqual(self.own.execute(
                    "PRAGMA main.busy_timeout").fetchall(), [(ms,)])

    def test_missing_uninitialized_or_newer_database_is_refused(self):
        path = os.path.join(self.folder, "other?#%41.db")
        with self.assertRaisesRegex(postbag.Error, "does not exist"):
            postbag.connect(path)
        self.assertFalse(os.path.exists(path))
        other = sqlite3.connect(path)
        self.addCleanup(other.close)
        other.execute("CREATE TABLE state(n)")
        with self.assertRaisesRegex(postbag.Error, "no Postbag tables"):
            postbag.connect(path)
        with self.assertRaisesRegex(postbag.Error, "no Postbag tables"):
            with postbag.transaction(other):
                postbag.put(other, "t", "x")
        self.postbag("init", path)
        other.execute("UPDATE outbox_meta SET value = 99"
                      " WHERE key = 'schema_version'")
        other.commit()
        with self.assertRaisesRegex(postbag.Error, "schema 99"):
            postbag.connect(path)

    def test_put_stores_its_arguments_exactly(self):
        with postbag.transaction(self.own):
            self.assertEqual(ID, postbag.put(
                self.own, "t", {"ü": 2**64}, id=ID.upper(), key="5",
                key_version=2**63 - 1, type="a", headers={"n": 5}, priority=3,
                retain=True, dest="main", ttl_ms=9, coalesce="c"))
            ids = [postbag.put(self.own, "t", payload)
                   for payload in ("text", b"", bytearray(b"\xff"), 21.5)]
        self.assertEqual(self.db.rows(
            "SELECT payload, content_type, key, key_version, type, headers,"
            " priority, retain, dest, ttl_ms, coalesce FROM outbox")[0],
            ('{"ü":18446744073709551616}', "application/json", "5", 2**63 - 1,
             "a", '{"n":5}', 3, 1, "main", 9, "c"))
        self.assertEqual(
            self.db.rows("SELECT id, payload FROM outbox WHERE seq > 1"),
            list(zip((uuid.UUID(id).bytes for id in ids),
                     ("text", b"", b"\xff", "21.5"))))

    def test_new_ids_are_random_uuids(self):
        with postbag.transaction(self.own):
            ids = {postbag.put(self.own, "t", "x") for _ in range(64)}
        self.assertEqual(len(ids), 64)
        self.assertEqual(ids, {str(uuid.UUID(id, version=4)) for id in ids})

    def test_invalid_values_are_refused_with_the_arguments_name(self):
        for name, values in dict(
                topic=[5, "a/#", "", "a\0"], key=[5, b"k", "\ud800"],
                payload=[None, {1}, float("nan"), {"a": b""}, "x" * 70000],
                id=[5, "42", b"short"], key_version=[1.0, "1", 2**63, True],
                headers=["{}", {"a": {}}, {"id": "x"}, {5: "x"},
                         {"sequenceafter": "1"}],
                priority=[4, "1"], retain=["no"], ttl_ms=[0, 1.5],
                dest=["nowhere"], content_type=[5]).items():
            for value in values:
                with self.subTest(name, value=repr(value)[:20]), \
                        postbag.transaction(self.own), self.assertRaisesRegex(
                            (TypeError, ValueError, postbag.Error), name):
                    postbag.put(
                        self.own, **{"topic": "t", "payload": "", name: value})
        self.assertEqual(self.count("outbox"), 0)

    def test_put_outside_a_transaction_is_refused(self):
        with self.assertRaisesRegex(postbag.Error, "needs a transaction"):
            with self.own:  # this begins no transaction
                postbag.put(self.own, "t", "x")
        self.assertEqual(self.count("outbox"), 0)

    def test_full_outbox_rolls_back_the_writes_of_the_application(self):
        self.db.run("CREATE TRIGGER mock_limit BEFORE INSERT ON outbox BEGIN"
                    " SELECT RAISE(ABORT, 'postbag: outbox is full: '); END")
        with self.assertRaises(postbag.OutboxFull):
            with postbag.transaction(self.own):
                self.own.execute("INSERT INTO state VALUES (1)")
                postbag.put(self.own, "t", "x")
        self.db.run("DROP TRIGGER mock_limit")
        self.assertEqual(self.count("state"), 0)

    def test_calling_executescript_inside_a_transaction_raises_an_error(self):
        with self.assertRaisesRegex(postbag.Error, "executescript"):
            with postbag.transaction(self.own):
                self.own.executescript("SELECT 1")

    def test_put_and_inbox_work_on_the_applications_own_connection(self):
        db = sqlite3.connect(self.db_path)
        self.addCleanup(db.close)
        db.row_factory, db.text_factory = lambda *_: {}, bytes
        for end in db.rollback, db.commit:
            db.execute("INSERT INTO state VALUES (1)")  # an implicit BEGIN
            postbag.put(db, "t", "x")
            end()
        self.assertEqual((self.count("state"), self.count("outbox")), (1, 1))
        self.db.run("INSERT INTO inbox(consumer, id, payload, received_ms,"
                    " content_hash) VALUES ('valve', 'c1',"
                    " CAST(x'ff' AS TEXT), 0, zeroblob(32))")
        stop, seen = threading.Event(), []
        postbag.Inbox(db).on(
            "valve", lambda c: seen.append(c.payload) or stop.set()).run(stop)
        self.assertEqual(seen, [b"\xff"])
        self.assertEqual(self.count("inbox WHERE state = 'done'"), 1)

    def test_wrong_use_of_the_inbox_raises_an_error(self):
        async def handler(command):
            pass

        inbox = postbag.Inbox(self.own)
        self.assertRaisesRegex(postbag.Error, "no handler", inbox.run)
        self.assertRaisesRegex(TypeError, "async", inbox.on, "a", handler)
        inbox.on("a", print)
        self.assertRaisesRegex(ValueError, "already", inbox.on, "a", print)
        with postbag.transaction(self.own):
            self.assertRaisesRegex(postbag.Error, "transaction", inbox.step)


class Node(languages.Node, languages.Case):
    def test_node_client_passes_the_tests_in_test_calls_js(self):
        self.env = {**self.env, "POSTBAG_DB": self.db_path}
        tests = self.start(HERE / "test_calls.js")
        self.assertEqual(tests.popen.wait(rig.WAIT_S), 0, tests.out())
        print(f"\n{tests.out()}", flush=True)  # It names the skipped cases.

    def test_put_stores_the_hosts_time_since_boot_in_a_time_namespace(self):
        unshare = ["unshare", "-T", "--boottime", "9000", "--monotonic", "70"]
        if subprocess.run([*unshare, "true"], check=False).returncode:
            self.skipTest("not permitted: a namespace")
        subprocess.run(
            [*unshare, *self.PROGRAM, "-e", "const p = require('postbag'),"
             " db = require(process.argv[1]).connect(process.argv[2]);"
             " p.transaction(db, () => p.put(db, 't', 'x'))",
             HERE / "driver.js", self.db_path],
            env={**os.environ, **self.env}, check=True, timeout=rig.WAIT_S)
        self.assertAlmostEqual(
            self.db.value("SELECT mono_ms FROM outbox") / 1000,
            time.clock_gettime(time.CLOCK_BOOTTIME), delta=rig.WAIT_S)

    def test_worker_threads_and_cluster_workers_outlast_the_first_user(self):
        self.db.connection.close()  # it would keep the WAL
        app = self.start(HERE / "workers.js", self.db_path)
        self.assertEqual(app.popen.wait(rig.WAIT_S), 0, app.err())
        self.db = self.database()
        self.assertEqual(self.count("outbox"), 40)


if __name__ == "__main__":
    rig.main()
