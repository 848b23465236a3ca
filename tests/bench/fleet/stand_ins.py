# SPDX-License-Identifier: MIT
"""Light stand-ins for gateways, which share a thread and some connections.

They speak docs/wire-format.md on MQTT 5, and ask, repeat, resend and follow
the pace like a relay that has been paced before. They have no disk, commands,
last will or `bulk_rate`, and their window does not shrink after a loss.
"""
import asyncio
import collections
import json
import math
import random
import threading
import uuid

import mqttwire
import parts
import rig
from mqttwire import packet, text, varint

WINDOW, RECEIPT_S, GRACE_S = 500, 60, 1
FIRST_RAMP, LONG_QUEUE_S, MAX_UNANSWERED = 4, 30, 4
REPEAT_S, PACED_REPEAT_S = 2, 20


class Connection(asyncio.Protocol):
    def __init__(self, crowd, user):
        self.crowd, self.user = crowd, user
        self.received, self.unsent, self.packets = bytearray(), bytearray(), 0

    def connection_made(self, transport):
        self.transport = transport
        self.send(mqttwire.CONNECT, 0,
                  text("MQTT") + b"\5\x82\0\0\0" + text(self.user) * 2)

    def connection_lost(self, error):
        self.crowd.errors.append(f"{self.user} was disconnected: {error}")

    def data_received(self, data):
        self.received += data
        for first, body, _ in mqttwire.packets(self.received):
            if first >> 4 == mqttwire.PUBLISH:
                topic, _, _, payload = mqttwire.Reader(body).publish(first)
                self.crowd.members[topic.split("/")[1]].take_answer(
                    json.loads(payload))

    def send(self, kind, flags, body):
        if not self.unsent:
            self.crowd.loop.call_soon(self.flush)
        self.unsent += packet(kind, flags, body)

    def flush(self):
        self.transport.write(bytes(self.unsent))
        self.unsent.clear()

    def next_id(self):
        self.packets += 1
        return (self.packets % 65535 + 1).to_bytes(2, "big")

    def subscribe(self, topic):
        self.send(mqttwire.SUBSCRIBE, 2,
                  self.next_id() + b"\0" + text(topic) + b"\0")

    def publish(self, topic, payload, retain=False, **attributes):
        properties = b"".join(b"\x26" + text(name) + text(value)
                              for name, value in attributes.items())
        self.send(mqttwire.PUBLISH, 2 | retain, text(topic) + self.next_id()
                  + varint(len(properties)) + properties + payload.encode())


class StandIn:
    """A reading's value is its sequence number."""

    def __init__(self, crowd, name, link):
        self.crowd, self.name, self.link = crowd, name, link
        self.loop, self.counts = crowd.loop, crowd.counts
        self.stream = uuid.uuid4()
        self.newest, self.waiting = 0, []
        self.misses = {}  # of each unconfirmed reading
        self.ramp, self.is_paced = math.inf, True
        self.question = self.ask_timer = self.pause_timer = None
        self.next_ask = 0
        link.subscribe(f"gw/{name}/receipts/answer")

    def connect(self, backlog=0):
        """Acts as after a connect. The shared connection stays up."""
        self.link.publish(f"gw/{self.name}/health", json.dumps({
            "state": "online", "dest": "main", "interval_s": 900,
            "paused": False, "stalled": "", "held": 0, "dead": 0,
            "pending": backlog, "unconfirmed": len(self.misses),
            "delivered": self.newest, "dropped": 0}), retain=True)
        self.ramp = FIRST_RAMP
        self.put(backlog)

    def put(self, count):
        self.waiting += range(self.newest + 1, self.newest + count + 1)
        self.newest += count
        self.step()

    def put_every(self, seconds):
        self.loop.call_later(seconds, self.put_every, seconds)
        self.put(1)

    def has_room(self):
        return (not self.pause_timer
                and len(self.misses) < min(self.ramp, WINDOW))

    def step(self):
        while True:
            if len(self.waiting) <= FIRST_RAMP and not self.pause_timer:
                self.ramp = math.inf
            if not (self.waiting and self.has_room()):
                break
            self.send(self.waiting.pop(0))
        if self.question or not self.misses:
            return
        unasked = list(self.misses.values()).count(0)
        if unasked >= min(self.ramp, WINDOW) / 2:
            self.ask(0)
        elif not self.ask_timer:
            self.ask_in(max(self.next_ask - self.loop.time(), GRACE_S),
                        self.ask, RECEIPT_S)

    def send(self, seq):
        self.misses[seq] = 0
        self.counts["sends"] += 1
        self.link.publish(
            f"gw/{self.name}/data", f"{seq:<{parts.READING_BYTES}}",
            specversion="1.0", id=str(uuid.uuid5(self.stream, str(seq))),
            source=f"/gateways/{self.name}", type="postbag.message",
            time="2026-01-01T00:00:00.000Z",
            sequence=f"{self.stream.hex}-{seq:020}")

    def ask_in(self, seconds, *call):
        if self.ask_timer:
            self.ask_timer.cancel()
        self.ask_timer = self.loop.call_later(seconds, *call)

    def ask(self, rest_s):
        ranges = []
        for seq in sorted(self.misses):
            if ranges and ranges[-1][1] == seq - 1:
                ranges[-1][1] = seq
            else:
                ranges.append([seq, seq])
        self.counts["questions"] += 1
        self.question = {
            "source": f"/gateways/{self.name}", "stream": self.stream.hex,
            "nonce": f"{self.counts['questions']:016x}", "ask": ranges[:128],
            "floor": min([*self.misses, *self.waiting]) - 1}
        self.asked = self.loop.time()
        self.next_ask = self.asked + rest_s
        self.send_question(0)

    def send_question(self, repeats):
        self.counts["repeats"] += repeats > 0
        self.link.publish(f"gw/{self.name}/receipts/ask",
                          json.dumps(self.question))
        if repeats == MAX_UNANSWERED:
            self.ramp, self.is_paced = math.inf, False
            self.resume()
        first_s = PACED_REPEAT_S if self.is_paced else REPEAT_S
        self.ask_in(min(first_s * 2**repeats, 5 * RECEIPT_S)
                    * self.crowd.dice.uniform(0.55, 1),
                    self.send_question, repeats + 1)

    def take_answer(self, answer):
        if not self.question or answer["nonce"] != self.question["nonce"]:
            return
        was_blocked, have = not self.has_room(), numbers(answer["have"])
        for seq in numbers(self.question["ask"]):
            misses = self.misses.pop(seq)
            if seq in have:
                self.counts["confirmed"] += 1
            elif misses:
                self.waiting.insert(0, seq)
            else:
                self.misses[seq], self.next_ask = 1, 0
        self.ask_timer.cancel()
        self.question = self.ask_timer = None
        self.is_paced = "pause_ms" in answer
        if answer.get("pause_ms") and (
                was_blocked and len(self.waiting) > FIRST_RAMP
                or self.loop.time() >= self.asked + LONG_QUEUE_S):
            self.pause(answer["pause_ms"] / 1000)
        else:
            self.ramp += len(have) if self.is_paced else math.inf
            self.resume()

    def pause(self, seconds):
        self.ramp = FIRST_RAMP
        if not self.pause_timer:
            self.counts["paused"] += 1
            self.pause_timer = self.loop.call_later(seconds, self.resume)
        self.step()

    def resume(self):
        if self.pause_timer:
            self.counts["paused"] -= 1
            self.pause_timer.cancel()
            self.pause_timer = None
        self.step()


def numbers(ranges):
    return {seq for low, high in ranges for seq in range(low, high + 1)}


class Crowd:
    """All stand-ins. They bypass the proxy, and keep their own `counts`."""

    def __init__(self, broker, size):
        self.members, self.errors = {}, []
        self.counts, self.dice = collections.Counter(), random.Random(rig.SEED)
        self.loop = asyncio.new_event_loop()
        self.loop.set_exception_handler(
            lambda _, context: self.errors.append(context))
        self.loop.run_until_complete(self._open(broker.port, size))
        self.thread = threading.Thread(target=self.loop.run_forever)
        self.thread.start()

    async def _open(self, port, size):
        for n, user in enumerate(parts.CROWD_USERS[:size]):
            _, link = await self.loop.create_connection(
                lambda: Connection(self, user), "127.0.0.1", port)
            for k in range(n, size, len(parts.CROWD_USERS)):
                self.members[f"in{k}"] = StandIn(self, f"in{k}", link)

    def each(self, spread_s, method, *values):
        """Calls a method of each stand-in, after a random delay."""
        def plan():
            for member in self.members.values():
                self.loop.call_later(self.dice.uniform(0, spread_s), method,
                                     member, *values)
        self.loop.call_soon_threadsafe(plan)

    def close(self):
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
