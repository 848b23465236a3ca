// SPDX-License-Identifier: MIT
// The configuration, a command's name and arguments, and a rejection.
'use strict';
const assert = require('node:assert/strict');
const { dirname } = require('node:path');
const { Inbox, Reject, connect, readConfig } = require('postbag');

process.env.PATH = dirname(process.env.POSTBAG_COMMAND);
const config = readConfig(`${process.argv[2]}.ini`);
assert.deepEqual([config.name, config.db], ['gw', process.argv[2]]);

function handle(command) {
  assert.equal(command.name, 'valve');
  throw new Reject(`cannot ${command.arguments().do}`);
}

const db = connect(config.db);
assert.equal(new Inbox(db, { log() {} }).on('valve', handle).step(), true);
assert.deepEqual(db.prepare(`SELECT state, instr(error, 'cannot reply') > 0
  FROM inbox WHERE arrival = 5`).raw().all(), [['dead', 1]]);
db.close();
