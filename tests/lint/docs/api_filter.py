#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Prints a header of include/postbag as Doxygen wants to read it.

    api_filter.py include/postbag/HEADER.h

The headers are written for people: an ordinary comment stands above what it is
about, or behind it.  Doxygen reads only those that begin with two asterisks,
takes a # or <db> for its own, and does not see what a table of options makes.
"""
import re
import sys

sys.dont_write_bytecode = True
import options  # noqa: E402

COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
BANNER = re.compile(r"/\* -{3,}")
THREAD = re.compile(r"(Thread|Blocks|Thread and blocking): ")


def lines_of(comment):
    """Its text without the frame, line by line."""
    text = re.sub(r"^/\*+ ?|\s*\*/$", "", comment)
    return [re.sub(r"^ *\*(?: |$)", "", line) if number else line
            for number, line in enumerate(text.split("\n"))]


def escaped(line):
    return re.sub(r"([#<>\\])", r"\\\1", line)


class Writer:
    """Puts Doxygen's commands in where the shape of a line asks for them."""

    def __init__(self):
        self.out = []
        self.is_plain = False    # within what keeps its shape
        self.is_command = False  # within @param or @return, or a list

    def keep_shape(self, yes):
        if yes and not self.is_plain:
            self.out.append("@verbatim")
        elif self.is_plain and not yes:
            while not self.out[-1]:
                self.out.pop()
            self.out += ["@endverbatim", ""]
        self.is_plain = yes

    def add(self, line):
        indent = len(line) - len(line.lstrip())
        if line.strip() and indent == 0:
            self.is_command = line.startswith(("@", "- "))
        if line.strip() or self.is_command:
            self.keep_shape(indent >= 2 and not self.is_command)
        if self.is_plain:
            self.out.append(line)
            return
        if THREAD.match(line):
            self.out.append("@par Thread and blocking")
        self.out.append(escaped(line))

    def text(self):
        self.keep_shape(False)
        return "\n".join(self.out)


def documented(comment, opening):
    """What begins in the comment's first line goes on below its first word, so
    that blanks before it mean nothing."""
    lines = lines_of(comment)
    if opening == "/**<" or not re.match(r"/\*\*?\n", comment):
        lines = [line.strip() for line in lines]
    writer = Writer()
    for line in lines:
        writer.add(line)
    return f"{opening} {writer.text()}\n*/"


def opening_of(text, at, end):
    """What the comment is about: /**< what is before it, a file, or what
    follows; None: it is a headline."""
    if BANNER.match(text, at) or "SPDX" in text[at:end]:
        return None
    line = text[text.rfind("\n", 0, at) + 1:at]
    if line.strip():
        return "/**<"
    if text.count("/*", 0, at) == 1:  # the licence is before it
        return "/** @file\n"
    is_alone = text.startswith("\n\n", end)
    return "/** @file\n@details" if is_alone else "/**"


def with_comments(text):
    # of what a brace opens, the comment behind it stands before
    text = re.sub(r"^((?:struct|enum) \w+ \{) (/\*.*?\*/)$", r"\2\n\1", text,
                  flags=re.MULTILINE)
    out, done = [], 0
    for found in COMMENT.finditer(text):
        opening = opening_of(text, *found.span())
        out.append(text[done:found.start()])
        out.append(found[0] if opening is None
                   else documented(found[0], opening))
        done = found.end()
    return "".join(out) + text[done:]


# ---- what macros make -------------------------------------------------------

def field(row):
    kind, name, default, low, high, unit, text = row
    of = "uint32_t " if kind == "U32" else "const char *"
    bounds = (f"{low}..{high} {unit}".strip() if kind == "U32"
              else f"{low}..{high} bytes")
    default = f" Default: {default}." if default else ""
    return f"/** {escaped(text)}.{default} Range: {bounds}. */ {of}{name};"


def with_options(text):
    for _, header, macro, _ in options.SECTIONS:
        use = f"    {macro}(POSTBAG_FIELD)"
        rows = options.rows_of(header, macro) if use in text else []
        text = text.replace(use, "\n".join(map(field, rows)))
    return text


def with_errors(text):
    """enum postbag_error by POSTBAG_ERROR_MAP."""
    rows = re.findall(r'X\((\w+), (-\d+), "(.*?)"\)', text)
    return text.replace(
        "    POSTBAG_ERROR_MAP(POSTBAG_ERROR_ENUM)\n",
        "".join(f"    POSTBAG_{name} = {value}, /**< {what} */\n"
                for name, value, what in rows))


def filtered(path):
    with open(path, encoding="utf-8") as file:
        return with_errors(with_options(with_comments(file.read())))


if __name__ == "__main__":
    sys.stdout.write(filtered(sys.argv[1]))
