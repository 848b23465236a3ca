// SPDX-License-Identifier: MIT
// Hold the server's settings:  node settings.js CONFIG
"use strict";

const { setTimeout } = require("node:timers");
const postbag = require("postbag");

// Each setting has a check, which returns true or the reason for a refusal.
/** @type {Record<string, (v: any) => true | string>} */
const RULES = {
  interval_s: (v) => (Number.isInteger(v) && v >= 1 && v <= 86400)
    || "must be an integer from 1 to 86400",
  label: (v) => (typeof v === "string" && [...v].length <= 64)
    || "must be a text of up to 64 characters",
};
/** @type {(name: string, value: unknown) => true | string} */
const check = (name, value) =>
  Object.hasOwn(RULES, name) ? RULES[name](value) : "unknown setting";

const { name: device, db: path } = postbag.readConfig(process.argv[2]);
const db = postbag.connect(path);
db.exec(`CREATE TABLE IF NOT EXISTS setting(name TEXT PRIMARY KEY,
  value TEXT NOT NULL CHECK (json_valid(value)))`);

// Read a setting with its default:  held().interval_s ?? 60
const held = () => Object.fromEntries(
  db.prepare("SELECT name, value FROM setting").all()
    .map((/** @type {any} */ row) => [row.name, JSON.parse(row.value)])
    .filter(([name, value]) => check(name, value) === true));

/** @param {postbag.Command} command */
function handle(command) { // the values and the reply commit together
  if (command.name !== "settings")
    throw new postbag.Reject("unknown command");
  const values = command.arguments()?.values;
  if (!values || typeof values !== "object" || Array.isArray(values))
    throw new postbag.Reject("not a settings document");
  const refused = Object.create(null);
  for (const [name, value] of Object.entries(values)) {
    if (value === null) // back to the default
      db.prepare("DELETE FROM setting WHERE name = ?").run(name);
    else if (check(name, value) !== true)
      refused[name] = check(name, value);
    else
      db.prepare("REPLACE INTO setting VALUES (?, ?)")
        .run(name, JSON.stringify(value));
  }
  return { values: held(), refused };
}

// A second broker does not get the report, unless it has replaced `main`.
const ownBroker = () =>
  db.prepare("SELECT 1 FROM outbox_dest WHERE name = 'main'").get()
    ? "main" : undefined;

function report() { // at the start, and then once a day
  try {
    postbag.transaction(db, () => postbag.put(db,
      `gw/${device}/postbag/settings`, { values: held() },
      { dest: ownBroker(), coalesce: "settings", priority: 1 }));
    setTimeout(report, 86400 * 1000);
  } catch (error) {
    console.error(`cannot report the settings yet: ${error}`);
    setTimeout(report, 60 * 1000);
  }
}

// Other firmware may have stored values that this one refuses. Other names
// stay, since they may be local.
postbag.transaction(db, () => {
  for (const name of Object.keys(RULES))
    if (!Object.hasOwn(held(), name))
      db.prepare("DELETE FROM setting WHERE name = ?").run(name);
});
report();
new postbag.Inbox(db).on("commands", handle).run();
