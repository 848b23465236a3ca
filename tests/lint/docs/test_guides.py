#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The guides of src/ for those who run it.  Their shell blocks run, in their
order, on a database with a dead message and, before the salvage, a damaged
one; what the runbook says of log, status and verify is what the sources say,
and no warning is missing; each line of the checklist has a test or a command.

Environment: POSTBAG, MOSQUITTO, as for tests/integration/cli."""
import glob
import os
import re
import subprocess
import unittest

import harness
import pages

RUNBOOK = "src/OPERATIONS.md"
PAGES = (RUNBOOK, "src/SECURITY.md", "src/PRODUCTION.md")
ODD, DAMAGED = b"gw/gw1/evt/odd", b"gw/gw1/evt/o+d"


# ---- what the pages say, and the sources -----------------------------------

def rows(text, head):
    """First cells of the table with that head."""
    found, = re.findall(rf"^\| {head} \|.*\n\|[- |]*\n((?:\|.*\n)+)", text,
                        re.MULTILINE)
    return [line.strip("| ").split(" | ")[0] for line in found.splitlines()]


def fragments(cell):
    return re.findall(r"`([^`]*)`", cell)


def alternatives(cells):
    """Of each line of the log that is named, the texts that are fixed."""
    return [fragments(part) for cell in cells for part in cell.split(" or `")
            for part in [part if part.startswith("`") else "`" + part]]


def literals(source):
    """A call's format; what stands in several pieces is one."""
    return "".join(re.findall(r'"((?:[^"\\]|\\.)*)"', source))


def warnings_of(sources):
    """The texts of all calls that warn; not those that are an error's."""
    for source in sources:
        for call in re.findall(r"\b(?:postbag__log(?:_fault)?|(?:journal_)?say)\((.*?)\);",
                               source, re.DOTALL):
            text = literals(call)
            if re.search("POSTBAG_LOG_(WARNING|ERROR)", call) and len(
                    re.sub(r"%l*\w|\W", "", text)) > 10:
                yield text


def all_warnings():
    names = glob.glob(os.path.join(pages.ROOT, "src", "*.c")) + glob.glob(
        os.path.join(pages.ROOT, "src", "cli", "*.c"))
    return list(warnings_of(map(pages.read, names)))


def log_findings(text, warnings):
    said = alternatives(rows(text, "log"))
    for parts in said:
        if not any(all(part in warning for part in parts)
                   for warning in warnings):
            yield f"nobody says {parts}"
    for warning in warnings:
        if not any(all(part in warning for part in parts) for parts in said):
            yield f"the runbook does not know: {warning}"


def status_findings(text):
    source = re.sub(r'"\s*"', "", pages.read("src/cli/status_plain.c"))
    for cell in rows(text, "status"):
        for part in fragments(cell):
            if part not in source:
                yield f"status does not say {part}"


def checks_of_verify():
    values = pages.read("src/verify_values.c")
    return (set(re.findall(r'^    \{"(\w+)",', pages.read("src/verify.c"),
                           re.MULTILINE)) |
            set(re.findall(r'^    \{"(\w+)", "\w+", "', values, re.MULTILINE)) |
            set(re.findall(r'v, "(\w+)"', pages.read("src/verify_schema.c"))))


def checklist_findings(text):
    lines = re.findall(r"^- \[ \] (.*?)(?=^- |^#|^$|\Z)", text,
                       re.DOTALL | re.MULTILINE)
    if len(lines) < 30:
        yield f"only {len(lines)} lines"
    for line in lines:
        if not re.search(r"(Test|Command):\s+`", line):
            yield f"what shows it: {line[:50]}"


# ---- the tests --------------------------------------------------------------

class Guides(harness.CliTest):
    def setUp(self):
        """Delivered, dead, pending, pending; and a configuration."""
        super().setUp()
        self.db = self.path("gateway.db")
        acl = self.write("acl", "topic write gw/#\n")
        broker = harness.Broker(self.folder, "allow_anonymous true",
                                f"acl_file {acl}")
        self.addCleanup(broker.stop)
        self.init()
        self.put("gw/gw1/evt/door", "open")
        self.put("wg/gw1/evt/door", "ajar", "--key", "front")
        config = self.write("relay.ini", "".join((
            f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n",
            "source = /gateways/gw1\nmax_attempts = 1\n[mqtt]\n",
            f"uri = tcp://127.0.0.1:{broker.port}\nclient_id = gw1-relay\n")))
        done = self.run_cli("relay", "--once", "--config", config)
        self.assertEqual(done.returncode, harness.REFUSED, done.err)
        self.put("gw/gw1/evt/door", "shut")
        self.put(ODD.decode(), "x")

    def block(self, code):
        path = os.path.dirname(harness.POSTBAG) + ":" + os.environ["PATH"]
        return subprocess.run(
            ["sh", "-ec", code], cwd=self.folder, text=True, timeout=60,
            env={**os.environ, "PATH": path}, capture_output=True, check=False)

    def run_page(self, page):
        for code in pages.blocks(pages.read(page), "sh"):
            if "--salvage" in code:
                self.damage()
            done = self.block(code)
            self.assertEqual(done.returncode, 0, f"{code}\n{done.stderr}")

    def damage(self):
        self.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        with open(self.db, "r+b") as file:
            content = file.read()
            self.assertIn(ODD, content)
            file.seek(content.index(ODD))
            file.write(DAMAGED)

    def test_blocks_of_the_runbook_run(self):
        self.run_page(RUNBOOK)
        self.assertTrue(os.path.exists(self.path("damaged.db")))
        lost = self.json("lost", "ls", self.db)
        self.assertEqual([row["reason"] for row in lost], ["damaged"])

    def test_blocks_of_the_security_guide_run(self):
        self.run_page("src/SECURITY.md")

    def test_blocks_of_the_checklist_run(self):
        self.run_page("src/PRODUCTION.md")

    def test_corrected_message_has_all_but_what_was_wrong(self):
        self.ok("dead", "show", self.db, "2")
        code, = [code for code in pages.blocks(pages.read(RUNBOOK), "sh")
                 if "INSERT INTO outbox" in code]
        self.assertEqual(self.block(code).returncode, 0)
        same = "key, key_version, type, content_type, headers, priority, " \
            "retain, dest, payload, typeof(payload)"
        old, new = self.sql(f"SELECT {same} FROM outbox WHERE seq IN (2, 5)"
                            " ORDER BY seq")
        self.assertEqual(old, new)
        self.assertEqual(self.json("show", self.db, "5")["topic"],
                         "gw/gw1/evt/door")
        status = self.status()
        self.assertEqual((status["dead"], status["dropped_discarded"]), (0, 1))

    def test_modes_of_files_are_as_the_page_says(self):
        """And no payload or topic is in those that all may read."""
        state, = glob.glob(os.path.join(self.run_dir, "*"))
        for path, mode in ((self.db + "-relay-main", 0o600),
                           (self.db + "-relay2-main", 0o600),
                           (self.db + "-housekeeper", 0o600),
                           (self.db + "-witness", 0o644), (state, 0o644)):
            self.assertEqual(os.stat(path).st_mode & 0o777, mode, path)
            with open(path, encoding="utf-8") as file:
                text = file.read()
            self.assertNotRegex(text, "open|ajar|door")

    def test_link_in_the_place_of_a_lock_is_not_followed(self):
        lock, victim = self.db + "-relay-main", self.path("victim")
        os.unlink(lock)
        os.symlink(victim, lock)
        self.run_cli("relay", "--once", "--config", self.path("relay.ini"))
        self.assertFalse(os.path.exists(victim))
        self.assertEqual(self.status()["pending"], 0)
        os.unlink(lock)  # the control: a lock is made where none stands
        self.put("gw/gw1/evt/door", "open")
        self.run_cli("relay", "--once", "--config", self.path("relay.ini"))
        self.assertTrue(os.path.exists(lock))

    def test_page_says_what_log_status_and_verify_say(self):
        text = pages.read(RUNBOOK)
        self.assertEqual(list(log_findings(text, all_warnings())), [])
        self.assertEqual(list(status_findings(text)), [])
        said = [part for cell in rows(text, "check")
                for part in fragments(cell)]
        self.assertEqual(sorted(said), sorted(checks_of_verify()))

    def test_checklist_says_what_shows_it(self):
        text = pages.read("src/PRODUCTION.md")
        self.assertEqual(list(checklist_findings(text)), [])


class Controls(unittest.TestCase):
    """Pages with a slip in them do not pass."""

    def test_slips_are_found(self):
        text = pages.read(RUNBOOK)
        warnings = all_warnings()
        for there, slip in (("`is set aside: `", "`is laid aside: `"),
                            ("| `is detached: ` |", "| `is set aside: ` |")):
            self.assertIn(there, text)
            self.assertTrue(list(log_findings(text.replace(there, slip),
                                              warnings)))
        self.assertTrue(list(log_findings(text, warnings + ["all is lost"])))
        self.assertTrue(list(status_findings(text.replace(
            "`LEDGER`", "`LEDGERS`"))))
        page = pages.read("src/PRODUCTION.md")
        self.assertIn("MQTT 5. Test:", page)
        self.assertTrue(list(checklist_findings(
            page.replace("MQTT 5. Test:", "MQTT 5."))))

    def test_warnings_are_read_whole(self):
        source = 'postbag__log(l, POSTBAG_LOG_WARNING, 0,\n "the row"\n' \
            ' " %s is gone", x);\n' \
            'say(r, POSTBAG_LOG_NOTICE, "all is well now");'
        self.assertEqual(list(warnings_of([source])), ["the row %s is gone"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
