// SPDX-License-Identifier: MIT
// work.js DATABASE WORK COUNT: the same as work.py.
"use strict";

const { setImmediate: turn } = require("node:timers/promises");
const postbag = require("postbag");

const CONSUMERS = ["commands", "b", "c", "d", "e"];
const MOCK_RELAY_CHECK = `UPDATE inbox_action
SET checked_version = (SELECT * FROM pragma_schema_version)`;
const [path, work, count] = process.argv.slice(2);
const db = postbag.connect(path);
const inbox = new postbag.Inbox(db);
const update = db.prepare("UPDATE state SET readings = readings + 1");
const allWait = Promise.withResolvers();
let done = 0;

function handle() {
  update.run();
  done++;
  return { done: true };
}

function put() {
  postbag.transaction(db,
    () => postbag.put(db, "gw/gw1/evt/readings", handle()));
}

async function main() {
  if (work === "action") {
    inbox.onAction("dose", () => allWait.promise, { record: handle }).step();
    db.exec(MOCK_RELAY_CHECK);
  } else {
    for (const name of CONSUMERS.slice(0, work === "five" ? 5 : 1))
      inbox.on(name, handle);
  }
  const begun = process.cpuUsage();
  while (done < Number(count)) {
    if (work === "put") {
      put();
    } else if (!inbox.step()) {
      allWait.resolve(undefined);
      await turn();
    }
  }
  const { user, system } = process.cpuUsage(begun);
  console.log((user + system) / Number(count));
}

main();
