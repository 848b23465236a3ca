// SPDX-License-Identifier: MIT
// A put with few columns, and one with all.
'use strict';
const assert = require('node:assert/strict');
const Database = require('better-sqlite3');
const { put, transaction } = require('postbag');

const GIVEN = '00000000-0000-4000-8000-000000000050';

const db = new Database(process.argv[2]);
transaction(db, () => {
  put(db, 'few', 'columns');
  assert.equal(put(db, 'all', { open: true }, {
    id: GIVEN, key: 'door', keyVersion: 7, type: 'door', headers: { unit: 'C' },
    priority: 1, retain: false, dest: 'main', ttlMs: 3600000, coalesce: 'door',
  }), GIVEN);
});
db.close();
