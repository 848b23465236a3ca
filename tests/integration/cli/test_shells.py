# SPDX-License-Identifier: MIT
"""Completion in the shells that are not everywhere: zsh and fish."""
import os
import subprocess
import unittest

from harness import CliTest, COMMANDS, DEADLINE_S, need, options_in

# What the script hands to zsh's own functions, one argument a line.
ZSH = r"""
_arguments() { print -rl -- "$@" }
_describe() { print -rl -- "$commands[@]" }
compdef() { : }
source $1
shift
words=(postbag "$@")
CURRENT=$#words
_postbag
"""


class Shell(CliTest):
    def setUp(self):
        super().setUp()
        for name in ("gw.db", "a.ini"):
            self.write(name, "")
        os.mkdir(self.path("run"))

    def shell(self, *command):
        result = subprocess.run(
            command, capture_output=True, text=True, cwd=self.folder,
            env={**os.environ, "HOME": self.folder}, timeout=DEADLINE_S,
            check=True)
        self.assertEqual(result.stderr, "")
        return result.stdout

    def helps(self):
        for command in COMMANDS:
            yield command, options_in(self.ok(*command.split(), "--help"))


class Zsh(Shell):
    def setUp(self):
        super().setUp()
        self.script = self.write("_postbag", self.ok("completion", "zsh"))

    def given(self, *line):
        return self.shell("zsh", "-fc", ZSH, "zsh", self.script, *line)

    def test_zsh_takes_the_script(self):
        self.shell("zsh", "-fn", self.script)

    def test_zsh_gets_every_command(self):
        text = self.given("")
        for command in COMMANDS:
            group, _, verb = command.partition(" ")
            self.assertIn(f"\n{group}:", "\n" + text)
            if verb:
                self.assertIn(f"\n{verb}:", "\n" + self.given(group, ""))

    def test_zsh_gets_every_option_and_value(self):
        for command, options in self.helps():
            text = self.given(*command.split(), "")
            for option in options:
                end = "=[" if option.value else "["
                self.assertIn(f"{option.names[-1]}{end}", text, command)
                if option.values:
                    self.assertIn(f":({' '.join(option.values)})", text)

    def test_zsh_completes_files(self):
        self.assertIn("\n1:database:_files\n", self.given("dead", "ls", ""))
        self.assertIn(":FILE:_files\n", self.given("put", ""))
        self.assertIn(":DIR:_files -/\n", self.given("status", ""))
        self.assertIn("\n1:word:(bash zsh fish)\n",
                      self.given("completion", ""))
        self.assertNotIn("_files", self.given("version", ""))


class Fish(Shell):
    def setUp(self):
        super().setUp()
        self.script = self.write("postbag.fish", self.ok("completion", "fish"))

    def offers(self, *lines):
        """For each command line the words that fish offers, sorted.  One
        fish for all: it starts slowly."""
        asked = "; echo; ".join(f"complete -C '{line}'" for line in lines)
        text = self.shell("fish", "--no-config", "-c",
                          f"source {self.script}; {asked}; echo")
        return [sorted(line.split("\t")[0] for line in answer.split("\n")
                       if line)
                for answer in text.split("\n\n")]

    def test_fish_takes_the_script(self):
        self.shell("fish", "--no-config", "-n", self.script)

    def test_fish_offers_every_command(self):
        groups = sorted({name.split()[0] for name in COMMANDS})
        wanted = {"postbag ": groups}
        for name in COMMANDS:
            group, _, verb = name.partition(" ")
            if verb:
                wanted.setdefault(f"postbag {group} ", []).append(verb)
        answers = self.offers(*wanted)
        self.assertEqual(dict(zip(wanted, answers)),
                         {line: sorted(names)
                          for line, names in wanted.items()})

    def test_fish_offers_every_option_and_value(self):
        wanted = {}
        for command, options in self.helps():
            names = [name for option in options for name in option.names]
            wanted[f"postbag {command} x -"] = sorted(names)
            for option in options:
                if option.values:
                    line = f"postbag {command} x {option.names[-1]} "
                    wanted[line] = sorted(option.values)
        answers = [[name.rstrip("=") for name in answer]
                   for answer in self.offers(*wanted)]
        self.assertEqual(dict(zip(wanted, answers)), wanted)

    def test_fish_completes_files(self):
        offers = self.offers(
            "postbag dead ls g", "postbag put gw.db t -f a",
            "postbag status gw.db --run-dir ", "postbag completion ",
            "postbag ls --limit ", "postbag version ")
        self.assertEqual(offers[:6], [
            ["gw.db"], ["a.ini"], ["run/"], ["bash", "fish", "zsh"], [], []])


if __name__ == "__main__":
    need("zsh", "fish")
    unittest.main()
