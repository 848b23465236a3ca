// SPDX-License-Identifier: MIT
// Puts and handlers, with each name and parameter.
'use strict';
const assert = require('node:assert/strict');
const Database = require('better-sqlite3');
const {
  Inbox, OutboxFull, PostbagError, Reject, Reply, connect, put, transaction,
} = require('postbag');

const ID = '01234567-89ab-4def-8123-456789abcdef';
const FIRST = {
  id: 'reply', source: '/backend', topic: 'cmd/valve',
  payload: Buffer.from('{"do": "reply"}'), contentType: 'application/json',
  headers: {
    id: 'reply', source: '/backend', partitionkey: 'valve', keyversion: '1',
  },
  key: 'valve', keyVersion: 1n, previousVersion: null,
  responseTopic: 'res/reply', attempt: 1,
};

assert.throws(() => connect(`${process.argv[2]}.missing`), PostbagError);
const db = connect(process.argv[2], { timeoutMs: 10000 });
assert(db instanceof Database);
assert.throws(() => put(db, 't', 'no transaction'), PostbagError);
assert.equal(transaction(db, () => put(db, 'all', 'text', {
  id: ID, key: 'k', keyVersion: 2n, type: 'reading', contentType: 'text/plain',
  headers: { unit: 'C' }, priority: 1, retain: true, dest: 'main',
  ttlMs: 600000, coalesce: 'c',
})), ID);
transaction(db, () => {
  put(db, 'bytes', Buffer.from('bytes'), { id: Buffer.alloc(16, 7) });
  put(db, 'json', { a: [1, null] });
  assert.throws(() => put(db, 'no/#', 'wildcard'), PostbagError);
  assert.throws(() => transaction(db, () => {
    for (let i = 0; i < 9; i++) put(db, 't', 'rolled back');
  }), OutboxFull);
});
assert(OutboxFull.prototype instanceof PostbagError);
assert.deepEqual(db.prepare(`SELECT priority, retain, dest, ttl_ms, coalesce
  FROM outbox WHERE topic = 'all'`).raw().all(), [[1, 1, 'main', 600000, 'c']]);

const seen = [];
const log = [];
const stop = new AbortController();

function handle(command) {
  seen.push(command);
  const action = command.json().do;
  if (action === 'reply') {
    return new Reply('ok', { contentType: 'text/plain', headers: { unit: 'C' } });
  }
  if (action === 'value') return { previous: Number(command.previousVersion) };
  if (action === 'nothing') return undefined;
  put(db, 't', 'rolled back');
  if (command.attempt === 2) stop.abort();
  throw action === 'reject' ? new Reject('on purpose') : new Error('on purpose');
}

const inbox = new Inbox(db, { log: (line) => log.push(line) })
  .on('valve', handle, { maxAttempts: 2, retryBaseMs: 10, retryCapMs: 10 });
assert.equal(inbox.step(), true);
for (const [name, value] of Object.entries(FIRST)) {
  assert.deepEqual(seen[0][name], value);
}
inbox.run(stop.signal).then(() => {
  assert.equal(inbox.step(), false);
  assert.deepEqual(seen.map((command) => command.attempt), [1, 1, 1, 1, 1, 2]);
  assert.match(log.join(), /on purpose/);
  db.close();
});
