# SPDX-License-Identifier: MIT
"""Finds the saved files of past releases. Also defines a base class for tests
that work on copies of those releases' databases.

To freeze a release, that is, to save its files for these tests:

1. Create a folder for the release. Use the release's own build to produce
   these files in it:
   - include.tar.gz, with its headers.
   - firmware.c, which uses the release's new functions.
   - Lists (*.txt), databases and wire samples. Save only what the release
     added, because the tests combine the files of all releases. Each database
     and sample needs a name that no other release uses.
   - The folder `client`, with its clients in libraries.tar.gz, and a program
     for each.
   - The folder `backend`, as test_backend.py describes, if the back end stores
     something new.
   - The files that `postbag setup` writes, as test_setup.py describes.
   - starter.tar.gz, with boards/starter.
2. Add the release to the tests:
   - Name it in CMakeLists.txt, test_firmware.py and test_headers.py.
   - Add its commit to support/git_history.py.
   - Add cases to test_state.py, test_backend.py and test_upgrade.py.
   - In test_rollback.py, add the cases that it introduced to EARLIER.
3. Raise the version number in the top CMakeLists.txt, postbag.h and port/.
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

HERE = Path(__file__).resolve().parent
INCLUDE = HERE.parent.parent / "include"
BUILD = Path(os.environ["POSTBAG_COMPAT_BUILD"])
RELEASES = sorted((path.parent.name for path in HERE.glob("*/include.tar.gz")),
                  key=lambda name: [int(part) for part in name.split(".")])


def include(version):
    """The folder with a release's headers."""
    return BUILD / version / "include"


def firmware(version, headers):
    """Returns the path of the test firmware of release `version`. `headers`
    names the release whose headers it was built with, or is "current" for
    today's headers."""
    return BUILD / version / f"firmware_{headers}"


def files(pattern, only=None):
    """Returns the files that match `pattern` in the folder of each release,
    oldest release first. `only` limits the search to one release."""
    found = [path for version in ([only] if only else RELEASES)
             for path in sorted((HERE / version).glob(pattern))]
    assert found, f"no release has {pattern}"
    return found


def lines(name, only=None):
    """Returns the lines of the file `name` of each release, or of the release
    `only`. Empty lines and comments are left out."""
    found = [line for path in files(name, only)
             for line in path.read_text("utf-8").splitlines()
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
