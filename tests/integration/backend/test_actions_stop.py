# SPDX-License-Identifier: MIT
# ctest: C NAME=backend_actions_stop_c
# ctest: Python NAME=backend_actions_stop_python
# ctest: Node NAME=backend_actions_stop_node
# ctest: TenMinutes prove NAME=backend_actions_ten_minutes
"""Twelve locks and a ten-minute action that can be stopped, in each language.
In Python, the program is the example stoppable.py."""
import json
import sys

import backend
import machines
import rig
from machines import Machine

EXAMPLE = backend.ROOT / "boards/host/examples/stoppable.py"
LOCKS = range(1, 13)
RUNNING = "its action is running"


def running_s(machine):
    inbox = json.loads(machine.call("status", "-ojson"))["inbox"]
    return (inbox["longest_action_ms"] or 0) / 1000


class Case(machines.Case):
    def new_machine(self, language):
        return Machine(self, language,
                       [sys.executable, EXAMPLE] if language == "python"
                       else machines.program(language, "stoppable"))

    def reply(self, command):
        self.wait_state(command, "answered")
        (reply,), = self.sql(
            "SELECT reply FROM postbag_command WHERE id = ?", command)
        return json.loads(reply)

    def assert_is_healthy(self, machine):
        """The running action is older than the limit for a command's age."""
        rig.wait_for(lambda: running_s(machine) > 2, "it is old", interval=0.2)
        self.assertIn("action water has been running for",
                      machine.call("status"))
        rig.wait_for(machine.is_confirmed, "all is confirmed", interval=0.2)
        machine.call("check", "--warn-age=1s")
        status = self.result("status", "-ojson")
        self.assertEqual(status.returncode, 0, status.stdout)
        self.assertEqual({problem for row in json.loads(status.stdout)
                          for problem in row["problems"]}, set())


class Rules(Case):
    LANGUAGE = ""

    def setUp(self):
        super().setUp()
        self.run_worker()
        self.machine = self.new_machine(self.LANGUAGE)
        self.start_machines(self.machine)
        self.waterings = 0

    def moves(self, part):
        return [line.split()[-1] for line
                in self.machine.program.out().splitlines()
                if line.startswith(part)]

    def water(self, command, ttl_s=60):
        self.order(self.machine, command, "water", ttl_s)
        self.waterings += 1
        self.machine.program.wait_out("valve open", self.waterings)

    def stop(self, command):
        self.order(self.machine, f"stop-{command}", "stop", None,
                   payload=json.dumps({"id": command}))
        self.wait_state(f"stop-{command}", "answered")

    def assert_stops(self, command):
        self.assertEqual(self.moves("valve")[-1], "open")
        self.stop(command)
        self.assertLess(self.reply(command)["seconds"], 600)
        self.assertEqual(self.moves("valve")[-1], "shut")

    def check_locks_open_beside_a_long_action(self):
        self.water("long", ttl_s=4)
        for number in LOCKS:
            self.order(self.machine, f"lock{number}", f"unlock/{number}", 30)
        for number in LOCKS:
            self.wait_state(f"lock{number}", "answered")
        self.assertEqual(self.moves("lock"), ["open"] * 12 + ["shut"] * 12)
        self.wait_state("long", "unknown", RUNNING)
        self.assert_is_healthy(self.machine)
        self.assert_stops("long")

    def check_cancel_does_not_stop_it(self):
        self.water("cancelled")
        self.verb("cancel", self.machine.name, "cancelled")
        self.wait_state("cancelled", "unknown", RUNNING)
        self.assert_is_healthy(self.machine)
        self.assert_stops("cancelled")

    def check_stop_overtakes_its_start(self, name, between=lambda: None):
        """The start waits on the server, behind another one with its key."""
        self.water(f"before-{name}")
        self.order(self.machine, name, "water")
        self.stop(name)
        self.assertFalse(self.machine.has(name))
        self.assertEqual(self.moves("valve")[-1], "open")
        between()
        self.stop(f"before-{name}")
        self.wait_state(name, "rejected", "it was stopped before it began")
        self.assertEqual(self.moves("valve").count("open"), self.waterings)
        self.assertEqual(self.moves("valve")[-1], "shut")

    def restart(self, end):
        end()
        self.machine.start_program()

    def test_locks_and_stops(self):
        self.check_locks_open_beside_a_long_action()
        self.check_cancel_does_not_stop_it()
        self.check_stop_overtakes_its_start("second")
        self.check_stop_overtakes_its_start(
            "exit", lambda: self.restart(self.machine.program.end))
        self.reply("before-exit")
        self.check_stop_overtakes_its_start(
            "kill", lambda: self.restart(self.machine.program.kill))
        self.wait_state("before-kill", "unknown", "its work had begun")
        self.order(self.machine, "bad", "stop", payload='{"id": 1}')
        self.wait_state("bad", "rejected", "expected the command stop")
        self.assertEqual(self.ever(*machines.DENIALS),
                         {"second", "exit", "kill", "bad"})


class C(Rules):
    LANGUAGE = "c"


class Python(Rules):
    LANGUAGE = "python"


class Node(Rules):
    LANGUAGE = "node"


class TenMinutes(Case):
    def test_action_that_nobody_stops_is_healthy_until_it_is_answered(self):
        self.run_worker()
        self.start_machines(*map(self.new_machine, machines.LANGUAGES))
        for machine in self.boards:
            self.order(machine, machine.name, "water")
        for machine in self.boards:
            rig.wait_for(lambda: running_s(machine) > 540, "nine minutes",
                         seconds=600, interval=5)
            self.wait_state(machine.name, "unknown", RUNNING)
            self.assert_is_healthy(machine)
        for machine in self.boards:
            rig.wait_for(lambda: not running_s(machine), "its end",
                         seconds=120, interval=1)
            self.assertAlmostEqual(
                self.reply(machine.name)["seconds"], 600, delta=2)


del Rules

if __name__ == "__main__":
    rig.need("node")
    rig.main()
