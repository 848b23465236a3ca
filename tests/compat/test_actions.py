# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: OldBackEnd NAME=compat_actions_old_backend
# ctest: Fallback prove NAME=compat_actions_fallback
"""Tests actions beside the last release. The hardware is a mock, and all else
is real."""
import os
import sys

import release
import released
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import machines
from machines import Machine
from stalls import Mode

BEGUN = "its work had begun"


class Case(machines.Case):
    def use(self, place):
        super().use(os.path.abspath(place))

    def pumps(self, language, **options):
        return Machine(self, language, machines.program(language, "pumps"),
                       **options)

    def sell(self, machine, step, name="dose", ttl_s=120):
        """Returns the id. With a key of its own, the command leaves now."""
        command = f"0.{step}-{machine.name}"
        self.order(machine, command, name, ttl_s, command)
        return command

    def wait_claimed(self, machine, *commands):
        rig.wait_for(lambda: all(machine.state(each) == "claimed"
                                 for each in commands), "they are claimed")


class Fallback(Case):
    def fall_back(self, machine):
        """Starts the last release's relay, and a program with its client. The
        Python program stands in for the one in C."""
        machine.command = released.command()
        machine.call("verify")
        machine.start_relay()
        port = released.source() / "port"
        machine.spawn(
            "old", "env", f"PYTHONPATH={port}/python",
            f"NODE_PATH={port}/node", *machines.program(
                "node" if machine.name == "node" else "python", "pumps"),
            machine.ini)

    def kill_amid_actions(self, machine, turn):
        """Returns the state that each command must get. The server hears
        nothing of all this, so it repeats every command."""
        machine.link.change(Mode.UNHEARD)
        done, jammed, cut = (self.sell(machine, f"{how}.{turn}")
                             for how in ("ok", "jam", "hold"))
        rig.wait_for(lambda: cut in machine.logged("begin"), "it has begun")
        waiting = self.sell(machine, f"ok.waiting-{turn}")
        self.wait_claimed(machine, waiting)
        recoverable = self.sell(machine, f"hold.recoverable-{turn}", "fill")
        rig.wait_for(lambda: recoverable in machine.logged("begin"), "it too")
        machine.kill()
        machine.log("end", recoverable)
        machine.link.change(Mode.UP)
        return {done: ["answered"], jammed: ["unknown", BEGUN],
                cut: ["unknown", BEGUN], waiting: ["answered"],
                recoverable: ["answered"]}

    def upgrade(self, machine):
        machine.command = rig.COMMAND
        machine.call("verify")
        machine.start()

    def check(self, language):
        self.run_worker()
        self.start_machines(machine := self.pumps(language))
        for turn, change in enumerate((self.fall_back, self.upgrade)):
            endings = self.kill_amid_actions(machine, turn)
            change(machine)
            machine.say_hello()
            for command, ending in endings.items():
                self.wait_state(command, *ending)
        self.assert_states_are_true()

    def test_c(self):
        self.check("c")

    def test_python(self):
        self.check("python")

    def test_node(self):
        self.check("node")


class OldBackEnd(Case):
    def test_each_ending_gets_its_state(self):
        self.run_worker(program=released.backend())
        self.start_machines(*map(self.pumps, machines.LANGUAGES))
        endings = {}
        for machine in self.boards:
            endings |= {
                self.sell(machine, "ok.a"): "answered",
                self.sell(machine, "reject.a"): "rejected",
                self.sell(machine, "jam.a"): "unknown",
                self.sell(machine, "unbooked.a", "fill"): "unknown",
                self.sell(machine, "ok.undated", ttl_s=None): "rejected"}
        for command, state in endings.items():
            self.wait_state(command, state, "the gateway reports"
                            * (state != "answered"))
        held = {}
        for machine in self.boards:
            held[machine] = self.sell(machine, "hold.a")
            self.wait_claimed(machine, held[machine])
        for command in [self.sell(machine, "ok.behind", ttl_s=1)
                        for machine in self.boards]:
            self.wait_state(command, "expired")
        self.give_up(*held.values())
        self.wait(lambda: {*held.values()} <= self.verdicts().keys(),
                  "the withdrawals are answered")
        for machine, command in held.items():
            self.wait_state(command, "unknown")
            (machine.folder / "release").touch()
            self.wait_state(command, "answered")
        self.assertEqual(self.sql("SELECT * FROM postbag_dead"), [])
        self.assert_states_are_true()


if __name__ == "__main__":
    rig.need("node")
    released.source()  # This skips all tests without the git history.
    rig.main()
