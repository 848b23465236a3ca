// SPDX-License-Identifier: MIT
// The log names the topic of a command that failed.
'use strict';
const assert = require('node:assert/strict');
const { Inbox, Reject, connect } = require('postbag');

const db = connect(process.argv[2]);
const lines = [];
const inbox = new Inbox(db, { log: (line) => lines.push(line) })
  .on('valve', () => { throw new Reject('stuck'); });
assert.equal(inbox.step(), true);
assert.match(lines.join(), /cmd\/valve/);
db.close();
