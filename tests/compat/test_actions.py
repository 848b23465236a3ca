# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: OldBackEnd NAME=compat_actions_old_backend
# ctest: Fallback OldRelay prove NAME=compat_actions_fallback
"""Tests actions beside the last release, which has none. The hardware is a
mock, and all else is real."""
import os
import sys

import release
import released
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import machines  # noqa: E402
from machines import Machine  # noqa: E402
from stalls import Mode  # noqa: E402

BEGUN = "its work had begun"
LITRES = '{"litres": 1}'  # The last release's example would pump these.


class Case(machines.Case):
    def use(self, place):
        super().use(os.path.abspath(place))

    def pumps(self, language, **options):
        return Machine(self, language, machines.program(language, "pumps"),
                       **options)

    def sell(self, machine, step, name="dose", ttl_s=120):
        """Returns the id. With a key of its own, the command leaves now."""
        command = f"0.{step}-{machine.name}"
        self.order(machine, command, name, ttl_s, command, LITRES)
        return command

    def wait_claimed(self, machine, *commands):
        rig.wait_for(lambda: all(machine.state(each) == "claimed"
                                 for each in commands), "they are claimed")


class Fallback(Case):
    def fall_back(self, machine):
        """Starts the old relay, and the old example with its table of orders.
        The other consumer goes on rejecting."""
        machine.command = released.command()
        machine.call("verify")
        source = released.source()
        machine.start_relay()
        old = machine.spawn(
            "old", "env", f"PYTHONPATH={source}/port/python",
            f"PATH={os.path.dirname(machine.command)}", sys.executable, "-B",
            source / "boards/host/examples/dosing.py", machine.ini)
        machine.link.change(Mode.UP)
        return old

    def wait_handled(self, machine, step):
        """The gateway has then handled all that was sent before."""
        probe = self.sell(machine, f"probe.{step}", "probe")
        self.wait(lambda: machine.say_hello()
                  or self.outcome(probe)[0] != "waiting", "the probe's reply")

    def wait_repeats(self, machine, *commands):
        """The old relay gets each command that is still waiting twice more."""
        before = {each: len(machine.link.copies_of(each)) for each in commands}
        self.wait(lambda: all(
            len(machine.link.copies_of(each)) >= count + 2
            or self.outcome(each)[0] != "waiting"
            for each, count in before.items()), "the server repeats")

    def check(self, language):
        self.run_worker()
        machine = self.pumps(language)
        machine.add_audit()
        self.start_machines(machine)

        # The server hears nothing of all this, so it repeats every command.
        machine.link.change(Mode.UNHEARD)
        done = self.sell(machine, "ok.done")
        jammed = self.sell(machine, "jam.jammed")
        cut = self.sell(machine, "hold.cut")
        rig.wait_for(lambda: cut in machine.logged("begin"), "it has begun")
        waiting = self.sell(machine, "ok.waiting")
        overdue = self.sell(machine, "ok.overdue", ttl_s=5)
        self.wait_claimed(machine, waiting, overdue)
        recoverable = self.sell(machine, "hold.recoverable", "fill")
        rig.wait_for(lambda: recoverable in machine.logged("begin")
                     and machine.sql("SELECT count(*) FROM inbox WHERE"
                                     " consumer = 'audit' AND state = 'dead'")
                     == [6], "all are begun or audited")
        machine.kill()
        machine.log("end", recoverable)
        moved = machine.logged("begin")

        old = self.fall_back(machine)
        self.wait_handled(machine, "first")
        self.wait_repeats(machine, done, jammed, cut, waiting, recoverable)
        self.wait_state(done, "answered")
        self.wait_state(jammed, "unknown", BEGUN)
        self.give_up(recoverable)
        self.wait(lambda: {overdue, recoverable} <= self.verdicts().keys(),
                  "the old relay answers the withdrawals")
        self.wait_handled(machine, "second")
        self.assertEqual(self.ever(*machines.DENIALS) & {*moved, waiting},
                         set())
        self.assertEqual((old.out(), machine.logged("begin")), ("", moved))
        machine.kill()
        machine.call("verify")

        machine.command = rig.COMMAND
        machine.start()
        self.wait_state(cut, "unknown", BEGUN)
        self.wait_state(recoverable, "answered")
        self.wait_state(waiting, "answered")
        self.wait_state(overdue, "expired")
        self.assertEqual(machine.logged("begin"), [*moved, waiting])
        self.assert_states_are_true()

    def test_c(self):
        self.check("c")

    def test_python(self):
        self.check("python")

    def test_node(self):
        self.check("node")


class OldRelay(Case):
    def test_new_clients_move_nothing_and_say_why(self):
        self.run_worker()
        self.start_machines(*(self.pumps(language, command=released.command())
                              for language in ("python", "node")))
        commands = [self.sell(machine, "ok.late", ttl_s=8)
                    for machine in self.boards]
        for machine, command in zip(self.boards, commands):
            self.wait_state(command, "expired", "no relay of release 0.13.0")
            self.assertIn("wait for a relay of release 0.13.0",
                          machine.program.err())
            self.assertEqual(machine.logged("begin"), [])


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
