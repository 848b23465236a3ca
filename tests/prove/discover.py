#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Prints the CMake code that registers the tests of some unittest scripts.

    discover.py PREFIX FUNCTION SCRIPT ...

It reads the comments `# ctest:` that docs/testing.md describes, and imports no
script.  FUNCTION is the CMake function that adds one test, given its name, its
script and the script's arguments.

Each top-level configuration runs this file, so it must work with Python 3.8.
"""
import ast
import collections
import functools
import re
import sys
from pathlib import Path

# An indented comment continues the line above it.
DECLARATION = re.compile(r"(?m)^# ctest( if)?:(.*(?:\n#   .*)*)")

# `arguments` go to the script.  If they name no class, all its classes run.
Test = collections.namedtuple("Test", "condition arguments labels properties")


def parse_test(condition, words):
    properties = dict(word.split("=", 1) for word in words if "=" in word)
    words = [word for word in words if "=" not in word]
    return Test(condition, [word for word in words if not word[0].islower()],
                [word for word in words if word[0].islower()], properties)


def declared_tests(text):
    """A script that declares no test is one test."""
    condition, tests = "TRUE", []
    for is_condition, rest in DECLARATION.findall(text):
        words = rest.replace("\n#", "").split()
        if is_condition:
            condition = " ".join(words)
        else:
            tests.append(parse_test(condition, words))
    return tests or [parse_test(condition, [])]


@functools.cache
def parse(script):
    """Returns the top-level statements.  A script that this Python cannot
    parse has none, and reports its error when it runs as a test."""
    try:
        return ast.parse(script.read_bytes()).body
    except (FileNotFoundError, SyntaxError):
        return []


def classes_of(script):
    return {node.name: node for node in parse(script)
            if isinstance(node, ast.ClassDef)}


def find_base(script, base):
    """Returns the script and the name of a base class.  Another module is
    looked for in the same folder."""
    if isinstance(base, ast.Attribute):
        module, name = getattr(base.value, "id", ""), base.attr
    else:
        module = name = getattr(base, "id", "")
    for node in parse(script):
        for alias in getattr(node, "names", ()):
            if (alias.asname or alias.name) != module:
                continue
            if isinstance(node, ast.Import):
                return script.with_name(f"{alias.name}.py"), name
            return script.with_name(f"{node.module}.py"), alias.name
    return script, name if module == name else ""


def cases_of(script, name):
    """Returns the cases that a class has or inherits."""
    node = classes_of(script).get(name)
    if node is None:
        return set()
    own = {part.name for part in node.body
           if getattr(part, "name", "").startswith("test")}
    return own.union(*(cases_of(*find_base(script, base))
                       for base in node.bases))


def test_classes(script):
    """Returns the classes with cases, except for mixins and base classes."""
    classes = classes_of(script)
    bases = {getattr(base, "id", "")
             for node in classes.values() for base in node.bases}
    return [name for name, node in classes.items()
            if node.bases and name not in bases and cases_of(script, name)]


def tests_of(script):
    """The first test also gets the classes that no test names."""
    text = script.read_text("utf-8")
    if not re.search(r"(?m)^if __name__ ==|^[\w.]*main\(", text):
        sys.exit(f"{script} would run no case.  End it with:\n"
                 'if __name__ == "__main__":\n    unittest.main()')
    tests = declared_tests(text)
    if all(any(word[0].isupper() for word in test.arguments)
           for test in tests):
        named = {word for test in tests for word in test.arguments}
        tests[0].arguments.extend(name for name in test_classes(script)
                                  if name not in named)
    return [test for test in tests if "elsewhere" not in test.labels]


def print_test(prefix, function, script, test):
    properties = dict(test.properties)
    name = properties.pop("NAME", prefix + script.stem[len("test"):])
    scripts = [script]
    if "VIA" in properties:
        scripts.insert(0, script.with_name(properties.pop("VIA")))
    print(f"if({test.condition})")
    print(f"  {function}({name}", *(f"[=[{path}]=]" for path in scripts),
          *test.arguments, end=")\n")
    for label in test.labels:
        print(f"  postbag_label({label} {name})")
    for key, values in properties.items():
        print(f"  set_property(TEST {name} PROPERTY {key}",
              *values.split(","), end=")\n")
    print("endif()")


def main(prefix, function, *scripts):
    for script in map(Path, scripts):
        for test in tests_of(script):
            print_test(prefix, function, script, test)


if __name__ == "__main__":
    main(*sys.argv[1:])
