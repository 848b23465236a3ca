# SPDX-License-Identifier: MIT
# ctest: Sqlite gate
# ctest: Postgresql gate NAME=backend_key_order_random_postgresql
# ctest: Shared prove NAME=backend_key_order_random_shared
"""Sends keyed messages from real relays to real workers through random faults:

- Each consumer applies each message once, and those of a key and priority in
  their order. Only a value that a newer one has replaced may be missing.
- No key stalls, no message is dead, and each one gets its receipt.
- After a restore, `recover` brings back the rest, and new ones keep the order.
- Without faults, nothing is sent twice.
- A key has one packet in flight, unless the server allows several bundles.

Shared workers keep no order between packets. There, a key must reach the
broker in its order, one packet at a time, as it does with release 0.13.0.

The first server has two consumers. One gateway also sends to a second server.
At each restart, a relay draws whether it sends bundles.
A seed fixes the faults and their order, but not the timing of the processes.
"""
import collections
import configparser
import contextlib
import json
import random
import shutil
import sqlite3
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import backend
import faultproxy
import mqttwire
import rig
import services
import test_command
from postbag_backend.cli.verbs import open_database
from postbag_backend.db.database import Row
from postbag_backend.model import Publish
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics

ROUNDS = 12 if rig.PROVE else 4 if rig.FULL else 1
STEPS, STEP_S = 40, 0.4  # of a round
LOSS = 0.1  # of the messages on each link, while the brokers drop some
REFUSALS = 0.5  # of those from a gateway on MQTT 5, which are refused instead
FORBIDDEN_S = 4  # for which a broker forbids bundles
STALL_S = 90
LOCK_S = 8  # PostgreSQL's workers postpone a message after about 6 s
# Each has a key, a priority and a TTL. Only those with a name keep an order.
LANES = {"door": ("door", 0, None), "alarm": ("door", 2, None),
         "level": ("level", 0, None), "meter": ("meter", 0, None)}
UNORDERED = [(None, 0, None), ("door", 0, 3_600_000)]
SHORT_TIMES = {"receipt_s": "1", "ack_delay_ms": "300", "start_jitter_ms": "1",
               "reconnect_base_ms": "100", "reconnect_cap_ms": "1000",
               "health_interval_s": "5", "run_dir": ".",
               **dict(each.split("=") for each in rig.LAST_LIFE)}
USER_PROPERTY, CONTENT_TYPE = 0x26, 0x03
NOT_AUTHORIZED, QUOTA_EXCEEDED = b"\x87", b"\x97"
PREDECESSORS_CHECKED = 2  # as an answer's member `bundles`


class Sent(NamedTuple):
    """A message on a link."""
    id: str | None
    gateway: str
    key: str | None
    lane: str
    n: int

    @property
    def queue(self) -> tuple[str | None, bool]:
        """Its key and priority."""
        return self.key, self.lane == "alarm"


class Packet(NamedTuple):
    topic: str
    number: int
    payload: bytes
    messages: list[Sent]

    @property
    def is_bundle(self) -> bool:
        return self.topic.endswith("/bundle")


def read(link: faultproxy.Link, first: int, body: bytes) -> Packet:
    topic, number, properties, payload = mqttwire.Reader(body).publish(
        first, link.version)
    packet = Packet(topic, number, payload, [])
    if packet.is_bundle or topic.endswith("/data"):
        named = dict(value if code == USER_PROPERTY
                     else ("datacontenttype", value.decode())
                     for code, value in properties
                     if code in (USER_PROPERTY, CONTENT_TYPE))
        for each in wire.decode(Topics(), Publish(topic, payload, named)):
            assert not each.error, each.error
            message, given = each.message, json.loads(each.message.payload)
            packet.messages.append(Sent(
                message.id, message.gateway,
                message.attributes.get("partitionkey"), given["lane"],
                given["n"]))
    return packet


class LossyLink(faultproxy.Proxy):
    """Acknowledges and drops some messages, as a broker with a full queue
    does, and refuses some. It also counts how often each id passes, and checks
    how many packets of a key a gateway has in flight."""

    def __init__(self, port: int, seed: float, delay_ms: int) -> None:
        self.loss, self.dice = 0.0, random.Random(seed)
        self.forbidden_until = 0.0
        self.sent: collections.Counter[str | None] = collections.Counter()
        # The gateway's packets that were not refused, each with only the
        # messages that are new to the broker.
        self.accepted: list[list[Sent]] = []
        self.known: set[Sent] = set()
        super().__init__(port, faultproxy.Faults(delay_ms=delay_ms))

    def from_client(self, link: faultproxy.Link, first: int,
                    body: bytes) -> bool:
        if first >> 4 == mqttwire.CONNECT:
            link.version = body[6]
            link.in_flight, link.may_pipeline = {}, False
        if first >> 4 != mqttwire.PUBLISH:
            return False
        packet = read(link, first, body)
        if not packet.messages:
            return False
        self.count["bundles"] += packet.is_bundle
        news = [each for each in packet.messages if each not in self.known]
        self._check_flight(link, packet, news)
        reason = self._verdict(packet, may_refuse=link.version == 5)
        if not reason:
            self.known.update(news)
            self.accepted.append(news)
        if reason is None:
            link.in_flight[packet.number] = packet._replace(messages=news)
        return self._answer(link.down, packet, reason)

    def from_broker(self, link: faultproxy.Link, first: int,
                    body: bytes) -> bool:
        if first >> 4 == mqttwire.PUBACK:
            link.in_flight.pop(mqttwire.packet_id(first, body), None)
        if first >> 4 != mqttwire.PUBLISH:
            return False
        packet = read(link, first, body)
        if packet.topic.endswith("/receipts/answer") and json.loads(
                packet.payload).get("bundles") == PREDECESSORS_CHECKED:
            link.may_pipeline = True
            self.count["permits"] += 1
        return bool(packet.messages) and self._answer(
            link.up, packet, self._verdict(packet, may_refuse=False))

    def _check_flight(self, link: faultproxy.Link, packet: Packet,
                      news: list[Sent]) -> None:
        for earlier in link.in_flight.values():
            queues = {each.queue for each in earlier.messages if each.key}
            if followers := [each for each in news if each.queue in queues]:
                self.count["pipelined"] += 1
                # A keyed message without a lane has a TTL.
                assert (link.may_pipeline and packet.is_bundle
                        and earlier.is_bundle
                        and all(each.lane for each in followers)
                        ), f"{followers} did not wait for {earlier.messages}"

    def _verdict(self, packet: Packet, may_refuse: bool) -> bytes | None:
        """The reason code of a forged PUBACK, which is empty for a silent
        loss. None lets the packet pass."""
        if packet.is_bundle and time.monotonic() < self.forbidden_until:
            return NOT_AUTHORIZED * may_refuse
        if self.dice.random() >= self.loss:
            return None
        return QUOTA_EXCEEDED * (may_refuse and self.dice.random() < REFUSALS)

    def _answer(self, back: faultproxy.Line, packet: Packet,
                reason: bytes | None) -> bool:
        self.sent.update(each.id for each in packet.messages)
        if reason is not None:
            self.count["refused" if reason else "lost"] += 1
            back.put(mqttwire.packet(mqttwire.PUBACK, 0,
                                     packet.number.to_bytes(2) + reason))
        return reason is not None


class Program:
    """A relay or a worker, which can be started again."""

    def __init__(self, case: rig.Case, name: str, command: list[str],
                 env: dict[str, str] | None = None) -> None:
        self.case, self.name, self.command, self.env = case, name, command, env
        self.process: rig.Process | None = None

    def is_running(self) -> bool:
        return bool(self.process and self.process.is_running())

    def start(self, *words: str) -> rig.Process:
        assert not self.is_running()
        self.process = self.case.keep(rig.Process(
            self.case.folder, self.name, [*self.command, *words], self.env))
        return self.process

    def stop(self, kills: bool = False) -> None:
        if self.process and kills:
            self.process.kill()
        elif self.process:
            self.process.end()


class Server:
    """A broker, a database, and for each consumer one worker, or two that
    are shared."""

    def __init__(self, case: "Run", name: str, place: str,
                 *consumers: str, is_shared: bool = False) -> None:
        self.place, self.consumers = place, consumers
        self.is_shared = is_shared
        self.broker = case.keep(rig.DefaultBroker(case.folder, name))
        self.gateways: list[Gateway] = []
        test_command.create_if_new(["--db", place])
        self.db = case.enterContext(
            contextlib.closing(open_database(place, False)))
        self.sql("CREATE TABLE effect(number {serial}, consumer text,"
                 " gateway text, lane text, n integer)")
        self.workers = [Program(
            case, f"{name}-{each}{number}",
            [*test_command.PROGRAM, "run", case.link(self.broker).uri(),
             "--db", place, "--handler=order_handler:handle",
             *["--shared"] * is_shared],
            {"POSTBAG_BACKEND_CONSUMER": each})
            for each in consumers for number in range(1 + is_shared)]
        for worker in self.workers:
            worker.start().wait_err("subscribed")

    def sql(self, text: str) -> list[Row]:
        with self.db.transaction(write=not text.startswith("SELECT")):
            return self.db.run(text)

    def applied(self) -> dict[tuple[str, ...], list[int]]:
        """The numbers of each consumer, gateway and lane, in their order."""
        found = collections.defaultdict(list)
        for *name, number in self.sql("SELECT consumer, gateway, lane, n"
                                      " FROM effect ORDER BY number"):
            found[tuple(name)].append(number)
        return found

    def missing(self) -> dict[tuple[str, ...], list[int]]:
        applied = self.applied()
        return {name: sorted(rest) for consumer in self.consumers
                for gateway in self.gateways
                for lane, numbers in gateway.needed.items()
                if (rest := numbers - set(
                    applied[name := (consumer, gateway.name, lane)]))}


class Gateway:
    """An outbox with the file from `setup`, and a relay for each server."""

    def __init__(self, case: "Run", name: str, servers: list[Server],
                 version: str, bundles: bool, sleeps: bool = False) -> None:
        self.case, self.name, self.sleeps = case, name, sleeps
        self.links: list[LossyLink] = []
        self.count = 0
        self.needed: dict[str, set[int]] = collections.defaultdict(set)
        self.replaceable: dict[str, int] = {}
        self.call("setup", "mqtt://127.0.0.1", "--offline", "--remote",
                  f"--name={name}", f"--db={name}.db", f"--config={name}.ini",
                  f"--mqtt-version={version}", *["--metered"] * sleeps)
        self.relays = [self._relay(server, dest, bundles) for server, dest
                       in zip(servers, ("main", "second"))]
        self.db = rig.Database(f"{name}.db")
        case.addCleanup(self.db.connection.close)

    def _relay(self, server: Server, dest: str, bundles: bool) -> Program:
        server.gateways.append(self)
        if dest != "main":
            self.call("dest", "add", f"{self.name}.db", dest)
        config = configparser.ConfigParser(interpolation=None)
        config.read(f"{self.name}.ini")
        config["postbag"].update(SHORT_TIMES, dest=dest)
        if self.sleeps:
            config["postbag"].update(batch_wait_ms="2s")
        # Without a delay, packets would hardly be in flight together.
        self.links.append(self.case.link(
            server.broker, self.case.random.choice([0, 40, 40])))
        config["mqtt"]["uri"] = self.links[-1].uri()
        name = f"{self.name}-{dest}"
        self.write(name, config, bundles)
        relay = Program(self.case, name,
                        [rig.COMMAND, "relay", f"--config={name}.ini"])
        if not self.sleeps:
            relay.start()
        return relay

    def write(self, name: str, config: configparser.ConfigParser,
              bundles: bool) -> None:
        options = config["postbag"]
        options.pop("bundle_topic", None)
        options["batch_max"] = "5" if self.sleeps else "1"
        if bundles:
            options["bundle_topic"] = f"gw/{self.name}/bundle"
            options["batch_max"] = self.case.random.choice(["2", "5", "500"])
        with open(f"{name}.ini", "w", encoding="utf-8") as file:
            config.write(file)

    def draw_bundles(self, relay: Program) -> None:
        config = configparser.ConfigParser(interpolation=None)
        config.read(f"{relay.name}.ini")
        self.write(relay.name, config, self.case.random.random() < 0.5)

    def call(self, *words: str) -> str:
        return self.case.call(*words, program=[rig.COMMAND])

    def put(self, dice: random.Random, retry_s: float) -> None:
        """Some messages of the lane `level` replace each other."""
        self.count += 1
        lane, columns = dice.choice([*LANES.items(),
                                     ("", dice.choice(UNORDERED))])
        is_value = lane == "level" and dice.random() < 0.7
        if is_value:
            self.needed[lane].discard(self.replaceable.get(lane, 0))
            self.replaceable[lane] = self.count
        self.needed[lane].add(self.count)
        self.db.run(
            "INSERT INTO outbox(topic, payload, coalesce, key, priority,"
            " ttl_ms) VALUES (?, ?, ?, ?, ?, ?)",
            f"gw/{self.name}/{'other/' * (dice.random() < 0.2)}data",
            json.dumps({"lane": lane, "n": self.count, "retry_s": retry_s}),
            lane if is_value else None, *columns)

    def wake(self) -> None:
        """A gateway that sleeps drains its outbox, and then ends."""
        if self.sleeps and not self.relays[0].is_running():
            self.relays[0].start("--once")

    def unconfirmed(self) -> int:
        destinations = json.loads(self.call(
            "status", f"{self.name}.db", "--run-dir=.", "-ojson"
        ))["destinations"]
        self.case.assertEqual({each["dead"] for each in destinations}, {0})
        return sum(each["pending"] + each["unconfirmed"]
                   for each in destinations)


class Run(test_command.Case):
    """A subclass has the steps that depend on the kind of database."""
    new_database: Callable[[], str]
    back_up: Callable[[], None]
    restore: Callable[[], None]
    hold_lock: Callable[[], None]
    is_shared = False

    def setUp(self) -> None:
        super().setUp()
        shutil.copy(Path(__file__).with_name("order_handler.py"), ".")
        self.links: list[LossyLink] = []
        self.locker = threading.Thread()
        self.first = Server(self, "first", self.new_database(), "default",
                            "audit", is_shared=self.is_shared)
        self.second = Server(self, "second", "second.db", "default")
        self.servers = self.first, self.second
        # Of each pair, one gateway begins with bundles.
        plain, metered, twice = (self.random.random() < 0.5 for _ in range(3))
        self.gateways = [
            Gateway(self, "plain5", [self.first], "5", plain),
            Gateway(self, "plain3", [self.first], "3.1.1", not plain),
            Gateway(self, "metered5", [self.first], "5", metered, sleeps=True),
            Gateway(self, "metered3", [self.first], "3.1.1", not metered,
                    sleeps=True),
            Gateway(self, "twice", [*self.servers],
                    self.random.choice(["5", "3.1.1"]), twice)]

    def link(self, broker: rig.Broker, delay_ms: int = 0) -> LossyLink:
        self.links.append(
            LossyLink(broker.port, self.random.random(), delay_ms))
        self.addCleanup(self.links[-1].close)
        return self.links[-1]

    def set_loss(self, loss: float) -> None:
        for link in self.links:
            link.loss = loss

    def play(self, steps: int, *faults: Callable[[], None]) -> None:
        """Puts messages, and causes each of the faults once meanwhile."""
        planned = dict(zip(self.random.sample(range(steps), len(faults)),
                           faults))
        for step in range(steps):
            for gateway in self.random.sample(self.gateways, 2):
                for _ in range(self.random.choice([1, 1, 3, 10])):
                    is_slow = faults and self.random.random() < 0.05
                    gateway.put(self.random, 1.5 if is_slow else 0)
                if self.random.random() < 0.3:
                    gateway.wake()
            if step in planned:
                planned[step]()
            time.sleep(STEP_S)

    def end_relay(self, kills: bool, sleeps: bool = False) -> None:
        gateway = self.random.choice(
            [each for each in self.gateways if each.sleeps == sleeps])
        relay = self.random.choice(gateway.relays)
        relay.stop(kills)
        gateway.draw_bundles(relay)
        if not sleeps:
            relay.start()

    def forbid_bundles(self) -> None:
        for gateway in self.random.sample(self.gateways, 3):
            gateway.links[0].forbidden_until = time.monotonic() + FORBIDDEN_S

    def kill_worker(self) -> None:
        worker = self.random.choice(self.first.workers + self.second.workers)
        worker.stop(kills=True)
        worker.start()

    def lock(self) -> None:
        self.locker = threading.Thread(target=self.hold_lock)
        self.locker.start()
        self.addCleanup(self.locker.join)

    def settle(self) -> None:
        """Waits until all is applied and confirmed."""
        def left() -> dict[object, object]:
            unconfirmed = {each: each.unconfirmed() for each in self.gateways}
            for gateway in filter(unconfirmed.get, self.gateways):
                gateway.wake()
            self.assertEqual([each.sql(
                "SELECT error FROM postbag_dead UNION ALL SELECT error"
                " FROM postbag_consumer_dead") for each in self.servers],
                [[], []])
            return {name: value for name, value in (
                *((each.name, count) for each, count in unconfirmed.items()),
                *(((each.place, *name), numbers) for each in self.servers
                  for name, numbers in each.missing().items())) if value}

        if self.locker.is_alive():
            self.locker.join()
        rig.wait_long(lambda: not left(), "no key stalls", left, STALL_S, 1)
        self.assertEqual([link.errors for link in self.links],
                         [[]] * len(self.links))

    def assert_in_order(self, since: dict[str, int] | None = None) -> None:
        """Only the numbers above those in `since` must be in order."""
        for server in self.servers:
            for name, numbers in server.applied().items():
                _, gateway, lane = name
                self.assertCountEqual(numbers, set(numbers), name)
                newer = [each for each in numbers
                         if not since or each > since[gateway]]
                if lane and not server.is_shared:
                    self.assertEqual(newer, sorted(newer), name)
        for gateway in self.gateways if self.is_shared else ():
            link = gateway.links[0]
            self.assertEqual(link.count["permits"], 0)
            for lane in LANES:
                numbers = [each.n for packet in link.accepted
                           for each in packet if each.lane == lane]
                self.assertEqual(numbers, sorted(numbers),
                                 (gateway.name, lane))

    def assert_packets_in_order(self) -> None:
        """Even a shared worker keeps the order within a packet."""
        for (_, name, lane), numbers in self.first.applied().items():
            gateway, = (each for each in self.gateways if each.name == name)
            places = {number: place for place, number in enumerate(numbers)}
            for packet in gateway.links[0].accepted if lane else ():
                order = [places[each.n] for each in packet
                         if each.lane == lane]
                self.assertEqual(order, sorted(order), (name, lane))

    def total(self, event: str) -> int:
        return sum(link.count[event] for link in self.links)

    def check_healthy(self) -> None:
        self.play(STEPS // 4 * ROUNDS)
        self.settle()
        self.end_relay(kills=False)
        self.play(STEPS // 8)
        self.settle()
        self.assert_in_order()
        self.assert_packets_in_order()
        self.assertTrue(self.total("bundles"))
        self.assertEqual({count for link in self.links
                          for count in link.sent.values()}, {1})

    def check_faults(self) -> None:
        self.set_loss(LOSS)
        for _ in range(ROUNDS):
            self.play(STEPS, self.lock, self.kill_worker, self.kill_worker,
                      self.random.choice(self.servers).broker.restart,
                      self.forbid_bundles,
                      *[lambda: self.end_relay(kills=True)] * 3,
                      *[lambda: self.end_relay(kills=False)] * 2,
                      *[lambda: self.end_relay(True, sleeps=True)] * 2)
            self.locker.join()
        self.set_loss(0)
        self.settle()
        self.assert_in_order()
        self.assertTrue(self.total("lost"))

    def check_recovery(self) -> None:
        for worker in self.first.workers:
            worker.stop()
        self.first.db.close()
        self.restore()
        since = {each.name: each.count for each in self.gateways}
        for worker in self.first.workers:
            worker.start()
        for gateway in self.gateways:  # they must hear the request
            if gateway.sleeps:
                gateway.relays[0].stop()
                gateway.relays[0].start()
        self.set_loss(LOSS)
        self.play(STEPS // 8)
        began = time.monotonic()
        recover = self.start("recover", "--wait", "--db", self.first.place,
                             until="")
        self.play(STEPS // 8)
        self.set_loss(0)
        self.settle()
        self.assert_in_order(since)
        # A worker probes a quiet gateway at doubling intervals. So the last
        # probe can take as long again as the resend has.
        probe_s = time.monotonic() - began
        self.assertEqual(recover.popen.wait(probe_s + STALL_S), 0,
                         recover.out())

    def check_all(self) -> None:
        """Each part goes on with the data of the earlier ones."""
        for part in self.check_healthy, self.check_faults, self.check_recovery:
            began = time.monotonic()
            part()
            print(f"{part.__name__}: {time.monotonic() - began:.0f} s,"
                  f" {sum(each.count for each in self.gateways)} messages,"
                  " packets:", {event: self.total(event) for event in (
                      "bundles", "pipelined", "lost", "refused")}, flush=True)
            if part == self.check_healthy:
                self.back_up()


class Sqlite(Run):
    def new_database(self) -> str:
        return "first.db"

    def back_up(self) -> None:
        self.call("first.db", ".timeout 30000", ".backup dump",
                  program=["sqlite3"])

    def restore(self) -> None:
        self.call("first.db", ".restore dump", program=["sqlite3"])

    def hold_lock(self) -> None:
        with contextlib.closing(
                sqlite3.connect("first.db", timeout=rig.WAIT_S)) as db:
            db.execute("BEGIN IMMEDIATE")
            time.sleep(LOCK_S / 2)

    def test_each_key_is_applied_in_order(self) -> None:
        self.check_all()


class Postgresql(Run):
    def new_database(self) -> str:
        return backend.empty_postgresql().url()

    def back_up(self) -> None:
        self.call(self.first.place, "-Fc", "-fdump",
                  program=[services.find("pg_dump")])

    def restore(self) -> None:
        self.call("-d", self.new_database(), "-npublic", "dump",
                  program=[services.find("pg_restore")])

    def hold_lock(self) -> None:
        backend.postgresql().sql(
            f"BEGIN; LOCK effect; SELECT pg_sleep({LOCK_S}); COMMIT")

    def test_each_key_is_applied_in_order(self) -> None:
        self.check_all()


class Shared(Postgresql):
    is_shared = True


if __name__ == "__main__":
    rig.main()
