# SPDX-License-Identifier: MIT
"""A large fleet of stand-ins returns to workers that run at full speed."""
import time

import parts
from outage import Outage
from stand_ins import StandIn


class Herd(Outage):
    """many stand-ins and a few relays return to workers without a handler"""
    DEFAULTS = {"relays": 4, "stand_ins": 5000, "backlog": 10, "workers": 3,
                "rate": 0}

    def catch_up(self):
        """This follows the stand-ins' counts, because counting the stored rows
        would add to PostgreSQL's CPU time."""
        args, counts = self.args, self.crowd.counts
        before, self.began = self.cpu_s(), time.time()
        total = args.stand_ins * args.backlog
        self.readings += total
        self.network.recover()
        self.crowd.each(args.spread, StandIn.connect, args.backlog)

        def step():
            if counts["paused"]:
                self.behind.append(self.server.is_behind())
            self.gateways[-1].put("alarm", [time.time()], 2)
            self.alarms += 1
            # A few last questions wait for receipt_s, beside idle workers.
            return (counts["sends"] >= total
                    and counts["confirmed"] >= 0.99 * total)
        self.wait(step, "the stand-ins' receipts", 1)
        self.spent = {name: seconds - before[name]
                      for name, seconds in self.cpu_s().items()}
        self.wait(lambda: self.arrived("data") >= self.readings
                  and self.arrived("alarm") >= self.alarms, "the relays", 2)

    def cpu_s(self):
        return {
            "workers": sum(parts.cpu_s(w.pid) for w in self.server.workers),
            "PostgreSQL": parts.cpu_s(self.server.postgresql.process.pid),
            "broker": parts.cpu_s(self.network.broker.pid)}

    def faults(self):
        log = self.server.postgresql.log.read_text()
        return super().faults() | {"lock timeouts": log.count("lock timeout"),
                                   "deadlocks": log.count("deadlock detected")}

    def caught_up_s(self, pattern):
        return self.server.column(
            "SELECT max(time) - %s FROM committed WHERE kind = 'data'"
            " AND gateway LIKE %s", self.began, pattern)[0]

    def figures(self):
        counts, size = self.crowd.counts, self.args.stand_ins
        spent = self.spent | {"all": sum(self.spent.values())}
        costs = {f"CPU ms per stand-in, {name}": 1000 * seconds / size
                 for name, seconds in spent.items()}
        return {
            "sends per reading":
                (counts["sends"] + self.network.sent["data"]) / self.readings,
            "questions per stand-in": counts["questions"] / size,
            "repeats per question": counts["repeats"] / counts["questions"],
            "seconds to catch up": self.caught_up_s("%"),
            "the same for the first (old) relay": self.caught_up_s("gw0"),
            "the same for the last relay":
                self.caught_up_s(self.busy[-1].name),
            "seconds with paused stand-ins": len(self.behind),
            "those reported as behind": sum(self.behind),
            **self.delays("alarm", "alarms"),
            **costs}
