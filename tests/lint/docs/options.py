# SPDX-License-Identifier: MIT
"""Reads the option tables from the public headers, for test_api.py."""
import re

from pages import read

SECTIONS = (
    # section, header, macro, and what is no option but may stand there
    ("postbag", "include/postbag/options.h", "POSTBAG_OPTION_MAP",
     [("STR", "db", "", "1", "4095", "",
       "the application's database; required")]),
    ("mqtt", "include/postbag/paho.h", "POSTBAG_PAHO_OPTION_MAP", []),
)
TEXT = r'"(?:[^"\\]|\\.)*"'
ROW = re.compile(
    rf"X\((U32|STR),\s*(\w+),\s*({TEXT}|\d+),\s*(\d+),\s*(\d+),\s*({TEXT}),"
    rf"\s*({TEXT}(?:\s*{TEXT})*)\)")


def unquote(literals):
    """The text of one C string literal, or of several in a row."""
    pieces = re.findall(TEXT, literals)
    return "".join(re.sub(r"\\(.)", r"\1", piece[1:-1]) for piece in pieces)


def rows_of(header, macro):
    """(kind, name, default, min, max, unit, help) of each option."""
    found = re.search(rf"#define {macro}\(X\)((?:[^\n]*\\\n)*[^\n]*)",
                      read(header))
    body = found[1].replace("\\\n", "\n") if found else ""
    rows = []
    for match in ROW.finditer(body):
        kind, name, default, low, high, unit, text = match.groups()
        default = unquote(default) if default.startswith('"') else default
        rows.append((kind, name, default, low, high, unquote(unit),
                     unquote(text)))
    if not rows or len(rows) != body.count("X("):
        raise SystemExit(f"{header}: {macro} cannot be read")
    return rows
