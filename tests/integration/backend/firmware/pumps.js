// SPDX-License-Identifier: MIT
// node pumps.js CONFIG:  pumps.py is the same program, and describes it.
"use strict";

const fs = require("node:fs");
const { DatabaseSync } = require("node:sqlite");
const { setTimeout: sleep } = require("node:timers/promises");
const postbag = require("postbag");

const db = new DatabaseSync(postbag.readConfig(process.argv[2]).db,
  { timeout: 5000 });
const log = (event, command) =>
  fs.appendFileSync("hardware", `${event} ${command.id}\n`);

function dieIf(condition) {
  if (condition)
    process.kill(process.pid, "SIGKILL");
}

async function run(command) {
  const [ms, how] = command.id.split(".");
  if (how === "reject")
    throw new postbag.Reject("the tank is low");
  dieIf(how === "early");
  if (how === "surge")
    fs.writeFileSync("disk/off", "");
  log("begin", command);
  await sleep(Number(ms));
  while (how === "hold" && !fs.existsSync("release"))
    await sleep(20);
  dieIf(how === "crash");
  if (how === "jam")
    throw new Error("the pump is jammed");
  log("end", command);
  dieIf(how === "late");
}

function record(command) {
  db.prepare("INSERT INTO filled VALUES (?)").run(command.id);
  if (command.id.includes(".unbooked."))
    throw new postbag.Reject("it cannot be booked");
  return "filled";
}

function recover(command) {
  const lines = fs.readFileSync("hardware", "ascii").split("\n");
  log("recover", command);
  if (!lines.includes(`begin ${command.id}`))
    throw new postbag.Reject("it had not begun");
  if (!lines.includes(`end ${command.id}`))
    throw new Error("it was cut short");
}

const stop = new AbortController();
process.on("SIGTERM", () => stop.abort());
db.exec("CREATE TABLE IF NOT EXISTS filled(id)");
const inbox = new postbag.Inbox(db);
try {
  inbox.onAction("dose", run);
} catch (error) {
  fs.writeSync(2, `${error}\n`);
  process.exit(3);
}
inbox.onAction("fill", run, { record, recover }).run(stop.signal);
