// SPDX-License-Identifier: MIT
// The client of 0.7.0 added no name, but takes the write lock in a new way.
'use strict';
const assert = require('node:assert/strict');
const { connect, put, transaction } = require('postbag');

const db = connect(process.argv[2]);
transaction(db, () => put(db, 't', 'one'));
assert.throws(() => transaction(db, () => {
  put(db, 't', 'undone');
  throw new RangeError();
}), RangeError);
transaction(db, () => put(db, 't', 'two'));
db.close();
