# SPDX-License-Identifier: MIT
"""Counts the syncs of the Node client's commits on connections that the
application has opened.  strace records the order of writes, syncs and output.
"""
import re
import subprocess
from pathlib import Path

import languages
import rig
from node_tools import HERE

PRELUDE = f'''
const fs = require("node:fs");
const postbag = require("postbag");
const {{ Database, isBuiltIn }} = require("{HERE}/driver");

const db = new Database(process.argv[2]);
if (isBuiltIn) // its default is FULL
  db.exec("PRAGMA synchronous = NORMAL");
const put = () => postbag.put(db, "t", "x");
const block = () => postbag.transaction(db, put);

function commit(how, times = 5) {{
  for (let i = 0; i < times; i++) {{
    how();
    fs.writeSync(1, "committed");
  }}
}}
'''


class Syncs:
    def trace(self, code):
        """Returns for each commit whether the WAL was synced when it returned,
        and the number of the WAL's syncs."""
        script, log = Path(self.folder, "syncs.js"), Path(self.folder, "trace")
        script.write_text(PRELUDE + code)
        done = subprocess.run(
            ["env", *map("=".join, self.env.items()), "strace", "-y",
             "-o", log, "-e", "trace=write,pwrite64,fsync,fdatasync",
             *self.PROGRAM, script, self.db_path],
            capture_output=True, text=True, timeout=rig.WAIT_S)
        self.assertEqual(done.returncode, 0, done.stderr)
        synced, syncs, is_synced = [], 0, False
        for line in log.read_text().splitlines():
            if re.match(r"\w+\(\d+<[^>]*-wal>", line):
                is_synced = line.startswith(("fsync", "fdatasync"))
                syncs += is_synced
            elif '"committed"' in line:
                synced.append(is_synced)
        return synced, syncs

    def setUp(self):
        rig.need("strace")
        super().setUp()
        # A new WAL would cost one more sync, for its header.
        self.db.run("CREATE TABLE state(n)")

    def assert_five_synced_commits(self, code):
        self.assertEqual(self.trace(code), ([True] * 5, 5))

    def test_transaction_syncs_each_commit_once(self):
        self.assert_five_synced_commits("commit(block)")

    def test_put_syncs_the_applications_own_commits_from_the_first(self):
        for how in (
                'db.exec("BEGIN"); put(); db.exec("COMMIT")',
                'db.exec("BEGIN"); block(); db.exec("COMMIT")',
                'db.exec("SAVEPOINT a"); put(); put(); db.exec("RELEASE a")',
                'db.exec("BEGIN"); put(); db.prepare("COMMIT").run()'):
            with self.subTest(how):
                self.assert_five_synced_commits(f"commit(() => {{ {how} }})")

    def test_transaction_that_stays_open_over_an_await_is_synced(self):
        self.assert_five_synced_commits("""(async () => {
          for (let i = 0; i < 5; i++) {
            db.exec("BEGIN");
            put();
            await new Promise(setImmediate);
            commit(() => db.exec("COMMIT"), 1);
          }
        })()""")

    def test_commits_after_a_first_transaction_that_failed_are_synced(self):
        synced, _ = self.trace("""
          db.exec("CREATE TEMP TABLE once(n UNIQUE); BEGIN");
          put();
          try {
            db.exec("INSERT OR ROLLBACK INTO once VALUES (1), (1)");
          } catch {
            commit(() => db.exec("BEGIN; INSERT INTO state VALUES (1); END"));
          }""")
        self.assertEqual(synced, [True] * 5)

    def test_inbox_syncs_its_commands_and_replies(self):
        for n in range(5):
            self.db.run(
                "INSERT INTO inbox(consumer, id, response_topic, received_ms,"
                " content_hash) VALUES ('a', ?, 'res', 0, zeroblob(32))",
                f"c{n}")
        synced, _ = self.trace("""
          const inbox = new postbag.Inbox(db).on("a", () => "ok");
          commit(() => inbox.step())""")
        self.assertEqual((synced, self.count("inbox_reply")), ([True] * 5, 5))

    def test_file_that_changes_to_wal_mode_later_is_synced(self):
        self.db.run("PRAGMA journal_mode = DELETE")
        synced, _ = self.trace("""
          block();
          db.exec("PRAGMA journal_mode = WAL");
          commit(block)""")
        self.assertEqual(synced, [True] * 5)

    def test_program_may_choose_normal_after_its_first_transaction(self):
        for first in "block()", 'db.exec("BEGIN"); put(); db.exec("COMMIT")':
            self.assertEqual(self.trace(f"""{first};
              db.exec("PRAGMA synchronous = NORMAL");
              commit(block)"""), ([False] * 5, 1))

    def test_program_may_choose_off_at_once(self):
        self.assertEqual(self.trace("""
          db.exec("PRAGMA synchronous = OFF");
          commit(block)"""), ([False] * 5, 0))

    def test_drivers_methods_are_its_own_again_after_the_first_commit(self):
        self.assert_five_synced_commits("""
          const methods = () => [db.exec, db.prepare("SELECT 1").run];
          const before = methods();
          commit(() => { db.exec("BEGIN"); put(); db.exec("COMMIT"); });
          require("node:assert").deepStrictEqual(methods(), before)""")

    def test_connection_may_close_inside_its_first_transaction(self):
        synced, _ = self.trace("""
          db.exec("BEGIN");
          put();
          db.close();
          const next = new Database(process.argv[2]);
          next.prepare("SELECT 1").run();
          commit(() => postbag.transaction(next,
            () => postbag.put(next, "t", "x")))""")
        self.assertEqual((synced, self.count("outbox")), ([True] * 5, 5))


class Node(Syncs, languages.Node, languages.Case):
    def test_drivers_transaction_function_syncs_each_commit(self):
        """Drizzle commits through this function too."""
        for form in "", ".immediate":
            self.assert_five_synced_commits(
                f"commit(db.transaction(put){form})")


if __name__ == "__main__":
    rig.main()
