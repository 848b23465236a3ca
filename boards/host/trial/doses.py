# SPDX-License-Identifier: MIT
"""Checks the replies to the action "dose" against the mock pump's own log."""
from collections import Counter
from collections.abc import Iterator
from typing import Any

TOPIC = "gw/host/cmd/dose"
REPLY_TOPIC = f"{TOPIC}/res"
LOG = "gateway.db-pump.log"
# A reply's property `status`, and the state that the back end would show.
STATES = {"done": "answered", "rejected": "rejected", "failed": "unknown"}
# What the pump may have done in each state.
MOVES: dict[str, list[list[str]]] = {
    "answered": [["on", "off"]], "rejected": [[]],
    "unknown": [[], ["on"], ["on", "off"]]}


class Doses:
    """`expected` has the state that the story has planned for each dose's
    id. `replies` are the messages on REPLY_TOPIC."""

    def __init__(self, expected: dict[str, str], replies: list[Any],
                 log: str) -> None:
        states: dict[str, set[str]] = {name: set() for name in expected}
        moves: dict[str, list[str]] = {name: [] for name in expected}
        for reply in replies:
            properties = reply["properties"]
            status = properties["user-properties"].get("status")
            states[properties["correlation-data"]].add(
                STATES.get(status, "unknown"))
        for move, name in map(str.split, log.splitlines()):
            moves[name].append(move)
        self.sent = len(expected)
        self.counts = Counter(state for each in states.values()
                              for state in each)
        self.starts = sum(each.count("on") for each in moves.values())
        # Each of these must be 0.
        self.doubled = sum(each.count("on") > 1 for each in moves.values())
        self.false = sum(moves[name] not in MOVES[state]
                         for name in expected for state in states[name])
        self.unexpected = sum(states[name] != {state}
                              for name, state in expected.items())

    def is_good(self) -> bool:
        return not (self.doubled or self.false or self.unexpected)

    def lines(self) -> Iterator[tuple[object, ...]]:
        yield ("actions",)
        yield ("doses sent", self.sent, "each twice")
        yield ("answered", self.counts["answered"], "the pump ran to its end")
        yield ("rejected", self.counts["rejected"], "the pump did not move")
        yield ("unknown", self.counts["unknown"],
               "a kill interrupted it, and it was not repeated")
        yield ("moved twice", self.doubled,
               f"the pump's own log has {self.starts} starts")
        yield ("false states", self.false, "contradicted by that log")
        yield ("wrong or missing replies", self.unexpected, "")
