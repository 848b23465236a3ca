# SPDX-License-Identifier: MIT
"""Fuzzes the back end's decoder of bundles:  fuzz_bundle.py [TRIALS]

Each trial encodes random messages, which must come back unchanged. It then
damages the bundle, mostly below the compression, whose checksum would hide the
rest of the decoder. The result must be one dead letter, or messages that the
gateway could have sent singly. POSTBAG_SEED repeats a run. PYTHONPATH needs
port/backend and tests/support.
"""
import os
import random
import sys
import uuid

import bundle
from postbag_backend.model import Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics

TOPICS = Topics()
STREAM = "9f" * 16
# Each is one byte from a topic or a name that a bundle must not have.
SUBTOPICS = ("x", "é", "cmd_x", "health_", "receipts/ask_", "postbag/do_x",
             "res/backend", "postbag/settings")
NAMES = ("id_", "source_", "sequence_", "time", "timequality", "type",
         "partitionkey", "causationid", "sequenceafter", "expirytime")
NUMBERS = (0, 1, 2, 127, 128, 65536, 253_402_300_799_999, 2**62, 2**63 - 1)
FORBIDDEN = ("gw/a/cmd/", "gw/a/postbag/do/")


def decode(publish):
    return wire.decode(TOPICS, publish)


def random_rows(chance):
    seq = 0
    for _ in range(chance.randint(1, 6)):
        seq += chance.choice(NUMBERS[1:6])
        yield bundle.Row(
            f"gw/a/{chance.choice(SUBTOPICS)}", seq,
            chance.randbytes(chance.choice((0, 3, 130))),
            {name: chance.choice(("", "7", "2030-01-31 13:00+0100"))
             for name in chance.sample(NAMES, chance.randrange(3))},
            time_ms=chance.choice(NUMBERS[:7]), ttl_ms=chance.choice(NUMBERS),
            after=chance.choice((None, 0, 1, seq)),
            id=uuid.UUID(int=chance.getrandbits(128)))


def damaged(chance, data):
    data = bytearray(data)
    for _ in range(chance.randint(1, 3)):
        at, other = (chance.randrange(len(data) + 1) for _ in range(2))
        data[at:at + chance.choice((0, 1, 1, 1, 1, 4))] = chance.choice((
            b"", chance.randbytes(1), data[other:other + 20],
            bytes([chance.choice(b"/+#b\0\1\x80\xff")]),
            bundle.number(chance.choice(NUMBERS))))
    return bytes(data)


def check_damaged(publish):
    """Returns whether the bundle was accepted."""
    arrivals = decode(publish)
    assert 1 <= len(arrivals) <= 1000
    if arrivals[0].message.payload == publish.payload:
        assert len(arrivals) == 1 and arrivals[0].place is None
        assert arrivals[0].malformed
        return False
    for each in arrivals:
        message = each.message
        assert message.gateway == "a" and message.topic.startswith("gw/a/")
        assert not message.topic.startswith(FORBIDDEN)
        assert each.control is None and each.place and message.id
        assert "\0" not in "".join(
            [message.topic, *message.attributes, *message.attributes.values()])
        assert decode(Publish(message.topic, message.payload,
                              dict(message.attributes))) == [each]
    return True


def trial(chance):
    def publish(payload):
        return Publish("gw/a/bundle", payload,
                       {"datacontenttype": bundle.CONTENT_TYPE})

    rows, deflate = list(random_rows(chance)), chance.random() < 0.5
    ids = b"".join(row.id.bytes for row in rows)
    body = bundle.body(rows, "s", STREAM)
    whole = bundle.wrap(ids, body, deflate)
    assert [(each.message.topic, each.place.seq, each.message.payload,
             each.message.id) for each in decode(publish(whole))] == [
        (row.topic, row.seq, row.payload, str(row.id)) for row in rows]
    payload = (whole[:4] + damaged(chance, whole[4:]) if chance.random() < 0.2
               else bundle.wrap(ids, damaged(chance, body), deflate))
    try:
        return check_damaged(publish(payload))
    except BaseException:
        print("the bundle:", payload.hex())
        raise


def main(trials="2000"):
    seed = int(os.environ.get("POSTBAG_SEED")
               or os.environ.get("POSTBAG_FIRST_SEED") or 1)
    print(f"POSTBAG_SEED={seed}", flush=True)
    chance = random.Random(seed)
    accepted = sum(trial(chance) for _ in range(int(trials)))
    print(f"{accepted} of {trials} damaged bundles were still valid")
    assert 0 < accepted < int(trials)


if __name__ == "__main__":
    main(*sys.argv[1:])
