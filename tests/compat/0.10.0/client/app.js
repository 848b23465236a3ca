// SPDX-License-Identifier: MIT
// Uses what the client of 0.10.0 added, on replies.db: a handler sees how long
// its command remains valid.
'use strict';
const assert = require('node:assert/strict');
const { Inbox, connect } = require('postbag');

const db = connect(process.argv[2]);
const inbox = new Inbox(db)
  .on('valve', (command) => ({ expires_in_ms: command.expiresInMs }));
assert.equal(inbox.step(), true);
db.close();
