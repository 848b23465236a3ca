// SPDX-License-Identifier: MIT
// MQTT.js with a LevelDB store, as child.c wants it:  publisher.js URI [sync]
const crypto = require("crypto");
const mqtt = require("mqtt");
const levelStore = require("mqtt-level-store");

const store = levelStore("level");
// The store has no option for it; this is what it hands to LevelDB at a put.
store.outgoing._levelOpts.sync = process.argv[3] === "sync";
const client = mqtt.connect(process.argv[2], {
  protocolVersion: 5,
  outgoingStore: store.outgoing,
});
const payload = crypto.randomBytes(256);

const say = (letter) => (error) => {
  if (error) throw error;
  process.stdout.write(letter);
};

client.once("connect", () => {
  client.stream.setNoDelay();
  say("s")();
});
process.stdin.on("data", () =>
  client.publish("gw/gw1/evt/readings", payload,
    { qos: 1, cbStorePut: say("s") }, say("a")));
process.stdin.on("end", () => process.exit(0));
