// SPDX-License-Identifier: MIT
// actions.js DATABASE OPTIONS: a program with actions, for the tests of the
// Node client.  actions.py is the same program in Python, and describes it.
"use strict";

const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const postbag = require("postbag");
const { connect } = require("./driver");

const options = JSON.parse(process.argv[3]);
const db = connect(process.argv[2]);
const stop = new AbortController();
const say = (text) => fs.writeSync(1, `${text}\n`);

function fail(error) {
  throw error;
}

/** A mock of slow hardware, which ends when the file `go` exists. */
async function hold() {
  while (!fs.existsSync("go"))
    await sleep(10);
}

const PARTS = {
  "ok": () => {},
  "value": (c) => ({ attempt: c.attempt }),
  "hold": hold,
  "put": (c) => void postbag.transaction(db, () => postbag.put(db, "evt", c.id)),
  "parse": (c) => c.arguments(),
  "reject": () => fail(new postbag.Reject("the tank is low")),
  "throw": () => fail(new Error("a secret")),
  "odd throw": () => Promise.reject(Object.create(null)),
  "generator": () => (function* () {})(),
  "large": () => "x".repeat(70000),
  "bad reply": () => NaN,
  "crash": () => process.kill(process.pid, "SIGKILL"),
};
const RECORDS = {
  ...PARTS,
  commit: () => db.exec("COMMIT"),
  grow: () => void db.exec("INSERT INTO effect SELECT zeroblob(n) FROM size"),
};

const part = (name) => (command) => {
  say(`${name} ${command.id}`);
  return PARTS[command.id.split(",")[0]](command);
};

function record(command, result) {
  db.prepare("INSERT INTO effect VALUES (?)").run(command.id);
  return RECORDS[command.id.split(",")[1]](command) ?? result;
}

if ("pragma" in options)
  db.exec(`PRAGMA ${options.pragma}`);
const inbox = new postbag.Inbox(db);
for (const name of options.names ?? ["dose"]) {
  inbox.onAction(name, part("run"), { record: options.record && record,
    recover: options.recover && part("recover") });
}
if (options.handler)
  inbox.on("commands", () => "handled");
process.on("SIGTERM", () => {
  stop.abort();
  say("stopping");
});
if (options.once) {
  while (inbox.step())
    continue;
  stop.abort();
  say("stopping");
}
inbox.run(stop.signal);
