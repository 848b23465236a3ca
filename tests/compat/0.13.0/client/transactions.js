// SPDX-License-Identifier: MIT
// A transaction that fails undoes only its own puts.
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
