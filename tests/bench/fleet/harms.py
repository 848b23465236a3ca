# SPDX-License-Identifier: MIT
"""Situations in which pacing could delay a gateway for no gain.

In each, a relay of --old-command and one of --command do the same work among
stand-ins. Most ask every 10 s, so that they meet each pause.
"""
import statistics
import subprocess
import time

from outage import Outage
from stand_ins import StandIn


def ticks(count, period_s=1):
    began = time.monotonic()
    for n in range(count):
        yield n
        time.sleep(max(began + (n + 1) * period_s - time.monotonic(), 0))


class Harm(Outage):
    DEFAULTS = {"relays": 2, "stand_ins": 300, "rate": 80, "seconds": 110}
    OPTIONS = {"receipt_s": "10s", "start_jitter_ms": "1ms",
               "reconnect_base_ms": "100ms", "reconnect_cap_ms": "200ms"}
    LOAD = 0  # the stand-ins' share of --rate

    def build_backlog(self):
        self.pair = self.gateways[0], self.gateways[-1]
        self.began = time.time()
        if self.LOAD:
            period_s = self.args.stand_ins / (self.LOAD * self.args.rate)
            self.crowd.each(period_s, StandIn.put_every, period_s)

    def put_readings(self, ttl_ms=None):
        for gateway in self.pair:
            gateway.put("data", [time.time()], ttl_ms=ttl_ms)

    def delivered(self, gateway):
        return self.server.count(
            "arrival WHERE kind = 'data' AND gateway = %s", gateway.name)

    def faults(self):
        """These runs end with readings under way, so none counts as lost."""
        return {name: count for name, count in super().faults().items()
                if name != "lost"}

    def figures(self):
        old, new = map(self.delivered, self.pair)
        return {"readings of the old relay": old,
                "readings of the new relay": new, "new / old": new / old}


class Flood(Harm):
    """a second old relay drains a large backlog, and ignores pauses"""
    DEFAULTS = Harm.DEFAULTS | {"relays": 3}
    LOAD = 0.4

    def catch_up(self):
        self.gateways[1].put("data", range(100 * self.args.seconds))
        for _ in ticks(self.args.seconds):
            self.put_readings()


class Creep(Harm):
    """the workers are a tenth too slow for the stand-ins' readings"""
    DEFAULTS = Harm.DEFAULTS | {"seconds": 600}
    LOAD = 1.1
    WARN_S = 20

    def catch_up(self):
        gateway, self.oks, self.put_times = self.pair[1], [], []
        for _ in ticks(self.args.seconds):
            self.put_readings()
            self.put_times.append(time.time())
            gateway.put("alarm", [time.time()], 2)
            if self.has_old_reading(gateway):
                is_ok = not subprocess.run(
                    [gateway.command, "check", f"--warn-age={self.WARN_S}s",
                     "--config", gateway.ini], capture_output=True).returncode
                self.oks.append(is_ok and self.has_old_reading(gateway))

    def has_old_reading(self, gateway):
        unsent = self.put_times[self.network.readings[gateway.name]:]
        return bool(unsent) and time.time() > unsent[0] + self.WARN_S + 1

    def figures(self):
        return {**super().figures(), **self.delays("alarm", "alarms"),
                "checks with an old reading": len(self.oks),
                "those that said OK": sum(self.oks)}


class Stall(Harm):
    """one handler call takes --stall seconds; the readings' TTL is 30 s"""
    DEFAULTS = Harm.DEFAULTS | {"stand_ins": 1500, "seconds": 150}
    LOAD = 0.3

    def catch_up(self):
        for n in ticks(self.args.seconds):
            if n == 10:
                self.pair[0].put("stall", [self.args.stall])
            self.put_readings(ttl_ms=30_000)


class Windows(Harm):
    """a backlog drains through windows of 10 s, to an idle worker"""
    DEFAULTS = Harm.DEFAULTS | {"rate": 1000, "round_trip_ms": 600,
                                "seconds": 60}

    def catch_up(self):
        self.network.fail()
        for gateway in self.pair:
            gateway.put("data", range(100 * self.args.seconds))
        for _ in range(self.args.seconds // 10):
            time.sleep(3)
            self.network.recover()
            time.sleep(10)
            self.network.fail()


class Away(Harm):
    """the relays reconnect or --reboot, and put readings without a worker"""
    DEFAULTS = Harm.DEFAULTS | {"seconds": 40}

    def catch_up(self):
        self.server.stop_workers()
        self.network.fail()
        for gateway in self.pair:
            gateway.put("alarm", range(10), 2)  # These are no bulk.
        if self.args.reboot:
            self.reboot()
        self.network.recover()
        self.wait(lambda: self.network.sent["alarm"] >= 20, "the connects")
        for _ in ticks(self.args.seconds):
            self.put_readings()

    def delivered(self, gateway):
        """To the broker, and so to its other subscribers."""
        return self.network.readings[gateway.name]


class Sleep(Harm):
    """the relays wake together for 12 s with new readings, and stop cleanly"""
    DEFAULTS = Harm.DEFAULTS | {"relays": 24, "backlog": 100, "seconds": 320}
    OPTIONS = {}
    AWAKE_S, PERIOD_S = 12, 32

    def catch_up(self):
        self.shut_down()
        for _ in ticks(self.args.seconds // self.PERIOD_S, self.PERIOD_S):
            for gateway in self.gateways:
                gateway.put("data", (time.time() + n / 100
                                     for n in range(self.args.backlog)))
            for gateway in self.gateways:
                gateway.start()
            time.sleep(self.AWAKE_S)
            self.shut_down()

    def delivered(self, gateway):
        """The mean of all relays of this gateway's release."""
        return statistics.mean(
            Harm.delivered(self, each) for each in self.gateways
            if each.command == gateway.command)
