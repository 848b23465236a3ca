# SPDX-License-Identifier: MIT
"""Checks all Markdown: links, sizes, generated parts, examples and names."""
import contextlib
import json
import os
import re
import sqlite3
import subprocess
import sys
import unittest
from pathlib import Path

import generate
import harness
import option_rows
import pages

PAGES = {path: pages.read(path) for path in pages.files(".md")}
# Counted as by `wc -w`.  docs/contributing.md says how to shorten a page.
WORDS = {path: len(text.split()) for path, text in PAGES.items()}
BUDGETS = {path: int(words) for words, path in re.findall(
    r"(?m)^ *(\d+) (\S+)$", pages.read("tests/lint/docs/word_budgets.txt"))}
MAX_WORDS = 82_000
MAX_PATH_WORDS = 7_000
MAX_PATH_WORDS_WITH_BACK_END = 10_000
PUBLIC_TABLES = ("outbox", "outbox_status", "outbox_held", "outbox_lost",
                 "inbox")


def prose(text):
    return pages.FENCE.sub("", text)


def anchors(text):
    return {re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-")
            for heading in re.findall(r"^#+ (.*)$", prose(text), re.MULTILINE)}


def broken_links(path, text):
    for target in re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose(text)):
        name, _, anchor = target.partition("#")
        other = path
        if name:
            other = os.path.normpath(os.path.join(os.path.dirname(path), name))
        if not os.path.exists(os.path.join(pages.ROOT, other)) or (
                anchor and anchor not in anchors(pages.read(other))):
            yield f"{path}: {target}"


def reading_paths() -> dict[str, set[str]]:
    """Returns the pages of each row in the README's "What to read", together
    with the README and the pages that everybody reads."""
    section = pages.section(PAGES["README.md"], "## What to read")
    common, _ = section.split("| Your case")
    return {case: {"README.md", *re.findall(r"\]\((.*?)\)", common + links)}
            for case, links in pages.table(section, "Your case")[1:]}


class Pages(harness.CliTest):
    maxDiff = None

    def test_links_resolve(self):
        self.assertEqual([link for path, text in PAGES.items()
                          for link in broken_links(path, text)], [])

    def test_link_to_a_missing_file_or_anchor_is_reported(self):
        text = "[a](LICENSE) [b](LICENCE) [c](#limits) [d](#no-such-heading)"
        self.assertEqual(list(broken_links("README.md", text)),
                         ["README.md: LICENCE", "README.md: #no-such-heading"])

    def test_each_page_has_a_budget(self):
        self.assertCountEqual(BUDGETS, PAGES)

    def test_each_page_is_within_its_budget(self):
        self.assertEqual({path: (WORDS[path], budget)
                          for path, budget in BUDGETS.items()
                          if WORDS.get(path, 0) > budget}, {})

    def test_all_pages_are_within_the_sum(self):
        self.assertLessEqual(sum(WORDS.values()), MAX_WORDS)

    def test_each_reading_path_is_within_its_limit(self):
        """Our back end's pages come on top of any other path."""
        paths = reading_paths()
        back_end = paths.pop("Our back end")
        self.assertTrue(paths)
        for case, path in paths.items():
            self.assertLessEqual({"docs/concepts.md", "docs/commands.md",
                                  "docs/caveats.md"}, path)
            for read, most in (
                    (path, MAX_PATH_WORDS),
                    (path | back_end, MAX_PATH_WORDS_WITH_BACK_END)):
                words = {page: WORDS[page] for page in read}
                with self.subTest(case, most=most):
                    self.assertLessEqual(sum(words.values()), most, words)

    def test_index_links_every_page_of_the_manual(self):
        index = "docs/README.md"
        linked = {os.path.normpath("docs/" + name)
                  for name in re.findall(r"\]\(([^)#]+)", PAGES[index])}
        # The site has every Markdown file, and fails to build without a link.
        self.assertEqual(set(PAGES) - linked - {index, "README.md"}, set())

    def test_no_example_changes_the_automatic_checkpoints(self):
        """docs/connection.md says to leave them on.  A low limit would restart
        the WAL before the relay's checkpoint_frames."""
        texts = {path: "".join(code for _, code in pages.FENCE.findall(text))
                 for path, text in PAGES.items()}
        texts |= {path: pages.read(path) for path in pages.files(
            ".c", ".cpp", ".go", ".js", ".lua", ".py", ".rs", ".sh", ".sql")
            if path.startswith("boards/")}
        self.assertIn("boards/host/examples/quickstart.c", texts)
        self.assertEqual([path for path, text in texts.items() if re.search(
            r"wal_autocheckpoint\s*[=(]", text)], [])

    def test_no_page_or_script_reloads_mosquitto(self):
        """docs/brokers.md has the reason."""
        texts = PAGES | {
            str(path): path.read_text("utf-8", "replace")
            for folder in ("port/dist", "boards")
            for path in Path(pages.ROOT, folder).rglob("*")
            if path.is_file() and "node_modules" not in path.parts}
        self.assertEqual([path for path, text in texts.items() if re.search(
            r"(HUP|kill -1|reload(-or-restart)?) \W?(mosquitto|\$broker)"
            r"|mosquitto (force-)?reload\b", text)], [])

    def test_generated_parts_of_the_pages_are_up_to_date(self):
        stale = [path for path, text in
                 generate.generated(harness.POSTBAG).items()
                 if text != PAGES[path]]
        self.assertEqual(
            stale, [], f"run tests/lint/docs/generate.py {harness.POSTBAG}")

    def test_relay_accepts_each_documented_option_value(self):
        """Passes each default and allowed value in docs/configuration.md to
        `relay --check`, exactly as the page spells it, with its unit."""
        cells = re.findall(r"(?m)^\| `([\w.]+)` \| (.*?) \| (.*?) \| ",
                           PAGES["docs/configuration.md"])
        self.assertEqual(len(cells), len(list(
            option_rows.listed_options(harness.POSTBAG))))
        refused = {}
        for name, default, values in cells:
            words = re.findall("^`(.*)`$", default) + pages.quoted(values)
            for word in set(words):
                done = option_rows.check(harness.POSTBAG, self.folder, name,
                                         word)
                if done.returncode != harness.OK:
                    refused[name, word] = done.stderr
        self.assertEqual(refused, {})

    def test_code_examples_in_the_docs_run_or_compile(self):
        """Runs or compiles the SQL, Python, C and JSON examples.  The examples
        of one page share a new database."""
        for number, (path, text) in enumerate(PAGES.items()):
            examples = [block for block in pages.FENCE.findall(text)
                        if block[0] in ("sql", "python", "c", "json")]
            if not examples:
                continue
            folder = self.path(str(number))
            os.mkdir(folder)
            self.db = os.path.join(folder, "gateway.db")
            self.init()
            self.sql("CREATE TABLE sale(cents)")  # the README's own table
            for language, code in examples:
                with self.subTest(path, code=code[:60]):
                    getattr(self, f"run_{language}")(code)

    @contextlib.contextmanager
    def puts_what_it_says(self, code):
        newest = "SELECT ifnull(max(seq), 0) FROM outbox"
        (before,), = self.sql(newest)
        yield
        (after,), = self.sql(newest)
        self.assertGreaterEqual(after - before,
                                code.count("INSERT INTO outbox"))

    def run_sql(self, code):
        """Runs an SQL example. An example with parameters is only compiled,
        because this test has no values for the parameters."""
        parameters = dict.fromkeys(re.findall(r"[ (]:(\w+)", code))
        with contextlib.closing(
                sqlite3.connect(self.db, isolation_level=None)) as db:
            if parameters:
                for statement in code.split(";\n")[:-1]:
                    db.execute("EXPLAIN " + statement, parameters)
            else:
                with self.puts_what_it_says(code):
                    db.executescript(code)

    def run_python(self, code):
        with self.puts_what_it_says(code):
            subprocess.run([sys.executable, "-c", code], check=True,
                           cwd=os.path.dirname(self.db))

    def run_c(self, code):
        """C examples are only compiled; test_tour.py runs the full
        programs."""
        subprocess.run(
            [os.environ["CC"], "-std=c11", "-Wall", "-Wextra", "-Werror",
             "-Wno-unused-function", "-fsyntax-only", "-x", "c", "-I",
             os.path.join(pages.ROOT, "include"), "-"],
            input=code, text=True, check=True)

    def run_json(self, code):
        json.loads(code)

    def test_each_receipt_topics_example_covers_all_topics_of_a_device(self):
        self.assertEqual(
            [(path, line) for path, text in PAGES.items()
             for line in re.findall(r"(?m)^receipt_topics = .*", text)
             if not re.search(r"= gw/[^/,]+/#$", line)], [])

    def test_each_column_of_a_public_table_is_documented(self):
        self.init()
        text = PAGES["docs/database-format.md"]
        sections = dict(re.findall(
            r"^### (?:Table|View) `(\w+)`\n(.*?)(?=^#|\Z)", text,
            re.DOTALL | re.MULTILINE))
        missing = []
        for table in {*PUBLIC_TABLES, *sections}:
            names = self.sql(f"SELECT name FROM pragma_table_info('{table}')")
            self.assertTrue(names, table)
            if table == "outbox_meta":
                names += self.sql("SELECT key FROM outbox_meta")
            missing += [f"{table}.{name}" for name, in names
                        if f"`{name}`" not in sections[table]]
        self.assertEqual(missing, [])

    def test_each_test_that_a_page_names_exists(self):
        """Each name after "Tests:" on a page must be a CTest test."""
        # Run ctest in another folder, or it would overwrite the log of the
        # ctest that runs this test.
        self.write("CTestTestfile.cmake",
                   f'subdirs("{os.environ["BUILD_DIR"]}")\n')
        listed = subprocess.run([os.environ["CTEST"], "-N"], cwd=self.folder,
                                check=True, capture_output=True, text=True)
        named = {name for text in PAGES.values()
                 for names in re.findall(r"Tests:((?:\s+`\w+`,?)+)", text)
                 for name in pages.quoted(names)}
        self.assertTrue(named)
        # CI's plain build lacks most unit tests, but each has a file.
        units = {f"unit_{source.stem}" for source
                 in Path(pages.ROOT, "tests/unit").rglob("test_*.c")}
        tests = set(re.findall(r"#\d+: (\S+)", listed.stdout))
        self.assertEqual(named - tests - units, set())


if __name__ == "__main__":
    unittest.main(verbosity=2)
