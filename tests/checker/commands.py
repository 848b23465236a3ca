# SPDX-License-Identifier: MIT
"""The checker's suite `commands`, which tests incoming commands under faults.

There are three types of handler:
- programs that the relay runs
- a shell script that pulls commands from the inbox
- the Python client

The handlers are in the folder `handlers`. They log each of their runs."""
import collections
import contextlib
import os
import random
import signal
import sys
import time
from pathlib import Path

import backend
import commands_model as model
import rig
from commands_model import Command, Consumer
from episode import PATIENCE_S, lasting
from messages import Publication
from plan import Event
from suite import SuiteEpisode, SuitePlan, SuiteWorld
from world import BURST

HANDLERS = Path(__file__).resolve().parent / "handlers"
CLIENT = HANDLERS.parents[2] / "port/python"
MAX_ATTEMPTS = 4  # the relay's global option max_attempts
CONSUMERS = (Consumer("plain", "relay", None),
             Consumer("once", "relay", 1), Consumer("twice", "relay", 2),
             Consumer("script", "script", None),
             Consumer("client", "client", 3),
             Consumer("commands", "client", None))
COMMON_KINDS = ("ok",) * 6 + ("slow", "reject")
# The kinds of command that each type of handler gets. The shell script gets no
# commands of the kind `fail`. It would report them with `postbag inbox fail`,
# and that subcommand's default backoff is too long for this test.
KINDS = {"relay": (*COMMON_KINDS, "flaky", "fail"),
         "script": (*COMMON_KINDS, "flaky"),
         "client": (*COMMON_KINDS, "fail,ok", "fail", "put", "put")}
CRASHES = ("crash", "crash,crash,ok", "fail,crash,ok", "crash,fail,crash,ok")
KEYS = (None, "a", "a", "a", "b")


class CommandPlan(SuitePlan):
    faults = {**SuitePlan.faults, "pause": .7, "kill_puller": .5}
    setups = {"repeat": .5}

    def _prepare(self):
        super()._prepare()
        self._fix("max_attempts", None if self.from_setup else MAX_ATTEMPTS)
        self._fix("reply_dead", self.rng.choice((None, 1)))

    def _generate(self):
        super()._generate()
        self.events.insert(self.rng.randrange(len(self.events)),
                           Event("crashes", 0, {}))

    def _traffic(self):
        self._add("commands", count=self.rng.choice((1, 3, 8, 15)),
                  seed=self.rng.getrandbits(32))

    def _pause(self):
        """Pauses the destination and puts enough messages to fill the
        outbox."""
        super()._pause()
        self._add("put", count=50, by="sql", style=0, seed=self.seed + len(
            self.events))
        self._traffic()
        self._wait()

    def _kill_relay(self):
        self._add("provoke", runner="relay", seed=self.rng.getrandbits(32))
        super()._kill_relay()

    def _kill_puller(self):
        runner = self.rng.choice(("script", "client"))
        self._add("provoke", runner=runner, seed=self.rng.getrandbits(32))
        self._add("kill_puller", runner=runner)

    def _repeat(self):
        self._add("repeat", seed=self.rng.getrandbits(32))


class CommandWorld(SuiteWorld):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.sent = []  # every Command that was published
        # Maps "script" and "client" to the process that pulls their commands.
        self.pullers = {}
        self.kills_of = {"relay": self.kills, "script": [], "client": []}
        self.runs_path = Path(self.folder, "runs")

    def open(self):
        self.runs_path.touch()
        super().open()
        rig.wait_for(lambda: len([
            one for _, one in set(self.relay.proxy.filters)
            if one.startswith("command/")]) == len(self.consumers),
            "the subscriptions")
        for runner in {one.runner for one in self.consumers} - {"relay"}:
            self._start_puller(runner)

    def _sections(self):
        plain = CONSUMERS[0]._replace(
            max_attempts=self.plan.options.get("max_attempts"))
        self.consumers = (plain, *CONSUMERS[1:])
        self.db.execute("CREATE TABLE effect(id)")
        settings = {**super()._sections(), "reply_topics": "gw/reply/#"}
        for name, runner, max_attempts in self.consumers:
            settings[f"consumer {name}.filter"] = f"command/{name}"
            if runner == "relay":
                settings[f"consumer {name}.exec"] = \
                    f'"{HANDLERS}/program.sh" "{self.runs_path}"'
            if runner == "relay" and name != plain.name:
                settings[f"consumer {name}.max_attempts"] = max_attempts
        return settings

    def _start_puller(self, runner):
        command = {"script": [HANDLERS / "pull.sh", self.tools.command],
                   "client": [sys.executable, "-B", HANDLERS / "client.py"]}
        self.pullers[runner] = rig.Process(
            self.folder, runner,
            [*command[runner], self.devices[0].path, self.runs_path],
            env={"PYTHONPATH": str(CLIENT),
                 **(self.progress.card.env if self.progress else {})},
            start_new_session=True)

    def _end_puller(self, runner):
        process = self.pullers.pop(runner)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.kill()

    def close(self):
        for runner in list(self.pullers):
            self._end_puller(runner)
        super().close()

    def script_commits(self):
        path = Path(f"{self.runs_path}.commits")
        return list(map(float, path.read_text("utf-8").split()
                        if path.exists() else ()))

    # Each public method below carries out the plan's event of the same name.

    def _publish(self, commands):
        backend.publish(self.broker.port, [
            Publication(f"command/{one.consumer.name}",
                        f"{one.id} {one.kind}\n".encode(),
                        {"id": one.id, "partitionkey": one.key} if one.key
                        else {"id": one.id})
            for one in commands], model.REPLY_TOPIC)

    def _send(self, pairs):
        """Publishes a new command for each (Consumer, kind) in `pairs`."""
        rng = random.Random(f"{self.plan.seed}/{len(self.sent)}")
        new = [Command(f"c{number}", *pair, time.time(), key=rng.choice(KEYS))
               for number, pair in enumerate(pairs, len(self.sent))]
        self.sent += new
        self._publish(new)

    def commands(self, _, count, seed):
        rng = random.Random(seed)
        self._send([(one, rng.choice(KINDS[one.runner]))
                    for one in rng.choices(self.consumers, k=count)])

    def crashes(self, _):
        self._send([(one, kind) for one in self.consumers
                    if one.runner == "client" for kind in CRASHES])

    def provoke(self, _, runner, seed):
        """Sends commands and waits briefly for a handler to start, so that the
        kill that follows is likely to interrupt it."""
        rng, size = random.Random(seed), self.runs_path.stat().st_size
        self._send([(one, rng.choice(("ok", "slow")))
                    for one in self.consumers if one.runner == runner])
        with contextlib.suppress(AssertionError):
            rig.wait_for(lambda: self.runs_path.stat().st_size > size, "a run",
                         seconds=.3)

    def repeat(self, _, seed):
        self._publish(random.Random(seed).sample(self.sent,
                                                 min(len(self.sent), 5)))

    def kill_puller(self, _, runner):
        self._end_puller(runner)
        self.kills_of[runner].append(time.time())
        self._start_puller(runner)

    # The traffic of progress.py

    def ask(self, number):
        """Each type of handler gets its turn."""
        by_runner = list({one.runner: one for one in self.consumers}.values())
        self._send([(by_runner[number % len(by_runner)], "ok")])
        return model.REPLY_TOPIC.format(id=self.sent[-1].id)

    def burst(self):
        self._send([(self.consumers[0], "ok")] * BURST)

    # What the checker observes, as input for the rules

    def observed(self):
        """Updates each sent Command from the database and from the handlers'
        log of runs, and returns the Commands."""
        states = dict(self.db.execute("SELECT id, state FROM inbox"))
        effects = collections.Counter(
            id_ for id_, in self.db.execute("SELECT id FROM effect"))
        reasons = dict(self.db.execute(
            "SELECT topic, json_extract(headers, '$.reason') FROM journal"))
        runs = collections.defaultdict(list)
        places = collections.defaultdict(list)
        lines = self.runs_path.read_text("utf-8").splitlines()
        for place, line in enumerate(lines):
            id_, attempt, company = line.split()
            runs[id_].append((int(attempt), company))
            places[id_].append(place)
        for one in self.sent:
            one.state, one.effects = states.get(one.id), effects[one.id]
            one.attempts = [attempt for attempt, _ in runs[one.id]]
            one.reason = reasons.get(model.REPLY_TOPIC.format(id=one.id))
            one.places = places[one.id]
            one.overlaps = any(each != "alone" for _, each in runs[one.id])
        return self.sent


class CommandEpisode(SuiteEpisode):
    plan_class, world_class = CommandPlan, CommandWorld

    def _not_stored(self):
        return model.unfinished(self.world.observed())

    def _judge_end(self):
        """Checks the rules for commands at the end of a run.  It polls before
        it reports a violation, because stored replies may still be on their
        way to the broker."""
        world = self.world
        self._record(lasting(
            lambda: model.judge(world.observed(), world.outbox(),
                                world.kills_of),
            PATIENCE_S, self._progress))
        super()._judge_end()
