// SPDX-License-Identifier: MIT
// app.js DATABASE OPTIONS: handles the commands in the inbox, for the tests of
// the Node client. A command's payload selects what the handler does. OPTIONS
// is a JSON object. app.py is the same program in Python.
"use strict";

const fs = require("node:fs");
const postbag = require("postbag");
const { connect } = require("./driver");

const options = JSON.parse(process.argv[3]);
const db = connect(process.argv[2], options.timeoutMs);
if ("wallMs" in options)
  Date.now = () => options.wallMs;

function effect(command) {
  db.prepare("INSERT INTO effect VALUES (?)").run(command.id);
}

function fail(error) {
  throw error;
}

function suppress(body) {
  try {
    body();
  } catch {
    // Ignore the error, as a careless handler would.
  }
}

const ACTIONS = {
  "ok": (c) => ({ id: c.id }),
  "silent": () => {},
  "empty": () => Buffer.alloc(0),
  "headers": () => new postbag.Reply("no",
    { contentType: "text/plain", headers: { status: 404 } }),
  "bad header": () => new postbag.Reply("no", { headers: { id: "mine" } }),
  "bad reply": () => ({ value: NaN }),
  "bad text": () => "\udc80",
  "deep reply": () => Array(200000).fill().reduce((inner) => [inner], []),
  "no payload": () => new postbag.Reply(null),
  "large": () => "x".repeat(70000),
  "nul": () => "a\0b",
  "long header": () => new postbag.Reply("",
    { headers: { a: "x".repeat(70000) } }),
  "long type": () => new postbag.Reply("", { contentType: "x".repeat(70000) }),
  "odd type": () => new postbag.Reply("", { contentType: "\uffff" }),
  "iterator": () => db.prepare("SELECT 1 FROM inbox").iterate().next().value,
  "describe": (c) => ({
    id: c.id, source: c.source, topic: c.topic, payload: String(c.payload),
    content_type: c.contentType, headers: c.headers, key: c.key,
    key_version: c.keyVersion, previous_version: c.previousVersion,
    response_topic: c.responseTopic, attempt: c.attempt,
    expires_in_ms: c.expiresInMs,
  }),
  "throw": () => fail("it is\njammed"),
  "flaky": (c) => c.attempt > 2 || fail(new Error("not yet")),
  "reject": () => fail(new postbag.Reject("no such valve")),
  "reject as told": (c) => fail(new postbag.Reject(c.headers.why)),
  "reject silently": () => fail(new postbag.Reject()),
  "name": (c) => c.name,
  "crash": () => process.kill(process.pid, "SIGKILL"),
  "exit": () => process.on("exit", () => db.close()).exit(3),
  "commit": () => db.prepare("COMMIT").run(),
  "script": () => db.exec("END; BEGIN"),
  "rollback": (c) => {
    suppress(() => db.exec("INSERT OR ROLLBACK INTO once VALUES (1), (1)"));
    effect(c);
  },
  "nested": (c) => {
    suppress(() => postbag.transaction(db, () => fail(effect(c))));
    postbag.transaction(db, () => postbag.put(db, "evt", "nested"));
  },
  "async": () => Promise.reject(new Error("late")),
  "put": (c) => postbag.put(db, "evt", c.id),
  "own lock": () => connect(process.argv[2], 1).exec("BEGIN IMMEDIATE"),
  "grow": () => db.exec("INSERT INTO effect VALUES (zeroblob(1e6))"),
};

function handle(command) {
  fs.writeSync(1, `${command.id} ${command.attempt}\n`);
  effect(command);
  if (command.name === "arguments")
    return [command.arguments()];
  const action = ACTIONS[command.payload];
  return action ? action(command) : command.json();
}

if ("pragma" in options) {
  postbag.transaction(db, () => {}); // the first one would undo NORMAL
  db.exec(`PRAGMA ${options.pragma}`);
}
const { consumer = "valve", maxAttempts, retryMs = 10 } = options;
const inbox = new postbag.Inbox(db).on(consumer, handle,
  { maxAttempts, retryBaseMs: retryMs, retryCapMs: retryMs });
for (const name of options.others ?? [])
  inbox.on(name, handle);
if (options.sayReady)
  console.log("ready");
if (options.once) {
  while (inbox.step())
    continue;
} else {
  inbox.run();
}
