# SPDX-License-Identifier: MIT
"""Checks that each problem and alarm that the programs can report has a row in
the table of remedies, and that each text quoted on the troubleshooting pages
occurs in their source."""
import ast
import os
import re
import sys
import unittest

import pages

sys.path.append(os.path.join(pages.ROOT, "port/backend"))
from postbag_backend import remedies

PAGE = (pages.read("docs/troubleshooting.md")
        + pages.read("docs/backend/troubleshooting.md"))
BACKEND = "port/backend/postbag_backend/"
HEADER = pages.read("include/postbag/stats.h")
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


def found(pattern, *paths):
    return {name for path in paths
            for name in re.findall(pattern, pages.read(path))}


def names(*groups):
    return {name for name, row in remedies.TABLE.items()
            if row.group in groups}


class Troubleshooting(unittest.TestCase):
    maxDiff = None

    def test_table_has_exactly_the_problems_of_a_gateway(self):
        self.assertEqual(
            names("relay", "messages", "storage", "commands", "forwarding"), {
                *re.findall(r"X\((\w+), \w+, (?:WARNING|CRITICAL),", HEADER),
                *re.findall(r"X\((\w+), \d[^,]*, \d", HEADER),
                *found(r'\bfind\(&?c,[^;"]*"(\w+)",', "src/cli/cmd/check.c")})

    def test_table_has_exactly_the_problems_that_the_back_end_adds(self):
        self.assertEqual(names("server") & remedies.PROBLEMS.keys(), {
            *found(r"(?:THEN|ELSE) '(\w+) '",
                   *pages.files(".sql", folder=BACKEND)),
            *found(r"(?:THEN|ELSE) ' (\w+)'",
                   BACKEND + "store/status_view.py")})

    def test_table_has_exactly_the_alarms_of_the_back_end(self):
        self.assertEqual(names("alarms"), {
            ast.literal_eval(node.args[0])
            for path in pages.files(".py", folder=BACKEND)
            for node in ast.walk(ast.parse(pages.read(path)))
            if isinstance(node, ast.Call)
            and ast.unparse(node.func).split(".")[-1] == "Alarm"})

    def test_table_has_exactly_the_causes_of_differing_settings(self):
        self.assertEqual(names("settings"), {
            f"settings_{cause}" for cause in found(
                r'_differ\(now_ms, "(\w+)"', BACKEND + "settings/state.py")})

    def test_pages_have_each_row_of_the_table(self):
        self.assertCountEqual(
            re.findall(r"<!-- remedies (\w+) -->", PAGE),
            {row.group for row in remedies.TABLE.values()})

    def test_events_last_as_long_as_a_relay_reports_them(self):
        def seconds(kind):
            return int(re.search(rf"POSTBAG_{kind}_RECENT_S (\d+)", HEADER)[1])

        losses = re.findall(r"X\((\w+)\)", HEADER)
        for name, kind in re.findall(
                r"X\((\w+), (\w+), (?:WARNING|CRITICAL),", HEADER):
            with self.subTest(name):
                self.assertEqual(
                    remedies.TABLE[name].event,
                    "" if kind == "STATE"
                    else f"{seconds('LOSS') // 3600} hours" if name in losses
                    else f"{seconds('PROBLEM') // 60} minutes")

    def test_commands_stand_only_where_the_reader_can_run_them(self):
        for name, row in remedies.TABLE.items():
            with self.subTest(name):
                self.assertNotRegex(row.meaning + row.remedy,
                                    "`postbag(-backend)? ")
                self.assertNotIn("`postbag-backend ", row.gateway)
                self.assertNotIn("`postbag ", row.server)

    def test_fixed_texts_of_problems_are_quoted_whole(self):
        texts = c_texts("include/postbag/stats.h")
        self.assertEqual(
            [quote for quote in quotes("Problem") if quote[0].isupper()
             and quote not in texts
             and any(text.startswith(quote) for text in texts)], [])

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
