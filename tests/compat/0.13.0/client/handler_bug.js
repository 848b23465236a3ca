// SPDX-License-Identifier: MIT
// A bug in a handler gives the status "failed".
'use strict';
const assert = require('node:assert/strict');
const { Inbox, connect } = require('postbag');

const db = connect(process.argv[2]);
const inbox = new Inbox(db, { log() {} })
  .on('valve', () => Promise.resolve());
assert.equal(inbox.step(), true);
assert.deepEqual(db.prepare('SELECT state FROM inbox WHERE arrival = 5')
  .raw().all(), [['dead']]);
db.close();
