# SPDX-License-Identifier: MIT
# ctest: gate TIMEOUT=3600
"""Runs actions in C, Python and Node through random faults. The oracle is the
hardware's own log: nothing moves twice, a command that ever shows as
`answered` is done, and one that ever shows as `rejected` or `expired` never
moves. No command is exempt. A comment that begins with "Limit" names a limit
of the manual, and its code avoids that case.

In each round, each machine meets each fault. A seed fixes the random numbers,
but not the timing of the processes.
"""
import collections
import itertools
import random
import signal
import time

import machines
import rig
from faultproxy import Faults
from machines import PoweredMachine
from sites import LOSSES
from stalls import Mode

EPISODES = 12 if rig.PROVE else 3 if rig.FULL else 1
ROUNDS = 3 if rig.FULL else 1
SPARE_ROUNDS = 20  # for an episode that has not yet seen enough
SECOND_COPY = 3  # an exit code
# firmware/pumps.py describes the actions, and these ways in which they go.
ACTIONS = "dose", "fill"
HOWS = "ok", "reject", "jam", "unbooked", "early", "crash", "late", "surge"
# Each machine must have shown each of these. The step beside it makes up for
# one that is missing.
EVIDENCE = {
    "answered": "cancel", "rejected": "sell_reject", "expired": "cancel",
    "unknown": "kill_program", "killed in a move": "kill_program",
    "recovered": "sell_late", "lost writes": "cut_power",
    "rebooted": "cut_power", "refused a copy": "start_copy",
    "restored a move in place": "restore_in_place",
    "restored a move by file": "restore_file", "audited": "cancel"}


class Episode(machines.Case):
    FAULTS = ("kill_program", "kill_relay", "cut_power", "start_copy",
              "spoil_link", "cancel", "restore_in_place", "restore_file")

    def setUp(self):
        super().setUp()
        self.random = random.Random(f"{rig.SEED} {self.id()}")
        self.began = time.monotonic()
        self.counts = collections.Counter()
        self.commands = {}  # maps each id to its machine
        self.copies = []
        self.greeted = 0
        self.run_worker()
        old_mqtt, audited = self.random.choices(machines.LANGUAGES, k=2)
        self.machines = new = {language: PoweredMachine(
            self, language, machines.program(language, "pumps"),
            version=4 if language == old_mqtt else 5)
            for language in machines.LANGUAGES}
        self.audited = new[audited]
        self.audited.add_audit()
        self.decks = {machine: self.deck() for machine in new.values()}
        self.start_machines(*new.values())

    def note(self, machine, event, *details):
        self.counts[machine.name, event] += 1
        print(f"{time.monotonic() - self.began:.2f}", machine.name, event,
              *details, flush=True)

    def chance(self, share):
        return self.random.random() < share

    def shuffled(self, items):
        items = list(items)
        return self.random.sample(items, len(items))

    def deck(self):
        """Yields each action with each way in which it can go, endlessly."""
        while True:
            yield from self.shuffled(itertools.product(ACTIONS, HOWS))

    # ---- the service manager ----

    def reboot(self, machine):
        if machine.cut_power(loses_witness=self.chance(0.5)):
            self.note(machine, "lost writes")

    def tend(self):
        """Restarts what has been killed. A second copy can have taken the
        place of the first one meanwhile."""
        for machine, copy in self.copies[:]:
            if not copy.is_running():
                self.copies.remove((machine, copy))
                if copy.popen.returncode == SECOND_COPY:
                    self.note(machine, "refused a copy")
            elif not machine.program.is_running():
                self.copies.remove((machine, copy))
                machine.adopt(copy)
        for machine in self.boards:
            if machine.is_off():
                self.note(machine, "surge")
                self.reboot(machine)
            if not machine.program.is_running():
                self.assertIn(machine.program.popen.returncode,
                              (-signal.SIGKILL, SECOND_COPY),
                              machine.program.err()[-1000:])
                machine.start_program()
            if not machine.relay.is_running() and machine.name != "c":
                self.assertEqual(machine.relay.popen.returncode,
                                 -signal.SIGKILL, machine.relay.err()[-1000:])
                machine.start_relay()
        self.announce()

    def announce(self):
        """After a last will, the server waits for a sign of life, and a health
        report can take minutes."""
        if time.monotonic() > self.greeted + 0.3:
            self.greeted = time.monotonic()
            for name, in self.sql("SELECT gateway FROM postbag_status"
                                  " WHERE NOT online"):
                self.machines[name].say_hello()

    def go_on(self, seconds, until=lambda: False):
        """Lets the machines work. Returns whether `until` became true."""
        end = time.monotonic() + seconds
        while not until():
            if time.monotonic() > end:
                return False
            self.tend()
            time.sleep(0.01)
        return True

    def wait(self, condition, what):
        return super().wait(lambda: self.tend() or condition(), what)

    # ---- the application ----

    def sell(self, machine, name, how="ok", ms=150, ttl_s=20, key=None):
        command = f"{ms}.{how}.{len(self.commands)}"
        self.commands[command] = machine
        self.note(machine, name, command, ttl_s)
        self.order(machine, command, name, ttl_s, key)
        return command

    def sell_one(self, machine):
        """A key of its own lets a command wait on the gateway."""
        self.sell(machine, *next(self.decks[machine]),
                  self.random.choice([0, 0, 20, 200]),
                  self.random.choice([0.3, 2, 5, 5, 5, 20, 20, 20]),
                  self.random.choice([None, f"key{len(self.commands)}"]))

    def sell_row(self, machine):
        """Sells moves that queue on the gateway. The last one expires."""
        name = self.random.choice(ACTIONS)
        return [self.sell(machine, name, ttl_s=ttl_s,
                          key=f"key{len(self.commands)}")
                for ttl_s in (20, 20, 20, 0.3)]

    def sell_reject(self, machine):
        command = self.sell(machine, "dose", "reject")
        self.go_on(2, lambda: command in self.ever("rejected"))

    def sell_late(self, machine):
        command = self.sell(machine, "fill", "late")
        self.go_on(2, lambda: command in self.ever("answered"))

    def await_move(self, machine, commands):
        """Returns those of `commands` that have begun, as soon as one has."""
        def begun():
            return set(commands).intersection(machine.logged("begin"))
        self.go_on(2, begun)
        return begun()

    # ---- the faults ----

    def strike(self, machine):
        """Waits for a moment in or near a move."""
        if self.await_move(machine, self.sell_row(machine)):
            self.go_on(self.random.choice([0, 0.05, 0.15, 0.155]))

    def kill_program(self, machine):
        self.strike(machine)
        machine.program.kill()

    def kill_relay(self, machine):
        self.strike(machine)
        machine.relay.kill()

    def cut_power(self, machine):
        self.strike(machine)
        self.reboot(machine)

    def start_copy(self, machine):
        copy = machine.spawn("copy", *machine.words)
        self.copies.append((machine, copy))
        self.sell_row(machine)
        self.sell(machine, "fill", ms=800)
        self.go_on(3, lambda: not copy.is_running())

    def spoil_link(self, machine):
        """The link stays bad until the machine's next fault."""
        if self.chance(0.5):
            machine.link.faults = LOSSES
        else:
            machine.link.change(
                self.random.choice([Mode.UNHEARD, Mode.STALLED]))
        self.sell_row(machine)

    def mend_link(self, machine):
        if machine.link.mode is Mode.STALLED and self.chance(0.5):
            machine.lose_session()
        if machine.link.faults is LOSSES:
            machine.link.faults = Faults()
            machine.link.hang_up(has_will=False)
        machine.link.change(Mode.UP)

    def cancel(self, machine):
        """It meets commands that run, wait, or have not left the server."""
        commands = self.sell_row(machine)
        commands += [self.sell(machine, "dose") for _ in range(2)]
        self.await_move(machine, commands)
        self.give_up(*self.shuffled(commands)[:4])

    def back_up_before_a_move(self, machine):
        """Returns a backup, and whether one of its commands has moved since.

        Limit: a backup is older than a command. So none arrives meanwhile."""
        commands = self.sell_row(machine)
        self.go_on(2, lambda: machine.has(commands[2]))
        machine.link.change(Mode.DEAF)
        backup = machine.back_up(f"backup{len(self.commands)}")
        idle = machines.ids_in(backup) - set(machine.logged("begin"))
        has_moved = bool(self.await_move(machine, idle))
        self.go_on(self.random.choice([0, 0.1, 0.3]))
        if self.chance(0.3):
            self.random.choice([PoweredMachine.kill, self.reboot])(machine)
        if machines.ids_in(machine.path) <= machines.ids_in(backup):
            return backup, has_moved
        return None, False

    def restore_in_place(self, machine):
        """Limit: the relay must run, or else the file must be replaced."""
        backup, has_moved = self.back_up_before_a_move(machine)
        if backup:
            self.wait(machine.is_relaying, "the relay runs")
            relay = machine.relay
            machine.restore_in_place(backup)
            rig.wait_for(lambda: machine.is_checked() or machine.is_off()
                         or not relay.is_running(), "the relay has checked")
            if relay.is_running() and not machine.is_off():
                self.note(machine, "restored a move in place" if has_moved
                          else "restored")
                if self.chance(0.5):
                    machine.program.kill()
            else:
                self.replace_file(machine, backup)
        machine.link.change(Mode.UP)

    def replace_file(self, machine, backup):
        machine.kill()
        if machine.is_off():
            self.reboot(machine)
        machine.restore_file(backup)

    def restore_file(self, machine):
        backup, has_moved = self.back_up_before_a_move(machine)
        if backup:
            self.replace_file(machine, backup)
            self.note(machine,
                      "restored a move by file" if has_moved else "restored")
            # A program that starts before its relay must wait for it.
            machine.start_program()
            time.sleep(0.3)
        machine.link.change(Mode.UP)

    # ---- the guard against an empty pass ----

    def evidence(self):
        counts = self.counts.copy()
        for state in "answered", "rejected", "expired", "unknown":
            counts.update((self.commands[command].name, state)
                          for command in self.ever(state))
        answered = self.ever("answered")
        for machine in self.boards:
            cut = set(machine.logged("begin")) - set(machine.logged("end"))
            counts[machine.name, "killed in a move"] = sum(
                ".jam." not in command for command in cut)
            counts[machine.name, "recovered"] = len(
                answered.intersection(machine.logged("recover")))
            counts[machine.name, "rebooted"] = len(
                {boot.bytes for boot in machine.boots[1:]}.intersection(
                    machine.sql("SELECT boot FROM inbox")))
        counts[self.audited.name, "audited"] = len(
            answered.intersection(self.audited.sql(
                "SELECT id FROM inbox WHERE consumer = 'audit'"
                " AND state = 'dead'")))
        return {(machine.name, what): counts[machine.name, what]
                for machine in self.boards for what in EVIDENCE
                if what != "audited" or machine is self.audited}

    def lacks(self):
        return [key for key, count in self.evidence().items() if not count]

    # ---- an episode ----

    def play(self, steps, buyers=()):
        """After each step, each of `buyers` gets a command from its deck."""
        for fault, machine in self.shuffled(steps):
            self.mend_link(machine)
            self.note(machine, fault)
            getattr(self, fault)(machine)
            for each in buyers:
                self.sell_one(each)
            self.go_on(0.1)
            self.assert_states_are_true()

    def settle(self):
        """Every command ends, and both actions of each machine still work."""
        for machine in self.boards:
            self.mend_link(machine)
        self.wait(lambda: not self.sql(
            "SELECT 1 FROM postbag_command WHERE state = 'waiting'"),
            "no command waits on the server")
        for machine in self.boards:
            self.wait(lambda: not machine.sql(
                "SELECT 1 FROM inbox WHERE state NOT IN ('done', 'dead')"),
                f"no command waits on {machine.name}")
        for command in [self.sell(machine, "fill", "late", 0)
                        for machine in self.boards]:
            self.wait_state(command, "answered")
        for command in [self.sell(machine, "dose", ms=0)
                        for machine in self.boards]:
            self.wait_state(command, "answered")

    def check_episode(self):
        try:
            for _ in range(ROUNDS):
                self.play(itertools.product(self.FAULTS, self.boards),
                          self.boards)
            for _ in range(SPARE_ROUNDS):
                self.play((EVIDENCE[what], self.machines[name])
                          for name, what in self.lacks())
            self.settle()
            self.assertEqual(self.lacks(), [])
        finally:
            print(len(self.commands), "commands;", self.evidence())
            self.assert_states_are_true()


# Each episode is a test of its own, with a new server and new gateways.
for episode in range(EPISODES):
    setattr(Episode, f"test_episode_{episode}", Episode.check_episode)

if __name__ == "__main__":
    rig.need("node", "sqlite3")
    rig.main()
