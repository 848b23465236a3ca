// SPDX-License-Identifier: MIT
// Reads MQTT messages with the CloudEvents SDK in strict mode, as a consumer
// would after receiving them from an MQTT client.
//
// Each input line:  {"contentType": ..., "properties": {...}, "payload": hex}
// Each output line: {"event": {...}, "data": hex}, or {"error": "..."}
"use strict";

const readline = require("node:readline");
const { CloudEvent, MQTT } = require("cloudevents");

// Converts the data that the SDK has decoded back to bytes.
function bytesOf(event) {
  if (event.data === undefined)
    return Buffer.alloc(0);
  if (ArrayBuffer.isView(event.data))
    return Buffer.from(event.data);
  const isJson = !/^text\/plain/.test(event.datacontenttype);
  return Buffer.from(isJson ? JSON.stringify(event.data) : event.data);
}

function read(message) {
  const isStructured = message.contentType.startsWith("application/cloudevents");
  const payload = Buffer.from(message.payload, "hex");
  const event = MQTT.toEvent({
    PUBLISH: { "Content Type": message.contentType },
    headers: message.properties,
    body: isStructured ? payload.toString() : payload,
  }, true);
  // toEvent checks only the required attributes. The constructor checks all.
  const checked = new CloudEvent({ ...event }, true);
  const { data, data_base64, ...attributes } = checked;
  return { event: attributes, data: bytesOf(checked).toString("hex") };
}

readline.createInterface({ input: process.stdin }).on("line", (line) => {
  let answer;
  try {
    answer = read(JSON.parse(line));
  } catch (error) {
    answer = { error: error.message };
  }
  console.log(JSON.stringify(answer));
});
