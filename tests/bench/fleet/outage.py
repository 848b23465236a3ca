# SPDX-License-Identifier: MIT
"""A fleet goes online, builds up a backlog in an outage, and returns."""
import math
import random
import time
from concurrent.futures import ThreadPoolExecutor

import parts
import rig
import services
from stand_ins import Crowd, StandIn

PROBE_S = 0.5  # between two alarms, and between two commands
SETTLING_S = 15
FIRST_S = 8
STUCK_S = 400  # This exceeds the longest wait before a question is repeated.
# After a real outage, a backlog has waited long enough for its batch. With the
# plain file's receipt_s, the fleet gets online as quickly as with that file.
METERED_OPTIONS = {"batch_wait_ms": "0", "receipt_s": "1m"}


def in_parallel(function, values):
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(function, values))


class Outage:
    """real relays return together, each with a backlog"""
    DEFAULTS = {}  # for `args`, the flags of the script `run`
    OPTIONS = {"reconnect_cap_ms": "5s"}

    def __init__(self, stack, args):
        self.args, folder = args, services.temporary_folder(stack)
        broker = (parts.RabbitMQ(str(folder)) if args.rabbitmq else
                  parts.Mosquitto(folder, args.default_queue, args.mosquitto))
        stack.callback(broker.clean_up)
        self.network = parts.Network(broker, args.round_trip_ms)
        stack.callback(self.network.close)
        self.server = parts.Server(
            stack, folder, broker, args.backend, args.rate / args.workers,
            args.workers > 1 or args.add_worker is not None)
        options = (self.OPTIONS | (METERED_OPTIONS if args.metered else {})
                   | dict(o.split("=", 1) for o in args.option))
        old = round(args.old_share * args.relays) if args.old_command else 0
        self.gateways = in_parallel(lambda n: parts.Gateway(
            stack, folder / f"gw{n}",
            args.old_command if n < old else args.command, self.network,
            options, ["--metered"] * args.metered), range(args.relays))
        self.busy = self.gateways[:args.busy]
        self.readings = len(self.busy) * args.backlog
        self.alarms, self.commands, self.behind = 0, 0, []
        self.crowd = Crowd(broker, args.stand_ins)
        stack.callback(self.crowd.close)

    def go_online(self):
        """Each relay delivers one message, and gets its receipt."""
        for _ in range(self.args.workers):
            self.server.add_worker().wait_err("subscribed")
        for gateway in self.gateways:
            gateway.start()
        self.crowd.each(0, StandIn.connect)
        # The worker's answers depend on the size of the fleet that it knows.
        self.wait(lambda: self.server.count("postbag_gateway")
                  >= len(self.gateways) + self.args.stand_ins,
                  "each gateway's health report")
        for gateway in self.gateways:
            gateway.put("hello", [0])
        self.wait(lambda: self.arrived("hello") >= len(self.gateways),
                  "each gateway's first message")
        self.wait(lambda: self.network.received["receipts"]
                  >= len(self.gateways), "each gateway's first receipt")
        in_parallel(lambda gateway: self.wait(
            gateway.is_confirmed, f"{gateway.name} has saved its receipt", 1),
            self.gateways)

    def build_backlog(self):
        self.network.fail()
        for gateway in self.busy:
            gateway.put("data", range(self.args.backlog))
        if self.args.worker_away:
            self.server.stop_workers()
        if self.args.reboot:
            self.reboot()
        if self.args.restart:
            self.shut_down()
            for gateway in self.gateways:
                gateway.start()

    def shut_down(self):
        """Stops all relays cleanly, and at the same moment."""
        with ThreadPoolExecutor(len(self.gateways)) as pool:
            list(pool.map(lambda gateway: gateway.relay.end(), self.gateways))

    def reboot(self):
        for gateway in self.gateways:
            gateway.relay.kill()
            gateway.start()

    def catch_up(self):
        """Raises alarms and sends commands until all readings are stored."""
        args, dice = self.args, random.Random(rig.SEED)
        starts = [args.worker_away] * args.workers if args.worker_away else []
        starts += [] if args.add_worker is None else [args.add_worker]
        self.network.recover()
        self.began = time.time()

        def step():
            while starts and time.time() > self.began + starts[0]:
                del starts[0]
                self.server.add_worker()
            if not args.no_probes:
                dice.choice(self.gateways).put("alarm", [time.time()], 2)
                self.server.send(dice.choice(self.gateways), time.time())
                self.alarms += 1
                self.commands += 1
            self.behind.append(self.server.is_behind())
            return self.arrived("data") >= self.readings
        self.wait(step, "all readings", PROBE_S)
        self.wait(lambda: min(self.arrived("alarm"), self.arrived("res"))
                  >= self.alarms, "all alarms and replies")

    def arrived(self, kind):
        return self.server.count("arrival WHERE kind = %s", kind)

    def wait(self, condition, what, interval=0.1):
        def is_met():
            for worker in self.server.workers:
                assert worker.is_running(), worker.err()
            assert not self.crowd.errors, self.crowd.errors[0]
            return condition()
        rig.wait_long(is_met, what, lambda: self.arrived("data"), STUCK_S,
                      interval)

    def faults(self):
        """Counts that must be 0."""
        put = len(self.gateways) + self.readings + self.alarms + self.commands
        (distinct, total), = self.server.db.execute(
            "SELECT count(DISTINCT arrival), count(*) FROM arrival")
        return {
            "lost": put - distinct,
            "applied twice": total - distinct,
            "dead": self.server.count("postbag_dead") + sum(in_parallel(
                lambda gateway: gateway.status()["dead"], self.gateways))}

    def figures(self):
        sent = self.network.sent
        times = self.server.column(
            "SELECT time - %s FROM committed WHERE kind = 'data'", self.began)
        least_s = self.args.worker_away + self.readings / self.args.rate
        return {
            "sends per reading": sent["data"] / self.readings,
            "bundles": self.network.bundles,
            "questions per reading": sent["receipts"] / self.readings,
            "MQTT bytes per reading": self.network.bytes / self.readings,
            f"readings in the first {FIRST_S} s":
                sum(each < min(times) + FIRST_S for each in times),
            "seconds to catch up": max(times),
            "the same / the least possible": max(times) / least_s,
            "share of the time reported as behind":
                sum(self.behind) / len(self.behind),
            **self.delays("alarm", "alarms"), **self.delays("res", "replies")}

    def delays(self, kind, name):
        """From an alarm's put, or a command's insertion, to the commit."""
        found = {}
        for label, share, after_s in (
                ("median", 0.5, 0), ("worst", 1, 0),
                (f"95 % after {SETTLING_S} s", 0.95, SETTLING_S)):
            if delays := self.server.column(
                    "SELECT time - value FROM committed WHERE kind = %s"
                    " AND value >= %s ORDER BY 1", kind, self.began + after_s):
                found[f"seconds for {name}, {label}"] = delays[
                    math.ceil(share * len(delays)) - 1]
        return found


class BulkHours(Outage):
    """the `bulk_hours` of connected relays begin"""

    def build_backlog(self):
        opens = math.ceil((time.time() + 15 + len(self.gateways) / 10) / 60)
        hours = "-".join(time.strftime("%H:%M", time.gmtime(60 * minute))
                         for minute in (opens, opens + 120))
        for gateway in self.gateways:
            gateway.ini.write_text(gateway.ini.read_text().replace(
                "[postbag]\n", f"[postbag]\nbulk_hours = {hours}\n"))
        self.reboot()
        for gateway in self.gateways:
            gateway.relay.wait_err("connected")
        for gateway in self.busy:
            gateway.put("data", range(self.args.backlog))
        assert time.time() < 60 * opens - 1, "the relays started too slowly"
        time.sleep(60 * opens - 0.1 - time.time())
