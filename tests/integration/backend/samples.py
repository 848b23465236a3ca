# SPDX-License-Identifier: MIT
"""Builds the MQTT messages that a gateway would send to the back end."""
import json

from postbag_backend.model import Publish

STREAM = "9f" * 16


def attributes(seq, **more):
    return {"specversion": "1.0", "id": f"id{seq}", "source": "s",
            "sequence": f"{STREAM}-{seq:020}", **more}


def message(seq, payload=b"", gateway="a", subtopic="data", **more):
    return Publish(f"gw/{gateway}/{subtopic}", payload,
                   attributes(seq, **more))


def event(seq, last='"data":1'):
    return f"{json.dumps(attributes(seq))[:-1]},{last}}}".encode()


def bare(payload, gateway="a", subtopic="data"):
    return Publish(f"gw/{gateway}/{subtopic}", payload)


def question(*ask, gateway="a", **more):
    return bare(json.dumps({"source": "s", "stream": STREAM, "nonce": "n",
                            "floor": 0, "ask": ask, **more}).encode(),
                gateway, "receipts/ask")


def health(state="online", gateway="a", **more):
    return bare(json.dumps({"state": state, "interval_s": 300, **more})
                .encode(), gateway, "health")


def reply(command, payload=b"", gateway="a", **more):
    return message(1, payload, gateway, "res/backend", id=f"re {command}",
                   causationid=command, **more)
