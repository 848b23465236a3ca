# SPDX-License-Identifier: MIT
"""Checks that the troubleshooting page lists each problem that the programs
can report, and that each text quoted on the page occurs in their source."""
import ast
import os
import re
import sys
import unittest

import pages

sys.path.append(os.path.join(pages.ROOT, "port/backend"))
from postbag_backend import remedies  # noqa: E402

PAGE = (pages.read("docs/troubleshooting.md")
        + pages.read("docs/backend/troubleshooting.md"))
BACKEND = "port/backend/postbag_backend/"
VARIES = "…"
C_TOKEN = re.compile(r'''/\*.*?\*/|'(?:\\.|[^'\\])'|'''
                     r'''((?:"(?:\\.|[^"\\])*"[\s\\]*)+)''', re.DOTALL)


def c_texts(path):
    """The string literals of a C file, with adjacent ones joined."""
    return ["".join(re.findall(r'"((?:\\.|[^"\\])*)"', literals))
            for literals in C_TOKEN.findall(pages.read(path)) if literals]


def python_texts(node):
    """The strings below a node of a syntax tree, without the docstrings."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(part.value if isinstance(part, ast.Constant) else VARIES
                      for part in node.values)
    elif isinstance(node, ast.Constant):
        if isinstance(node.value, str):
            yield node.value
    elif not (isinstance(node, ast.Expr)
              and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from python_texts(child)


def definition(path, name):
    """The syntax tree of a function or a constant of the back end."""
    found, = [node for node in ast.parse(pages.read(BACKEND + path)).body
              if name == getattr(node, "name", None)
              or name in [each.id for each in getattr(node, "targets", [])]]
    return found


def rows(head):
    """Yields the rows of the page's tables whose first column has the heading
    `head`. Each row is a dict from column heading to cell."""
    for text in re.findall(rf"(?m)^\| (?:{head}) \|.*\n\|-.*\n(?:\|.*\n)+",
                           PAGE):
        headings, *body = pages.table(text, f"(?:{head})")
        yield from (dict(zip(headings, row, strict=True)) for row in body)


def quotes(head):
    """Returns the quoted texts in rows(head), from each column whose heading
    ends in "text"."""
    return [quote for row in rows(head) for heading, cell in row.items()
            if heading.lower().endswith("text")
            for quote in pages.quoted(cell)]


def occurs(quote, text):
    pattern = ".*".join(map(re.escape, quote.strip(VARIES).split(VARIES)))
    return re.search(pattern, text) is not None


def problems_of_check():
    header = pages.read("include/postbag/stats.h")
    return {*re.findall(r"X\((\w+), \w+, (?:WARNING|CRITICAL),", header),
            *re.findall(r"X\((\w+), \d[^,]*, \d", header),
            *re.findall(r'\bfind\(&?c,[^;"]*"(\w+)",',
                        pages.read("src/cli/cmd/check.c"))}


def problems_of_the_back_end():
    return {*remedies.PROBLEMS,
            *re.findall(r"(?:THEN|ELSE) '(\w+) '",
                        pages.read(BACKEND + "store/additions.sql")),
            *re.findall(r"(?:THEN|ELSE) ' (\w+)'",
                        pages.read(BACKEND + "store/status_view.py"))}


class Troubleshooting(unittest.TestCase):
    maxDiff = None

    def test_page_lists_exactly_the_problems_that_the_programs_report(self):
        self.assertCountEqual(
            [row["Problem"].strip("`") for row in rows("Problem")],
            problems_of_check() | problems_of_the_back_end())

    def test_fixed_texts_of_problems_are_quoted_whole(self):
        texts = c_texts("include/postbag/stats.h")
        self.assertEqual(
            [quote for quote in quotes("Problem") if quote[0].isupper()
             and quote not in texts
             and any(text.startswith(quote) for text in texts)], [])

    def test_each_cause_of_differing_settings_has_a_row(self):
        self.assertCountEqual(
            [row["Cause"].strip("`") for row in rows("Cause")],
            re.findall(r'_differ\(now_ms, "(\w+)"',
                       pages.read(BACKEND + "settings/state.py")))

    def test_each_warning_about_workers_and_pushers_has_a_row(self):
        """Ignores source strings of fewer than four words, because they are
        keys or only fragments of a warning."""
        warnings = [text for place in (
            ("store/consumers.py", "problems"), ("push/state.py", "problems"),
            ("push/state.py", "NOTHING_STORED"),
            ("worker/refusals.py", "Refusals"))
            for text in python_texts(definition(*place))
            if len(re.findall(r"\w+", text)) >= 4]
        quoted = quotes("Warning text")
        self.assertTrue(warnings)
        self.assertEqual([text for text in warnings if not any(
            occurs(quote, text) for quote in quoted)], [])

    def test_each_quoted_text_is_in_a_string_of_the_product(self):
        source = "\n".join([
            *(text for folder in ("src", "include", "port")
              for path in pages.files(".c", ".h", folder=folder)
              for text in c_texts(path)),
            *(text for path in pages.files(".py", folder=BACKEND)
              for text in python_texts(ast.parse(pages.read(path))))
        ]).replace("%%", "%")
        for head in ("Problem", "Status text", "Log text", "Warning text"):
            with self.subTest(head):
                self.assertTrue(quotes(head))
                self.assertEqual([quote for quote in quotes(head)
                                  if not occurs(quote, source)], [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
