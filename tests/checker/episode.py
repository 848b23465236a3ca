# SPDX-License-Identifier: MIT
"""Runs one episode of the checker. It carries out the events that were
generated from a seed, and checks the rules of model.py during the run and at
its end."""
import time

import model
import progress_model
from history import Message, Violation
from plan import Plan
from world import World

POLL_S = .2
# The checker reports a violation after it has polled for this many seconds
# without seeing progress. STALL_S applies while it waits for the work to
# complete, and PATIENCE_S applies otherwise.
PATIENCE_S = 8
STALL_S = 20
# After a connect, a host without NTP waits this long for the server's time.
TIME_WAIT_S = 10
# A slowed purge must delete this many rows in PATIENCE_S. That is a quarter of
# its pace, which leaves time for the stalls of a card.
PURGE_PROGRESS_ROWS = 256
# The checker runs `postbag check --warn-age 1`, which must warn if a message
# has waited for longer than this.
OVERDUE_S = 3
COUNTS = ("pending", "held", "unconfirmed")
# The events that delay no message.
HARMLESS = ("put", "wait", "audit", "forward", "commands", "backup")


def lasting(violations_of, seconds, progress=lambda: None):
    """Returns the violations that do not go away with time.

    It polls violations_of() until the result is empty, or until progress() has
    not changed for `seconds`. That time is measured by counting polls, so a
    busy machine with slow polls gets more time.
    """
    polls, last = 0, None
    while violations := violations_of():
        now = progress()
        polls = polls + 1 if now == last else 0
        if polls > seconds / POLL_S:
            break
        last = now
        time.sleep(POLL_S)
    return violations


class Episode:
    plan_class, world_class = Plan, World

    def __init__(self, plan, folder, tools):
        self.plan = plan
        self.world = self.world_class(plan, folder, tools)
        self.log = []  # the events so far, as text
        # Maps each violation's text to its first occurrence, so that repeats
        # are reported only once.
        self.violations = {}
        # Set when a check in mid-run (an audit) has polled until its timeout.
        # Later audits then skip the checks that poll, to save time.
        self.has_waited_in_vain = False
        self.began = time.time()
        # When the last event that is not HARMLESS ended.
        self.calm_since = self.began
        # The longest time in seconds that a message had to wait while the
        # broker refused only other messages. It is None if no such message was
        # seen.
        self.longest_wait = None
        # On a card, the longest unexcused wait of each kind, in seconds.
        self.card_waits = {}
        # How many delivered messages were purged, if the run outlives keep_s.
        self.purged = None
        # The commands that a clean session must drop, since no relay ran.
        self.old_commands = []

    def run(self):
        try:
            self.world.open()
            for event in self.plan.events:
                self._step(event)
            self._note("the faults end")
            self.world.heal()
            healed = {relay: len(relay.proxy.values)
                      for relay in self.world.relays}
            if self._completes() and self._accepts_puts() \
                    and self._completes() and self._keeps_pace():
                self._judge_end()
                self._judge_values(healed)
                self._judge_purge()
        finally:
            self.world.close()
        if progress := self.world.progress:
            waits, excuses = progress.waits, progress.excuses()
            self.card_waits = progress_model.longest(waits, excuses)
            self._record(progress_model.too_slow(waits, excuses, self.began,
                                                 progress.limits()))
            self._record(progress_model.too_slow(
                waits, progress.blocked(), self.began,
                progress_model.FILLED_GAP_LIMITS))

    def _note(self, text):
        self.log.append(f"{time.time() - self.began:5.1f} s  {text}")

    def _record(self, violations):
        for violation in violations:
            if violation.text not in self.violations:
                self.violations[violation.text] = violation
                self._note(f"*** rule {violation.rule}: {violation.text}")
        return not violations

    def _view(self, relay, reported=False):
        """Returns a snapshot for the rules to check.

        The tables are read first. The proxy's sends and the back end's commits
        are read afterwards, so that they include every send and commit that
        the tables reflect.
        """
        state = relay.reported_state() if reported else relay.state()
        relay.observe()
        return model.View(relay.trail, state, self.world.consumer.commits())

    def _step(self, event):
        world = self.world
        relay = world.relay_of(event)
        self._note(f"{relay.name}: {event}")
        if event.name == "audit":
            self._audit()
        elif event.name == "commands" and "clean_session" in self.plan.options:
            self._command_clean_session(event)
        elif event.name in HARMLESS:
            world.apply(event)
        else:
            self._measure_waits()
            world.apply(event)
            self.calm_since = time.time()
        if event.name in ("wait", "audit"):
            self._judge_now(reported=event.name == "audit")
        if not world.has_small_disk:
            self._record(self._exited())
        for relay in world.relays:
            relay.proxy.raise_failure()

    def _command_clean_session(self, event):
        """Any fault may lose a command that is sent to a clean session."""
        world = self.world
        before = len(world.commanded)
        world.apply(event)
        if self.plan.features & set(self.plan.faults):
            world.excused.update(world.commanded[before:])
        if not any(relay.is_running() for relay in world.relays):
            self.old_commands += world.commanded[before:]

    def _judge_server(self):
        if names := self.world.consumer.reported_losses():
            self._record([Violation(
                5, "lost_confirmed, but the server was not restored", names)])

    def _judge_now(self, reported):
        self._judge_server()
        for relay in self.world.relays:
            view = self._view(relay, reported)
            for rule in model.AT_ANY_TIME:
                self._record(rule(view))

    def _measure_waits(self):
        for relay in self.world.relays:
            self._kept_waiting(relay)

    def _kept_waiting(self, relay):
        """Checks that refused messages do not hold up the others, in a run
        that imitates a wrong ACL. Updates `longest_wait`, and returns a list
        with a Violation if any of the others is still waiting."""
        if not self.plan.way or not self.world.has_only_refusals(relay):
            return []
        view = self._view(relay)
        waits = list(model.waits(view, relay.proxy.refuse.covers,
                                 self.calm_since))
        if waits:
            self.longest_wait = max(self.longest_wait or 0,
                                    *(wait.seconds for wait in waits))
        return model.kept_waiting(view, waits)

    def _exited(self):
        return [Violation(4, "the relay exited", [relay.process.err()[-500:]])
                for relay in self.world.relays
                if relay.process and not relay.is_running()]

    def _audit(self):
        """Checks the rules that must hold even while faults are active."""
        for relay in self.world.relays:
            if relay.is_running() and not self.world.has_small_disk:
                self._audit_relay(relay)

    def _audit_relay(self, relay):
        proxy, gateway = relay.proxy, relay.device
        before = time.time() - OVERDUE_S
        report = gateway.report("check", "--dest", relay.dest, "--warn-age", 1)
        self._record(model.overdue(self._view(relay), report["state"], before))
        if self.has_waited_in_vain:
            return
        trails = [each.trail for each in gateway.relays]
        self.has_waited_in_vain |= not self._record(lasting(
            lambda: model.unbounded_log(trails, relay.state()), PATIENCE_S,
            lambda: self._purge_progress(relay.state())))
        dating_s = self._time_wait_s(relay)
        if proxy.is_up and not proxy.refuse.share:
            self.has_waited_in_vain |= not self._record(lasting(
                lambda: model.held_up(self._view(relay)),
                dating_s + PATIENCE_S, lambda: relay.state().acked))
        if self.plan.way:
            bound = model.wait_bound(self._view(relay), proxy.refuse.covers)
            self.has_waited_in_vain |= not self._record(
                lasting(lambda: self._kept_waiting(relay), dating_s + bound))

    def _time_wait_s(self, relay):
        """How long the relay may still wait for an absent back end's time."""
        if ("receipt_topic" not in relay.applied
                or self.world.consumer.is_running()):
            return 0
        return max(0, relay.proxy.connected_at + TIME_WAIT_S - time.time())

    def _purge_progress(self, state):
        """On a card, an application commits all the time. The relay then
        slows its purge to 128 rows a second (src/maintenance/purge_pace.h), so
        a large backlog takes longer than PATIENCE_S to leave the log."""
        if not self.world.progress:
            return state.acked
        return state.acked, state.settled_rows // PURGE_PROGRESS_ROWS

    def _completes(self):
        world = self.world
        progress = []

        def unfinished():
            progress[:] = self._progress()
            examples = []
            for relay in world.relays:
                relay.proxy.raise_failure()
            for gateway in world.devices:
                status = gateway.report("status")
                for dest in status["destinations"]:
                    counts = {name: dest[name] for name in COUNTS}
                    progress.append([*counts.values(), dest["put"]])
                    if any(counts.values()):
                        examples.append(
                            f"{gateway.name}-{dest['dest']}: {counts},"
                            f" stalled: {dest['stalled']}")
                # Check only the original gateway.  A cloned gateway runs no
                # handler, so the commands in its copied inbox stay due.
                if status["inbox"]["due"] and gateway is world.devices[0]:
                    examples.append(f"{gateway.name}: commands are due")
            if not examples and (queued := world.queued()):
                examples.append(f"the consumer has not taken {queued[0]}")
            return [Violation(4, "the work does not complete", examples)] \
                if examples else self._not_stored()

        return self._record(self._exited() or lasting(
            unfinished, STALL_S, lambda: list(progress)))

    def _progress(self):
        return [len(self.world.consumer.commits())]

    def _not_stored(self):
        world = self.world
        world.devices[0].scan()
        return model.not_stored(
            [payload for payload in world.forwarded + world.commanded
             if payload not in world.excused],
            world.devices[0].stored_by_relay)

    def _accepts_puts(self):
        def refused(relay):
            error = relay.device.put_by_cli([Message("gw/event", b"last")])
            if error and self.world.has_small_disk:
                # Dead messages may be filling the small disk.  Requeue them,
                # so that the relay sends them and frees their space.
                self.world.requeue(relay, seed=0)
            return [Violation(4, "a put is refused with nothing pending",
                              [error])] if error else []

        return all([self._record(lasting(lambda: refused(relay), STALL_S))
                    for relay in self.world.relays])

    def _keeps_pace(self):
        """On a card, times commands and alarms.  Returns whether the work
        that this causes completes."""
        world, since = self.world, time.time()
        if not world.progress:
            return True
        world.progress.excuse_script()
        self._note("commands and alarms are timed")
        world.progress.time_commands()
        world.progress.time_alarms()
        # A small inbox fills up.  The relay then reconnects on purpose, to
        # fetch what it has left at the broker.
        if "inbox_max_rows" in self.plan.options:
            return self._completes()
        world.burst()
        is_complete = self._completes()
        for relay in world.relays:
            relay.observe()
        self._record(progress_model.reconnected(
            [relay.trail for relay in world.relays], since))
        return is_complete

    def _judge_end(self):
        world = self.world
        self._judge_server()
        self._record(model.wrong_limit(world.puts, world.has_small_disk))
        self._record(model.answered_twice(
            set(world.commanded) - world.excused,
            world.devices[0].stored_by_relay))
        for relay in world.relays:
            self._record(model.wrong_values(relay.proxy.values,
                                            self.plan.retains_values))
            self._record(model.queued_in_a_clean_session(
                self.old_commands, relay.proxy.commands))
            view = self._view(relay, reported=True)
            for rule in model.AT_THE_END:
                self._record(rule(view))
            self._record(lasting(lambda: self._judge_check(relay, view),
                                 STALL_S))
        if not world.has_small_disk:
            self._audit()
        self._verify()

    def _judge_values(self, healed):
        """`healed` has each relay's number of values when the faults ended."""
        for relay, count in healed.items():
            if "POSTBAG_TEST_VALUES" in relay.environment:
                self._record(lasting(lambda: model.missing_values(
                    relay.proxy.values[count:], relay.process.err(),
                    time.time() - relay.proxy.connected_at), PATIENCE_S))

    def _judge_purge(self):
        if not self.plan.outlives_keep_s:
            return
        for relay in self.world.relays:
            self._record(lasting(lambda: model.never_purged(self._view(relay)),
                                 STALL_S))
        self.purged = len(model.purged(self._view(self.world.relays[0])))

    def _verify(self):
        for gateway in self.world.devices:
            done = gateway.cli("verify")
            if done.returncode:
                self._record([Violation(1, "verify finds problems", (
                    done.stdout + done.stderr).decode().splitlines())])

    def _judge_check(self, relay, view):
        report = relay.device.report("check", "--dest", relay.dest)
        return (model.silent_loss(view, report["state"]) + model.false_alarm(
            view, report, self.world.happened | self.plan.features))
