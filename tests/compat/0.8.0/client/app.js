// SPDX-License-Identifier: MIT
// Uses what the client of 0.8.0 changed, on replies.db: a handler's bug gives
// the status "failed".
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
