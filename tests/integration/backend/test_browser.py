# SPDX-License-Identifier: MIT
# ctest: Sqlite prove
# ctest: Postgresql prove NAME=backend_browser_postgresql
"""Tests the fleet page in Chromium, at the screen widths of a desktop and of a
phone, on a real SQLite and PostgreSQL with hand-written messages."""
import contextlib
import functools
import importlib.util
import itertools
import shutil
import sys
import unittest
from unittest import mock
from urllib.parse import quote

import backend  # noqa: F401
import rig
import scene
import test_page
from postbag_backend.store.restores import recovery
from postbag_backend.remedies import PROBLEMS
from samples import health, message, reply

DESKTOP, LAPTOP, TABLET, PHONE, NARROW = 1280, 1100, 960, 360, 320
SALE = "01a2f3c4-5d6e-7f80-9a1b-2c3d4e5f60aa"
COMMAND = "3f786850e387550fdab836ed7e6dc881de23001b"
PAGES = ("", "gateway?name=pump-0412", "messages?gateway=pump-0412&text=a",
         "commands", f"command?id={COMMAND}", "?q=none",
         "?q=01a2f3c4-5d6e-7f80-9a1b-2c3d4e5f6010")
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
# A script that returns the names, ids and times that are wrapped or cut off.
CUT = """
return [...document.querySelectorAll('td .name, td .id, .time')].filter(e =>
  e.getClientRects().length > 1 || e.closest('td, dd, p, h2')
  .getBoundingClientRect().right < e.getBoundingClientRect().right)
  .map(e => e.textContent);"""
# A script that returns the texts of which a part is outside its box or screen.
CLIPPED = """
const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
const range = document.createRange(), clipped = [];
while (texts.nextNode()) {
  const box = texts.currentNode.parentElement
    .closest('td, dd, p, h1, h2, body');
  range.selectNode(texts.currentNode);
  if (range.getBoundingClientRect().right
      > box.getBoundingClientRect().right + 6)  // A final blank may hang over.
    clipped.push(texts.currentNode.data);
}
return clipped;"""
# A script that returns the words that continue on a second line. Ids may.
BROKEN_WORDS = """
const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
const range = document.createRange(), broken = [];
while (texts.nextNode())
  for (const word of texts.currentNode.data.matchAll(
      /--[a-z]+|\\b[a-z_]{5,}\\b/gi)) {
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


@functools.cache
def shared_browser():
    return unittest.enterModuleContext(chromium())


def show(browser, url, width=DESKTOP, scheme="light"):
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
        "width": width, "height": 800, "deviceScaleFactor": 1,
        "mobile": width <= PHONE})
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


class Page:
    def setUp(self):
        super().setUp()
        self.set_zone("UTC")
        self.browser = shared_browser()
        self.addCleanup(self.browser.get, "about:blank")

    def fill(self):
        scene.ordinary(self.db)
        scene.listen(self.db)
        self.sql("INSERT INTO postbag_command(id, gateway, name)"
                 " VALUES (?, 'pump-0412', 'unlock')", COMMAND)

    def show(self, path, *look):
        self.browser.get_log("browser")
        show(self.browser, f"http://127.0.0.1:{self.port}/{path}", *look)

    def find(self, selector):
        return self.browser.find_element("css selector", selector)

    def script(self, text):
        return self.browser.execute_script(text)

    def await_text(self, text):
        rig.wait_for(lambda: text in self.script(
            "return document.body?.innerText ?? ''"), text)

    def click(self, link, expected):
        self.browser.find_element("partial link text", link).click()
        self.await_text(expected)

    def search(self, typed, expected):
        self.find("header input").clear()
        self.find("header input").send_keys(f"{typed}\n")
        self.await_text(expected)

    def submit(self, selector, typed):
        """Fills in a field, presses its form's button, and awaits the page.
        The driver cannot type emoji, so this pastes the text."""
        self.script("window.isOld = true")
        field = self.find(selector)
        field.clear()
        field.click()
        self.browser.execute_cdp_cmd("Input.insertText", {"text": typed})
        field.find_element("xpath", "ancestor::form//button").click()
        rig.wait_for(lambda: self.script(
            "return !window.isOld && document.readyState == 'complete'"),
            typed)
        return self.script("return document.querySelector('main').innerText")

    def without_javascript(self):
        switch = functools.partial(self.browser.execute_cdp_cmd,
                                   "Emulation.setScriptExecutionDisabled")
        switch({"value": True})
        self.addCleanup(switch, {"value": False})

    def test_search_finds_gateways_problems_commands_and_messages(self):
        self.fill()
        scene.store(self.db, message(1, gateway="Écluse\xa0Nord", id=SALE))
        self.without_javascript()
        for width in DESKTOP, PHONE:
            self.show("", width)
            self.assertEqual(self.find("td a").text, "pump-0412")
            self.search("TANK", "1 to 1,")
            self.click("tank-0031", "KeyError: 'level'")
            self.search("ecluse nord", "Écluse")
            self.search("disconnected", "meter-2210")
            self.search(COMMAND.upper(), "Has it run?")
            self.search(SALE, "It has arrived")

    def test_each_form_works_for_each_name(self):
        scene.listen(self.db)
        for number, name in enumerate(scene.WORLD_NAMES):
            scene.store(self.db, health(gateway=name, pending=0), message(
                1, gateway=name, subtopic="evt/sale", id=f"{SALE[:-1]}{number}"
            ), message(2, gateway=name))
            self.sql("INSERT INTO postbag_command(id, gateway, name)"
                     " VALUES (?, ?, 'unlock')", f"order-{number}", name)
        for width, (number, name) in itertools.product(
                (DESKTOP, PHONE), enumerate(scene.WORLD_NAMES)):
            with self.subTest(width=width, name=name):
                self.show("command?id=none", width)
                self.assertIn("1 to 1,", self.submit("[name=q]", name))
                self.assertEqual(self.find("[name=q]").get_property("value"),
                                 name)
                self.find("td a").click()
                self.await_text("Last health report")
                self.click("Commands", "the newest first")
                self.assertIn(f"order-{number}",
                              self.submit("[name=text]", "unlock"))
                self.click("Messages", "If a message is missing here")
                found = self.submit("[name=text]", "sale")
                self.assertIn("/evt/sale", found)
                self.assertNotIn("id2", found)
                self.assertIn("It has arrived", self.submit(
                    "[name=text]", f"{SALE[:-1]}{number}"))

    def test_no_text_is_clipped_on_a_narrow_screen_or_with_large_text(self):
        self.fill()
        names = "WAREHOUSE-HAMBURG-WEST-1", scene.WORLD_NAMES[4]
        for name in names:
            scene.store(self.db, message(1, gateway=name), health(
                gateway=name, problems={"forward_sessions_lost": "WARNING",
                                        "housekeeping_failing": "CRITICAL"}))
            scene.command(self.db, name, name)
        for path in *PAGES, *(f"gateway?name={quote(one)}" for one in names):
            self.show(path, NARROW)
            for size in "100%", "200%":
                with self.subTest(path=path, size=size):
                    self.script(
                        f"document.documentElement.style.fontSize = '{size}'")
                    self.assertEqual(self.script(CLIPPED), [])
                    self.assertLessEqual(self.script(
                        "return document.documentElement.scrollWidth"), NARROW)

    def test_a_right_to_left_name_keeps_its_order(self):
        persian, hebrew = scene.WORLD_NAMES[0], scene.WORLD_NAMES[3]
        scene.receive(self.db, health(gateway=persian), health(gateway=hebrew))
        self.show(f"gateway?name={quote(persian)}")
        self.assertEqual(self.find("h1 bdi").get_property("textContent"),
                         persian)
        self.show(f"gateway?name={quote(hebrew)}")
        lefts = self.script("""
            return [...document.querySelector('h1 bdi').childNodes].map(n => {
              const range = document.createRange();
              range.selectNode(n);
              return range.getBoundingClientRect().left; })""")
        self.assertEqual(len(lefts), 5)
        self.assertEqual(lefts, sorted(lefts, reverse=True))

    def test_a_sale_is_found_behind_newer_readings(self):
        scene.listen(self.db)
        scene.store(self.db, health(pending=0), message(
            1, subtopic="evt/sale", id=SALE, time="2026-03-14T09:30:00.000Z"),
            *map(message, range(2, 60)))
        self.without_javascript()
        for width in DESKTOP, PHONE:
            self.show("gateway?name=a", width)
            self.await_text("Newer messages may still wait on the gateway")
            self.click("Messages", "If a message is missing here")
            self.assertNotIn(SALE, self.find("main").text)
            self.click("Older", SALE)
            self.script("document.querySelector('[name=until]').value"
                        " = '2026-03-14T09:30'")
            self.find("[name=text]").send_keys("sale\n")
            rig.wait_for(lambda: "09%3A30" in self.browser.current_url, "sent")
            self.await_text("2026-03-14 09:30:00 UTC")
            self.assertNotIn("gw/a/data", self.find("main").text)
            self.click("evt/sale", "It has arrived")

    def test_a_command_leads_to_its_blocker_and_has_a_lasting_link(self):
        self.fill()
        for width in DESKTOP, PHONE:
            self.show("gateway?name=pump-0412", width)
            self.click("unlock", "Do not refund it yet")
            link = self.browser.find_element(
                "link text", "Link to this command").get_attribute("href")
            self.click("reboot", "1 later command")
            self.assertIn("gateway's inbox", self.find(".verdict").text)
        scene.receive(self.db,
                      reply(COMMAND, gateway="pump-0412", status="rejected"))
        self.browser.get(link)
        self.await_text("You may refund it if")

    def test_without_a_listening_worker_each_page_begins_with_the_alarm(self):
        self.fill()
        self.sql("UPDATE postbag_worker SET stalled_ms = 1,"
                 " stalled_reason = 'cannot use the broker'")
        for width, path in itertools.product(
                (DESKTOP, PHONE), (*PAGES, "gateway?name=meter-2305")):
            with self.subTest(width=width, path=path):
                self.show(path, width)
                self.assertIn("use the broker", self.find(".alarm").text)
                self.assertLess(self.find(".alarm").location["y"], 150)
                self.assertNotRegex(self.find("main").text, r"\bOK\b|online")

    def test_empty_page_has_the_two_commands(self):
        for width in DESKTOP, PHONE:
            self.show("", width)
            self.assertRegex(self.find("main").text,
                             "\npostbag setup .*\npostbag relay ")
            self.assertEqual(self.script(BROKEN_WORDS), [])

    def test_page_fits_the_screen_and_loads_only_its_own_files(self):
        self.fill()
        scene.odd(self.db)
        odd = quote(scene.MARKUP)
        own = {f"http://127.0.0.1:{self.port}/{name}"
               for name in ("style.css", "reload.js")}
        for width, path in itertools.product((DESKTOP, PHONE), (
                *PAGES, f"?q={odd}", f"messages?gateway={odd}&text={odd}",
                f"gateway?name={odd}", "gateway/?name=" + "W" * 255)):
            with self.subTest(width=width, path=path):
                self.show(path, width)
                wide, elements, loaded = self.script("""return [
                    document.documentElement.scrollWidth,
                    document.querySelectorAll(
                        'script:not([src="./reload.js"]), img').length,
                    performance.getEntriesByType('resource').map(e => e.name)]
                    """)
                self.assertLessEqual(wide, width)
                self.assertEqual(elements, 0)
                self.assertLessEqual(set(loaded), own)
                self.assertEqual(self.browser.get_log("browser"), [])
        self.assertEqual(self.find("h1 bdi").text, "W" * 255)
        self.show("gateway/none")
        self.assertEqual(self.find("body").value_of_css_property("margin"),
                         "0px")

    def test_the_worst_gateway_is_on_the_first_screen_of_a_phone(self):
        self.fill()
        self.show("", PHONE)
        self.assertEqual(self.find("td").text, "pump-0412")
        self.assertLess(self.find("td").location["y"], 600)

    def test_no_word_is_broken_and_no_backtick_is_shown(self):
        self.fill()
        scene.receive(self.db, health(gateway="locker-north-001"), health(
            problems=dict.fromkeys(sorted(PROBLEMS, key=len)[-8:], "WARNING")))
        with self.db.transaction():
            recovery.start(self.db)
        for width, path in itertools.product(
                (DESKTOP, LAPTOP, TABLET, PHONE), (*PAGES, "gateway?name=a")):
            with self.subTest(width=width, path=path):
                self.show(path, width)
                self.assertEqual(self.script(BROKEN_WORDS), [])
                self.assertNotIn("`", self.find("main").text)
                self.assertLessEqual(self.script(
                    "return document.documentElement.scrollWidth"), width)
                if width != PHONE:
                    self.assertEqual(self.script(CUT), [])

    def test_page_reloads_itself_unless_that_would_disturb(self):
        def has_reloaded_after_three_turns():
            return self.browser.execute_async_script("""
                setTimeout(() => arguments[0](!window.isSame), 900)""")
        self.fill()
        with mock.patch("postbag_backend.web.frame.REFRESH_S", 0.3):
            self.show("?show=away")
            self.sql("UPDATE postbag_gateway SET name = 'new'"
                     " WHERE name = 'meter-2210'")
            self.await_text("new")
            # The field is filled in before the first turn, on any machine.
            self.browser.get("about:blank")
            typing = self.browser.execute_cdp_cmd(
                "Page.addScriptToEvaluateOnNewDocument", {"source": """
                    addEventListener('DOMContentLoaded', () =>
                        document.querySelector('input').focus())"""})
            self.show("")
            self.browser.execute_cdp_cmd(
                "Page.removeScriptToEvaluateOnNewDocument", typing)
            self.script("window.isSame = true")
            self.find("input").send_keys("pum")
            self.find("h1").click()
            self.assertFalse(has_reloaded_after_three_turns())
            self.assertEqual(self.find("input").get_property("value"), "pum")
            for path in "?page=2", "commands?before=3":
                self.show(path)
                self.script("window.isSame = true")
                self.assertFalse(has_reloaded_after_three_turns())

    def test_an_old_page_says_so(self):
        self.without_javascript()
        self.show("")
        self.assertFalse(self.find("aside").is_displayed())
        self.script("document.getAnimations().forEach(each => each.finish())")
        self.assertIn("This page is from", self.find("aside").text)

    def test_text_has_enough_contrast_in_light_and_dark_mode(self):
        self.fill()
        self.sql("INSERT INTO postbag_consumer(name) VALUES ('billing')")
        for scheme, path in itertools.product(("light", "dark"), PAGES):
            self.show(path, DESKTOP, scheme)
            for text, colour, fill in self.script(COLOURS):
                dark, light = sorted(map(luminance, (colour, fill)))
                self.assertGreater(light / dark, 4.5, text)
                self.assertEqual(luminance(fill) == dark, scheme == "dark")

    def test_local_server_refuses_a_request_for_a_foreign_host_name(self):
        self.browser.get(f"http://other.test:{self.port}/")
        self.assertIn("must be localhost", self.find("body").text)


class Sqlite(test_page.OnSqlite, Page, test_page.Case):
    pass


class Postgresql(test_page.OnPostgresql, Page, test_page.Case):
    pass


if __name__ == "__main__":
    rig.need("chromium", "chromedriver")
    if not importlib.util.find_spec("selenium"):
        print("skipped: not installed: python3-selenium")
        sys.exit(77)
    rig.main()
