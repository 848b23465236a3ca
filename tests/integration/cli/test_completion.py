# SPDX-License-Identifier: MIT
# ctest: prove
"""What bash offers behind a command line that is not complete."""
import functools
import os
import shlex
import subprocess
import unittest

from harness import (CliTest, COMMANDS, DEADLINE_S, POSTBAG, USAGE,
                     options_in)

# Each line of standard input is a command line; its offers are a line.
ASK = r"""
source /dev/stdin <<<"$SCRIPT"
while read -r line; do
    eval "COMP_WORDS=($line)"
    COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
    COMPREPLY=()
    _postbag postbag "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD-1]}"
    IFS=, eval 'echo "${COMPREPLY[*]}"'
done
"""


def offered(script, folder, lines):
    """For each list of words, of which the last is being written."""
    text = "".join(shlex.join(["postbag", *line]) + "\n" for line in lines)
    result = subprocess.run(
        ["bash", "--norc", "-uc", ASK], input=text, capture_output=True,
        text=True, cwd=folder, timeout=DEADLINE_S,
        env={**os.environ, "SCRIPT": script}, check=True)
    if result.stderr:
        raise AssertionError(result.stderr)
    return [answer.split(",") if answer else []
            for answer in result.stdout.split("\n")[:-1]]


class Completion(CliTest):
    def setUp(self):
        super().setUp()
        self.script = self.ok("completion", "bash")
        for name in ("gw.db", "a b.ini"):
            self.write(name, "")
        os.mkdir(self.path("run"))
        self.files = ["a b.ini", "gw.db", "run"]

    @functools.cache
    def helps(self):
        return {command: options_in(self.ok(*command.split(), "--help"))
                for command in COMMANDS}

    def offers(self, *line):
        return sorted(offered(self.script, self.folder, [line])[0])

    def check_commands(self, script):
        groups = sorted({name.split()[0] for name in COMMANDS})
        verbs = {group: sorted(name.split()[1] for name in COMMANDS
                               if name.startswith(group + " "))
                 for group in groups}
        lines = [[""]] + [[group, ""] for group in groups if verbs[group]]
        answers = offered(script, self.folder, lines)
        self.assertEqual(sorted(answers[0]), groups)
        for line, answer in zip(lines[1:], answers[1:]):
            self.assertEqual(sorted(answer), verbs[line[0]])

    def check_options(self, script):
        """Of each command those of its help, and their values."""
        lines, wanted = [], []
        for command, options in self.helps().items():
            names = [name for option in options for name in option.names]
            self.assertIn("--help", names)
            lines.append([*command.split(), "x", "-"])
            wanted.append(sorted(names))
            for option in options:
                for name in option.names:
                    lines.append([*command.split(), name, ""])
                    wanted.append(self.values_of(command, option))
        answers = offered(script, self.folder, lines)
        self.assertEqual(len(answers), len(lines))
        for line, answer, names in zip(lines, answers, wanted):
            self.assertEqual(sorted(answer), names, line)

    def values_of(self, command, option):
        """What follows an option that takes none is a word."""
        kind = option.value or self.word_of(command)
        by_kind = {"FILE": self.files, "OUT": self.files, "DB": self.files,
                   "DIR": ["run"], "SHELL": ["bash", "fish", "zsh"]}
        return sorted(option.values) or by_kind.get(kind, [])

    def word_of(self, command):
        if command == "completion":
            return "SHELL"
        if command == "bench":
            return "DIR"
        without_db = "setup", "config", "manual", "version"
        return "" if command in without_db else "DB"

    def test_completion_offers_every_command(self):
        self.check_commands(self.script)

    def test_completion_offers_every_option_and_value(self):
        self.check_options(self.script)

    def test_completion_of_what_is_begun(self):
        self.assertEqual(self.offers("de"), ["dead", "dest"])
        self.assertEqual(self.offers("dead", "re"), ["requeue"])
        self.assertEqual(self.offers("ls", "gw.db", "--st"), ["--state"])
        self.assertEqual(self.offers("ls", "--state", "d"),
                         ["dead", "dropped"])
        self.assertEqual(self.offers("inbox", "ls", "--state", "d"),
                         ["dead", "deferred", "done", "due"])
        self.assertEqual(self.offers("ls", "-o", "c"), ["csv"])
        self.assertEqual(self.offers("status", "-o", "c"), [])
        self.assertEqual(self.offers("completion", "f"), ["fish"])

    def test_completion_of_files(self):
        self.assertEqual(self.offers("ls", ""), self.files)
        self.assertEqual(self.offers("ls", "g"), ["gw.db"])
        self.assertEqual(self.offers("dead", "requeue", "--all", ""),
                         self.files)
        self.assertEqual(self.offers("put", "gw.db", "t", "-f", "a"),
                         ["a b.ini"])
        self.assertEqual(self.offers("status", "gw.db", "--run-dir", ""),
                         ["run"])

    def test_completion_behind_an_equals_sign(self):
        """Three words to bash, as its COMP_WORDBREAKS are."""
        self.assertEqual(self.offers("ls", "--state", "=", "re"), ["retry"])
        self.assertIn("retry", self.offers("ls", "--state", "="))
        self.assertEqual(self.offers("ls", "--state", "=", "dead", "g"),
                         ["gw.db"])

    def test_completion_offers_nothing_where_it_knows_nothing(self):
        for line in (["put", "gw.db", ""], ["ls", "--limit", ""],
                     ["ls", "gw.db", ""], ["sing", ""], ["sing", "-"],
                     ["dead", "sing", ""], ["version", ""]):
            self.assertEqual(self.offers(*line), [], line)

    def test_completion_that_lacks_something_is_noticed(self):
        self.check_commands(self.script)
        self.check_options(self.script)
        for check, had, has in (
                (self.check_commands, " purge ", " "),
                (self.check_commands, "'ls show requeue discard'",
                 "'ls show requeue'"),
                (self.check_options, "    'purge')", "    'urge')"),
                (self.check_options, "--topic ", ""),
                (self.check_options, "    --reason) ", "    --raison) "),
                (self.check_options, " behind ", " ")):
            self.assertIn(had, self.script)
            with self.assertRaises(AssertionError):
                check(self.script.replace(had, has))

    def test_completion_for_another_shell_is_refused(self):
        self.refused(USAGE, '"tcsh": choose one of bash, zsh',
                     "completion", "tcsh")

    def test_completion_is_for_the_command(self):
        result = subprocess.run(
            ["bash", "--norc", "-c",
             f"source <({shlex.quote(POSTBAG)} completion bash);"
             " complete -p postbag"],
            capture_output=True, text=True, timeout=DEADLINE_S, check=True)
        self.assertIn("-F _postbag postbag", result.stdout)


if __name__ == "__main__":
    unittest.main()
