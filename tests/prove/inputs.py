# SPDX-License-Identifier: MIT
"""Computes a fingerprint of everything that a test's result depends on.

A test depends on:
- every file outside tests/, except Markdown files;
- the helpers in its folder and in the folders above it. A helper is any file
  that is not named test_*. A folder without a CMakeLists.txt counts as part of
  its parent, so every test depends on tests/support;
- the programs and scripts that appear in its command or its environment;
- the Markdown files, and the Python files in tests/, that those scripts import
  or mention;
- the environment variables that select other software to test with (see
  SOFTWARE).
"""
import functools
import hashlib
import os
import re
import subprocess
from pathlib import Path

# These files select the tests to run, but do not affect a test's result.
RUNNER = ("tests/prove/", "tests/run", ".ci/")
# Further files that some tests depend on.  Each key is a prefix of test names,
# and its value is a pattern for the paths of those files.
ALSO = {"docs_": r".*\.md$",
        "package_debian": r".*\.md$|tests/package/test_debs",
        "machines_": "tests/(run|unit|contract|integration|fault/crash)",
        "cross_": "tests/(unit|contract/port|fault/sim)/",
        "package_sdk_": "tests/package/cross/apt",
        "musl_": "tests/package/cross/apt",
        "musl_suite": r"tests/(unit|contract)/|README\.md|docs/schema",
        "bench_budget": "tests/package/(cross/|writer)"}
FILE_NAME = re.compile(
    r"^\s*(?:from|import) (\w+)|([\w-]+\.(?:py|md))\b", re.MULTILINE)
SOFTWARE = re.compile("POSTBAG_(RECENT|PKCS11|RELEASE)")


class Tree:
    """The files of a checkout as they are now, committed or not."""

    def __init__(self, root):
        self.root = root
        listed = subprocess.check_output(
            ["git", "ls-files", "-z", "--cached", "--others",
             "--exclude-standard"], cwd=root, text=True).split("\0")
        self.files = sorted(name for name in listed if (root / name).is_file())
        self.folders = {Path(name).parent for name in self.files
                        if name.endswith("/CMakeLists.txt")}
        self.digest = functools.cache(self.digest)
        self.shared = functools.cache(self.shared)
        self.named_by = functools.cache(self.named_by)

    def digest(self, name):
        return hashlib.sha256((self.root / name).read_bytes()).hexdigest()

    def shared(self, folder):
        """Returns the files that every test in `folder` depends on: the
        product's files, and the helpers in that folder and the folders above
        it."""
        def counts(path):
            if path.parts[0] != "tests":
                return True
            owner = next(up for up in path.parents if up in self.folders)
            return (folder.is_relative_to(owner)
                    and not path.name.startswith("test_"))
        return {name for name in self.files if not name.endswith(".md")
                and not name.startswith(RUNNER) and counts(Path(name))}

    def named_by(self, script):
        """Returns the Markdown and Python files that a script imports or
        mentions.  If several files have the mentioned name, the one in the
        script's own folder is preferred."""
        data = (self.root / script).read_bytes()
        if not script.endswith(".py") and not data.startswith(b"#!"):
            return set()
        found = set()
        for match in FILE_NAME.finditer(data.decode(errors="replace")):
            file = "/" + (match[2] or f"{match[1]}.py")
            paths = {name for name in self.files if f"/{name}".endswith(file)
                     and (name.startswith("tests/") or file.endswith(".md"))
                     and not name.startswith(RUNNER)}
            found |= paths & {f"{Path(script).parent}{file}"} or paths
        return found

    def own(self, test):
        paths = (self.root / part for word in test.words
                 for part in re.split("[=:]", word))
        found = set()
        waiting = {str(path.relative_to(self.root)) for path in paths
                   if path.is_relative_to(self.root) and path.is_file()}
        if test.name == "mutants":
            waiting |= self.mutant_killers()
        while waiting:
            name = waiting.pop()
            found.add(name)
            waiting |= self.named_by(name) - found
        return found

    def mutant_killers(self):
        """Returns the files that the test "mutants" depends on.  These are the
        tests named in tests/fault/mutants/list, which must detect the mutants,
        and all helper files that such tests may use."""
        text = (self.root / "tests/fault/mutants/list").read_text("utf-8")
        patterns = " ".join(re.findall(r"(?m)^mutant \S+ (.*)", text))
        return {name for name in self.files
                if re.match("tests/(unit|contract|integration|fault)/", name)
                and (not Path(name).name.startswith("test_")
                     or Path(name).stem.removeprefix("test_") in patterns)}

    def inputs(self, test):
        names = self.own(test)
        names |= self.shared(test.folder.relative_to(self.root))
        for start, pattern in ALSO.items():
            if test.name.startswith(start):
                names |= {name for name in self.files
                          if re.match(pattern, name)}
        return names

    def fingerprint(self, test, environment):
        software = [item for item in os.environ.items()
                    if SOFTWARE.match(item[0])]
        lines = [repr((test.words, sorted([*environment.items(), *software]))),
                 *(f"{name} {self.digest(name)}"
                   for name in sorted(self.inputs(test)))]
        return hashlib.sha256("\n".join(lines).encode()).hexdigest()
