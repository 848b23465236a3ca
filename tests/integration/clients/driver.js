// SPDX-License-Identifier: MIT
// Opens databases with better-sqlite3, or with node:sqlite if POSTBAG_DRIVER
// says so.
"use strict";

const postbag = require("postbag");

const isBuiltIn = process.env.POSTBAG_DRIVER === "node:sqlite";
const Database = isBuiltIn ? require("node:sqlite").DatabaseSync
  : require("better-sqlite3");
const connect = (path, timeoutMs) => isBuiltIn
  ? new Database(path, { timeout: timeoutMs ?? 5000 })
  : postbag.connect(path, { timeoutMs });

module.exports = { Database, connect, isBuiltIn };
