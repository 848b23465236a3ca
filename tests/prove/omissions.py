#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Fails if CI silently leaves out a case that the gate does not run either.

    omissions.py BUILD

It reads the tests' sources and commands, and runs no test.  A case that
reports its skip is judged by tests/support/tally.py instead.  discover.py
registers most classes; this check finds those that a false condition, the
label `search` or a registration by hand leaves out.
"""
import ast
import json
import re
import sys
from pathlib import Path

sys.dont_write_bytecode = True
import ctest  # noqa: E402
import discover  # noqa: E402
import sections  # noqa: E402

TESTS = ctest.ROOT / "tests"
# A source that matches may do less in CI than in the gate.
READS_SIZE = re.compile(
    r'"POSTBAG_FULL"|rig\.FULL|IS_FULL|@[\w.]*LONG\b|LONG_CASE|CASE_IF')
# A string such as "test_a.py Short" or "test_*.py", or a line of shell.
STARTS_SCRIPT = re.compile(r'(?m)(?:"|^tests/\S+/)(test_[\w*]+\.py)([\w ]*)')
C_LABELS = re.compile(r"(?m)^/\* ctest:(.*)\*/")
# This script leaves a measurement to the search on purpose.
LEFT_TO_SEARCH = ("fault/kernel/test_wear.py",)


def sources(tests, build):
    """Yields (test, source file) for the scripts and programs of each test."""
    compiled = {}
    for entry in json.loads((build / "compile_commands.json").read_bytes()):
        target = re.search(r"CMakeFiles/([^/]+)\.dir/", entry["command"])[1]
        compiled.setdefault(target, []).append(Path(entry["file"]))
    for test in tests:
        # ctest lists no command for a program that is not built.
        paths = [*compiled.get(test.name, ()), *map(Path, test.words)]
        for word in test.words[:1]:
            paths += compiled.get(Path(word).name, ())
        for path in {path.resolve() for path in paths if path.is_absolute()}:
            if (path.is_relative_to(TESTS) and path.is_file()
                    and path.parent != TESTS / "prove"):
                yield test, path
    # CI's plain build lacks the unit tests that it runs under ASan.
    for path in TESTS.glob("unit/**/test_*.c"):
        if (name := f"unit_{path.stem}") not in compiled:
            labels = "".join(C_LABELS.findall(path.read_text("utf-8")))
            yield ctest.Test(name, path.parent, labels.split(), 1, []), path


def default_classes(script, classes):
    """Returns the classes that a script runs if its command names none."""
    for node in ast.walk(ast.Module(discover.parse(script), [])):
        if (getattr(node, "name", "") == "load_tests"
                or getattr(node, "arg", "") == "defaultTest"):
            return set(re.findall(r"'(\w+)'", ast.unparse(node)) or classes)
        if (isinstance(node, ast.Call)
                and getattr(node.func, "attr", "") == "only_in_proof"):
            return set(classes) - set(map(ast.unparse, node.args))
    return set(classes)


def omitted_classes(script, commands):
    """`commands` has a list of words for each run of the script."""
    classes = discover.test_classes(script)
    names = discover.classes_of(script)
    chosen = set()
    for words in commands:
        named = {word for word in words if word.split(".")[0] in names}
        chosen |= named or default_classes(script, classes)
    return [name for name in classes if name not in chosen
            and {f"{name}.{case}" for case in discover.cases_of(script, name)}
            - chosen]


def commands_of_scripts(runs):
    """Returns the commands that run each test_*.py.  A test may also start
    scripts of its folder, as STARTS_SCRIPT describes."""
    commands = {path: [] for path in TESTS.rglob("test_*.py")}
    for test, path in runs:
        commands.get(path, []).append(test.words)
        for pattern, words in STARTS_SCRIPT.findall(path.read_text("utf-8")):
            for script in path.parent.glob(pattern):
                commands[script].append(words.split())
    return commands


def problems(build):
    tests = [test for test in ctest.list_tests_in(build)
             if "search" not in test.labels]
    runs = list(sources(tests, build))
    for test in tests:
        if (sections.PLAIN.labels.intersection(test.labels)
                and not sections.is_in_gate(test)):
            yield f"{test.name}: no section in sections.py has this test"
    for test, path in runs:
        match = READS_SIZE.search(path.read_text("utf-8"))
        if match and not sections.is_in_gate(test):
            yield (f"{test.name}: {path.name} uses {match[0]}, so give the"
                   " test the label gate")
    for script, commands in commands_of_scripts(runs).items():
        name = str(script.relative_to(TESTS))
        if name not in LEFT_TO_SEARCH:
            for omitted in omitted_classes(script, commands):
                yield f"{name}: neither CI nor the gate runs all of {omitted}"


if __name__ == "__main__":
    sys.exit("\n".join(sorted(problems(Path(sys.argv[1]).resolve()))) or 0)
