// SPDX-License-Identifier: MIT
// Tests the Node client's connections, its put and its argument checks.
// test_calls.py runs this file.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { test } = require("node:test");
const postbag = require("postbag");
const { Database, connect, isBuiltIn } = require("./driver");

const ID = "01234567-89ab-4def-8123-456789abcdef";
const path = process.env.POSTBAG_DB;
const db = connect(path);
const command = (...words) =>
  execFileSync(process.env.POSTBAG_COMMAND, words, { encoding: "utf8" });
const put = (...values) =>
  postbag.transaction(db, () => postbag.put(db, ...values));

function rows(sql, from = db) {
  const statement = from.prepare(sql);
  statement[isBuiltIn ? "setReadBigInts" : "safeIntegers"](true);
  return statement.all().map((row) => Object.values(row).map(
    (value) => value instanceof Uint8Array ? Buffer.from(value) : value));
}

function inMemory() {
  const own = new Database(":memory:");
  own.exec(`${command("init", "--sql")} CREATE TABLE t(n INTEGER PRIMARY KEY)`);
  return own;
}

const onlyIf = (isItsDriver) =>
  ({ skip: !isItsDriver && "runs with the other SQLite driver" });

test("connect sets the three SQLite pragmas", onlyIf(!isBuiltIn), () => {
  assert.deepEqual(["synchronous", "busy_timeout", "wal_autocheckpoint"].map(
    (name) => db.pragma(name, { simple: true })), [2, 5000, 1000]);
});

test("a transaction keeps a busy timeout that was changed", () => {
  for (const ms of [70n, 0n, 9000n, 5000n]) {
    db.exec(`PRAGMA busy_timeout = ${ms}`);
    assert.deepEqual(
      postbag.transaction(db, () => rows("PRAGMA busy_timeout")), [[ms]]);
  }
});

test("a missing, foreign or newer file is refused", onlyIf(!isBuiltIn), () => {
  assert.throws(() => postbag.connect(`${path}.2`), /does not exist/);
  assert.ok(!fs.existsSync(`${path}.2`));
  const other = new Database(`${path}.2`).exec("CREATE TABLE state(n)");
  assert.throws(() => postbag.connect(`${path}.2`), /no Postbag tables/);
  assert.throws(() => postbag.transaction(other,
    () => postbag.put(other, "t", "x")), /no Postbag tables/);
  other.exec(`CREATE TABLE outbox_meta(key, value);
    INSERT INTO outbox_meta VALUES ('schema_version', 99)`);
  assert.throws(() => postbag.connect(`${path}.2`), /schema 99/);
});

test("put stores its arguments exactly", () => {
  assert.equal(ID, put("t", { ü: 2n ** 64n, at: new Date(0), no: undefined }, {
    id: ID.toUpperCase(), key: "5", keyVersion: 2n ** 63n - 1n, type: "a",
    headers: { n: 5 }, priority: 3, retain: true, dest: "main", ttlMs: 9,
    coalesce: "c",
  }));
  assert.deepEqual(rows(`SELECT payload, content_type, key, key_version, type,
    headers, priority, retain, dest, ttl_ms, coalesce FROM outbox`), [[
    '{"ü":18446744073709551616,"at":"1970-01-01T00:00:00.000Z"}',
    "application/json", "5", 2n ** 63n - 1n, "a", '{"n":5}', 3n, 1n, "main", 9n,
    "c"]]);
  for (const [payload, stored] of [["text", "text"], [21.5, "21.5"],
    [[null], "[null]"], [Buffer.alloc(0), Buffer.alloc(0)],
    ["", ""], [new Uint8Array(0), Buffer.alloc(0)],
    [new Uint8Array([255]), Buffer.from([255])]]) {
    const id = put("t", payload).replaceAll("-", "");
    assert.deepEqual(rows(`SELECT payload FROM outbox WHERE id = x'${id}'`),
      [[stored]]);
  }
});

test("invalid values are refused with the argument's name", () => {
  const before = rows("SELECT count(*) FROM outbox");
  for (const [name, values] of Object.entries({
    topic: [5, "a/#", "", "a\0"], key: [5, "\ud800"],
    payload: [null, undefined, NaN, new Map(), { a: Buffer.alloc(1) }, "\ud800",
      [undefined], { a: new Date(NaN) }, () => {}, Promise.resolve(),
      new Float32Array(1), "x".repeat(70000)],
    id: [5, "42", Buffer.alloc(3)], keyVersion: [1.5, "1", 2 ** 53, 2n ** 63n],
    headers: ["{}", new Map(), { a: {} }, { id: "x" }, { sequenceafter: "1" }],
    priority: [4, "1"],
    retain: ["no"], ttlMs: [0, 1.5], dest: ["nowhere"], contentType: [5],
    ttl_ms: [5],
  })) {
    for (const value of values) {
      const { topic, payload, ...options } =
        { topic: "t", payload: "", [name]: value };
      assert.throws(() => put(topic, payload, options),
        { message: new RegExp(name) });
    }
  }
  assert.throws(() => postbag.put(db, "t", "x"), /needs a transaction/);
  assert.deepEqual(rows("SELECT count(*) FROM outbox"), before);
});

test("a full outbox rolls back the application's writes", () => {
  db.exec(`CREATE TABLE state(n);
    CREATE TRIGGER mock_limit BEFORE INSERT ON outbox BEGIN
    SELECT RAISE(ABORT, 'postbag: outbox is full: '); END`);
  assert.throws(() => postbag.transaction(db, () => {
    db.exec("INSERT INTO state VALUES (1)");
    postbag.put(db, "t", "x");
  }), postbag.OutboxFull);
  db.exec("DROP TRIGGER mock_limit");
  assert.deepEqual(rows("SELECT * FROM state"), []);
});

test("wrong use of transactions or of the inbox throws", async () => {
  const inbox = new postbag.Inbox(db);
  await assert.rejects(inbox.run(), /no handler/);
  assert.throws(() => postbag.transaction(db, async () => {}), /async/);
  assert.throws(() => inbox.on("a", async () => {}), /async/);
  assert.throws(() => inbox.on("a", String, { max_attempts: 1 }), /unknown/);
  inbox.on("a", String);
  assert.throws(() => inbox.on("a", String), /already/);
  assert.throws(() => postbag.transaction(db, () => inbox.step()), /open/);
});

test("run waits for an open transaction, and stops on abort", async () => {
  const stop = new AbortController();
  const lines = [];
  db.exec(`BEGIN; INSERT INTO inbox(consumer, id, payload, received_ms,
    content_hash) VALUES ('valve', 'c1', '', 0, zeroblob(32))`);
  const running = new postbag.Inbox(db, { log: (line) => lines.push(line) })
    .on("valve", () => stop.abort()).run(stop.signal);
  assert.match(lines.join(), /commands wait/);
  db.exec("COMMIT");
  await running;
  assert.deepEqual(rows("SELECT state FROM inbox"), [["done"]]);
});

test("put stores the same boot id and uptime as the C library", () => {
  command("put", path, "t", "-m", "x");
  put("t", "x");
  command("put", path, "t", "-m", "x");
  const [before, own, after] = rows(
    "SELECT substr(boot, 1, 8), mono_ms FROM outbox ORDER BY seq").slice(-3);
  assert.deepEqual(own[0], before[0]);
  assert.ok(before[1] - 10n <= own[1] && own[1] <= after[1]);
});

test("put joins the application's transaction, and keeps its rowid", () => {
  const own = inMemory();
  for (const [rowid, end] of [[500n, "ROLLBACK"], [0n, "COMMIT"],
    [2n ** 63n - 1n, "ROLLBACK"]]) {
    own.exec(`BEGIN; INSERT INTO t VALUES (${rowid})`);
    postbag.put(own, "t", "x");
    assert.deepEqual(rows("SELECT last_insert_rowid()", own), [[rowid]]);
    own.exec(end);
  }
  assert.deepEqual(rows("SELECT n FROM t, outbox", own), [[0n]]);
});

test("the inbox works on an in-memory database", () => {
  const own = inMemory();
  own.exec(`INSERT INTO inbox(consumer, id, received_ms, content_hash)
    VALUES ('a', x'ff', 0, zeroblob(32))`);
  new postbag.Inbox(own)
    .on("a", ({ id }) => postbag.put(own, "t", id.toString("hex"))).step();
  assert.deepEqual(rows("SELECT state, outbox.payload FROM inbox, outbox", own),
    [["done", "ff"]]);
});

test("promises and async drivers are refused", () => {
  const own = inMemory();
  assert.throws(() => postbag.transaction(own,
    () => Promise.resolve(postbag.put(own, "t", "x"))), /promise/);
  assert.deepEqual(rows("SELECT seq FROM outbox", own), []);
  const mock = { inTransaction: true, prepare() {}, async exec() {} };
  for (const other of [mock, {}, Promise.resolve(own)]) {
    assert.throws(() => postbag.put(other, "t", "x"), /async driver/);
    assert.throws(() => postbag.transaction(other, String), /async driver/);
    assert.throws(() => new postbag.Inbox(other), /async driver/);
  }
});

test("a callback that outlives its transaction cannot put", async () => {
  const own = inMemory();
  const late = postbag.transaction(own, () => [1, 2].map(async () => {
    await null;
    postbag.put(own, "t", "x");
  }));
  for (const put of late)
    await assert.rejects(put, /after each await/);
  assert.deepEqual(rows("SELECT seq FROM outbox", own), []);
});

test("put works after its connection is reopened", onlyIf(isBuiltIn), () => {
  db.close();
  db.open();
  put("t", "x");
});
