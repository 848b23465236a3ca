# SPDX-License-Identifier: MIT
"""Runs the table in scenarios.py through every way to handle a command, with a
real relay and broker."""
import json
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import rig
from bench import APP, HERE, Bench
from scenarios import PULLERS, WAYS, Scenario, table

RELAY = (rig.COMMAND, "relay", "--config", "relay.ini")
PROGRAMS = {
    "c": (APP, "handler"),
    "python": (sys.executable, str(HERE / "app.py"), "client"),
    "node": ("node", str(HERE / "app.js")),
    "puller": (APP, "puller"),
    "script": (str(HERE / "app.sh"), "script"),
    "sql": (sys.executable, str(HERE / "app.py"), "sql"),
    "program": RELAY,
}


def change(bench: Bench, scenario: Scenario, assignments: str) -> None:
    if assignments:
        bench.db.run(f"UPDATE inbox SET {assignments} WHERE id = ?"
                     " AND state = 'due'", scenario.command.id)


def store(bench: Bench, way: str, rows: list[Scenario]) -> None:
    """Lets the commands arrive while nothing handles them."""
    bench.configure()
    relay = bench.relay()
    if way in PULLERS:
        bench.poll_in_vain()
    bench.send(row.command for row in rows)
    for row in rows:
        change(bench, row, row.meanwhile)
    if way in ("c", "program"):
        relay.end()
    if way == "program":
        bench.configure(f"exec = {HERE}/app.sh program")


def handle(bench: Bench, way: str, rows: list[Scenario]) -> None:
    """Restarts the way's program after each crash, until no command is due."""
    app = bench.start(*PROGRAMS[way])

    def is_finished() -> bool:
        nonlocal app
        if not app.is_running():
            assert app.popen.returncode == -signal.SIGKILL, app.err()
            for row in rows:
                if bench.runs(row.command.id):
                    change(bench, row, row.after_run)
            app = bench.start(*PROGRAMS[way])
        if way == "script":  # `inbox fail` has no option for its delay
            bench.db.run("UPDATE inbox SET due_ms = NULL, due_boot = NULL"
                         " WHERE state = 'due' AND due_ms NOT NULL")
        return "due" not in bench.states().values()

    rig.wait_long(is_finished, f"{bench.name} has finished", bench.states,
                  interval=0.02)


def differences(folder: Path, broker: rig.Broker, way: str,
                mqtt_version: int) -> list[str]:
    """Runs the table, and describes each result that differs from it."""
    rows = table(way, mqtt_version)
    with Bench(folder / f"{way}{mqtt_version}", broker, mqtt_version) as bench:
        store(bench, way, rows)
        handle(bench, way, rows)
        first = bench.collect()
        again = bench.repeat(row.command for row in rows)
        states = bench.states()
        status = json.loads(bench.postbag("status", "gw.db", "-o", "json",
                                          code=None))
        results = [("rows that count as expired",
                    status["inbox"]["expired"],
                    sum(row.ending.row == "expired" for row in rows))]
        for (id_, *_), (runs, state, reply), *_ in rows:
            replies = [reply] if reply else None
            results.append((
                id_,
                (bench.runs(id_), states[id_], first.get(id_), again.get(id_)),
                (runs, state.replace("expired", "dead"), replies, replies)))
    return [f"{bench.name}, {what}: {got}, not {wanted}"
            for what, got, wanted in results if got != wanted]


class Ways(rig.Case):
    def test_each_way_ends_each_scenario_as_the_table_says(self) -> None:
        broker = self.broker()
        with ThreadPoolExecutor(4) as pool:
            jobs = [pool.submit(differences, Path(self.folder), broker, way,
                                mqtt_version)
                    for way in WAYS for mqtt_version in (5, 4)]
        found = [line for job in jobs for line in job.result()]
        self.assertFalse(bool(found), "\n".join(
            ["(runs, state, replies, replies to a repeat)", *found]))


if __name__ == "__main__":
    rig.need("node")
    rig.main()
