# SPDX-License-Identifier: MIT
"""The pages of the manual, as readers see them."""
import os
import re
import subprocess
import unittest

from harness import (CliTest, COMMANDS, DEADLINE_S, NOT_FOUND, POSTBAG, USAGE,
                     need, options_in)

# What mandoc says of all that scdoc writes.
OF_SCDOC = "skipping paragraph macro"


def piped(text, *command):
    """What a program makes of a text; and its complaints."""
    result = subprocess.run(command, input=text, capture_output=True,
                            timeout=DEADLINE_S, check=False)
    return result.stdout, result.stderr.decode()


def formatted(source):
    """A page of scdoc as man would get it; it must be right."""
    page, complaint = piped(source, "scdoc")
    if not page or complaint:
        raise AssertionError(complaint or "an empty page")
    findings = [line for line in
                piped(page, "mandoc", "-Tlint", "-Wwarning")[0].decode()
                .splitlines() if OF_SCDOC not in line]
    if findings:
        raise AssertionError("\n".join(findings))
    return page


def read(source):
    """The text that stands in the terminal, its blanks and line ends one."""
    shown, complaint = piped(formatted(source), "mandoc", "-Tutf8",
                             "-Owidth=500")
    if complaint:
        raise AssertionError(complaint)
    return " ".join(re.sub(".\b", "", shown.decode()).split())


def page_of(command):
    return f"postbag-{command.replace(' ', '-')}.1"


class Manual(CliTest):
    def source(self, page):
        """Not by run_cli: the format has tabs."""
        result = subprocess.run([POSTBAG, "manual", page], check=True,
                                capture_output=True, timeout=DEADLINE_S)
        self.assertEqual(result.stderr, b"")
        return result.stdout

    def section(self, text, name, following):
        return text.split(f" {name} ", 1)[1].split(f" {following} ", 1)[0]

    def test_manual_lists_a_page_of_each_command_and_two_more(self):
        self.assertEqual(
            sorted(self.ok("manual").split()),
            sorted([page_of(command) for command in COMMANDS]
                   + ["postbag.1", "postbag-relay.5"]))

    def test_manual_page_that_is_not_there_is_named(self):
        for page in ("postbag-sing.1", "postbag-ls.5", "postbag-l.1", "ls"):
            self.refused(NOT_FOUND, f'no page "{page}"', "manual", page)

    def test_manual_first_page_names_every_command(self):
        text = read(self.source("postbag.1"))
        for command in COMMANDS:
            self.assertIn(f"See {page_of(command)[:-2]}(1).", text)
            self.assertIn(f" postbag {command} ", text)
        for code in range(8):
            self.assertRegex(self.section(text, "EXIT STATUS", "ENVIRONMENT"),
                             rf"(^| ){code} [a-z]")
        self.assertIn("NO_COLOR If it is set and not empty", text)

    def test_manual_page_of_a_command_has_all_of_its_help(self):
        for command in COMMANDS:
            with self.subTest(command):
                text = read(self.source(page_of(command)))
                usage, example, rest = self.ok(
                    *command.split(), "--help").split("\n", 2)
                self.assertIn(usage.replace("Usage: ", ""), text)
                self.assertIn(example.replace("Example: ", "EXAMPLE "), text)
                help_text = rest.strip().split("\n\n")[0]
                self.assertIn(f"DESCRIPTION {' '.join(help_text.split())}",
                              text)
                options = self.section(text, "OPTIONS", "EXIT STATUS")
                self.assertIn("-h, --help", options)
                for option in options_in(rest):
                    self.assertIn(
                        " ".join((", ".join(option.names) + " " + option.value
                                  + " " + option.text).split()), options)

    def test_manual_page_of_a_command_has_its_exit_codes(self):
        for command, codes in (("put", "012347"), ("verify", "012346"),
                               ("relay", "012345"), ("ls", "01234"),
                               ("version", "012")):
            status = self.section(read(self.source(page_of(command))),
                                  "EXIT STATUS", "EXAMPLE")
            self.assertEqual(
                "".join(re.findall(r"(?:^| )(\d)(?= [a-z])", status)), codes)

    def test_manual_page_of_the_configuration_has_every_option(self):
        text = read(self.source("postbag-relay.5"))
        rows = [line.strip("| ").split(" | ")
                for line in self.ok("relay", "--options").split("\n")
                if line.startswith("| `")]
        self.assertGreater(len(rows), 50)
        for key, standard, allowed, meaning in rows:
            key = key.strip("`")
            least, most = allowed.replace("`", "").split(" ")[0].split("..")
            default = standard.strip("` ")
            # For these, the meaning names the values and the default.
            is_choice = not allowed.startswith("`") and int(most) <= 32
            if "unset" in meaning and default == "0":
                default = ""
            self.assertRegex(
                text, f" {key} {re.escape(meaning)}"
                + ("" if is_choice else rf" {least} to {most}\b[^;]*")
                + (f" ?; default: {re.escape(default)}" if default else ""))

    def test_manual_page_of_the_configuration_shows_no_internal_value(self):
        entries = dict(re.findall(
            r"(?m)^\*(\w+)\*\n(.*(?:\n.+)?)",
            self.source("postbag-relay.5").decode().split("[mqtt]\n")[0]))
        for key in ("overflow", "envelope", "profile", "compress"):
            self.assertNotRegex(entries[key], r"\d+ to \d+ bytes")
        for key in ("min_free_bytes", "max_attempts", "ack_timeout_ms"):
            self.assertNotIn("default: 0", entries[key])
        self.assertIn("default: cloudevents", entries["envelope"])
        self.assertIn("default: 0", entries["keep_s"])

    def test_manual_pages_that_are_wrong_are_noticed(self):
        source = self.source("postbag-relay.5")
        with self.assertRaisesRegex(AssertionError, "scdoc|line|Error"):
            formatted(source.replace(b"\n*db*", b"\n- - _db*", 1))
        with self.assertRaisesRegex(AssertionError, "tab in filled text"):
            formatted(source.replace(b"++\n", b"++\n\t", 1))

    def test_examples_are_no_wrong_usage(self):
        self.db = self.path("gw.db")
        self.init()
        path = os.path.dirname(POSTBAG) + ":" + os.environ["PATH"]
        for command in COMMANDS:
            text = self.ok(*command.split(), "--help")
            example = re.search(r"(?m)^Example: (.*)$", text)[1]
            self.assertIn(f"postbag {command}", example)
            result = subprocess.run(
                ["bash", "-o", "pipefail", "-c", example], cwd=self.folder,
                env={**os.environ, "PATH": path}, capture_output=True,
                timeout=DEADLINE_S, check=False)
            wrong = 3 if command == "check" else USAGE
            self.assertNotIn(result.returncode, (wrong, 126, 127),
                             (example, result.stderr))


if __name__ == "__main__":
    need("scdoc", "mandoc")
    unittest.main()
