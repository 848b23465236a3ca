// SPDX-License-Identifier: MIT
// workers.js DATABASE: two threads and two cluster workers put ten messages
// each.  The main thread closes its own connection while they do.
"use strict";

const cluster = require("node:cluster");
const threads = require("node:worker_threads");
const postbag = require("postbag");
const { connect } = require("./driver");

const path = process.argv[2];
const db = connect(path, 30000);
if (cluster.isPrimary && threads.isMainThread) {
  const start = () => new threads.Worker(process.argv[1], { argv: [path] });
  const [first] = [start(), start(), cluster.fork(), cluster.fork()];
  first.once("message", () => db.close());
} else {
  threads.parentPort?.postMessage("connected");
  for (let i = 0; i < 10; i++)
    postbag.transaction(db, () => postbag.put(db, "t", i));
  db.close();
  cluster.worker?.disconnect();
}
