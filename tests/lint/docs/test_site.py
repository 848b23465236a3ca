# SPDX-License-Identifier: MIT
# ctest: prove TIMEOUT=900 SKIP_RETURN_CODE=77
"""Builds the manual's site in a copy of the checkout, and reads it in
Chromium from file://."""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import pages

DESKTOP, PHONE = 1300, 360
RESULTS = """return [...document.querySelectorAll('.md-search-result__link')]
    .filter(link => link.hash).map(link => link.href)"""


def copy_checkout(folder):
    return shutil.copytree(
        pages.ROOT, Path(folder, "a checkout"), symlinks=True,
        ignore=lambda parent, _:
            [".git", "build"] if parent == pages.ROOT else ["node_modules"])


def build(root):
    return subprocess.run([root / "docs/site/build", "--no-install"],
                          capture_output=True, text=True, check=False)


def chromium():
    """Returns a browser that logs its requests, and can reach no host."""
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    options = webdriver.ChromeOptions()
    for flag in ("headless", "disable-gpu", "no-proxy-server",
                 "disable-dev-shm-usage", "disable-background-networking",
                 "host-resolver-rules=MAP * ~NOTFOUND"):
        options.add_argument(f"--{flag}")
    if os.geteuid() == 0:
        options.add_argument("--no-sandbox")
    options.set_capability("goog:loggingPrefs",
                           {"browser": "WARNING", "performance": "ALL"})
    return webdriver.Chrome(service=Service(shutil.which("chromedriver")),
                            options=options)


class Site(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.root = copy_checkout(
            cls.enterClassContext(tempfile.TemporaryDirectory()))
        # The controls cover a build folder that is not a link.
        (cls.root / "build").symlink_to(
            cls.enterClassContext(tempfile.TemporaryDirectory()))
        done = build(cls.root)
        if done.returncode != 0:
            raise AssertionError(done.stderr)
        cls.site = cls.root / "build/site"
        cls.browser = cls.enterClassContext(chromium())

    def show(self, page, width=DESKTOP):
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": 800, "deviceScaleFactor": 1,
            "mobile": width == PHONE})
        self.browser.get(f"{self.site.as_uri()}/{page}")

    def search(self, query):
        """Pastes the query, and returns the addresses of the sections."""
        from selenium.webdriver import Keys
        from selenium.webdriver.support.wait import WebDriverWait
        self.show("docs/guides/c.html")
        box = self.browser.find_element("name", "query")
        box.click()
        self.browser.execute_cdp_cmd("Input.insertText", {"text": query})
        box.send_keys(Keys.END)
        found = WebDriverWait(self.browser, 60).until(
            lambda browser: browser.execute_script(RESULTS), query)
        return [url.removeprefix(f"{self.site.as_uri()}/") for url in found]

    def test_search_puts_the_reference_of_a_name_first(self):
        for name, page in (
                ("postbag_put()", "postbag.h.html#postbag_put"),
                ("put_text", "postbag.h.html#postbag_put_text"),
                ("postbag_catching", "postbag.hpp.html#postbag_catching"),
                ("OutboxFull", "postbag.py.html#postbag.OutboxFull"),
                ("RetryLater", ".RetryLater")):
            self.assertRegex(self.search(name)[0], f"{page}$")

    def test_search_takes_a_log_line_and_a_flag(self):
        self.assertIn("database-is-locked",
                      self.search("Error: database is locked (5)")[0])
        self.assertIn("docs/cli.html#postbag-init-db",
                      self.search("--page-size"))

    def test_search_finds_the_recipes_for_a_backlog(self):
        self.assertIn("#clear-the-queue", self.search("clear queue")[0])
        self.assertIn("#newest-first", self.search("newest first")[0])

    def test_search_finds_the_steps_of_an_upgrade(self):
        self.assertIn("docs/upgrading.html#an-expiring-ca",
                      self.search("expiring CA"))

    def test_search_leaves_out_history_and_internals(self):
        for query in "when you upgrade", "where to add":
            self.assertNotRegex(" ".join(self.search(query)),
                                "CHANGELOG|architecture|tour")

    def test_search_takes_both_spellings_of_licence(self):
        self.assertCountEqual(self.search("licence"), self.search("license"))

    def test_search_shows_the_word_that_a_result_lacks(self):
        self.search("receipt zeppelin")
        note = self.browser.find_element("class name",
                                         "md-search-result__terms")
        self.assertEqual(note.get_attribute("textContent"),
                         "Missing: zeppelin")

    def test_reading_and_searching_ask_no_host_and_log_no_error(self):
        self.show("index.html")
        self.search("receipt")
        events = (json.loads(entry["message"])["message"]
                  for entry in self.browser.get_log("performance"))
        urls = {event["params"]["request"]["url"] for event in events
                if event["method"] == "Network.requestWillBeSent"}
        self.assertIn(f"{self.site.as_uri()}/index.html", urls)
        self.assertEqual([url for url in urls if not url.startswith(
            ("file:///", "blob:", "data:"))], [])
        self.assertEqual(self.browser.get_log("browser"), [])

    def test_wide_pages_fit_a_phone(self):
        for page in ("index", "docs/configuration", "port/python/postbag.py",
                     "include/postbag/postbag.h"):
            self.show(f"{page}.html", PHONE)
            self.assertEqual(self.browser.execute_script(
                "return document.documentElement.scrollWidth"), PHONE, page)

    def test_menu_has_the_headings_and_links_of_the_index(self):
        self.show("index.html")
        menu = self.browser.execute_script("""return [...document
            .querySelectorAll('.md-nav__item--nested .md-nav__link')]
            .map(link => link.textContent.trim())""")
        self.assertEqual(menu, re.findall(
            r"(?m)(?<=^## ).*|(?<=\[)[^]]+", pages.read("docs/README.md")))

    def test_each_c_function_has_its_declaration(self):
        declared = [
            (path, code) for path in pages.files(".h", folder="include")
            for code in re.findall(r"(?m)^POSTBAG_API ([^;]*)",
                                   pages.read(path))]
        self.assertGreater(len(declared), 100)
        shown = {path: re.sub(r"<[^>]*>|\s", "",
                              (self.site / f"{path}.html").read_text("utf-8"))
                 for path in dict(declared)}
        self.assertEqual(
            [code for path, code in declared
             if re.sub(r"POSTBAG_CHECK|\s", "", code) not in shown[path]], [])

    def test_no_table_list_or_fence_is_left_as_text(self):
        self.assertEqual([
            (path.name, line) for path in self.site.rglob("*.html")
            for text in re.findall(r"(?s)<p>(.*?)</p>",
                                   path.read_text("utf-8"))
            for line in re.findall(r"(?m)^ *(?:\| |- |1\. |```).*", text)], [])


class Controls(unittest.TestCase):
    def errors_with(self, path, text):
        root = copy_checkout(self.enterContext(tempfile.TemporaryDirectory()))
        with open(root / path, "a", encoding="utf-8") as file:
            file.write(f"\n{text}\n")
        done = build(root)
        self.assertEqual(done.returncode, 1, done.stderr)
        return done.stderr.splitlines()

    def test_page_that_the_index_omits_fails_the_build(self):
        self.assertEqual(self.errors_with("docs/guides/new.md", "# New"),
                         ["docs/README.md omits docs/guides/new.md"])

    def test_link_to_a_missing_file_fails_the_build(self):
        self.assertEqual(self.errors_with("docs/cli.md", "[a](gone.md)"),
                         ["docs/cli.md: the repository has no docs/gone.md"])

    def test_broken_links_in_the_html_fail_the_build(self):
        errors = self.errors_with(
            "docs/cli.md", '[a](errors.md#gone) <a href="gone.html">b</a>'
            " ![c](https://other.test/c.png)")
        self.assertEqual([line for line in errors if "cli.html" in line], [
            "docs/cli.html: no such anchor: errors.html#gone",
            "docs/cli.html: no such file: gone.html",
            "docs/cli.html: loads from another host: https://other.test/c.png",
        ])


if __name__ == "__main__":
    if not all(map(shutil.which, ("mkdocs", "doxygen", "chromedriver"))):
        print("skipped: not installed: mkdocs, doxygen or chromedriver"
              " (tests/support/install.sh prove)")
        sys.exit(77)
    unittest.main(verbosity=2)
