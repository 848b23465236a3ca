#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Checks the copies of src/inbox/statements.sql, or renews them.

    embed.py [--write] [ROOT]

The copies are committed, so that a client stays one file, and a build needs no
Python.
"""
import argparse
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

SOURCE = "src/inbox/statements.sql"
DEFINITION = re.compile(r"^-- (text|part|statement) (\w+)(\(.*\))?\n"
                        r"(?:--.*\n)*((?s:.*?));$", re.M)
USE = re.compile(r"{(\w+)}")
# In these patterns, the first group is the copy.
BLOCK = rf"BEGIN copy of {SOURCE}.*\n((?s:.*?))^\S+ END copy\b"
EXAMPLE = r"^-- {}\n((?s:.*?));$"
# For each example's file, the statement under each heading.
EXAMPLES = {"commands": {"next": "next", "done": "add_done",
                         "put off": "add_put_off", "dead": "add_dead"},
            "replies": {"create": "create", "keep": "keep"}}


class Definition(NamedTuple):
    kind: str
    name: str
    signature: str  # the parameters for C, in parentheses
    body: str


Rules = dict[str, Definition]


def read(root: Path) -> Rules:
    source = (root / SOURCE).read_text()
    if stray := re.search(r"^(?!--).+", DEFINITION.sub("", source), re.M):
        sys.exit(f"{SOURCE}: not in a definition: {stray[0]}")
    rules: Rules = {}
    for rule in map(Definition._make, DEFINITION.findall(source)):
        if rule.name in rules:
            sys.exit(f"{SOURCE}: {rule.name} is defined twice")
        for name in set(USE.findall(rule.body)) - set(rules):
            sys.exit(f"{SOURCE}: {rule.name} uses the unknown {name}")
        rules[rule.name] = rule
    return rules


def expand(rules: Rules, name: str) -> str:
    return USE.sub(lambda use: expand(rules, use[1]), rules[name].body)


def needed(rules: Rules, code: str, prefix: str) -> list[Definition]:
    """Returns what a client's own code names, and what that uses."""
    names = set(re.findall(rf"\b{prefix}([A-Z_]+)\b",
                           re.sub(BLOCK, "", code, flags=re.M)))
    for rule in reversed(rules.values()):
        if rule.name.upper() in names:
            names.update(USE.findall(rule.body.upper()))
    return [rule for rule in rules.values() if rule.name.upper() in names]


def for_python(rules: Rules, code: str) -> Iterator[str]:
    for kind, name, _, body in needed(rules, code, "_"):
        text = USE.sub(lambda use: f"{{_{use[1].upper()}}}", body)
        literal = f'"{text}"' if kind == "text" else f'"""\n{text}"""'
        yield f"_{name.upper()} = {'f' * (text != body)}{literal}\n"


def for_node(rules: Rules, code: str) -> Iterator[str]:
    for kind, name, _, body in needed(rules, code, ""):
        text = USE.sub(lambda use: f"${{{use[1].upper()}}}", body)
        literal = f"`{text}`" if kind == "text" else f"`\n{text}`"
        yield f"const {name.upper()} = {literal};\n"


def for_c(rules: Rules) -> Iterator[str]:
    """A part takes SQL texts as arguments, and a statement has numbered
    parameters.  Both name the schema, since a handler's temporary table could
    hide one of ours."""
    for kind, name, signature, _ in rules.values():
        if kind != "text" and not signature:
            continue
        sql = re.sub(r"\b(FROM|INTO|JOIN|UPDATE) (?=inbox|outbox)",
                     r"\1 main.", expand(rules, name))
        parameters = re.findall(r"\w+", signature)
        if set(parameters) != set(re.findall(r":(\w+)", sql)):
            sys.exit(f"{SOURCE}: {name} does not list its parameters")
        for number, parameter in enumerate(parameters, 1):
            sql = re.sub(rf":{parameter}\b", f'" {parameter} "'
                         if kind == "part" else f"?{number}", sql)
        prefix = "STATEMENT" if kind == "statement" else "INBOX"
        head = f"#define {prefix}_{name.upper()}"
        if kind == "part" and parameters:
            head += signature
        space = "" if kind == "text" else " "
        yield " \\\n    ".join([head, *(
            f'"{space}{line.strip()}"'.removesuffix(' ""')
            for line in sql.splitlines())]) + "\n"


def copies(root: Path) -> Iterator[tuple[Path, str, str]]:
    """Yields each copy's file, the pattern of its place, and its text."""
    rules = read(root)
    python = root / "port/python/postbag.py"
    node = root / "port/node/postbag.js"
    yield python, BLOCK, "".join(for_python(rules, python.read_text()))
    yield node, BLOCK, "".join(for_node(rules, node.read_text()))
    yield root / "src/inbox/statements.h", BLOCK, "".join(for_c(rules))
    for file, statements in EXAMPLES.items():
        for heading, name in statements.items():
            yield (root / f"boards/host/examples/{file}.sql",
                   EXAMPLE.format(heading), expand(rules, name))


def main(root: Path, may_write: bool) -> Iterator[str]:
    for path, pattern, copy in copies(root):
        old = path.read_text()
        if not (place := re.search(pattern, old, re.M)):
            yield f"{path} has no place that matches {pattern}"
        elif place[1] != copy and may_write:
            path.write_text(old[:place.start(1)] + copy + old[place.end(1):])
        elif place[1] != copy:
            yield f"{path} differs from {SOURCE}: run {__file__} --write"


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--write", action="store_true")
    parser.add_argument("root", nargs="?", type=Path,
                        default=Path(__file__).resolve().parents[2])
    options = parser.parse_args()
    sys.exit("\n".join(main(options.root, options.write)) or 0)
