// SPDX-License-Identifier: MIT
// Uses what the client of 0.9.1 changed, on replies.db: the log names the topic
// of a command that failed.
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
