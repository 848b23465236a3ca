# SPDX-License-Identifier: MIT
"""Fills the folder PYTHONPYCACHEPREFIX with bytecode, for this Python.

The tests start Python thousands of times, and only read that folder.  If they
wrote to it, a handler that a test rewrites within a second could be stale.
"""
import compileall
import importlib.util
import os
import re
import sys
from itertools import chain
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def link_installed_bytecode() -> None:
    """With a prefix, Python ignores the installed folders __pycache__."""
    suffix = f".{sys.implementation.cache_tag}.pyc"
    for folder, below, _ in chain.from_iterable(map(os.walk, sys.path[1:])):
        # That folder has its own entry in sys.path, unless Python has -S.
        below[:] = set(below) - {"site-packages"}
        for file in Path(folder).glob(f"__pycache__/*{suffix}"):
            source = Path(folder, file.name.replace(suffix, ".py"))
            link = Path(importlib.util.cache_from_source(str(source)))
            if not os.path.lexists(link):
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(file)


if __name__ == "__main__":
    assert sys.pycache_prefix, "PYTHONPYCACHEPREFIX is not set"
    link_installed_bytecode()
    # The test that needs a file reports its syntax error.
    for part in ("boards", "port", "tests"):
        compileall.compile_dir(ROOT / part, quiet=2,
                               rx=re.compile("/node_modules/"))
