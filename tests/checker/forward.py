# SPDX-License-Identifier: MIT
"""The suite `forward` tests forwarding between a local and a remote broker.
Messages are published at both.  A proxy in front of each broker records what
the relay publishes."""
import contextlib
import os
import random
import signal
import socket
import threading
import time

import backend
import forward_model as model
import forward_rules as rules
import mqtt5
import rig
from episode import PATIENCE_S, STALL_S, lasting
from forward_rules import LOCAL, REMOTE, STATE_TOPICS
from history import Violation
from messages import Publication
from proxy import Proxy
from suite import SuiteEpisode, SuitePlan, SuiteWorld

QUIET_S = .5


class ForwardPlan(SuitePlan):
    faults = {**SuitePlan.faults, "restart_local": .4, "local_outage": .35,
              "change_rules": .35, "wipe": .2}
    setups = {"state_topic": .5, "current": .35}

    def _prepare(self):
        super()._prepare()
        rng = self.rng
        self.versions = tuple(rng.choice((5, 5, 5, 4)) for _ in range(2))
        if self.versions[REMOTE] == 4:
            self._fix("mqtt.mqtt_version", 4)
        self._pools = {"site": rules.RULES}
        if "current" in self.features:
            self._pools["current"] = rules.CURRENT_RULES
        self.sections = tuple(map(self._section, self._pools))
        self._retained_share = rng.choice((0, .3, .3, 1))
        # Maps LOCAL or REMOTE to the option that sets a state topic at that
        # broker.
        self.state_keys = {}
        if "state_topic" in self.features:
            self.state_keys[LOCAL] = "state_topic"
        # The health_topic of setup's file takes the only last will.
        if self.seed % 5 in (1, 2) and not self.from_setup:
            self.state_keys[REMOTE] = "remote_state_topic"

    def _section(self, name):
        return rules.draw_section(self.rng, name, self._pools[name],
                                  self.versions)

    def _traffic(self):
        self._add("publish", side=self.rng.choice((LOCAL, REMOTE)),
                  count=self.rng.choice((1, 5, 30, 100)),
                  retained=self._retained_share, seed=self.rng.getrandbits(32))

    def _restart_local(self):
        self._add("restart_local")

    def _wipe(self):
        self._add("wipe", side=self.rng.choice((LOCAL, REMOTE)))

    def _local_outage(self):
        self._add("local_link", up=False)
        self._until("local_outage", "local_link", up=True)

    def _change_rules(self):
        self._add("change_rules",
                  section=self._section(self.rng.choice(list(self._pools))))


class Notifications:
    """A mock of systemd's notification socket.  It counts finished reloads,
    which the relay's log does not show."""

    def __init__(self, path):
        self.path, self.reloads = path, 0
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind(path)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        is_reloading = False
        while text := self._socket.recv(4096):
            is_reloading |= b"RELOADING=1" in text
            if is_reloading and b"READY=1" in text:
                is_reloading = False
                self.reloads += 1


class ForwardWorld(SuiteWorld):
    def open(self):
        plan = self.plan
        self.history = model.History(plan.versions, [(0, plan.sections)])
        self.local_broker = self._add_broker("local")
        self.local_proxy = Proxy(self.local_broker.port, plan.seed)
        self.notifications = Notifications(os.path.join(self.folder, "notify"))
        super().open()
        lasting(self.unsubscribed, STALL_S)

    def _sections(self):
        """Returns the relay's extra settings, with its [forward] sections.
        This runs just before the relay's first start, so it also prepares the
        brokers."""
        self.brokers = (self.local_broker, self.broker)
        self.proxies = (self.local_proxy, self.relay.proxy)
        # These retained values are older than the relay's subscriptions, so it
        # gets them only when the broker replays them.
        for side in (LOCAL, REMOTE):
            self.publish_to(side, [(rules.OLD_TOPICS[side], True)])
            self.proxies[side].ignored_topics.add(STATE_TOPICS[side])
        self.relay.environment["NOTIFY_SOCKET"] = self.notifications.path
        return {**super()._sections(), **self._settings()}

    def _settings(self):
        settings = {}
        for section in self.history.configs[-1][1]:
            keys = {"uri": f"tcp://127.0.0.1:{self.local_proxy.port}",
                    "client_id": section.name,
                    "mqtt_version": self.plan.versions[LOCAL],
                    "topic": list(section.rules),
                    # drop_qos0 must make no difference, because all messages
                    # here have QoS 1. So try both values.
                    "drop_qos0": self.plan.seed % 2,
                    "mark_incoming": int(self.plan.seed % 4 == 3),
                    "retain": "yes" if section.retain else "no",
                    "coalesce": "yes" if section.coalesce else "no"}
            if section.exclude:
                keys["exclude"] = ", ".join(section.exclude)
            if section.name == "current":
                keys["priority"] = 1
            else:
                for side, key in self.plan.state_keys.items():
                    keys[key] = STATE_TOPICS[side]
            settings.update({f"forward {section.name}.{key}": value
                             for key, value in keys.items()})
        return settings

    def heal(self):
        self.local_proxy.is_up = True
        super().heal()

    def next_offer(self, number):
        _, sections = self.history.configs[-1]
        topics = [topic for topic in rules.TOPICS[LOCAL]
                  if rules.crossings(sections, LOCAL, topic)]
        topics = topics or rules.TOPICS[LOCAL]
        one, = self._note_published(
            LOCAL, [(topics[number % len(topics)], False)])
        return one.topic, one.payload

    # Each public method below carries out the plan's event of the same name.

    def publish(self, _, side, count, retained, seed):
        rng = random.Random(seed)
        topics = rng.sample(rules.TOPICS[side], rng.choice((1, 4, 18, 18)))
        self.publish_to(side, [(rng.choice(topics), rng.random() < retained)
                               for _ in range(count)])

    def publish_to(self, side, pairs):
        """Publishes a new message for each (topic, retain) in `pairs`."""
        backend.publish(self.brokers[side].port, [
            Publication(one.topic, one.payload, {}, one.retain)
            for one in self._note_published(side, pairs)])

    def _note_published(self, side, pairs):
        history = self.history
        filters = frozenset(self.proxies[side].filters)
        new = [model.Published(side, topic, b"p%d" % number, retain,
                               time.time(), len(history.configs) - 1, filters)
               for number, (topic, retain)
               in enumerate(pairs, len(history.published))]
        history.published += new
        return new

    @contextlib.contextmanager
    def _local_fault(self):
        with self.local_proxy.held():
            self.history.breaks[LOCAL].append(time.time())
            self.local_proxy.cut()
            yield

    def local_link(self, _, up):
        with contextlib.nullcontext() if up else self._local_fault():
            self.local_proxy.is_up = up

    def restart_local(self, _, wipes=False):
        with self._local_fault():
            self._restart(self.local_broker, wipes)
            if wipes:
                self.local_proxy.filters.clear()

    def wipe(self, relay, side):
        self.history.wipes[side].append(time.time())
        self.proxies[side].failed_first_connect = False
        (self.restart_local, self.restart_broker)[side](relay, wipes=True)

    def change_rules(self, relay, section):
        _, old = self.history.configs[-1]
        self.history.configs.append((time.time(), tuple(
            section if one.name == section.name else one for one in old)))
        relay.sections = {
            name: value for name, value in relay.sections.items()
            if not name.startswith("forward ")} | self._settings()
        relay.proxy.may_end_session |= not rules.keeps_session(
            self.history.configs[-1][1])
        if not relay.is_running() or relay.was_standby:
            self.reload(relay, "restart", {})
            return
        # Send SIGHUP directly instead of calling self.reload(), which would
        # cut the connection to the remote broker. The relay itself must decide
        # which connections to end.
        relay.configure(relay.chosen)
        count = self.notifications.reloads
        relay.process.signal(signal.SIGHUP)
        rig.wait_for(lambda: self.notifications.reloads > count, "a reload")

    # The methods below collect what happened, so that the rules can check it.

    def view(self):
        history = self.history
        history.outbox = self.outbox()
        history.local_sends = self.local_proxy.sends[:]
        history.breaks[LOCAL].extend(
            set(self.kills) - set(history.breaks[LOCAL]))
        history.local_closings = self.local_proxy.closed_at[:]
        history.missed_connack = [proxy.failed_first_connect
                                  for proxy in self.proxies]
        history.no_session_at = [proxy.no_session_at for proxy in self.proxies]
        history.consumed = set(self.consumer.commits())
        history.breaks[REMOTE][:] = self.relay.proxy.closed_at
        return model.View(history)

    def unsubscribed(self):
        """Returns a list with one Violation if the relay has not subscribed to
        the filter of some forwarding rule, and else an empty list."""
        _, sections = self.history.configs[-1]
        lacking = [
            f"{section.name}: {rule}" for section in sections
            for rule in section.rules for side in (LOCAL, REMOTE)
            if rules.WAYS[rule.way][side] and (
                (section.name, self.relay.name)[side], rule.filter(side))
            not in self.proxies[side].filters]
        return [Violation("F1", "no subscription", lacking)] * bool(lacking)

    def retained(self, side):
        """Returns a broker's retained payloads by topic."""
        found = []
        with contextlib.closing(mqtt5.Client(
                self.brokers[side].port, "reader", "#", found.append)) as one:
            one.barrier()
        return {each.topic: each.payload.encode() for each in found}


class ForwardEpisode(SuiteEpisode):
    plan_class, world_class = ForwardPlan, ForwardWorld

    def _judge_now(self, reported):
        self.world.local_proxy.raise_failure()
        view = self.world.view()
        for rule in model.AT_ANY_TIME:
            self._record(rule(view))

    def _audit(self):
        world = self.world
        for side in self.plan.state_keys:
            if self.has_waited_in_vain \
                    or side == LOCAL and not world.local_proxy.is_up:
                continue
            is_up = world.relay.is_running() and world.relay.proxy.is_up
            self.has_waited_in_vain = not self._record(lasting(
                lambda: model.wrong_state(
                    world.retained(side).get(STATE_TOPICS[side]), is_up),
                PATIENCE_S))

    def _progress(self):
        return [len(proxy.sends) for proxy in self.world.proxies]

    def _not_stored(self):
        return self.world.unsubscribed() or model.lost(self.world.view())

    def _reconnects(self):
        """Restarts the relay, and waits until it has forwarded the retained
        values that the brokers replay.  Returns False after a violation."""
        world = self.world
        world.relay.stop()
        for proxy in world.proxies:
            proxy.filters.clear()
        world.relay.start()
        if not self._record(lasting(world.unsubscribed, STALL_S)):
            return False
        before = None
        while before != (before := self._progress()):
            time.sleep(QUIET_S)
            if not self._completes():
                return False
        return True

    def _diverged(self):
        world = self.world
        return model.diverged(world.view(), [world.retained(LOCAL),
                                             world.retained(REMOTE)])

    def _judge_end(self):
        world = self.world
        self._note("a requeue, and a message on each topic")
        world.requeue(world.relay, seed=0)
        for side in (LOCAL, REMOTE):
            world.publish_to(side, [(topic, False)
                                    for topic in rules.TOPICS[side]])
        if not self._completes():
            return
        self._audit()
        self._record(lasting(lambda: model.false_alarm(
            world.history, world.relay.device.report("check")), PATIENCE_S))
        self._note("two restarts")
        if self._reconnects() and self._record(
                lasting(self._diverged, PATIENCE_S)):
            since = time.time()
            if self._reconnects():
                self._record(model.resent(world.view(), since))
        world.relay.stop()
        self._audit()
        view = world.view()
        for rule in model.AT_THE_END:
            self._record(rule(view))
        super()._judge_end()

    def _judge_values(self, healed):
        """Live values need the relay, which _judge_end has stopped."""
        relay = self.world.relay
        if "POSTBAG_TEST_VALUES" in relay.environment:
            relay.start()
            super()._judge_values(healed)
