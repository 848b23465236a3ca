# SPDX-License-Identifier: MIT
"""Fills the folder PYTHONPYCACHEPREFIX with bytecode, for this Python.

The tests start Python thousands of times, and only read that folder.  If they
wrote to it, a handler that a test rewrites within a second could be stale.
The folder mirrors the paths of the sources, so a package in a test's folder
needs `symlink` or `share`.  Otherwise each start compiles the package again.
"""
import compileall
import importlib.util
import os
import re
import shutil
import sys
import tempfile
from itertools import chain
from pathlib import Path
from py_compile import PycInvalidationMode

ROOT = Path(__file__).resolve().parents[2]


def _cache_of(folder: Path | str) -> Path:
    assert sys.pycache_prefix
    return Path(sys.pycache_prefix + os.path.abspath(folder))


def _link_cache(folder: Path | str, cache: Path) -> None:
    link = _cache_of(folder)
    if not os.path.lexists(link):
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(cache)


def symlink(package: Path, link: Path | str) -> None:
    """Creates a link to a package of this project, and to its bytecode."""
    Path(link).symlink_to(package)
    if sys.pycache_prefix:
        _cache_of(package).mkdir(parents=True, exist_ok=True)
        _link_cache(link, _cache_of(package))


def share(package: Path, name: str) -> None:
    """Compiles only the first copy of a package that is shared by this name.
    Python checks that bytecode by the source's hash, so it is never stale."""
    if not sys.pycache_prefix:
        return
    cache = Path(sys.pycache_prefix, f"{name}.{sys.implementation.cache_tag}")
    is_first = not cache.exists()
    cache.mkdir(parents=True, exist_ok=True)
    _link_cache(package, cache)
    if is_first:
        compileall.compile_dir(
            package, quiet=2,
            invalidation_mode=PycInvalidationMode.CHECKED_HASH)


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
    # Earlier runs have left links for their temporary folders.
    shutil.rmtree(_cache_of(tempfile.gettempdir()), ignore_errors=True)
    link_installed_bytecode()
    # The test that needs a file reports its syntax error.
    for part in ("boards", "port", "tests"):
        compileall.compile_dir(ROOT / part, quiet=2,
                               rx=re.compile("/node_modules/"))
