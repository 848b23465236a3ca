# SPDX-License-Identifier: MIT
"""The rules that the checker applies to commands. They are derived from
docs/commands.md and docs/guides/python.md. A "run" is one call of a handler.

C1. Every command that the broker accepted ends as done or dead.
C2. The handler's outcomes and max_attempts determine how often a command runs.
    Each kill of the handler's process may add or remove one run per consumer.
    Without max_attempts, two recorded crashes in a row end a client's command.
C3. When the relay runs a program as the handler, the attempt numbers of a
    command rise, and the program's runs never overlap.
C4. A handler's effect commits once if the command is done. Otherwise it never
    commits.
C5. A done command has one reply, which arrives unless its loss is reported.
    With reply_dead, so has a dead one.  If two crashes ended it, that says so.
C6. Commands with the same key run in order. The next one starts only after the
    last run of the previous one.
"""
import collections
import functools
from dataclasses import dataclass, field

from model import rule
from suite_model import has_arrived, unreported

# For each kind of command: how many handler runs it needs, and its final
# state.  The handler of a `put` command also puts a message.  If the outbox is
# full, that command is retried without using an attempt.  The client has more
# kinds; see handlers/client.py.
KINDS = {"ok": (1, "done"), "slow": (1, "done"), "flaky": (2, "done"),
         "reject": (1, "dead"), "fail": (float("inf"), "dead"),
         "put": (1, "done")}
DEFAULT_ATTEMPTS = 12
CRASHED = "the process ended"
REPLY_TOPIC, EFFECT_TOPIC = "gw/reply/{id}", "gw/effect/{id}"

# `runner` names the process that runs the consumer's handler: "relay",
# "script" (a shell script) or "client" (the Python client).  `max_attempts` is
# None if the user has not set it.
Consumer = collections.namedtuple("Consumer", "name runner max_attempts")


@dataclass(eq=False)
class Command:
    id: str
    consumer: Consumer
    kind: str
    at: float  # a time just before the command was first published
    state: str | None = None  # the column `state` of its inbox row
    attempts: list = field(default_factory=list)  # each run's attempt number
    overlaps: bool = False  # two runs of its consumer overlapped
    effects: int = 0
    key: str | None = None
    reason: str | None = None  # the user property of its reply
    # The line number of each of this command's runs in the handlers' log.
    places: list = field(default_factory=list)

    def __str__(self):
        return (f"{self.id} ({self.kind}, {self.consumer.name}, max_attempts"
                f" {self.consumer.max_attempts}) is {self.state} after the"
                f" runs {self.attempts}")


def most_attempts(command):
    return command.consumer.max_attempts or DEFAULT_ATTEMPTS


def planned(command):
    """Returns how often the command's handler runs, and the command's final
    state, if no process is killed."""
    runs, state = KINDS[command.kind]
    limit = most_attempts(command)
    return (runs, state) if runs <= limit else (limit, "dead")


def kills_of_client(command):
    """Like kills_needed, for the Python client.  Each attempt has either ended
    as the command asks, or by a kill, which counts as a crash."""
    kinds, never = command.kind.split(","), float("inf")
    last = max(command.attempts, default=0)

    def end(state, attempt):
        return 0 if command.state == state and last <= attempt else never

    @functools.cache
    def fewest(attempt, crashes):
        if (attempt > most_attempts(command)
                or crashes == 2 and not command.consumer.max_attempts):
            return end("dead", attempt - 1)
        kind = kinds[:attempt][-1]
        if attempt not in command.attempts:
            as_asked = never
        elif kind in ("crash", "fail"):
            as_asked = fewest(attempt + 1, (crashes + 1) * (kind == "crash"))
        else:
            as_asked = end(KINDS[kind][1], attempt)
        return min(as_asked, 1 + fewest(attempt + 1, crashes + 1))

    # A crash in the first attempt may go unrecorded, so that number repeats.
    counted = [n for n in command.attempts if n > 1 or kinds[0] != "crash"]
    return fewest(1, 0) + len(counted) - len(set(counted))


def kills_needed(command):
    """Returns how often the handler's process must have been killed to explain
    the command's runs and state.  Returns infinity if no number of kills
    explains them."""
    if command.consumer.runner == "client" and command.kind != "put":
        return kills_of_client(command)
    runs, state = planned(command)
    count = len(command.attempts)
    if command.kind == "put":
        count = min(count, 1)
    if command.state == "done" and (state == "dead" or count < runs):
        return float("inf")
    return max(abs(count - runs), command.state != state)


@rule("C1", "a command is neither done nor dead")
def unfinished(commands):
    return (str(one) for one in commands if one.state not in ("done", "dead"))


@rule("C2", "no kill explains the runs of a command")
def wrong_runs(commands, kills):
    """Yields each command whose runs or final state differ from planned(),
    unless kills explain the difference.

    `kills` maps each process that runs handlers to the times at which it was
    killed. For each consumer, one kill explains at most one difference.
    """
    unused = {}
    for one in reversed(commands):
        left = unused.setdefault(one.consumer,
                                 sorted(kills[one.consumer.runner]))
        needed = kills_needed(one)
        if needed > sum(at > one.at for at in left):
            yield str(one)
        elif needed:
            del left[-needed:]


@rule("C2", "a program ran more often than max_attempts")
def too_many_runs(commands):
    return (str(one) for one in commands if one.consumer.runner == "relay"
            and len(one.attempts) > most_attempts(one))


@rule("C3", "POSTBAG_ATTEMPT did not rise, or two runs overlapped")
def confused_runs(commands):
    return (str(one) for one in commands if one.consumer.runner == "relay"
            and (one.overlaps or one.attempts != sorted(set(one.attempts))))


@rule("C4", "the number of effects is wrong")
def wrong_effects(commands, outbox):
    messages = collections.Counter(row.topic for row in outbox.rows)
    for one in commands:
        count = int(one.state == "done" and one.consumer.runner == "client")
        puts = messages[EFFECT_TOPIC.format(id=one.id)]
        if (one.effects, puts) != (count, count * (one.kind == "put")):
            yield f"{one}; {one.effects} effects, {puts} messages"


def replies(commands, outbox):
    """Maps each Command to the outbox Rows of its replies."""
    rows = collections.defaultdict(list)
    for row in outbox.rows:
        rows[row.topic].append(row)
    return {one: rows[REPLY_TOPIC.format(id=one.id)] for one in commands}


@rule("C5", "a reply is missing, wrong, or has two ids")
def wrong_replies(commands, outbox):
    """A done command must have exactly one reply. With the option reply_dead,
    a dead command must have an empty reply."""
    answers_dead = any("reply_dead" in one for one in outbox.options)
    for one, rows in replies(commands, outbox).items():
        wanted = [b"re " + one.id.encode()] if one.state == "done" \
            else [b""] * answers_dead
        found = [payload for _, payload
                 in {(row.id, row.payload) for row in rows}]
        if found != wanted:
            yield f"{one}; replies {found}"
        elif (found and one.kind == "crash" and not one.consumer.max_attempts
              and CRASHED not in (one.reason or "")):
            yield f"{one}; reason {one.reason}"


@rule("C5", "a reply neither arrived nor was reported as lost")
def lost_replies(commands, outbox):
    arrived = {send.topic for send in outbox.sends if has_arrived(send)}
    yield from map(str, unreported(outbox, {
        one: rows for one, rows in replies(commands, outbox).items()
        if rows and rows[0].topic not in arrived}))


@rule("C6", "a command overtook an earlier one of its key")
def out_of_order(commands):
    last = {}
    for one in commands:
        if one.key and one.places:
            before = last.get((one.consumer, one.key))
            if before and before.places[-1] > one.places[0]:
                yield f"{one}; before the last run of {before.id}"
            last[one.consumer, one.key] = one


def judge(commands, outbox, kills):
    return (unfinished(commands) or wrong_runs(commands, kills)
            + too_many_runs(commands) + confused_runs(commands)
            + wrong_effects(commands, outbox) + wrong_replies(commands, outbox)
            + lost_replies(commands, outbox) + out_of_order(commands))
