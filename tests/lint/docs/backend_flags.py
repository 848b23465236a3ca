# SPDX-License-Identifier: MIT
"""Turns the help texts of postbag-backend into Markdown."""
import argparse
import contextlib
import re
from collections.abc import Callable
from unittest import mock

SHARED = "--db"


def verbs(parse: Callable[[], object]) -> dict[str, argparse.ArgumentParser]:
    """Returns the parser of each verb that `parse` builds. The printed help
    would not do, because its layout differs between versions of Python."""
    with mock.patch.object(argparse.ArgumentParser, "parse_known_args",
                           autospec=True, side_effect=SystemExit) as stop:
        with contextlib.suppress(SystemExit):
            parse()
    found, = [action.choices for action in stop.call_args.args[0]._actions
              if action.dest == "verb"]
    return dict(found)


def escaped(text: str) -> str:
    """Escapes what Markdown would interpret, except inside backticks."""
    return re.sub(r"(`.*?`)|\*", lambda found: found[1] or r"\*", text)


def spelling(action: argparse.Action) -> str:
    value = str(action.metavar or "|".join(action.choices or ())
                or action.dest.upper())
    if action.option_strings:
        names = ", ".join(action.option_strings)
        return names if action.nargs == 0 else f"{names} {value}"
    if action.nargs in ("+", "*"):
        value += "..."
    return value if action.required and action.nargs != "*" else f"[{value}]"


def item(action: argparse.Action) -> str:
    meaning = f": {escaped(action.help % vars(action))}" if action.help else ""
    return f"- `{spelling(action)}`{meaning}\n"


def section(name: str, verb: argparse.ArgumentParser) -> str:
    operands = [each for each in verb._actions if not each.option_strings]
    flags = [each for each in verb._actions if each.option_strings
             and each.option_strings[-1] not in ("--help", SHARED)]
    usage = " ".join(["postbag-backend", name, *map(spelling, operands)])
    items = [each for each in operands if each.help] + flags
    parts = (f"## `{usage}`", escaped(verb.description or ""),
             "".join(map(item, items)).strip(), escaped(verb.epilog or ""))
    return "".join(f"{part}\n\n" for part in parts if part)


def reference(parse: Callable[[], object]) -> str:
    parsers = verbs(parse)
    shared, = {item(verb._option_string_actions[SHARED])
               for verb in parsers.values()}
    return f"\nEvery command takes this flag:\n\n{shared}\n" + "".join(
        section(name, verb) for name, verb in parsers.items())
