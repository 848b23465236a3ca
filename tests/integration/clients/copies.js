// SPDX-License-Identifier: MIT
// copies.js DATABASE STEP...: uses the Node client beside a second copy of
// SQLite, and prints the outcome of each step that calls the client.  copies.py
// is the same program in Python.
"use strict";

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const { resolve } = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { Worker, isMainThread } = require("node:worker_threads");
const Database = require("better-sqlite3");
const postbag = require("postbag");

const [path, ...words] = process.argv.slice(2);
const kept = [];
let db, inbox, other, nativeBinding, held;

// This is what two versions of the driver in node_modules amount to.
function load() {
  nativeBinding = resolve("second.node");
  fs.copyFileSync(resolve(require.resolve("better-sqlite3"),
    `../../prebuilds/linux-${process.arch}.node`), nativeBinding);
  new Database(":memory:", { nativeBinding }).close();
}

function openOther(file = path) {
  other = new Database(file, { nativeBinding });
  other.exec("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS sale(n)");
}

const block = (body) => postbag.transaction(db, () => {
  body?.();
  postbag.put(db, "t", "x");
});

function step() {
  inbox ??= new postbag.Inbox(db, { log() {} }).on("a", String);
  inbox.step();
}

const CALLS = {
  "connect": () => kept.push(db = postbag.connect(path)),
  "block": block,
  "plain": () => {
    db.exec("BEGIN");
    try {
      postbag.put(db, "t", "x");
    } finally { // a careless program commits after the error too
      db.exec("COMMIT");
    }
  },
  "no-put": () => postbag.transaction(db,
    () => db.exec("INSERT INTO outbox(topic, payload) VALUES ('t', '')")),
  "step": step,
  "thread": () => once(
    new Worker(process.argv[1], { argv: [path, "connect", "block"] }), "exit"),
  "child": () => assert.equal(String(spawnSync(process.execPath,
    [process.argv[1], path, "connect", "block"]).stdout), "ok\nok\n"),
  "stranger": () => CALLS.child(),
  "many": () => Array.from({ length: process.env.PUTS }, () => block()),
  "open-in-block": () => block(openOther),
  "until-refused": async () => {
    for (;; await sleep(5))
      step();
  },
};
const OTHERS = {
  "own": () => kept.push(db = new Database(path)),
  "close": () => db.close(),
  "replace": () => {
    for (const end of ["", "-wal", "-shm"])
      fs.rmSync(path + end);
    fs.copyFileSync("empty.db", path);
  },
  "delete-shm": () => fs.rmSync(`${path}-shm`),
  "delete-wal": () => fs.rmSync(`${path}-wal`),
  "exit": () => {},
  "load": load,
  "open": openOther,
  "open-elsewhere": () => openOther("elsewhere.db"),
  "sell": () => other.exec("INSERT INTO sale VALUES (1)"),
  "close-other": () => other.close(),
  "files": () => ["", "-wal", "-shm"].forEach(
    (end) => ["r", "r+"].forEach((mode) => fs.openSync(path + end, mode))),
  "hold": () => held = Array.from({ length: 9 }, () => fs.openSync("/", "r")),
  "release": () => held.forEach((fd) => fs.closeSync(fd)),
};

async function main() {
  for (const word of words) {
    try {
      await (CALLS[word] ?? OTHERS[word])();
      if (word in CALLS && isMainThread)
        fs.writeSync(1, "ok\n");
    } catch (error) {
      if (!(error instanceof postbag.PostbagError) || !isMainThread)
        throw error;
      fs.writeSync(1, `${error.message}\n`);
    }
  }
  // Like a power cut, this checkpoints nothing.
  if (isMainThread && !words.includes("exit"))
    process.kill(process.pid, "SIGKILL");
}

main();
