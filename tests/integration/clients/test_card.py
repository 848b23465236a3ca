# SPDX-License-Identifier: MIT
"""test_card.py Python|Node: how a client shares the write lock on an emulated
SD card."""
import contextlib
import json
import sqlite3
import time
from pathlib import Path

import card
import languages
import rig
from node_tools import HERE

CRASHED = "the process ended while the handler ran"


class SlowCard:
    def setUp(self):
        super().setUp()
        self.card = card.Card(self.folder, card.library_beside(rig.COMMAND),
                              card.STEADY)
        self.env = {**self.env, **self.card.env}
        self.db.run("CREATE TABLE effect(id)")
        self.db.run("PRAGMA synchronous = OFF")

    def store(self, count, payload="ok", consumer="valve"):
        self.db.run(
            "INSERT INTO inbox(consumer, id, payload, response_topic,"
            " received_ms, content_hash) WITH RECURSIVE n(i) AS (SELECT 1"
            " UNION ALL SELECT i + 1 FROM n WHERE i < ?) SELECT ?, 'c' || i,"
            " ?, 'res', 0, zeroblob(32) FROM n", count, consumer, payload)

    def app(self, name="app", **options):
        return self.start(HERE / f"app{self.SUFFIX}", self.db_path,
                          json.dumps(options), name=name)

    def writer(self, count, timeout_ms):
        script = Path(self.folder, "write" + self.SUFFIX)
        script.write_text(self.WRITE % (self.db_path, timeout_ms, count))
        app = self.start(script)
        app.wait_out("ready")
        return app

    def test_transaction_gets_the_lock_between_another_writers_commits(self):
        self.db.run("BEGIN IMMEDIATE")
        app = self.writer(10, 4000)
        while app.is_running():  # the lock is free for 2 ms in 150
            time.sleep(0.15)
            self.db.run("COMMIT")
            time.sleep(0.002)
            self.db.run("BEGIN IMMEDIATE")
        self.db.run("COMMIT")
        self.assertEqual((app.out(), self.count("outbox")),
                         ("ready\n4000\n", 10))

    def test_transaction_waits_for_the_users_timeout_and_keeps_it(self):
        self.db.run("BEGIN IMMEDIATE")
        app = self.writer(1, 300)
        self.assertEqual(app.popen.wait(rig.WAIT_S), 0)
        self.db.run("COMMIT")
        _, error, waited_ms, timeout_ms = app.out().splitlines()
        self.assertEqual((error, timeout_ms), ("database is locked", "300"))
        self.assertTrue(300 <= float(waited_ms) < 4000, waited_ms)

    def test_stall_does_not_let_a_second_process_kill_a_command(self):
        apps = [self.app(name, maxAttempts=1) for name in ("one", "two")]
        for app in apps:
            app.wait_err("unknown consumer")
        self.card.stall(3)
        self.store(1)
        rig.wait_for(lambda: not self.count("inbox WHERE state = 'due'"),
                     "the command has ended")
        self.assertEqual(self.db.rows("SELECT state, error FROM inbox"),
                         [("done", None)])

    def test_command_counted_by_another_process_is_left_to_it_at_first(self):
        """The test plays a process that has counted its attempt, and whose
        commit has stalled until the retry was due."""
        self.store(1)
        self.db.run("BEGIN IMMEDIATE")
        self.db.run("UPDATE inbox SET attempts = 1, error = ?", CRASHED)
        self.app(maxAttempts=1, sayReady=True).wait_out("ready")
        time.sleep(0.2)
        freed = time.monotonic()
        self.db.run("COMMIT")
        time.sleep(0.02)
        self.db.run("BEGIN IMMEDIATE")
        was_quick = time.monotonic() - freed < 0.11
        states = self.db.rows("SELECT state FROM inbox")
        self.db.run("COMMIT")
        if not was_quick:
            self.skipTest("the machine is too busy")
        self.assertEqual(states, [("due",)])

    def assert_plain_writer_gets_in(self, app, commits):
        with contextlib.closing(sqlite3.connect(
                self.db_path, timeout=5, isolation_level=None)) as plain:
            plain.execute("PRAGMA synchronous = OFF")
            for _ in range(commits):
                app.wait_out("\n", app.out().count("\n") + 1)
                plain.execute("INSERT INTO effect VALUES ('plain')")
        self.assertTrue(self.count("inbox WHERE state = 'due'"))

    def test_run_lets_a_plain_writer_in_while_commands_wait(self):
        self.store(1000)
        app = self.app()
        for profile in card.STEADY, card.ORDINARY:
            self.card.use(profile)
            self.assert_plain_writer_gets_in(app, 10)

    def test_two_loops_leave_the_lock_free_at_the_same_time(self):
        self.store(1000)
        for name in "one", "two":
            self.app(name).wait_out("\n")
        self.db.run("PRAGMA busy_timeout = 0")
        free_since, gaps = None, 0
        end = time.monotonic() + 15
        while gaps < 2:  # over 100 ms each, so a plain writer cannot miss them
            self.assertLess(time.monotonic(), end)
            try:
                self.db.run("BEGIN IMMEDIATE")
                self.db.run("ROLLBACK")
                free_since = free_since or time.monotonic()
            except sqlite3.OperationalError:
                gaps += time.monotonic() - (free_since or end) > 0.1
                free_since = None
            time.sleep(0.002)

    def test_run_lets_a_plain_writer_in_between_consumers(self):
        self.card.use(card.Profile(0.25))
        names = [f"valve{n}" for n in range(16)]
        for name in names:
            self.store(2, consumer=name)
        self.assert_plain_writer_gets_in(self.app(others=names), 1)


class Python(SlowCard, languages.Python, languages.Case):
    WRITE = """import postbag, sqlite3, time
db = postbag.connect(%r, timeout=%d / 1000)
print("ready", flush=True)
for _ in range(%d):
    begun = time.monotonic()
    try:
        with postbag.transaction(db):
            postbag.put(db, "t", "x")
    except sqlite3.OperationalError as error:
        print(error, (time.monotonic() - begun) * 1000, sep="\\n")
        break
    time.sleep(0.02)
print(*db.execute("PRAGMA busy_timeout").fetchone())
"""


class Node(SlowCard, languages.Node, languages.Case):
    WRITE = """const postbag = require("postbag");
const db = postbag.connect(%r, { timeoutMs: %d });
console.log("ready");
(async () => {
  for (let i = 0; i < %d; i++) {
    const begun = performance.now();
    try {
      postbag.transaction(db, () => postbag.put(db, "t", "x"));
    } catch (error) {
      console.log(`${error.message}\\n${performance.now() - begun}`);
      break;
    }
    await require("node:timers/promises").setTimeout(20);
  }
  console.log(db.pragma("busy_timeout", { simple: true }));
})();
"""


if __name__ == "__main__":
    rig.main()
