# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests the clients on software that is newer than Debian 12's.

The tests cover node:sqlite, Python's autocommit, and current frameworks.
POSTBAG_RECENT may name a folder in which PACKAGES are installed.  If it is
unset, micromamba installs them from conda-forge.
"""
import os
import unittest
from pathlib import Path

import languages
import rig
import test_calls
import test_handlers
import test_syncs
from node_tools import FOLDER, HERE, run

PACKAGES = ("python>=3.12", "django>=5.1", "sqlalchemy>=2", "alembic",
            "aiosqlite", "greenlet")
PREFIX = Path(os.environ.get("POSTBAG_RECENT", FOLDER.parent / "recent"))


class NodeSqlite(languages.Node):
    @classmethod
    def setUpClass(cls):
        cls.env = {"NODE_PATH": str(cls.CLIENT.parent),
                   "POSTBAG_DRIVER": "node:sqlite"}


class Calls(NodeSqlite, test_calls.Node):
    pass


class Handlers(test_handlers.Handlers, NodeSqlite, languages.Case):
    pass


class Syncs(test_syncs.Syncs, NodeSqlite, languages.Case):
    pass


class Python(unittest.TestCase):
    def test_transaction_tests_pass_on_a_recent_python(self):
        run(PREFIX / "bin/python3", "test_transactions.py", cwd=HERE)

    def test_framework_tests_pass_on_recent_django_and_sqlalchemy(self):
        run(PREFIX / "bin/python3", "test_frameworks.py", cwd=HERE)


if __name__ == "__main__":
    if not PREFIX.exists():
        rig.need("micromamba")
        run("micromamba", "create", "-y", "-p", PREFIX, "-c", "conda-forge",
            *PACKAGES, cwd=HERE)
    rig.main()
