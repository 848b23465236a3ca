# SPDX-License-Identifier: MIT
"""Reads sections, tables and code blocks from the Markdown pages."""
import os
import re

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
BROKERS = "docs/brokers.md"
FENCE = re.compile(r"^```([\w ]*)\n(.*?)^```$", re.DOTALL | re.MULTILINE)


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def section(text, heading):
    """Returns the Markdown text under `heading`, up to the next heading of the
    same or a higher level.  Returns "" if the heading is missing."""
    level = heading.split(" ")[0]
    found = re.search(
        rf"^{re.escape(heading)}\n(.*?)(?=^#{{1,{len(level)}}} |\Z)",
        text, re.DOTALL | re.MULTILINE)
    return found[1] if found else ""


def blocks(text, language):
    return [code for of, code in FENCE.findall(text) if of == language]


def table(text, head):
    """Returns the rows of the only Markdown table whose first column is headed
    `head`.  Each row is a list of cells.  The heading row comes first."""
    found, = re.findall(rf"^\| {head} \|.*\n(?:\|.*\n)+", text, re.MULTILINE)
    heading, _, *rows = found.splitlines()
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
            for line in (heading, *rows)]


def quoted(text):
    """Returns each piece of the text that is enclosed in backticks."""
    return re.findall(r"`([^`]+)`", text)


def bundle_options():
    """Returns the options that the guide lists for bundles.  Each has its
    value with and without bundles, which is None if it is unset."""
    _, *rows = table(read("docs/guides/cellular.md"), "Option")
    return {quoted(name)[0]: tuple(next(iter(quoted(value)), None)
                                   for value in values)
            for name, *values in rows}


def files(*suffixes, folder="."):
    """Yields the paths of the files under `folder` that have one of these
    suffixes, relative to the repository's root.  Skips build output and hidden
    folders."""
    for parent, folders, names in os.walk(os.path.join(ROOT, folder)):
        folders[:] = sorted(
            name for name in folders
            if name not in ("build", "node_modules") and name[0] != ".")
        if "CMakeCache.txt" in names:
            folders.clear()
            continue
        for name in sorted(names):
            if name.endswith(suffixes):
                yield os.path.relpath(os.path.join(parent, name), ROOT)


def product_source():
    """All C code of the product, with adjacent string literals joined."""
    text = "".join(read(path) for folder in ("src", "port")
                   for path in files(".c", ".h", folder=folder))
    return re.sub(r'"\s+"', "", text)


def only_block(path, heading, language):
    block, = blocks(section(read(path), heading), language)
    return block


def edited(ini, **values):
    """Returns the INI text with new values for the given keys.  Each key must
    occur exactly once."""
    for key, value in values.items():
        ini, count = re.subn(rf"^{key} = .*$",
                             lambda _, line=f"{key} = {value}": line, ini,
                             flags=re.MULTILINE)
        if count != 1:
            raise AssertionError(f"{key} is there {count} times: {ini}")
    return ini


def value_of(ini, key):
    """Returns the value of `key` in the INI text, or None if it is missing."""
    found = re.search(rf"^{key} = (.*)$", ini, re.MULTILINE)
    return found[1] if found else None
