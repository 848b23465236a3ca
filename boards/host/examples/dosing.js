// SPDX-License-Identifier: MIT
// Run a pump at most once for each command "dose":  node dosing.js CONFIG
//
// Each order is a row of the table `dose`, and each arrow is a commit:
//
//     waiting -> begun -> done or interrupted -> deleted, with its message
//     waiting or begun -> not started         -> deleted, with its message
//
// Run only one copy, because it takes any begun order for an interrupted one.
"use strict";

const { readFileSync } = require("node:fs");
const { uptime } = require("node:os");
const { setTimeout: sleep } = require("node:timers/promises");
const postbag = require("postbag");

const { name, db: path } = postbag.readConfig(process.argv[2]);
const boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8")
  .replace(/[-\n]/g, "").toUpperCase();
const nowMs = () => Math.round(uptime() * 1000);

const db = postbag.connect(path);
db.exec(`CREATE TABLE IF NOT EXISTS dose(
  number INTEGER PRIMARY KEY, command TEXT NOT NULL, litres INTEGER NOT NULL,
  boot TEXT NOT NULL, deadline_ms INTEGER, state TEXT NOT NULL)`);
const MAY_START = "(boot = :boot AND ifnull(deadline_ms > :now_ms, 1))";
// The inbox has the boot in which the command arrived.
const store = db.prepare(`INSERT INTO dose(command, litres, boot, deadline_ms,
  state) VALUES (?, ?, (SELECT hex(boot) FROM inbox
  WHERE consumer = 'commands' AND source = ? AND id = ?), ?, 'waiting')`);
const anyOrder = db.prepare("SELECT 1 FROM dose LIMIT 1");
// :result is NULL after a restart, when nobody knows how far the order got.
const finish = db.prepare(`UPDATE dose SET state =
  iif(state = 'begun', ifnull(:result, 'interrupted'), 'not started')
  WHERE state = 'begun' OR (state = 'waiting' AND NOT ${MAY_START})`);
const begin = db.prepare(`UPDATE dose SET state = 'begun' WHERE number =
  (SELECT min(number) FROM dose WHERE state = 'waiting' AND ${MAY_START})
  RETURNING litres, deadline_ms`);
const takeResult = db.prepare(`DELETE FROM dose WHERE number =
  (SELECT min(number) FROM dose WHERE state NOT IN ('waiting', 'begun'))
  RETURNING command, litres, state AS result`);

/** @typedef {{litres: number, deadline_ms: number | null}} Order */

/**
 * A mock of your driver.  Give yours a timeout, and throw if it fails.
 * @param {number} litres
 */
async function pump(litres) {
  console.log(`pumping ${litres}`);
  await sleep(litres * 10);
}

/** @param {postbag.Command} command */
function handle(command) {
  if (command.name !== "dose")
    throw new postbag.Reject(`unknown command: ${command.name}`);
  const { litres } = command.arguments() ?? {};
  if (!Number.isInteger(litres) || litres < 1 || litres > 100)
    throw new postbag.Reject("litres must be an integer from 1 to 100");
  const { id, source, expiresInMs } = command;
  store.run(typeof id === "string" ? id : id.toString("hex"), litres, source,
    id, expiresInMs ? nowMs() + expiresInMs : null);
  return "accepted";
}

/** Queues the results.  A full outbox only leaves them in the table. */
function report() {
  const queueOne = () => {
    const [row] = takeResult.all();
    return row && postbag.put(db, `gw/${name}/evt/dose`, row, { priority: 1 });
  };
  try {
    while (postbag.transaction(db, queueOne))
      continue;
  } catch (error) {
    if (!(error instanceof postbag.OutboxFull))
      throw error;
  }
}

/** @param {Order} order */
async function runOrder({ litres, deadline_ms }) {
  // The commit of "begun" may have taken seconds.
  if (deadline_ms !== null && deadline_ms <= nowMs())
    return "not started";
  try {
    await pump(litres);
  } catch (error) {
    console.warn("the pump has failed:", error);
    return "interrupted";
  }
  return "done";
}

async function work() {
  /** @type {string | null} */
  let result = null;
  for (;;) {
    let order;
    try {
      if (anyOrder.get()) {
        postbag.transaction(db,
          () => finish.run({ boot, now_ms: nowMs(), result }));
        result = null;
        report();
        [order] = postbag.transaction(db, () => {
          const begun = begin.all({ boot, now_ms: nowMs() });
          // A commit that fails may have stored "begun" nevertheless.
          result = begun.length > 0 ? "not started" : null;
          return begun;
        });
      }
    } catch (error) {
      console.warn(`orders wait: ${error}`);
    }
    if (order)
      result = await runOrder(/** @type {Order} */ (order));
    else
      await sleep(500);
  }
}

work();
new postbag.Inbox(db).on("commands", handle).run();
