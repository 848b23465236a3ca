#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Rewrites the generated parts of the Markdown pages.

    tests/lint/docs/generate.py build/debug/bin/postbag

A part runs from one of these lines to the next <!-- end -->:

    <!-- include PATH -->          a source file, as a code block
    <!-- options NAME GLOB ... --> a table of these options
    <!-- commands -->              all commands and their flags
    <!-- backend-commands -->      the same for postbag-backend
    <!-- metrics gateway -->       the metrics of `postbag metrics`
    <!-- metrics backend -->       the metrics that a worker serves
    <!-- errors -->                the library's error codes
    <!-- send-codes -->            the exit codes of `postbag-backend send`
    <!-- remedies GROUP -->        these rows of the back end's remedies.ini
"""
import collections
import contextlib
import fnmatch
import os
import re
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
import backend_flags  # noqa: E402
import option_rows  # noqa: E402
import pages  # noqa: E402
from option_rows import output  # noqa: E402

sys.path.append(os.path.join(pages.ROOT, "port/backend"))
from postbag_backend import counters, remedies  # noqa: E402
from postbag_backend.cli import arguments, queueing  # noqa: E402
from postbag_backend.db import sqlite  # noqa: E402
from postbag_backend.store import schema  # noqa: E402
from postbag_backend.web import site  # noqa: E402

PART = re.compile(
    r"^(<!-- (include|options|commands|metrics|errors|send-codes"
    r"|backend-commands|remedies) (.*?)-->\n).*?^(?=<!-- end -->)",
    re.DOTALL | re.MULTILINE)
# If this many commands or more have the same flag, the page describes that
# flag only once, under "Shared flags".
SHARED_FROM = 3
LONG_LINES = 8
# The generated page shows only the first line of a command's description.
# These commands get their whole description, because they can lose data, or
# have their own exit codes or signals.
DESCRIBED_IN_FULL = {"check", "relay", "dead-discard", "dest-remove",
                     "inbox-next", "inbox-discard", "purge", "archive",
                     "vacuum"}


def table(*rows):
    lines = ["| " + " | ".join(row) + " |\n" for row in rows]
    lines.insert(1, "|---" * len(rows[0]) + "|\n")
    return "".join(lines)


def include(path):
    code = re.sub(r"\A.*SPDX.*\n", "", pages.read(path))
    return f"```{path.rpartition('.')[2]}\n{code}```\n"


def take_options(unplaced, patterns):
    rows = []
    for pattern in patterns:
        names = fnmatch.filter(unplaced, pattern)
        if not names:
            raise ValueError(f"no remaining option matches {pattern}")
        rows += [unplaced.pop(name) for name in names]
    return table(("Option", "Default", "Values", "Meaning"), *rows)


def read_help(postbag, command):
    """Parses a command's --help.  Returns its usage line, its description, and
    a list of (flag, meaning)."""
    head, description, flags = re.fullmatch(
        r"(.*?)\n\n(.*?)\n\n( +-.*)",
        output(postbag, *command.split("-"), "--help"), re.DOTALL).groups()
    usage = re.match(r"Usage: (.*?)( \[options\])?$", head, re.MULTILINE)[1]
    if command not in DESCRIBED_IN_FULL:
        description = description.splitlines()[0]
    flags = re.sub(r"\n {9,}", " ", flags)  # join wrapped lines
    # In a long description, a line that ends a sentence ends a paragraph.
    paragraphs = (re.split(r"(?<=\.)\n", description)
                  if description.count("\n") >= LONG_LINES else [description])
    return (usage, "\n\n".join(" ".join(each.split()) for each in paragraphs),
            [flag for flag in re.findall(
                r"^ +((?:-\w, )?--\S+(?: [A-Z]\S*)?) +(.*)$", flags,
                re.MULTILINE) if "--help" not in flag[0]])


def takers(helps, flag):
    """Returns a table cell that lists the commands with this flag.  If most
    commands have the flag, the cell says "all except" and lists the others."""
    have, lack = [], []
    for usage, _, flags in helps:
        name = re.match(r"postbag ([a-z ]*[a-z])", usage)[1]
        if flag in flags:
            have.append(f"`{name}`")
        elif flags and flag[0] not in dict(flags):
            lack.append(f"`{name}`")
    if len(have) <= len(lack):
        return ", ".join(have)
    return "all except " + ", ".join(lack) if lack else "all"


def commands(postbag):
    helps = [read_help(postbag, command) for command in re.findall(
        r"^postbag-(.*)\.1$", output(postbag, "manual"), re.MULTILINE)]
    uses = collections.Counter(flag for *_, flags in helps for flag in flags)
    shared = sorted((flag for flag in uses if uses[flag] >= SHARED_FROM),
                    key=lambda flag: flag[0].partition("--")[2])
    text = ("\n## Shared flags\n\nA command's own list takes precedence."
            " `completion`, `manual` and `version` take no flags.\n\n")
    text += table(("Flag", "Meaning", "Commands"),
                  *((f"`{name}`", meaning, takers(helps, (name, meaning)))
                    for name, meaning in shared))
    text += "\n## Commands\n"
    for usage, description, flags in helps:
        description = description.replace("*", r"\*")
        text += f"\n### `{usage}`\n\n{description}\n"
        lines = [f"- `{name}`: {meaning}\n" for name, meaning in flags
                 if (name, meaning) not in shared]
        if lines:
            text += "\n" + "".join(lines)
    return text + "\n"


def gateway_metrics(postbag, path):
    output(postbag, "init", path)
    return output(postbag, "metrics", path)


def backend_metrics(path):
    with contextlib.closing(sqlite.Sqlite(path, create=True)) as db:
        schema.create(db)
        serve = site.WorkerSite(db, 1, "default", counters.Counters(),
                                lambda: True)
        return serve("/metrics", {}).text


def metrics(postbag, whose):
    """Returns a table of the gateway's or the back end's metrics.  A new
    database is enough, because both programs describe each metric, even one
    that has no value yet."""
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "new.db")
        text = (gateway_metrics(postbag, path) if whose == "gateway"
                else backend_metrics(path))
    return table(("Metric", "Type", "Meaning"), *(
        (f"`{name}`", kind, meaning) for name, meaning, kind in re.findall(
            r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", text, re.MULTILINE)))


def errors():
    return table(("Code", "Value", "Text"), *(
        (f"`POSTBAG_{name}`", value, text) for name, value, text in re.findall(
            r'X\((E[A-Z]+), (-\d+),[\s\\]+"(.*)"\)',
            pages.read("include/postbag/postbag.h"))))


def send_codes():
    return table(("Code", "State"), *(
        (str(code), f"`{state}`")
        for state, code in queueing.EXIT_CODES.items() if code != 0))


def sentences(*texts):
    return " ".join(filter(None, texts))


def remedy_rows(page, group):
    """Returns a table of the group's remedies, with links that suit `page`."""
    def link(found):
        path, mark, anchor = f"docs/{found[2]}".partition("#")
        path = ("" if path == page
                else os.path.relpath(path, os.path.dirname(page)))
        return f"[{found[1]}]({path}{mark}{anchor})"

    def name(row):
        return sentences(f"`{row.shown_as or row.name}`",
                         row.event and f"({row.event})")

    def on_server(row):
        return sentences(row.meaning, row.remedy, row.server, row.note)

    rows = [row for row in remedies.read(link).values() if row.group == group]
    if group == "alarms":
        return table(("Warning text", "Cause and remedy"),
                     *((row.text, on_server(row)) for row in rows))
    if group in ("server", "settings"):
        return table(("Problem" if group == "server" else "Cause", "Remedy"),
                     *((name(row), on_server(row)) for row in rows))
    return table(("Problem", "Text", "Remedy"), *(
        (name(row), row.text, sentences(row.remedy, row.gateway, row.note))
        for row in rows))


def generated(postbag):
    """Maps the path of each Markdown page to its text with the generated parts
    renewed."""
    unplaced = option_rows.rows(postbag)
    makers = {"include": lambda words: include(*words),
              "options": lambda words: take_options(unplaced, words),
              "commands": lambda words: commands(postbag),
              "backend-commands":
                  lambda words: backend_flags.reference(arguments.parse),
              "metrics": lambda words: metrics(postbag, *words),
              "errors": lambda words: errors(),
              "send-codes": lambda words: send_codes(),
              "remedies": lambda words: remedy_rows(path, *words)}
    texts = {}
    for path in pages.files(".md"):
        texts[path] = PART.sub(
            lambda part: part[1] + makers[part[2]](part[3].split()),
            pages.read(path))
    if unplaced:
        raise ValueError(f"add {', '.join(unplaced)} to an"
                         " <!-- options --> line of docs/configuration.md")
    return texts


def main(postbag):
    for path, text in generated(postbag).items():
        if text != pages.read(path):
            print("updated", path)
            with open(os.path.join(pages.ROOT, path), "w",
                      encoding="utf-8") as file:
                file.write(text)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        main(sys.argv[1])
    except ValueError as error:
        sys.exit(str(error))
