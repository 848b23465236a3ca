# SPDX-License-Identifier: MIT
"""Installs better-sqlite3, ESLint and TypeScript into the build folder.

They come from npm, pinned by node/package-lock.json.  @types/node is that of
Node 18, so that TypeScript rejects a call that older gateways lack.
"""
import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
FOLDER = Path(os.environ["POSTBAG_BUILD"]) / "node_tools"
MODULES = FOLDER / "node_modules"


def run(*command, cwd=FOLDER):
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=600)
    if done.returncode != 0:
        raise AssertionError(f"{command} failed:\n{done.stdout}")
    return done.stdout


def install():
    """Installs the packages if necessary, and points NODE_PATH to them."""
    if not (shutil.which("node") and shutil.which("npm")):
        print("skipped: not installed: node npm")
        sys.exit(77)
    FOLDER.mkdir(parents=True, exist_ok=True)
    wanted = (HERE / "node/package-lock.json").read_text()
    with open(FOLDER / "installed", "a+") as stamp:
        fcntl.flock(stamp, fcntl.LOCK_EX)
        stamp.seek(0)
        if stamp.read() != wanted:
            stamp.truncate(0)
            shutil.copytree(HERE / "node", FOLDER, dirs_exist_ok=True)
            run("npm", "ci", "--ignore-scripts")
            stamp.write(wanted)
    os.environ["NODE_PATH"] = str(MODULES)


if __name__ == "__main__":
    install()
