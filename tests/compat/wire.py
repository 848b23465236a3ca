# SPDX-License-Identifier: MIT
"""Helps to compare a relay's messages with samples that were recorded from
past releases. It converts the messages to the samples' format."""
import functools
import json
import re
import zlib

import release

# Each copy of a database has its own stream id, and each request for a receipt
# has its own nonce. Both are replaced by fixed text before a comparison.
STREAM = re.compile(r"\b[0-9a-f]{32}(?=-\d{20}\b)")
RANDOM_MEMBERS = ("stream", "nonce")
RAW_DEFLATED = b"\xffPB\x01"
# The samples were recorded with this source, the default up to 0.11.0.
SOURCE = "/gateways/postbag"


class Publish:
    """One received message, parsed from a line that mosquitto_sub prints."""

    FORMAT = "%t\t%r\t%F\t%C\t%R\t%D\t%x\t%P"
    FIELDS = ("topic", "retain", "is_text", "content_type", "response_topic",
              "correlation_data", "payload")

    def __init__(self, line):
        *values, properties = line.split("\t")
        self.payload = bytes.fromhex(values[-1]).decode(errors="replace")
        # For Azure IoT Hub, the relay appends properties to the telemetry
        # topic. A later release may add more, so they are not compared.
        values[0] = re.sub("(?<=/messages/events/).*", "", values[0])
        self.fields = decoded(dict(
            zip(self.FIELDS, values),
            properties=sorted(STREAM.sub("STREAM", properties).split())))


def decoded(fields):
    """Returns a message in a form that can be compared with a sample.

    A compressed payload is inflated, because zlib versions compress
    differently.  A payload with CloudEvents or a request for a receipt is
    parsed and stored under the key "json".  Its stream id and nonce are
    replaced by fixed text.
    """
    fields = dict(fields)
    payload = bytes.fromhex(fields.get("payload", ""))
    if payload.startswith(RAW_DEFLATED):
        fields["payload"] = (RAW_DEFLATED + zlib.decompress(payload[4:])).hex()
    elif is_deflated(payload):
        payload = zlib.decompress(payload)
        fields["deflated"] = True
    if payload and fields["topic"].endswith("/ask"):
        fields["json"] = {
            name: name.upper() if name in RANDOM_MEMBERS else value
            for name, value in json.loads(payload).items()}
    elif b'"specversion"' in payload:
        fields["json"] = json.loads(STREAM.sub("STREAM", payload.decode()))
    if "json" in fields:
        fields.pop("payload", None)
    return fields


def is_deflated(payload):
    try:
        return bool(zlib.decompress(payload))
    except zlib.error:
        return False


def objects(fields):
    """Returns the JSON objects in a decoded message: its CloudEvents, or its
    request for a receipt."""
    value = fields.get("json", [])
    return value if isinstance(value, list) else [value]


def property_name(text):
    return text.split(":")[0]


@functools.cache
def released_names():
    """Returns the names of all MQTT user properties and JSON members that
    occur in the recorded messages of any release."""
    groups = [sample["sent"]
              for sample in release.samples("wire-options.json").values()]
    for destinations in release.samples("wire.json").values():
        groups += destinations.values()
    names = set()
    for fields in sum(groups, []):
        names.update(map(property_name, fields["properties"]),
                     *objects(fields))
    return names


def without_additions(sent):
    """Removes from the messages in `sent` each attribute that no release has
    sent, and returns `sent`. New attributes are a compatible change."""
    known = released_names()
    for fields in sent:
        fields["properties"] = [text for text in fields["properties"]
                                if property_name(text) in known]
        for members in objects(fields):
            for name in set(members) - known:
                del members[name]
    return sent
