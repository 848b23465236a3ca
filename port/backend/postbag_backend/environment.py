# SPDX-License-Identifier: MIT
"""Takes the defaults of options from the environment."""
import os
from argparse import Action, ArgumentParser, ArgumentTypeError

PREFIX = "POSTBAG_BACKEND_"
SWITCH = {"1": True, "true": True, "yes": True,
          "0": False, "false": False, "no": False}


def set_defaults(parser: ArgumentParser) -> None:
    """--keep-days comes from POSTBAG_BACKEND_KEEP_DAYS, and so on.

    Unknown variables are ignored: Kubernetes sets some with this prefix."""
    for action in parser._actions:
        name = PREFIX + action.dest.upper()
        if action.dest == "help" or not os.environ.get(name):
            continue
        try:
            action.default = _convert(action, os.environ[name])
        except ArgumentTypeError as error:
            parser.error(f"{name}: {error}")
        except (KeyError, ValueError):
            parser.error(f"{name} has an invalid value: {os.environ[name]!r}")
        action.required = False


def _convert(action: Action, text: str) -> object:
    if action.nargs == 0:
        return action.const if SWITCH[text.lower()] else action.default
    value = action.type(text) if callable(action.type) else text
    if action.choices and value not in action.choices:
        raise ValueError(text)
    return value
