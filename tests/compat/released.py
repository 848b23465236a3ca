# SPDX-License-Identifier: MIT
"""Finds the programs of earlier releases, which come from the git history, and
provides a base class for tests that run them.

To skip building the last release's `postbag` command, set
POSTBAG_RELEASE_COMMAND to the path of an existing one.
"""
import os
import subprocess
import sys
import unittest

import git_history
import release
import rig
import test_receipts
from git_history import LAST


def source(version=LAST):
    """Returns the folder of a release's sources. If the commit is missing, all
    tests of the file are skipped."""
    try:
        return git_history.checkout(version)
    except unittest.SkipTest as reason:
        print(f"skipped: {reason}")
        sys.exit(77)


def program(version, target, name=None):
    """Builds a CMake target of a release, and returns the program's path."""
    rig.need("cmake")
    source(version)
    return str(git_history.built(version, target) / "bin" / (name or target))


def command(version=LAST):
    """Returns the path of a release's `postbag` command, and builds the
    command if necessary."""
    given = version == LAST and os.environ.get("POSTBAG_RELEASE_COMMAND")
    return given or program(version, "postbag_cli", "postbag")


def backend(version=LAST):
    """Returns the words that start a release's `postbag-backend`."""
    return ["env", "-C", source(version) / "port/backend", sys.executable,
            "-B", "-m", "postbag_backend"]


def only_in_proof(*classes):
    """Returns a `load_tests` function for a test module. Unless
    POSTBAG_PROVE=1 is set, that function leaves out the tests of `classes`.
    The tests of their subclasses still run."""
    def load_tests(loader, suites, _pattern):
        return loader.suiteClass(test for suite in suites for test in suite
                                 if rig.PROVE or type(test) not in classes)
    return load_tests


class Case(test_receipts.Case):
    """A test case in which programs of earlier releases and of the current
    source use the same database, one after the other."""
    options = {}
    starts = 0

    def ok_with(self, build, verb, *words):
        """Runs the `postbag` executable `build` on the current database,
        asserts that it succeeds, and returns its output."""
        done = subprocess.run(
            [build, *verb.split(), self.db_path, *words], text=True,
            capture_output=True, timeout=rig.WAIT_S, check=False)
        self.assertEqual(done.returncode, 0,
                         f"{build}: {done.stdout}{done.stderr}")
        return done.stdout

    def verify_with(self, *builds):
        for build in builds:
            self.ok_with(build, "verify")

    def start_program(self, *words):
        """Starts a program, and waits until its engine holds the lease."""
        self.starts += 1
        relay = self.keep(rig.Process(self.folder, f"relay{self.starts}",
                                      words))
        relay.wait_err(", epoch ")
        return relay

    def start(self, build, uri=None):
        config = self.config(uri or self.mosquitto.uri(), **self.options)
        return self.start_program(build, "relay", "--config", config)

    def received(self):
        """Returns the payloads that the back end has stored, in the order in
        which it stored them."""
        return [payload for payload, in release.query(
            self.backend, "SELECT payload FROM reading ORDER BY rowid")]
