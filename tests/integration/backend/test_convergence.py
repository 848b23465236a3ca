# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests that gateways end up with the settings that the server has for them.
The gateways run the settings examples, against two shared workers on
PostgreSQL. A seeded random sequence changes settings, kills processes, and
resets or restores databases. Another test uses the worker and clients of
the last release, from the git history."""
import contextlib
import json
import os
import random
import shutil
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

import backend
import fleet
import git_history
import rig
import services
import workers

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "clients"))
import node_tools

EXAMPLES = "boards/host/examples"
KINDS = ("c", "py", "js")
CHANGES = 30


class Gateway:
    def __init__(self, case, name, kind, version):
        self.case, self.name, self.kind, self.running = case, name, kind, []
        self.db = f"{name}.db"
        Path(f"{name}.ini").write_text(fleet.GATEWAY_CONFIG.format(
            name=name, port=case.mosquitto.port, version=version, window=100,
            options="\n".join(rig.LAST_LIFE)))
        self.reset()

    def start(self):
        self.kill()
        ini = f"{self.name}.ini"
        programs = [[Path(rig.COMMAND).with_name("postbag_example_settings"),
                     ini]] if self.kind == "c" else [
            [rig.COMMAND, "relay", "--config", ini],
            [sys.executable if self.kind == "py" else "node",
             self.case.source / EXAMPLES / f"settings.{self.kind}", ini]]
        clients = {"PYTHONPATH": f"{self.case.source}/port/python",
                   "PATH": f"{Path(rig.COMMAND).parent}:{os.environ['PATH']}",
                   "NODE_PATH": f"{self.case.source}/port/node:"
                                f"{node_tools.MODULES}"}
        self.running = [self.case.keep(rig.Process(
            self.case.folder, self.name, each, clients)) for each in programs]

    def kill(self):
        while self.running:
            self.running.pop().kill()

    def wipe(self):
        self.kill()
        for path in Path().glob(f"{self.db}*"):
            path.unlink()

    def reset(self):
        self.wipe()
        self.case.call("init", self.db, program=[rig.COMMAND])
        self.start()

    def back_up(self):
        subprocess.run(["sqlite3", "-cmd", ".timeout 9000", self.db,
                        f".backup {self.name}.copy"], check=True)

    def restore(self):
        self.wipe()
        shutil.copy(f"{self.name}.copy", self.db)
        self.start()

    def held(self):
        with contextlib.closing(sqlite3.connect(self.db, timeout=9)) as db:
            if not db.execute("PRAGMA table_info(setting)").fetchall():
                return None
            return {name: json.loads(value) for name, value
                    in db.execute("SELECT * FROM setting")}


class Mix(workers.Case):
    source = backend.ROOT  # the source tree of the clients and examples

    def change(self):
        gateway = self.random.choice(["*", *(g.name for g in self.gateways)])
        number = self.random.randrange(1, 86400)
        name, value = self.random.choice((
            ("interval_s", number), ("label", f"水 ''\\\" {number}")))
        if self.random.random() < 0.2:
            self.call("unset", gateway, name, "--db", self.url)
        else:
            self.set(gateway, name, value)

    def set(self, gateway, name, value):
        text = json.dumps(value).replace("'", "''")
        self.server.sql(
            f"INSERT INTO postbag_setting VALUES ('{gateway}', '{name}',"
            f" '{text}') ON CONFLICT (gateway, name)"
            " DO UPDATE SET value = excluded.value")

    def kill_worker(self):
        self.workers.pop(self.random.randrange(2)).kill()
        self.workers.append(self.worker())

    def kill_broker(self):
        self.mosquitto.kill()
        self.mosquitto.restart()

    def restore_server(self):
        for worker in self.workers:
            worker.kill()
        backend.empty_postgresql().sql(self.dump)
        self.workers = [self.worker(), self.worker()]

    def have_all_converged(self):
        """Returns whether each gateway holds the values in postbag_setting,
        and nothing waits to be sent. Each setting has a fleet-wide row, so
        that table determines all values of a gateway."""
        rows = self.value("SELECT json_agg(s) FROM postbag_setting AS s")
        for gateway in self.gateways:
            wanted = {row["name"]: json.loads(row["value"])
                      for owner in ("*", gateway.name) for row in rows
                      if row["gateway"] == owner}
            if gateway.held() != {name: value for name, value in wanted.items()
                                  if value is not None and name != "future"}:
                return False
        return self.is_calm()

    def is_calm(self):
        return self.value(
            "SELECT NOT EXISTS (SELECT FROM postbag_setting_event) AND NOT"
            " EXISTS (SELECT FROM postbag_command WHERE state = 'waiting')")

    def wait_converged(self):
        rig.wait_for(self.have_all_converged, "all hold their document", 90,
                     interval=0.2)

    def mix(self, events):
        self.random.shuffle(events)
        for event in events:
            event()
            time.sleep(self.random.uniform(0, 0.3))  # varies the timing

    def test_settings_converge_with_the_released_worker_and_clients(self):
        for part in "port", EXAMPLES:
            git_history.extract(git_history.LAST, f"old/{part}", part)
        self.source = Path("old").resolve()
        worker = self.worker("--alone")
        self.set("*", "interval_s", 60)
        self.gateways = [Gateway(self, "gw1", KINDS[1], "3.1.1"),
                         Gateway(self, "gw2", KINDS[2], "5")]
        self.wait_converged()
        self.gateways[0].kill()
        self.set("gw1", "label", "queued before the rollback")
        self.wait_count("postbag_command WHERE state = 'waiting'", 1)
        worker.end()
        with contextlib.chdir("old/port/backend"):
            worker = self.worker("--alone")
        self.gateways[0].start()
        self.set("gw2", "label", "set during the rollback")
        self.wait_count("postbag_command WHERE state = 'answered'", 2)
        self.wait_converged()
        self.assertEqual(worker.end(), 0)
        self.worker("--alone")
        self.wait_converged()
        self.assertEqual(self.count("postbag_setting_state WHERE cause > ''"),
                         0)

    def test_server_overwrites_only_the_local_settings_that_it_defines(self):
        self.worker("--alone")
        self.set("*", "interval_s", 60)
        self.gateways = [Gateway(self, f"gw{number}", kind, "5")
                         for number, kind in enumerate(KINDS)]
        self.wait_converged()
        for each in self.gateways:
            each.kill()
            with contextlib.closing(sqlite3.connect(each.db)) as db, db:
                db.execute("REPLACE INTO setting VALUES ('interval_s', 9),"
                           " ('label', 5), ('mine', 1)")
                with contextlib.suppress(sqlite3.IntegrityError):
                    db.execute("REPLACE INTO setting VALUES ('label', 'x')")
            each.start()
        # The example deletes the invalid label 5 when it starts.
        wanted = {"interval_s": 60, "mine": 1}
        for each in self.gateways:
            rig.wait_for(lambda each=each: each.held() == wanted,
                         f"{each.kind} holds the server's values", 30)

    def test_every_gateway_ends_with_the_newest_settings(self):
        self.random = random.Random(rig.SEED)
        self.workers = [self.worker(), self.worker()]
        self.set("*", "interval_s", 60)
        self.set("*", "label", "first")
        self.gateways = [
            Gateway(self, f"gw{number}", KINDS[number % 3],
                    "3.1.1" if number % 2 else "5") for number in range(6)]
        self.wait_converged()
        self.dump = subprocess.check_output(
            [services.find("pg_dump"), self.url], text=True)
        events = [self.change] * CHANGES + [self.kill_worker] * 2
        for each in self.gateways:
            each.back_up()
            events += [each.kill, each.reset, each.restore]
        self.mix([*events, self.kill_broker, self.restore_server])
        # Restart each gateway, so that it reports its settings. Otherwise the
        # test would have to wait for the daily report.
        for each in self.gateways:
            each.start()
        self.wait_converged()
        # Changes must reach the gateways without a new report. A setting that
        # they refuse must not be sent again and again.
        self.mix([self.change] * 6 + [self.kill_worker])
        self.set("*", "future", [1.5, {"a": None}])
        rig.wait_for(lambda: self.count(
            "postbag_setting_state WHERE cause = 'refused'"
            " AND reason = 'future: unknown setting'") == 6,
            "all have refused", 90, interval=0.2)
        self.wait_converged()
        sends = ("SELECT json_agg(id || sends ORDER BY id)"
                 " FROM postbag_command")
        before = self.value(sends)
        time.sleep(3)  # twelve times the workers' PERIOD_S
        self.assertEqual((self.value(sends), len(before)), (before, 6))
        self.assertEqual(self.count("postbag_dead"), 0)


if __name__ == "__main__":
    rig.need("sqlite3")
    node_tools.install()
    rig.main()
