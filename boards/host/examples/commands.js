// SPDX-License-Identifier: MIT
// Apply each command once and reply:  node commands.js CONFIG
"use strict";

const postbag = require("postbag");

const db = postbag.connect(postbag.readConfig(process.argv[2]).db);
db.exec(`CREATE TABLE IF NOT EXISTS valve(
  name TEXT PRIMARY KEY, is_open INTEGER NOT NULL DEFAULT 0, note TEXT)`);
const move = db.prepare("UPDATE valve SET is_open = ? WHERE name = ?");

new postbag.Inbox(db).on("valve", (command) => {
  if (command.name !== "valve")
    throw new postbag.Reject(`unknown command: ${command.name}`);
  const { valve, open } = command.arguments() ?? {};
  if (typeof valve !== "string" || typeof open !== "boolean")
    throw new postbag.Reject(
      'not understood: send {"valve":"inlet","open":true}');
  if (move.run(Number(open), valve).changes === 0)
    throw new postbag.Reject("no such valve");
  return { valve, open };
}).run();
