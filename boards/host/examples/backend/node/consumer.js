// SPDX-License-Identifier: MIT
// A consumer whose effects happen once: mqtt and better-sqlite3.
//
//   node consumer.js HOST PORT CLIENT_ID TOPIC_FILTER DATABASE
"use strict";

const Database = require("better-sqlite3");
const mqtt = require("mqtt");
const zlib = require("zlib");

// The broker keeps our messages for so long while we are away.
const SESSION_S = 7 * 24 * 3600;
// Whoever is older than this has a clock that is wrong.
const OLDEST_MS = 90 * 24 * 3600 * 1000;
const PRUNE_EVERY = 1000; // messages
const MAX_NAME_BYTES = 255;
const MAX_TOPIC_BYTES = 65535;
const MAX_QUESTION_BYTES = 65536;
const MAX_RANGES = 128;
const MAX_ASKED = 1024;
const MAX_INTEGER = 2n ** 63n - 1n;
const MAX_BATCH_BYTES = 1024 * 1024; // unpacked
const MAX_BATCH_MESSAGES = 1000;

const [host, port, clientId, topicFilter, path] = process.argv.slice(2);

const db = new Database(path, { timeout: 30000 });
// The last line: what a killed process committed may not be on the disk yet,
// and a duplicate, which writes nothing, would be acknowledged.  It syncs.
db.exec(`
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS seen(
    source TEXT NOT NULL, id TEXT NOT NULL,
    at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
    PRIMARY KEY (source, id)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS seen_at ON seen(at);
  CREATE TABLE IF NOT EXISTS got(
    source TEXT NOT NULL, stream TEXT NOT NULL, seq INTEGER NOT NULL,
    at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
    PRIMARY KEY (source, stream, seq)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS got_at ON got(at);
  CREATE TABLE IF NOT EXISTS key_version(
    source TEXT NOT NULL, key TEXT NOT NULL, version INTEGER NOT NULL,
    PRIMARY KEY (source, key)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS reading(
    key TEXT, payload BLOB NOT NULL, time TEXT);
  PRAGMA wal_checkpoint(PASSIVE);
`);
// Keep `seen` for longer than a gateway may be offline.  Deleting from `got`
// can only cause a re-send.
const PRUNE = `
  DELETE FROM seen WHERE (source, id) IN (SELECT source, id FROM seen
    WHERE at < datetime('now', '-90 days') LIMIT 5000);
  DELETE FROM got WHERE (source, stream, seq) IN (SELECT source, stream, seq
    FROM got WHERE at < datetime('now', '-7 days') LIMIT 5000);
`;
const sql = {
  got: db.prepare("INSERT INTO got(source, stream, seq) VALUES (?, ?, ?)"
    + " ON CONFLICT DO NOTHING"),
  have: db.prepare("SELECT seq FROM got WHERE source = ? AND stream = ?"
    + " AND seq IN (SELECT value FROM json_each(?)) ORDER BY seq")
    .pluck().safeIntegers(),
  forget: db.prepare("DELETE FROM got"
    + " WHERE source = ? AND stream = ? AND seq <= ?"),
  // JSON.parse would round large numbers; SQLite returns a member's JSON text.
  member: db.prepare("SELECT ? -> ?").pluck(),
  mark: db.prepare("INSERT INTO seen(source, id) VALUES (?, ?)"
    + " ON CONFLICT DO NOTHING"),
  last: db.prepare("SELECT version FROM key_version"
    + " WHERE source = ? AND key = ?").pluck().safeIntegers(),
  note: db.prepare("INSERT INTO key_version VALUES (?, ?, ?) ON CONFLICT"
    + " DO UPDATE SET version = max(version, excluded.version)"),
  effect: db.prepare("INSERT INTO reading(key, payload, time)"
    + " VALUES (?, ?, ?)"),
};

// Yours goes here: whatever it writes to db happens once.
function effect(event) {
  sql.effect.run(event.key, event.payload, event.time);
}

function text(value, name) {
  if (typeof value !== "string" || !value.isWellFormed()
      || value.includes("\0"))
    throw new Error(`${name} is missing or not valid text`);
  return value;
}

function shortText(value, name) {
  if (text(value, name) === "" || Buffer.byteLength(value) > MAX_NAME_BYTES)
    throw new Error(`${name} must have 1 to ${MAX_NAME_BYTES} bytes`);
  return value;
}

function integer(digits, name, least) {
  if (!/^-?[0-9]{1,20}$/.test(text(digits, name)) || BigInt(digits) < least
      || BigInt(digits) > MAX_INTEGER)
    throw new Error(`${name} is not an integer in its range`);
  return BigInt(digits);
}

function readEvent(attributes, payload) {
  const { partitionkey = null, keyversion = null, sequence } = attributes;
  // Other senders may use this attribute in another format.
  const [, stream = null, seq] =
    /^([0-9a-f]{32})-([0-9]{20})$/.exec(sequence) ?? [];
  return {
    source: shortText(attributes.source, "source"),
    id: shortText(attributes.id, "id"),
    stream,
    seq: stream === null ? null : integer(seq, "sequence", 1n),
    key: partitionkey === null ? null : text(partitionkey, "partitionkey"),
    version: keyversion === null ? null
      : integer(keyversion, "keyversion", -MAX_INTEGER - 1n),
    // The time of the put, unless the gateway's clock was unset.
    time: typeof attributes.time === "string" ? attributes.time : null,
    // A replay keeps its first time, so it says nothing about latency.
    publishedMs: "replay" in attributes ? NaN : Date.parse(attributes.time),
    payload,
  };
}

// The payload of a structured event, as sent on MQTT 3.1.1.
function readData(members, document) {
  if ("data_base64" in members) {
    const data = Buffer.from(text(members.data_base64, "data_base64"), "base64");
    if (data.toString("base64") !== members.data_base64)
      throw new Error("data_base64 is not valid");
    return data;
  }
  const isJson = /^[^;]*[/+]json\s*(;.*)?$/i.test(
    members.datacontenttype ?? "application/json");
  return Buffer.from(typeof members.data === "string" && !isJson ? members.data
    : sql.member.get(document, "$.data") ?? "");
}

function readQuestion(topic, members, document) {
  if (!Array.isArray(members.ask) || members.ask.length > MAX_RANGES)
    throw new Error(`ask is not a list of up to ${MAX_RANGES} ranges`);
  const number = (path, least) =>
    integer(sql.member.get(document, `$.${path}`), path, least);
  const numbers = [];
  members.ask.forEach((pair, i) => {
    if (!Array.isArray(pair) || pair.length !== 2)
      throw new Error("a range is not a pair");
    const first = number(`ask[${i}][0]`, 1n);
    const last = number(`ask[${i}][1]`, first);
    if (last - first >= MAX_ASKED - numbers.length)
      throw new Error(`more than ${MAX_ASKED} numbers are asked`);
    for (let seq = first; seq <= last; seq++)
      numbers.push(seq);
  });
  const answerTopic = topic.replace(/ask$/, "answer");
  if (Buffer.byteLength(answerTopic) > MAX_TOPIC_BYTES)
    throw new Error("the topic is too long");
  return {
    source: shortText(members.source, "source"),
    stream: shortText(members.stream, "stream"),
    nonce: shortText(members.nonce, "nonce"),
    floor: number("floor", 0n),
    numbers, answerTopic,
  };
}

function parseObject(document) {
  try {
    return Object(JSON.parse(document));
  } catch {
    return {};
  }
}

function* splitRaw(body) {
  for (let start = 4, end; start < body.length + 4; start = end + 4) {
    if (start > body.length
        || (end = start + body.readUInt32BE(start - 4)) > body.length)
      throw new Error("the batch is cut short");
    yield body.subarray(start, end);
  }
}

// Does not parse the events, so that a bad one spoils no other.
function* splitArray(body) {
  const json = body.toString("latin1").trimEnd();
  let depth = 1, start = 1, isString = false;
  for (let i = 1; i < json.length && depth > 0; i++) {
    if (json[i] === "\\")
      i++;
    else if (json[i] === '"')
      isString = !isString;
    else if (!isString) {
      depth += "[{".includes(json[i]) - "]}".includes(json[i]);
      if (depth === 0 || depth === 1 && json[i] === ",") {
        yield body.subarray(start, i);
        start = i + 1;
      }
    }
  }
  if (depth !== 0 || json[0] !== "[" || start !== json.length)
    throw new Error("the batch is not a JSON array");
}

// The messages of a batch, or else the payload itself.  Throws for a batch that
// is invalid or too large.
function unpack({ properties, payload }) {
  const attributes = properties?.userProperties ?? {};
  const head = payload.toString("latin1", 0, 4);
  const isRaw = head === "\xffPB\x00" || head === "\xffPB\x01";
  if ("specversion" in attributes || "id" in attributes
      || !(isRaw || head[0] === "[" || head[0] === "\x78"))
    return [payload];
  let body = payload.subarray(isRaw ? 4 : 0);
  if (isRaw ? payload[3] === 1 : head[0] !== "[")
    body = zlib.inflateSync(body, { maxOutputLength: MAX_BATCH_BYTES });
  if (body.length > MAX_BATCH_BYTES)
    throw new Error(`the batch has more than ${MAX_BATCH_BYTES} bytes`);
  const messages = [];
  for (const message of isRaw ? splitRaw(body) : splitArray(body))
    if (messages.push(message) > MAX_BATCH_MESSAGES)
      break;
  if (messages.length === 0 || messages.length > MAX_BATCH_MESSAGES)
    throw new Error(`a batch has 1 to ${MAX_BATCH_MESSAGES} messages`);
  return messages;
}

// Returns { event }, { question }, or {} for a consumer's answer or a gateway's
// health report.  Throws for anything invalid.
function decode({ topic, properties, payload }) {
  const attributes = properties?.userProperties ?? {};
  if ("specversion" in attributes || "id" in attributes)
    return { event: readEvent(attributes, payload) };
  const document = payload.toString();
  const members = parseObject(document);
  if ("specversion" in members)
    return { event: readEvent(members, readData(members, document)) };
  const level = topic.split("/").at(-1);
  if (level === "answer" && "nonce" in members && "have" in members)
    return {};
  if (level === "health" && "state" in members)
    return {};
  if (level !== "ask" || !("nonce" in members && "ask" in members))
    throw new Error("no CloudEvents envelope");
  if (payload.length > MAX_QUESTION_BYTES)
    throw new Error("the question is too large");
  return { question: readQuestion(topic, members, document) };
}

// What is odd about the version of an event whose key was at last.
function judge(event, last) {
  if (last === undefined || event.version === last + 1n)
    return null;
  let what = event.version === last ? "repeat" : "back";
  if (event.version === null)
    what = "unversioned";
  else if (event.version > last)
    what = "gap";
  return `${what} ${event.source} ${event.key}: after ${last} came `
    + `${event.version ?? "none"}`;
}

// The highest version of each key so far; returns what is odd.
function noteVersion(event) {
  if (event.key === null)
    return null;
  const last = sql.last.get(event.source, event.key);
  if (event.version !== null)
    sql.note.run(event.source, event.key, event.version);
  return judge(event, last);
}

// One transaction: the effect, and the mark that it was done.  The constraint
// decides, not a SELECT before.
const take = db.transaction((event) => {
  if (event.stream !== null)
    sql.got.run(event.source, event.stream, event.seq);
  if (sql.mark.run(event.source, event.id).changes === 0)
    return `duplicate ${event.id}`;
  effect(event);
  return noteVersion(event);
});

// On standard output a line for each effect, the rest beside it.
function tell(event, found) {
  if (found !== null)
    console.error(found);
  if (found === `duplicate ${event.id}`)
    return;
  const took = Date.now() - event.publishedMs;
  console.log(`effect ${event.id} `
    + (took >= 0 && took <= OLDEST_MS ? `${took.toFixed(1)} ms` : ""));
}

// Names the asked numbers that are committed, and forgets those up to floor.
function answer({ source, stream, nonce, floor, numbers, answerTopic }) {
  const ranges = [];
  for (const seq of sql.have.all(source, stream, `[${numbers}]`)) {
    if (ranges.at(-1)?.[1] === seq - 1n)
      ranges.at(-1)[1] = seq;
    else
      ranges.push([seq, seq]);
  }
  sql.forget.run(source, stream, floor);
  client.publish(answerTopic, `{"stream":${JSON.stringify(stream)},`
    + `"nonce":${JSON.stringify(nonce)},`
    + `"have":[${ranges.map((range) => `[${range}]`)}]}`);
}

let received = 0;

// A malformed message is acknowledged, or it would return for ever.  It gets no
// receipt, so a gateway that asks for one keeps it.
function unlessMalformed(read, packet) {
  try {
    return read(packet);
  } catch (error) {
    console.error(`malformed ${packet.topic}: ${error.message}`);
    return null;
  }
}

function handle(packet) {
  for (const payload of unlessMalformed(unpack, packet) ?? [])
    handleOne({ ...packet, payload });
}

function handleOne(packet) {
  if (received++ % PRUNE_EVERY === 0)
    db.exec(PRUNE);
  const { event, question } = unlessMalformed(decode, packet) ?? {};
  if (event)
    tell(event, take.immediate(event));
  else if (question)
    answer(question);
}

// A worker has no session: the broker would keep giving an absent worker its
// share.  Receipts recover what a worker loses.
const isWorker = topicFilter.startsWith("$share/");
const client = mqtt.connect({
  host, port, clientId, protocolVersion: 5, clean: isWorker,
  properties: { sessionExpiryInterval: isWorker ? 0 : SESSION_S },
});
// The PUBACK leaves when acknowledge is called.
client.handleMessage = (packet, acknowledge) => {
  handle(packet);
  acknowledge();
};
client.on("connect", () => client.subscribe(topicFilter, { qos: 1 },
  (error) => {
    if (error)
      throw error;
  }));
// of the connection; it is made anew by itself
client.on("error", (error) => console.error(error.message));
