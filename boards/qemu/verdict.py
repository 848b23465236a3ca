# SPDX-License-Identifier: MIT
"""Compares what the gateway stored with what the subscriber received."""
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass
class Facts:
    reported: int  # readings that the firmware has called committed
    ledger: list[str]  # the ids of its messages, in hex
    readings: int  # these two are counted in its own state
    alarms: int
    received: list[dict[str, Any]]  # as mosquitto_sub prints them
    commands: list[str]
    notes: list[str]  # the effects: each command stores its name
    replies: list[dict[str, Any]]
    is_sound: bool  # by postbag verify


def count_commits(console: Path) -> int:
    """The firmware prints "<sensor> <microseconds>" after each commit."""
    return len(re.findall(rb"(?m)^[a-z_]+ \d+\r?$", console.read_bytes()))


def first_copies(facts: Facts) -> dict[str, dict[str, str]]:
    """The attributes of each message by its id, in the order of arrival."""
    first: dict[str, dict[str, str]] = {}
    for message in facts.received:
        attributes = message["properties"]["user-properties"]
        first.setdefault(attributes["id"].replace("-", ""), attributes)
    return first


def out_of_order(facts: Facts) -> int:
    newest: dict[str, int] = {}
    wrong = 0
    for attributes in first_copies(facts).values():
        key, version = attributes["partitionkey"], attributes["keyversion"]
        wrong += int(version) <= newest.get(key, 0)
        newest[key] = max(int(version), newest.get(key, 0))
    return wrong


def faults(facts: Facts) -> dict[str, int]:
    """Each must be 0."""
    committed, arrived = set(facts.ledger), set(first_copies(facts))
    commands = set(facts.commands)
    answered = {reply["properties"].get("correlation-data")
                for reply in facts.replies}
    return {
        "commits undone by a cut": max(0, facts.reported - facts.readings),
        "lost": len(committed - arrived),
        "received, not committed": len(arrived - committed),
        "state without message":
            abs(facts.readings + facts.alarms - len(facts.ledger)),
        "out of order in a key": out_of_order(facts),
        "commands without effect": len(commands - set(facts.notes)),
        "effects doubled": len(facts.notes) - len(set(facts.notes)),
        "commands without reply": len(commands - answered),
        "damaged databases": int(not facts.is_sound),
    }


def show(facts: Facts) -> bool:
    distinct = len(first_copies(facts))
    found = faults(facts)
    print()
    for name, count in {
            "rows committed": len(facts.ledger),
            "delivered distinct": distinct,
            "duplicates, same id": len(facts.received) - distinct,
            "commands, each sent twice": len(facts.commands), **found}.items():
        print(f"  {name:<28}{count:6}")
    is_good = not any(found.values())
    print("\nOK: nothing was lost and no effect doubled" if is_good
          else "\nFAILED: the report shows a broken guarantee")
    return is_good
