# SPDX-License-Identifier: MIT
"""Puts a run on an emulated SD card, and measures what waits for how long.

An application commits throughout the run.  Faults can hold up alarms and
commands for any time, so those are timed only after the faults have ended.
"""
import concurrent.futures
import contextlib
import os
import sys
import threading
import time

import card
import mqtt5
import progress_model
import rig
from history import Message
from progress_model import LIMITS, Span

COMMITTER = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                         "committer.py")
POLL_S = .02
COMMANDS, ALARMS, ALARM_PAUSE_S = 3, 7, .6
OFFERS_PER_S = 50


class Progress:
    def __init__(self, world):
        self.world = world
        self.card = card.Card(
            world.folder, card.library_beside(world.tools.command),
            card.PROFILES[world.plan.card], world.plan.seed)
        self.stalls = []  # a Span for each stall so far
        # A Span for each second whose gap a script has filled.
        self.gaps_filled = []
        self.waits = {kind: [] for kind in LIMITS}
        self._application, self._starts = None, 0
        threading.Thread(target=self._watch_stalls, daemon=True).start()

    def _watch_stalls(self):
        state, seen = self.card.state, 0
        while True:
            time.sleep(POLL_S)
            if state.stalls > seen:
                seen, now = state.stalls, time.time()
                left = state.free_us / 1e6 - time.monotonic()
                self.stalls.append(Span(now - POLL_S, now + max(left, 0)))

    def blocked(self):
        """Returns the Spans in which no program could commit."""
        return self.stalls + self.world.devices[0].locked

    def excuses(self):
        return self.blocked() + self.gaps_filled

    def excuse_script(self):
        """Excuses the gaps that a script has filled so far."""
        boot_at = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
        self.gaps_filled = progress_model.filled_seconds(
            self.world.script_commits(), boot_at)

    def limits(self):
        plan = self.world.plan
        has_rivals = len(plan.dests) > 1 and plan.packet_limit
        return progress_model.RIVAL_LIMITS if has_rivals else LIMITS

    def start_application(self):
        self._starts += 1
        self._application = rig.Process(
            self.world.folder, f"application.{self._starts}",
            [sys.executable, "-B", COMMITTER, self.world.devices[0].path],
            self.card.env)

    def stop_application(self):
        """Kills the application, and collects its waits up to now."""
        process, self._application = self._application, None
        if process is None:
            return
        was_running, now = process.is_running(), time.time()
        process.kill()
        assert was_running, f"the application has failed: {process.err()}"
        for line in process.out().splitlines():
            self.waits["commit"].append(
                Span(*[*map(float, line.split()), now][:2]))

    def _time(self, kind, began, is_wanted):
        """Waits for a Send of the first relay, until the limit for `kind`."""
        sends = self.world.relays[0].proxy.sends
        while True:
            time.sleep(POLL_S)
            now = time.time()
            at = next((send.at for send in sends[:] if is_wanted(send)), None)
            wait = Span(began, max(began, at or now))
            if at or progress_model.unexcused(wait,
                                              self.excuses()) > LIMITS[kind]:
                self.waits[kind].append(wait)
                return

    def time_commands(self):
        """Times each command from its publication to its reply."""
        for number in range(COMMANDS):
            began = time.time()
            if topic := self.world.ask(number):
                self._time("command", began, lambda send: send.topic == topic
                           and send.at > began)

    def time_alarms(self):
        """Times each alarm from its commit to its send, while the relay has
        messages to forward."""
        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            offers = pool.submit(self._offer, is_over)
            try:
                for number in range(ALARMS):
                    time.sleep(ALARM_PAUSE_S)
                    self._time_alarm(number)
            finally:
                is_over.set()
            offers.result()

    def _offer(self, is_over):
        """Publishes steadily at the local broker, if there is one."""
        if not self.world.local_broker:
            return
        with contextlib.closing(mqtt5.Client(
                self.world.local_broker.port, "sensor", None)) as client:
            began, count = time.monotonic(), 0
            while not is_over.is_set():
                client.publish(*self.world.next_offer(count))
                count += 1
                client.pump(began + count / OFFERS_PER_S - time.monotonic())
            while client.unacknowledged:
                client.read()

    def _time_alarm(self, number):
        alarm = Message("gw/alarm", b"alarm %d" % number, lane=3)
        error = self.world.devices[0].put_by_cli([alarm])
        assert not error or "full" in error, error
        if not error:
            self._time("alarm", time.time(), lambda send: send.id == alarm.id
                       or send.payload == alarm.payload)
