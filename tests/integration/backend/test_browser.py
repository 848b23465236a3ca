# SPDX-License-Identifier: MIT
"""Tests the fleet page in Chromium, at the screen widths of a desktop and of a
phone."""
import contextlib
import importlib.util
import itertools
import shutil
import sys
import tempfile
import unittest
from unittest import mock
from urllib.parse import quote

import backend  # noqa: F401
import rig
import scene
from postbag_backend.cli.verbs import open_database
from postbag_backend.store import recovery, schema
from postbag_backend.remedies import PROBLEMS
from samples import health

DESKTOP, TABLET, PHONE = 1200, 960, 360
# A script that returns the text, the text colour and the background colour of
# each visible element that has text.
COLOURS = """
const fill = e => {
  const colour = getComputedStyle(e).backgroundColor;
  return colour == 'rgba(0, 0, 0, 0)' ? fill(e.parentElement) : colour;
};
return [...document.querySelectorAll('body *')]
  .filter(e => e.offsetParent && [...e.childNodes].some(n => n.nodeType == 3))
  .map(e => [e.textContent, getComputedStyle(e).color, fill(e)]);"""
# A script that returns the words that continue on a second line. Ids may.
BROKEN_WORDS = """
const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
const range = document.createRange(), broken = [];
while (texts.nextNode())
  for (const word of texts.currentNode.data.matchAll(/\\b[a-z_]{5,}\\b/gi)) {
    range.setStart(texts.currentNode, word.index);
    range.setEnd(texts.currentNode, word.index + word[0].length);
    if (range.getClientRects().length > 1) broken.push(word[0]);
  }
return broken;"""


@contextlib.contextmanager
def chromium():
    """Yields a browser that can reach only the loopback interface."""
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    options = webdriver.ChromeOptions()
    for flag in ("headless", "no-sandbox", "disable-gpu", "no-proxy-server",
                 "disable-dev-shm-usage", "disable-background-networking",
                 "host-resolver-rules=MAP other.test 127.0.0.1,"
                 " MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
        options.add_argument(f"--{flag}")
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    with webdriver.Chrome(service=Service(shutil.which("chromedriver")),
                          options=options) as browser:
        yield browser


def show(browser, url, width=DESKTOP, scheme="light"):
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
        "width": width, "height": 800, "deviceScaleFactor": 1,
        "mobile": width == PHONE})
    browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {
        "features": [{"name": "prefers-color-scheme", "value": scheme}]})
    browser.get(url)


def luminance(colour):
    """Returns the relative luminance of a CSS rgb() colour, plus 0.05. The
    quotient of two results is then their WCAG 2 contrast ratio."""
    parts = [int(part) / 255 for part in colour[4:-1].split(",")]
    return 0.05 + sum(
        weight * (x / 12.92 if x <= 0.04045 else ((x + 0.055) / 1.055) ** 2.4)
        for weight, x in zip((0.2126, 0.7152, 0.0722), parts))


class Page(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        place = cls.enterClassContext(tempfile.TemporaryDirectory()) + "/a.db"
        with contextlib.closing(open_database(place, True)) as db:
            schema.create(db)
            scene.ordinary(db)
            scene.odd(db)
        cls.place = place
        cls.port = cls.enterClassContext(scene.served(place))
        cls.browser = cls.enterClassContext(chromium())

    def show(self, path, *look):
        self.browser.get_log("browser")
        show(self.browser, f"http://127.0.0.1:{self.port}/{path}", *look)

    def find(self, selector):
        return self.browser.find_element("css selector", selector)

    def script(self, text):
        return self.browser.execute_script(text)

    def await_title(self, title):
        rig.wait_for(lambda: self.browser.title == f"{title} · Postbag", title)

    def test_search_finds_a_gateway_and_its_link_opens_the_details(self):
        for width in DESKTOP, PHONE:
            self.show("", width)
            self.assertEqual(self.find("td a").text, "pump-0412")
            self.find("input").send_keys("TANK\n")
            self.await_title("Search")
            self.find("td a").click()
            self.await_title("tank-0031")
            self.assertIn("KeyError: 'level'", self.find("main").text)

    def test_page_fits_the_screen_has_no_script_and_loads_only_its_css(self):
        for width, path in itertools.product((DESKTOP, PHONE), (
                "", f"?q={quote(scene.MARKUP)}", "gateway?name=pump-0412",
                f"gateway?name={quote(scene.MARKUP)}",
                "gateway?name=" + "W" * 255)):
            with self.subTest(width=width, path=path):
                self.show(path, width)
                wide, elements, loaded = self.script("""return [
                    document.documentElement.scrollWidth,
                    document.querySelectorAll('script, img').length,
                    performance.getEntriesByType('resource').map(e => e.name)]
                    """)
                self.assertLessEqual(wide, width)
                self.assertEqual((elements, loaded), (
                    0, [f"http://127.0.0.1:{self.port}/style.css"]))
                self.assertEqual(self.browser.get_log("browser"), [])
        self.assertEqual(self.find("h1 bdi").text, "W" * 255)

    def test_the_worst_gateway_is_on_the_first_screen_of_a_phone(self):
        with contextlib.closing(open_database(self.place, False)) as db:
            # Alarms about dead workers would rightly come first.
            db.run("UPDATE postbag_worker SET heartbeat_ms = {now}")
        self.show("", PHONE)
        self.assertEqual(self.find("td").text, "pump-0412")
        self.assertLess(self.find("td").location["y"], 600)

    def test_no_word_is_broken_and_no_backtick_is_shown(self):
        place = self.enterContext(tempfile.TemporaryDirectory()) + "/a.db"
        with contextlib.closing(open_database(place, True)) as db:
            schema.create(db)
            scene.ordinary(db)
            scene.receive(db, health(problems=dict.fromkeys(
                sorted(PROBLEMS, key=len)[-8:], "WARNING")))
            with db.transaction():
                recovery.start(db)
        self.port = self.enterContext(scene.served(place))
        for width, path in itertools.product(
                (DESKTOP, TABLET, PHONE),
                ("", "gateway?name=a", "gateway?name=pump-0412")):
            with self.subTest(width=width, path=path):
                self.show(path, width)
                self.assertEqual(self.script(BROKEN_WORDS), [])
                self.assertNotIn("`", self.find("main").text)

    def test_page_reloads_itself(self):
        with mock.patch("postbag_backend.web.layout.REFRESH_S", 1):
            self.show("?show=away")
        rig.wait_for(lambda: "every 30 seconds" in self.browser.page_source,
                     "the page has reloaded")
        self.assertEqual(self.find("td a").text, "meter-2210")

    def test_text_has_enough_contrast_in_light_and_dark_mode(self):
        for scheme, path in itertools.product(
                ("light", "dark"), ("", "gateway?name=pump-0412")):
            self.show(path, DESKTOP, scheme)
            for text, colour, fill in self.script(COLOURS):
                dark, light = sorted(map(luminance, (colour, fill)))
                self.assertGreater(light / dark, 4.5, text)
                self.assertEqual(luminance(fill) == dark, scheme == "dark")

    def test_local_server_refuses_a_request_for_a_foreign_host_name(self):
        self.browser.get(f"http://other.test:{self.port}/")
        self.assertIn("must be localhost", self.find("body").text)


if __name__ == "__main__":
    rig.need("chromium", "chromedriver")
    if not importlib.util.find_spec("selenium"):
        print("skipped: not installed: python3-selenium")
        sys.exit(77)
    rig.main()
