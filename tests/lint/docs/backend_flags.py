# SPDX-License-Identifier: MIT
"""Turns the help texts of postbag-backend into Markdown."""
import argparse
import collections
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
    if value.startswith("["):
        return value.upper()
    if action.nargs in ("+", "*"):
        value += "..."
    return value if action.required and action.nargs != "*" else f"[{value}]"


def item(action: argparse.Action) -> str:
    meaning = f": {escaped(action.help % vars(action))}" if action.help else ""
    return f"- `{spelling(action)}`{meaning}\n"


def flags(verb: argparse.ArgumentParser) -> dict[str, str]:
    """Maps the long name of each flag of a verb to its list item."""
    return {each.option_strings[-1]: item(each) for each in verb._actions
            if each.option_strings
            and each.option_strings[-1] not in ("--help", SHARED)}


def common_flags(parsers: dict[str, argparse.ArgumentParser]) -> list[str]:
    """Returns each flag's most frequent item, if several verbs have it."""
    counts = collections.Counter(
        flag for verb in parsers.values() for flag in flags(verb).items())
    common: dict[str, str] = {}
    for (name, text), count in counts.most_common():
        if count > 1:
            common.setdefault(name, text)
    return list(common.values())


def section(name: str, parsers: dict[str, argparse.ArgumentParser]) -> str:
    verb, common = parsers[name], common_flags(parsers)
    operands = [each for each in verb._actions if not each.option_strings]
    usage = " ".join(["postbag-backend", name, *map(spelling, operands)])
    items = [item(each) for each in operands if each.help]
    items += [text for text in flags(verb).values() if text not in common]
    if names := [f"`{flag}`" for flag, text in flags(verb).items()
                 if text in common]:
        items.append(f"- [Common flags](#common-flags): {', '.join(names)}")
    notes = escaped(verb.epilog or "")
    first = next(key for key in parsers if parsers[key].epilog == verb.epilog)
    if notes and first != name:
        notes = f"The notes on `{first}` apply."
    parts = (f"## `{usage}`", escaped(verb.description or ""),
             "".join(items).strip(), notes)
    return "".join(f"{part}\n\n" for part in parts if part)


def reference(parse: Callable[[], object]) -> str:
    parsers = verbs(parse)
    shared, = {item(verb._option_string_actions[SHARED])
               for verb in parsers.values()}
    return (f"\n## Common flags\n\nEvery command takes `{SHARED}`, and lists"
            f" which of the others it takes.\n\n{shared}"
            + "".join(common_flags(parsers)) + "\n"
            + "".join(section(name, parsers) for name in parsers))
