# SPDX-License-Identifier: MIT
"""Takes the defaults of options from the environment."""
import difflib
import os
import re
from argparse import Action, ArgumentParser, ArgumentTypeError
from collections.abc import Iterable, Iterator

PREFIX = "POSTBAG_BACKEND_"
# This setting has no flag.
READ_ONLY_ORM = PREFIX + "READ_ONLY_ORM"
SWITCH = {"1": True, "true": True, "yes": True,
          "0": False, "false": False, "no": False}
# Kubernetes sets these for each service whose name begins with our own.
SERVICE_LINK = re.compile(r"\w*_(SERVICE_(HOST|PORT)|PORT_\d+_|PORT=\w+://)")


def set_defaults(parser: ArgumentParser) -> None:
    """--keep-days comes from POSTBAG_BACKEND_KEEP_DAYS, and so on."""
    for ending, action in _actions(parser).items():
        name = PREFIX + ending
        if not (text := os.environ.get(name)):
            continue
        try:
            value = _convert(action, text)
        except ArgumentTypeError as error:
            parser.error(f"{name}: {error}")
        except ValueError:
            parser.error(f"{name} has an invalid value: {text!r}")
        if value is not None:
            parser.set_defaults(**{action.dest: value})
        action.required = False
    switch = (os.environ.get(READ_ONLY_ORM) or "0").lower()
    try:
        _check_choice(switch, SWITCH)
    except ArgumentTypeError as error:
        parser.error(f"{READ_ONLY_ORM}: {error}")
    parser.set_defaults(read_only_orm=SWITCH[switch])


def unknown(parser: ArgumentParser) -> Iterator[str]:
    """A warning for each variable that has the prefix, but no option. It is
    no error, because a script may have variables of its own."""
    known = [*_actions(parser), READ_ONLY_ORM.removeprefix(PREFIX)]
    for name, text in sorted(os.environ.items()):
        ending = name.removeprefix(PREFIX)
        if (name.startswith(PREFIX) and ending not in known
                and not SERVICE_LINK.match(f"{name}={text}")):
            nearest, = difflib.get_close_matches(ending.upper(), known, 1, 0)
            yield (f"{name} is unknown and ignored; the nearest known"
                   f" variable is {PREFIX}{nearest}")


def _actions(parser: ArgumentParser) -> dict[str, Action]:
    """By the name of the variable, without the prefix."""
    return {
        (action.option_strings or [action.dest])[-1]
        .lstrip("-").replace("-", "_").upper(): action
        for action in parser._actions if action.dest != "help"}


def _convert(action: Action, text: str) -> object:
    """None for a switch that is off."""
    if action.nargs == 0:
        _check_choice(text.lower(), SWITCH)
        return action.const if SWITCH[text.lower()] else None
    if action.choices:
        _check_choice(text, action.choices)
    return action.type(text) if callable(action.type) else text


def _check_choice(text: str, choices: Iterable[str]) -> None:
    if text not in choices:
        raise ArgumentTypeError(f"{text!r} is not one of {', '.join(choices)}")
