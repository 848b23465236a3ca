# SPDX-License-Identifier: MIT
"""Builds the option tables of docs/configuration.md by running `postbag`.

Most facts come from `postbag relay --options`.  Two come from elsewhere:

- If the database stores an option, its default is read from a new database.
- If an option allows only certain words, they are read from the error message
  that `postbag` prints for a wrong word.
"""
import collections
import contextlib
import json
import os
import re
import sqlite3
import subprocess
import tempfile

Option = collections.namedtuple("Option", "name default low high unit help")

# The `unit` of an option whose value is text.  For such an option, `low` and
# `high` limit the text's length.
TEXT = "text"
# This script assumes that a text option with a length limit of at most this
# many bytes accepts only a fixed set of words.
MAX_CHOICE_BYTES = 32
SUFFIXES = {
    "ms": (("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000),
           ("ms", 1)),
    "s": (("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)),
    "bytes": (("GB", 10**9), ("M", 2**20), ("K", 2**10)),
}
# For each option here, the other settings that the relay needs before it
# accepts all of the option's values.
NEEDS = {
    "batch_wait_ms": {"postbag": {"batch_max": 2}},
    "compress": {"postbag": {"batch_max": 2}},
    "profile": {"mqtt": {"mqtt_version": 4}},
    "mqtt.will_delay_s": {"mqtt": {"will_topic": "gone"}},
    "mqtt.will_retain": {"mqtt": {"will_topic": "gone"}},
    "consumer.max_attempts": {"consumer": {"exec": "/bin/true"}},
}
ROW = re.compile(r"\| `(\w+)` \| `?(.*?)`? \| (`?)(\d+)\.\.(\d+)`? (.*?) \| "
                 r"(.*) \|")
STORED_CLAUSE = re.compile(r"; (stored in|unset( or 0)?: keep) the .*")
DEFAULT_CLAUSE = re.compile(r"; (?:unset|0): ([^;]*)")
OVERRIDE = re.compile(r"^overrides option \w+")
# Matches a final list such as ": a, b or c" in a help text.  It is removed,
# because the table's column "Values" has the same list.
BARE_CHOICES = re.compile(r": (\w+, )*\w+ or \w+$")


def output(*command):
    return subprocess.run(command, check=True, capture_output=True,
                          text=True).stdout


def listed_options(postbag):
    """Yields an Option for each row of `postbag relay --options`.  The name of
    an option outside [postbag] starts with its section, as in mqtt.uri."""
    prefix = ""
    for line in output(postbag, "relay", "--options").splitlines():
        if line.startswith("`["):
            prefix = "" if line == "`[postbag]`" else line.strip("`[]") + "."
        elif line.startswith("| `"):
            name, default, is_number, low, high, unit, text = ROW.fullmatch(
                line).groups()
            yield Option(prefix + name, default, int(low), int(high),
                         unit if is_number else TEXT, text)


def stored_defaults(postbag, folder):
    """Maps each option that the database stores to its value in a new
    database.  For a limit, 0 means unlimited."""
    path = os.path.join(folder, "new.db")
    output(postbag, "init", path)
    status = json.loads(output(postbag, "status", path, "-o", "json"))
    with contextlib.closing(sqlite3.connect(path)) as db:
        meta = dict(db.execute("SELECT key, value FROM outbox_meta"))
    inbox = {f"inbox_{key}": value for key, value in status["inbox"].items()}
    return {**meta, **inbox,
            "profile": status["destinations"][0]["profile"] or "any"}


def check(postbag, folder, name, value):
    """Runs `postbag relay --check` on a minimal configuration that sets the
    option `name` to `value`, and returns the finished process."""
    sections = {
        "postbag": {"db": os.path.join(folder, "new.db")},
        "mqtt": {"uri": "tcp://127.0.0.1:1883", "client_id": "gw1"},
        "consumer": {"filter": "cmd/#"},
        "forward": {"uri": "tcp://127.0.0.1:1884", "topic": "data/# out 1"}}
    section, _, key = name.rpartition(".")
    sections[section or "postbag"][key] = value
    for kind, keys in NEEDS.get(name, {}).items():
        sections[kind].update(keys)
    path = os.path.join(folder, "check.ini")
    with open(path, "w", encoding="utf-8") as file:
        for kind, keys in sections.items():
            if kind in ("postbag", "mqtt"):
                print(f"[{kind}]", file=file)
            elif kind == section:
                print(f"[{kind} a]", file=file)
            else:
                continue
            file.writelines(f"{k} = {v}\n" for k, v in keys.items())
    return subprocess.run([postbag, "relay", "--check", "--config", path],
                          capture_output=True, text=True, check=False)


def choices(postbag, folder, name):
    error = check(postbag, folder, name, "wrong").stderr
    found = re.search(r"wrong; (?:it must be|there are) (.*)", error)
    if not found:
        raise ValueError(f"the error for {name} lists no choices: {error}")
    return re.split(", | or ", found[1])


def is_switch(option):
    return (option.low, option.high, option.unit) == (0, 1, "")


def is_stored(option):
    return STORED_CLAUSE.search(option.help) is not None


def spelled(option, value):
    """Formats a value as a user would write it in the configuration file."""
    if option.unit == TEXT:
        return f"`{value}`"
    number = int(value)
    if is_switch(option):
        return "`yes`" if number else "`no`"
    for suffix, size in SUFFIXES.get(option.unit, ()):
        if number and number % size == 0:
            return f"`{number // size}{suffix}`"
    return f"`{number}`"


def default_and_meaning(option, stored):
    """Returns an option's table cells "Default" and "Meaning".  If the help
    text names the default, that clause moves to the cell "Default"."""
    text = BARE_CHOICES.sub("", STORED_CLAUSE.sub("", option.help))
    if is_stored(option):
        value = stored[option.name]
        return (spelled(option, value) if value else "`unlimited`",
                text + " ([stored](#stored-options))")
    if is_switch(option):
        text = re.sub(r"(^|; )0:", r"\1no:", re.sub("^1: ", "", text))
        return spelled(option, option.default), text
    if option.default in ("", "0"):
        if clause := DEFAULT_CLAUSE.search(text):
            return clause[1], text.replace(clause[0], "")
        if OVERRIDE.match(text):
            return "inherited", OVERRIDE.sub("overrides `[postbag]`", text)
        if re.search("^required: |; required$", text):
            return "required", re.sub("^required: |; required$", "", text)
    return spelled(option, option.default) if option.default else "", text


def allowed_values(postbag, folder, option):
    if option.unit == TEXT:
        if option.high > MAX_CHOICE_BYTES:
            return f"text ({option.high})"
        return ", ".join(f"`{word}`"
                         for word in choices(postbag, folder, option.name))
    low, high = spelled(option, option.low), spelled(option, option.high)
    if is_switch(option):
        return f"{high}, {low}"
    if f"unlimited or {option.high}" in option.help:
        return f"below {high}, or `unlimited`"
    unit = "" if option.unit in SUFFIXES else option.unit
    return f"{low} to {high} {unit}".strip()


def rows(postbag):
    """Maps each option's name to its four table cells: option, default, values
    and meaning."""
    cells = {}
    with tempfile.TemporaryDirectory() as folder:
        stored = stored_defaults(postbag, folder)
        for option in listed_options(postbag):
            default, meaning = default_and_meaning(option, stored)
            cells[option.name] = (
                f"`{option.name}`", default,
                allowed_values(postbag, folder, option), meaning)
    return cells
