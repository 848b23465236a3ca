// SPDX-License-Identifier: MIT
// A handler sees how long its command remains valid.
'use strict';
const assert = require('node:assert/strict');
const { Inbox, connect } = require('postbag');

const db = connect(process.argv[2]);
const inbox = new Inbox(db)
  .on('valve', (command) => ({ expires_in_ms: command.expiresInMs }));
assert.equal(inbox.step(), true);
db.close();
