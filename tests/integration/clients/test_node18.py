# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests the Node client on the oldest Node and driver that it supports.

micromamba installs that Node from conda-forge.  The driver is compiled without
the optimisation that would take minutes.
"""
import os
import shutil

import languages
import rig
import test_calls
import test_handlers
import test_syncs
from node_tools import FOLDER, HERE, run

HOME = FOLDER.parent / "node18"
PREFIX = HOME / "conda"


class Node18(languages.Node):
    PROGRAM = (PREFIX / "bin/node",)

    @classmethod
    def setUpClass(cls) -> None:
        cls.env = {"NODE_PATH": f"{cls.CLIENT.parent}:{HOME}/node_modules"}


class Calls(Node18, test_calls.Node):
    pass


class Handlers(Node18, test_handlers.Node):
    pass


class Syncs(Node18, test_syncs.Node):
    pass


def install() -> None:
    stamp = HOME / "installed"
    wanted = (HERE / "node18/package-lock.json").read_text()
    if stamp.exists() and stamp.read_text() == wanted:
        return
    rig.need("micromamba")
    shutil.rmtree(HOME, ignore_errors=True)
    shutil.copytree(HERE / "node18", HOME)
    run("micromamba", "create", "-y", "-p", PREFIX, "-c", "conda-forge",
        "nodejs=18", cwd=HOME)
    # On a file as long as sqlite3.c, GCC would spend most of its time on the
    # warning about indentation.
    npm = ("env", f"PATH={PREFIX}/bin:{os.environ['PATH']}",
           f"npm_config_nodedir={PREFIX}", "CXXFLAGS=-g0",
           "CFLAGS=-g0 -Wno-misleading-indentation", "npm")
    run(*npm, "ci", "--ignore-scripts", cwd=HOME)
    run(*npm, "explore", "better-sqlite3", "--", "node-gyp", "rebuild",
        "--debug", "--jobs=2", cwd=HOME)
    stamp.write_text(wanted)


if __name__ == "__main__":
    install()
    rig.main()
