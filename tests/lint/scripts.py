#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Run ruff, mypy and shellcheck on the scripts that are not exempt.

    scripts.py [ROOT]

The file `exempt` lists the scripts that are older than this check.  A listed
script that has moved is recognised by its file name.  The frozen files of
releases cannot change, so they are not checked.
"""
import os
import re
import subprocess
import sys
from pathlib import Path

FOLDERS = (".ci", "src", "include", "port", "boards", "tests", "docs")
RUFF = ["ruff", "check", "--quiet", "--no-cache", "--config",
        str(Path(__file__).resolve().parents[2] / ".ruff.toml")]
FROZEN = re.compile(r"tests/compat/\d+\.\d+\.\d+/")


def language(path):
    with open(path, "rb") as file:
        first = file.readline(100)
    if path.suffix == ".py" or re.match(rb"#!.*python", first):
        return "python"
    if path.suffix == ".sh" or re.match(rb"#!.*\b(ba|da)?sh\b", first):
        return "shell"
    return None


def new_files():
    lines = Path("tests/lint/exempt").read_text("utf-8").splitlines()
    exempt = {Path(line) for line in lines if not line.startswith("#")}
    moved = {path.name for path in exempt if not path.exists()}
    for folder in FOLDERS:
        for path in sorted(Path(folder).rglob("*")):
            if (path.is_file() and "node_modules" not in path.parts
                    and not FROZEN.match(str(path))
                    and path not in exempt and path.name not in moved):
                yield path


def new_scripts():
    found = {"python": [], "shell": [], None: []}
    for path in new_files():
        found[language(path)].append(str(path))
    return found["python"], found["shell"]


def main(root):
    os.chdir(root)
    python, shell = new_scripts()
    source = [path for path in python if not path.startswith("tests/")]
    checks = [
        (RUFF, python),
        # Most rules for white space exist only as a preview.
        ([*RUFF, "--preview", "--select=E,W"], python),
        (["mypy", "--strict", "--scripts-are-modules",
          f"--python-executable={sys.executable}", "--python-version=3.11",
          "--follow-imports=silent", "--cache-dir=/dev/null"], source),
        (["shellcheck", "--external-sources"], shell),
    ]
    failed = False
    for command, paths in checks:
        print(f"{command[0]}: {len(paths)} files", flush=True)
        if paths and subprocess.call(command + paths) != 0:
            failed = True
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1] if sys.argv[1:] else Path(__file__).parents[2]))
