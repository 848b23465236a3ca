# SPDX-License-Identifier: MIT
"""Asks the command for the rows of the tables in docs/configuration.md.

`relay --options` shows the fields of the C structs, where 0 or "" can stand
for "unset" and a choice of words is only a length.  So stored defaults are
read from a new database, and choices from the error for a wrong word.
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

TEXT = "text"  # the unit of a text option; low and high bound its length
MAX_CHOICE_BYTES = 32  # a text option up to this length is a choice of words
SUFFIXES = {
    "ms": (("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000),
           ("ms", 1)),
    "s": (("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)),
    "bytes": (("GB", 10**9), ("M", 2**20), ("K", 2**10)),
}
NEEDS = {  # other keys, without which some values of an option are refused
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
BARE_CHOICES = re.compile(r": (\w+, )*\w+ or \w+$")  # as in the values' column


def output(*command):
    return subprocess.run(command, check=True, capture_output=True,
                          text=True).stdout


def listed_options(postbag):
    """Names outside [postbag] get their section, as in mqtt.uri."""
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
    """{name: value} in a new database; a limit of 0 means none."""
    path = os.path.join(folder, "new.db")
    output(postbag, "init", path)
    status = json.loads(output(postbag, "status", path, "-o", "json"))
    with contextlib.closing(sqlite3.connect(path)) as db:
        meta = dict(db.execute("SELECT key, value FROM outbox_meta"))
    inbox = {f"inbox_{key}": value for key, value in status["inbox"].items()}
    return {**meta, **inbox,
            "profile": status["destinations"][0]["profile"] or "any"}


def check(postbag, folder, name, value):
    """The result of `relay --check` for a small file with this option."""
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
    """Formats a value as a user would write it in the file."""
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
    """Returns the cells for the default and the meaning.  A default that the
    help text names is moved from the meaning to its own cell."""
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
    """{name: the cells for option, default, values and meaning}"""
    cells = {}
    with tempfile.TemporaryDirectory() as folder:
        stored = stored_defaults(postbag, folder)
        for option in listed_options(postbag):
            default, meaning = default_and_meaning(option, stored)
            cells[option.name] = (
                f"`{option.name}`", default,
                allowed_values(postbag, folder, option), meaning)
    return cells
