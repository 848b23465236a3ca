// SPDX-License-Identifier: MIT
// Puts on the program's own connection.
'use strict';
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const Database = require('better-sqlite3');
const { put, transaction } = require('postbag');

const db = new Database(process.argv[2]);
db.exec('CREATE TABLE own(n INTEGER PRIMARY KEY)');
db.transaction(() => {
  db.exec('INSERT INTO own VALUES (4711)');
  put(db, 'own', 'connection');
  assert.equal(db.prepare('SELECT last_insert_rowid()').pluck().get(), 4711);
})();
assert.deepEqual(db.prepare(`SELECT length(boot) >= 9, mono_ms > 0 FROM outbox
  WHERE topic = 'own'`).raw().all(), [[1, 1]]);
transaction(db, () => put(db, 'decorated', 'function'));
assert.throws(() => transaction(db, async () => {}), TypeError);
db.close();

const memory = new Database(':memory:');
memory.exec(execFileSync(
  process.env.POSTBAG_COMMAND, ['init', '--sql'], { encoding: 'utf8' }));
transaction(memory, () => put(memory, 'memory', 'never sent'));
assert.deepEqual(
  memory.prepare('SELECT topic FROM outbox').pluck().all(), ['memory']);
memory.close();
