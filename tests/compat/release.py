# SPDX-License-Identifier: MIT
"""Finds the saved files of past releases. Also defines a base class for tests
that work on copies of those releases' databases.

Each release's folder has its databases and dumps, its configurations, and
samples of what its relay sent. Only the folder of the last release also has
programs, and lists of the names that its manual shows.

To freeze a release, that is, to save its files for these tests:

1. Create a folder for the release. Use the release's own build to produce
   these files in it:
   - A database for each new kind of stored state, as test_databases.py and
     test_backend.py describe, and the samples in wire.json. Each file needs a
     name that no other release uses.
   - The files that `postbag setup` writes, as test_setup.py describes, and the
     other shipped configurations in `shipped`.
   - include.tar.gz, examples.tar.gz and starter.tar.gz, by `git archive`.
   - client/libraries.tar.gz, with postbag.py and postbag.js.
   - symbols.txt, with what the shared libraries export.
2. Move the other programs and lists there from the previous release's folder,
   and delete that folder's archives. Add the names that are new. Remove those
   in breaks.py, apply its steps, and empty it.
3. Add the release to support/git_history.py and CMakeLists.txt, and add its
   cases to test_state.py, test_setup.py, test_backend.py and test_upgrade.py.
4. Raise the version number in the top CMakeLists.txt, postbag.h and port/.
   Otherwise later builds would report the released version.
"""
import json
import os
import shutil
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import rig
from git_history import COMMITS, LAST

HERE = Path(__file__).resolve().parent
INCLUDE = HERE.parent.parent / "include"
BUILD = Path(os.environ["POSTBAG_COMPAT_BUILD"])
FROZEN = HERE / LAST
RELEASED_INCLUDE = BUILD / "include"
# A program with actions, and the environment that gives it today's client.
PUMPS = HERE.parent / "integration/backend/firmware/pumps.py"
CLIENT_ENV = {"PYTHONPATH": str(HERE.parents[1] / "port/python"),
              "PATH": os.path.dirname(rig.COMMAND)}


def firmware(name, headers="released"):
    """Returns the path of a program in the last release's folder `firmware`,
    as built with the "released" or the "current" headers."""
    return BUILD / f"{name}_{headers}"


def files(pattern):
    """Returns the files that match `pattern` in the folder of each release,
    oldest release first."""
    found = [path for version in COMMITS
             for path in sorted((HERE / version).glob(pattern))]
    assert found, f"no release has {pattern}"
    return found


def lines(name):
    """Returns the lines of one of the last release's lists. Empty lines and
    comments are left out."""
    found = [line for line in (FROZEN / name).read_text("utf-8").splitlines()
             if line and not line.startswith("#")]
    assert found, f"{name} is empty"
    return found


def samples(name):
    """Merges the JSON objects in the file `name` of all releases."""
    return {key: value for path in files(name)
            for key, value in json.loads(path.read_text("utf-8")).items()}


def query(path, sql):
    with closing(sqlite3.connect(f"file:{path}", uri=True)) as db:
        return db.execute(sql).fetchall()


def frozen(name, sql):
    """Returns the rows of a query on the database `name`, which a release
    wrote. The file is not changed."""
    path, = files(name)
    return query(f"{path}?immutable=1", sql)


class Case(rig.Case):
    maxDiff = None
    databases = 0

    def new_path(self):
        self.databases += 1
        self.db_path = os.path.join(self.folder, f"{self.databases}.db")

    def copy(self, name):
        """Copies the database `name`, which a release wrote, and makes the
        copy the test's current database."""
        self.new_path()
        path, = files(name)
        shutil.copyfile(path, self.db_path)

    def pass_for_original(self):
        """Keeps Postbag from detecting that the current database is a copy.
        Postbag detects a copy by the inode and machine id that are stored in
        the database. So this function stores the copy's inode there, and
        clears the machine id."""
        self.database().run(
            "UPDATE outbox_meta SET value = iif(key = 'file', ?, zeroblob("
            "length(value))) WHERE key IN ('file', 'machine')",
            os.stat(self.db_path).st_ino)

    def postbag(self, *words, env=None):
        return subprocess.run(
            [rig.COMMAND, *words], stdin=subprocess.DEVNULL, text=True,
            capture_output=True, timeout=rig.WAIT_S, cwd=self.folder,
            env={**os.environ, **(env or {})}, check=False)

    def ok(self, command, *words):
        """Runs a `postbag` command on the current database, asserts that it
        succeeds, and returns its output."""
        done = self.postbag(*command.split(), self.db_path, *words)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def config(self, uri, mqtt_version=5, sections="", client_id="gw",
               **options):
        """Write a relay's configuration file and return its path."""
        path = Path(self.db_path + ".ini")
        options = {"db": self.db_path, "ack_delay_ms": 10,
                   "run_dir": os.path.join(self.folder, "run"), **options}
        path.write_text("\n".join([
            "[postbag]", *(f"{k} = {v}" for k, v in options.items()),
            "[mqtt]", f"uri = {uri}", f"client_id = {client_id}",
            f"mqtt_version = {mqtt_version}", sections, ""]), "utf-8")
        return str(path)

    def relay(self, uri, **options):
        return self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", self.config(uri, **options)]))

    def relay_once(self, uri, **options):
        done = self.postbag("relay", "--once", "--config",
                            self.config(uri, **options))
        self.assertEqual(done.returncode, 0, done.stderr)
