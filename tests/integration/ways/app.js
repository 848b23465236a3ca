// SPDX-License-Identifier: MIT
// Handles the commands of the consumer `app` in Node, as bench.py describes.
"use strict";

const fs = require("node:fs");
const { DatabaseSync } = require("node:sqlite");
const postbag = require("postbag");

/** @type {(command: {id: unknown, name: string}) => string} */
function handle({ id, name }) {
  fs.appendFileSync(`ran/${id}`, "x");
  const [verb, times] = name.split("-");
  if (fs.statSync(`ran/${id}`).size <= Number(times)) {
    if (verb === "crash")
      process.kill(process.pid, "SIGKILL");
    throw new Error("jammed");
  }
  if (verb === "reject")
    throw new postbag.Reject("expired card");
  return "ok";
}

new postbag.Inbox(new DatabaseSync("gw.db", { timeout: 30000 }))
  .on("app", handle, { retryBaseMs: 10, retryCapMs: 10 })
  .run();
