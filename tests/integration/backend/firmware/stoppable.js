// SPDX-License-Identifier: MIT
// boards/host/examples/stoppable.py for Node:  node stoppable.js CONFIG
"use strict";

const { writeSync } = require("node:fs");
const { DatabaseSync } = require("node:sqlite");
const { setTimeout: sleep } = require("node:timers/promises");
const postbag = require("postbag");

const WATER_MS = 600000;
const db = new DatabaseSync(postbag.readConfig(process.argv[2]).db,
  { timeout: 5000 });
const exiting = new AbortController();
const say = (text) => writeSync(1, `${text}\n`);

async function unlock(number) {
  say(`lock ${number} open`);
  await sleep(3000);
  say(`lock ${number} shut`);
}

function stop(command) {
  const { id } = command.arguments() ?? {};
  if (command.name !== "stop" || typeof id !== "string")
    throw new postbag.Reject("expected the command stop with an id");
  db.prepare("INSERT OR IGNORE INTO stopped VALUES (?)").run(id);
  return "stored";
}

async function water(command) {
  const find = db.prepare("SELECT 1 FROM stopped WHERE id = ?");
  const mustStop = () => exiting.signal.aborted || find.get(command.id);
  if (mustStop())
    throw new postbag.Reject("it was stopped before it began");
  const begun = performance.now();
  try {
    say("valve open");
    while (performance.now() - begun < WATER_MS && !mustStop())
      await sleep(100);
  } finally {
    say("valve shut");
  }
  return { seconds: Math.round((performance.now() - begun) / 1000) };
}

db.exec("CREATE TABLE IF NOT EXISTS stopped(id TEXT PRIMARY KEY)");
const inbox = new postbag.Inbox(db).on("commands", stop)
  .onAction("water", water);
for (let number = 1; number <= 12; number++)
  inbox.onAction(`unlock/${number}`, () => unlock(number));
process.on("SIGTERM", () => exiting.abort());
say("valve shut");
inbox.run(exiting.signal);
