// SPDX-License-Identifier: MIT
// The sender learns that a reply was too large.
'use strict';
const assert = require('node:assert/strict');
const { Inbox, connect } = require('postbag');

const db = connect(process.argv[2]);
const inbox = new Inbox(db, { log() {} })
  .on('valve', () => 'x'.repeat(70000));
assert.equal(inbox.step(), true);
assert.match(db.prepare('SELECT reply FROM inbox_reply WHERE arrival = 5')
  .pluck().get(), /70000 bytes/);
db.close();
