# SPDX-License-Identifier: MIT
"""Installs better-sqlite3, ESLint and TypeScript into the build folder.

They come from npm, pinned by node/package-lock.json.  better-sqlite3 is
compiled without the optimisation that would take minutes.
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


def compile_driver(version):
    # Debian 12 has Node 18, which needs an older version of better-sqlite3.
    if version.startswith("v18."):
        shutil.rmtree(MODULES / "better-sqlite3")
        (MODULES / "better-sqlite3-node18").rename(MODULES / "better-sqlite3")
    prefix = Path(shutil.which("node")).resolve().parents[1]
    # Turn off -Wmisleading-indentation. On a file as long as sqlite3.c, GCC
    # would spend most of its time on that warning.
    settings = ["CFLAGS=-g0 -Wno-misleading-indentation", "CXXFLAGS=-g0"]
    if (prefix / "include/node/node.h").exists():
        settings.append(f"npm_config_nodedir={prefix}")
    run("env", *settings, "npm", "explore", "better-sqlite3", "--",
        "node-gyp", "rebuild", "--debug", "--jobs=2")


def install():
    """Installs the packages if necessary, and points NODE_PATH to them."""
    if not (shutil.which("node") and shutil.which("npm")):
        print("skipped: not installed: node npm")
        sys.exit(77)
    FOLDER.mkdir(parents=True, exist_ok=True)
    version = run("node", "--version")
    wanted = version + (HERE / "node/package-lock.json").read_text()
    with open(FOLDER / "installed", "a+") as stamp:
        fcntl.flock(stamp, fcntl.LOCK_EX)
        stamp.seek(0)
        if stamp.read() != wanted:
            stamp.truncate(0)
            shutil.copytree(HERE / "node", FOLDER, dirs_exist_ok=True)
            run("npm", "ci", "--ignore-scripts")
            compile_driver(version)
            stamp.write(wanted)
    os.environ["NODE_PATH"] = str(MODULES)


if __name__ == "__main__":
    install()
