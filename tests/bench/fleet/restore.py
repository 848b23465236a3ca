# SPDX-License-Identifier: MIT
"""A fleet's server is restored from a backup, and `recover` repairs that."""
import os
import subprocess
import sys
import time

import parts
import services
from outage import Outage

DEFAULT_WINDOW = 500


class Restore(Outage):
    """Each gateway delivers --kept readings and a health report before the
    backup, and --backlog readings after it."""

    def build_backlog(self):
        args, server = self.args, self.server
        self.readings, cpu_s = 0, self.cpu_s()
        self.deliver(range(args.kept))
        self.usual_cpu_s = (self.cpu_s() - cpu_s) / self.readings
        self.report_health()
        self.deliver([-1])
        dump = subprocess.check_output(
            [services.find("pg_dump"), "-Fc", server.url])
        self.deliver(range(args.kept, args.kept + args.backlog))
        server.stop_workers()
        server.db.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        subprocess.run([services.find("pg_restore"), "-d", server.url],
                       input=dump, check=True)

    def deliver(self, values):
        for gateway in self.busy:
            gateway.put("data", values)
        self.readings += len(self.busy) * len(values)
        self.wait(lambda: self.arrived("data") >= self.readings, "readings", 1)
        self.wait_confirmed()

    def wait_confirmed(self):
        for gateway in self.busy:
            self.wait(gateway.is_confirmed, "receipts", 1)

    def report_health(self):
        time.sleep(1)  # A report's time may be rounded down to the second.
        since_ms = int(time.time() * 1000)
        self.network.cut()
        self.wait(lambda: len(self.gateways) == self.server.count(
            "postbag_report WHERE reported_ms > %s", since_ms), "reports", 1)

    def catch_up(self):
        server, began = self.server, time.monotonic()
        self.network.recover()
        for _ in range(self.args.workers):
            server.add_worker().wait_err("subscribed")
        cpu_s = self.cpu_s()
        subprocess.run(
            [sys.executable, "-B", "-m", "postbag_backend", "recover",
             "--timeout=1h", "--db", server.url],
            env=os.environ | server.env, check=True)
        self.seconds = time.monotonic() - began
        self.recovery_cpu_s = self.cpu_s() - cpu_s

    def cpu_s(self):
        return sum(parts.cpu_s(worker.pid) for worker in self.server.workers)

    def faults(self):
        window = int(dict(each.split("=", 1) for each in self.args.option)
                     .get("receipt_window", DEFAULT_WINDOW))
        return super().faults() | {"gateways that resent too much": sum(
            count > window + 1 + self.args.backlog
            for count in self.network.readings.values())}

    def figures(self):
        resends = self.network.readings.values()
        return {
            "sends per reading": 1 + sum(resends) / self.readings,
            "resends per gateway, mean": sum(resends) / len(self.busy),
            "resends per gateway, most": max(resends),
            "seconds to recover": self.seconds,
            "workers' CPU seconds to recover": self.recovery_cpu_s,
            "workers' CPU us per usual reading": self.usual_cpu_s * 1e6}
