// SPDX-License-Identifier: MIT
// Store a reading and queue its message in one transaction.
//
//   node readings.js CONFIG SENSOR CELSIUS
//
// CONFIG is the relay's file, which names the device and its database.
// Exit code 1: refused; 2: wrong arguments; 75: try again later.
"use strict";

const postbag = require("postbag");

/** @type {(config: string, sensor: string, celsius: number) => void} */
function record(config, sensor, celsius) {
  const { name, db: path } = postbag.readConfig(config);
  const db = postbag.connect(path);
  db.exec(`CREATE TABLE IF NOT EXISTS reading(
    sensor TEXT NOT NULL,
    celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60))`);
  postbag.transaction(db, () => {
    postbag.put(db, `gw/${name}/evt/${sensor}`, { sensor, celsius },
      { key: sensor, type: "com.example.reading" });
    db.prepare("INSERT INTO reading VALUES (?, ?)").run(sensor, celsius);
  });
}

if (process.argv.length !== 5) {
  console.error("usage: node readings.js CONFIG SENSOR CELSIUS");
  process.exit(2);
}
try {
  const [config, sensor, celsius] = process.argv.slice(2);
  // Number("") would be 0.
  record(config, sensor, celsius.trim() ? Number(celsius) : NaN);
} catch (/** @type {any} */ error) {
  const isTemporary = error instanceof postbag.OutboxFull
    || /^SQLITE_(BUSY|FULL|IOERR)/.test(error.code);
  console.error(`${isTemporary ? "later" : "refused"}: ${error.message}`);
  process.exitCode = isTemporary ? 75 : 1;
}
