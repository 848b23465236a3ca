# SPDX-License-Identifier: MIT
"""Code that the checker's suites `forward` and `commands` share.

In these suites, the relay itself puts messages into the outbox: forwarded
messages, or replies to commands. The suites follow each message from end to
end.
"""
import contextlib
import os
import time

import messages
import options
import rig
from episode import Episode
from history import Outbox, Row
from plan import Plan
from world import World

MAX_WAIT_S = 4
# A trigger copies each outbox row into the table `journal`, because the row
# may be purged before the checker reads it.
JOURNAL = """
CREATE TABLE journal(seq, id, topic, payload, at, headers);
CREATE TRIGGER note AFTER INSERT ON outbox BEGIN
  INSERT INTO journal VALUES (NEW.seq, NEW.id, NEW.topic,
    CAST(NEW.payload AS BLOB), NEW.created_ms / 1e3, NEW.headers); END;
"""


class SuitePlan(Plan):
    """A plan in which most put events are replaced by other traffic.  A
    subclass defines _traffic(), which adds commands or messages to be
    forwarded."""
    faults = {"kill_relay": .5, "restart": .35, "restart_broker": .3,
              "outage": .45, "consumer_away": .2, "lose": .3, "refuse": .2,
              "pause": .4, "reload": .4}
    setups = {}
    traits = ("lanes",)
    waits = (.05, .1, .3, .6)
    may_hang_up = False

    def _prepare(self):
        self._counts, self._wait_left = (8, 60, 100), MAX_WAIT_S
        self._fix("mqtt.mqtt_version", None)
        self._fix("inbox_max_rows", self.rng.choice((None, None, 10, 40)))
        if self.rng.random() < .6:
            self.options["max_rows"] = 40

    def _fix(self, option, value):
        """Sets an option for the whole run, so that no reload changes it.  A
        `value` of None leaves the option at its default."""
        self.excluded.add(option)
        self.options.pop(option, None)
        if value is not None:
            self.options[option] = value

    def _put(self):
        if self.rng.random() < .25:
            super()._put()
        else:
            self._traffic()

    def _restart_broker(self):
        self._add("restart_broker")


class SuiteWorld(World):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.kills = []  # when the relay was killed

    @property
    def relay(self):
        return self.relays[0]

    @property
    def db(self):
        return self.devices[0].db

    def _add_broker(self, name="broker"):
        return rig.Broker(self.folder, name, lines=[
            "persistence true", f"persistence_file {self.folder}/{name}.db"])

    def _sections(self):
        self.db.executescript(JOURNAL)
        return {}

    def stop(self, relay, kill):
        super().stop(relay, kill)
        self.kills += [time.time()] * kill

    def take_over(self, relay, kill, inherits):
        began = time.time()
        super().take_over(relay, kill, inherits)
        self.kills += [began] * kill

    def _restart(self, broker, wipes):
        """Restarts a broker.  It keeps its sessions and retained values,
        unless `wipes` is set."""
        broker.end()
        if wipes:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(f"{self.folder}/{broker.name}.db")
        broker.restart()

    def restart_broker(self, relay, wipes=False):
        was_running = self.consumer.is_running()
        with relay.interrupted():
            # Kill the back end too, and start it again below.  A restart is
            # faster than waiting for the back end to reconnect.
            self.consumer.kill()
            self._restart(self.broker, wipes)
            if wipes:
                relay.proxy.filters.clear()
                self.consumer.create_session()
        if was_running:
            self.consumer.start()

    def queued(self):
        """Always returns an empty list, so that the checker never waits for
        the back end. The suites `forward` and `commands` check only that a
        message reaches the broker."""
        return []

    def outbox(self):
        """Returns the outbox's history.  The tables are read before the
        proxy's list of sends, so that the list includes every send that the
        tables reflect."""
        state = self.relay.state()
        rows = [Row(*row) for row in self.db.execute(
            "SELECT seq, id, topic, payload, at FROM journal")]
        sends = [send for send in self.relay.proxy.sends[:]
                 if send.topic not in messages.TOPICS]
        return Outbox(rows, sends, state.losses, state.dead(), [
            options.effective(one) for _, one in self.relay.trail.options])


class SuiteEpisode(Episode):
    """A run that skips the outbox rules of model.py, because the suite
    `outbox` checks those."""

    def _judge_now(self, reported):
        pass

    def _measure_waits(self):
        pass

    def _audit(self):
        pass

    def _progress(self):
        return [len(self.world.relay.proxy.sends)]

    def _judge_end(self):
        self._verify()
