# SPDX-License-Identifier: MIT
"""Runs one `postbag relay` behind a proxy, and records what it sends."""
import contextlib
import os
import re
import signal
import time
from datetime import datetime

import device
import options
import rig
from history import Loss, Trail
from proxy import Proxy


def write(path, settings):
    with open(path, "w", encoding="utf-8") as file:
        file.write(options.ini(settings))


def epochs(process):
    """Returns the epochs at which the process has acquired the lease."""
    return [int(n) for n in re.findall(r", epoch (\d+)\n", process.err())]


class Relay:
    def __init__(self, folder, gateway, dest, broker_port, seed):
        self.folder, self.device, self.dest = folder, gateway, dest
        self.name = f"{gateway.name}-{dest}"
        self.proxy = Proxy(broker_port, seed)
        self.trail = Trail(self.name, dest, messages=gateway.messages)
        self.ini = os.path.join(folder, self.name + ".ini")
        self.chosen = {}  # the options that were chosen at random
        # The options in effect: `chosen`, plus any receipt options that this
        # relay inherits from the previous one.
        self.applied = {}
        self.sections = {}  # settings of the [forward] and [consumer] sections
        self.environment = {}
        # A program that replaces the gateway's `postbag` for this relay.
        self.program = None
        self.process = None
        # Whether the running process started as a standby.  Its configuration
        # file then has the suffix .standby.
        self.was_standby = False
        self._settings = {}
        self._sends_read = 0
        gateway.relays.append(self)

    def configure(self, chosen):
        """Writes the relay's configuration file.  It leaves out the options
        that the tested build of postbag lacks."""
        known = self.device.known_options()
        self.chosen = chosen = {name: value for name, value in chosen.items()
                                if f"`{name.split('.')[-1]}`" in known}
        self.applied = options.inherited(chosen, self.applied)
        self.trail.options.append((time.time(), self.applied))
        settings = {
            **options.TIMERS, **options.effective(chosen),
            "db": self.device.seen_path, "run_dir": self.device.run_dir,
            "dest": self.dest, "source": f"/gateways/{self.dest}",
            "mqtt.uri": f"tcp://127.0.0.1:{self.proxy.port}",
            "mqtt.client_id": self.name, **self.sections}
        if "receipt_topic" in settings:
            settings["receipt_topic"] += "/" + self.dest
            settings["receipt_s"] = options.RECEIPT_S
        elif "receipt_inherit" not in settings and "`receipt_topic`" in known:
            settings["receipt_topic"] = "none"
        self._settings = settings
        write(self.ini, settings)

    def is_running(self):
        return self.process is not None and self.process.is_running()

    def _starts(self):
        """Counts the starts and reloads that the relay has logged. If the
        configuration file is unchanged, a reload logs only "reconnect
        requested". So that line is counted too."""
        log = self.process.err()
        return log.count("relaying\n") + log.count("reconnect requested")

    def _wait_started(self, starts):
        rig.wait_for(lambda: not self.is_running() or self._starts() > starts,
                     f"{self.name} starts", interval=.01)
        self.trail.started_at = time.time()

    def start(self):
        if self.is_running():
            return
        self.proxy.options = self.applied
        self.proxy.starts += 1
        self.process, self.was_standby = self._spawn(self.ini), False
        self._wait_started(0)

    def _spawn(self, ini):
        *prefix, program = self.device.command
        return rig.Process(
            self.folder, f"{self.name}.{time.time():.3f}",
            [*prefix, self.program or program, "relay", "--config", ini],
            self.environment)

    def take_over(self, kill, inherits):
        """Starts a standby and stops the running relay.  With `inherits`, the
        standby's configuration has no receipt options, so it must take them
        from the database."""
        if not self.is_running():
            return
        # Wait until the running relay has the lease.  Otherwise the new
        # process could get the lease first, and would not start as a standby.
        rig.wait_for(lambda: "outbound link: "
                     in self.process.err().rpartition(", epoch ")[2],
                     "the owner has started")
        may_be_detached = (self.trail.has_other_dest and
                           self.device.limits()["overflow"] == "drop_oldest")
        settings = self._settings
        if inherits and "receipt_topic" in self.applied:
            settings = options.without_stored(settings)
            if may_be_detached:
                # The standby may get the lease without standing by.  It then
                # inherits only with this option (docs/delivery.md).
                settings["receipt_inherit"] = 1
        write(self.ini + ".standby", settings)
        standby = self._spawn(self.ini + ".standby")
        if not (may_be_detached and self._follows_a_detach(standby)):
            standby.wait_err("standing by")
        self.stop(kill)
        self.proxy.starts += 1
        self.process, self.was_standby = standby, True
        standby.wait_err(", epoch ")
        self.trail.started_at = time.time()

    def _follows_a_detach(self, standby):
        """Whether the standby has got the lease because a detach had ended it.

        A detach raises the epoch, and the owner then leaves the lease free for
        a second.  A standby that takes the lease from its owner skips no
        epoch, so it is not excused.
        """
        standby.wait_err(f" owns destination {self.dest}")
        return any(epoch - 1 not in epochs(self.process)
                   for epoch in epochs(standby)[:1])

    def stop(self, kill=False):
        if self.is_running():
            with self.interrupted():
                self.process.kill() if kill else self.process.end()
                self._note_unfinished()
            self.trail.kills += kill or self._unrecorded_stops() > 0
        self.process = None

    def _note_unfinished(self):
        state = self.state()
        self.trail.left_unconfirmed.update(
            m for m in self.trail.own()
            if state.is_unfinished(m) and not state.is_unsettled(m))
        self.trail.left_held.update(
            m for m in self.trail.own() if m.seq in state.held)

    def _unrecorded_stops(self):
        """Counts the stops at which the disk was full. They count as kills:
        the relay could not record its clean stop, so it will assume a crash
        when it next starts."""
        return self.process.err().count(
            "at shutdown: database or disk is full")

    def reload(self):
        with self.interrupted():
            self.proxy.options = None
            starts, unrecorded = self._starts(), self._unrecorded_stops()
            self.process.signal(signal.SIGHUP)
            self._wait_started(starts)
            self._note_unfinished()
            self.trail.kills += self._unrecorded_stops() > unrecorded
            self.proxy.starts += 1
        self.proxy.options = self.applied

    @contextlib.contextmanager
    def interrupted(self):
        """A context manager for any action that ends the relay's connection.
        The relay may then fail to record a PUBACK. So this marks the last send
        of each unsettled message as `doubted`. The checker's rules allow such
        a message to be sent again, or to be counted as dropped."""
        before = self.state()
        with self.proxy.held():
            yield
            self.proxy.cut()
            self.observe()
            for message, sends in self.trail.sends.items():
                if before.is_unsettled(message):
                    sends[-1].doubted = True

    def state(self):
        return device.read_state(self.device.db, self.dest)

    def reported_state(self):
        """Returns the State of the tables, plus what `postbag ls` and `postbag
        lost ls` report, so that the two can be compared.

        The relay may be running, so the commands run first and the tables are
        read afterwards. A message that the commands show as dropped or
        confirmed must then have that state in the tables too.
        """
        rows = self.device.rows("ls", self.dest)
        losses = [
            Loss(row["first"], row["last"], row["messages"], row["reason"],
                 row["exact"] == "yes",
                 datetime.fromisoformat(row["at"]).timestamp())
            for row in self.device.rows("lost ls", self.dest)]
        dropped = {seq for seq, in self.device.db.execute(
            "SELECT seq FROM outbox_status"
            " WHERE dest = ? AND state = 'dropped'", (self.dest,))}
        state = self.state()
        state.shown_losses = losses
        state.shown_dropped = dropped | {row["seq"] for row in rows
                                         if row["state"] == "dropped"}
        state.shown_confirmed = {
            row["seq"] for row in rows if row["state"] == "published"
            and not row.get("unconfirmed", True)}
        return state

    def observe(self):
        """Assigns each send that the proxy has newly recorded to its Message,
        in this relay's history (`trail`)."""
        new = self.proxy.sends[self._sends_read:]
        self._sends_read += len(new)
        self.device.scan()
        for send in new:
            message = (self.device.by_name.get(send.id or 0)
                       or self.device.by_name.get(send.payload or 0))
            if message:
                self.trail.sends.setdefault(message, []).append(send)
        self.trail.commands = self.proxy.commands[:]
        self.trail.is_paced = self.proxy.has_paced
        self.trail.first_asked_at = max([0, *self.proxy.first_asks.values()])
        self.trail.answered_at = self.proxy.answered_at
        self.trail.connected_at = self.proxy.connected_at
