# SPDX-License-Identifier: MIT
"""Gets the files of earlier releases from the git history, and builds them.
Building release 0.1.0 needs libinih-dev."""
import fcntl
import functools
import os
import subprocess
import unittest
from pathlib import Path

import bytecode

ROOT = Path(__file__).resolve().parents[2]
COMMITS = {"0.1.0": "c164cf4", "0.2.0": "7412daf", "0.3.0": "507d227c",
           "0.4.0": "8f005116", "0.5.0": "ef543d8e", "0.6.0": "e9b54177",
           "0.7.0": "b54da85c", "0.8.0": "bff34d43", "0.9.0": "da444c03",
           "0.9.1": "91789282", "0.10.0": "aa937d10", "0.11.0": "a7b3b66d",
           "0.12.0": "fe14f205", "0.13.0": "69c68fd8"}
# Only this release is a fallback, and the other side of a staged upgrade. The
# earlier ones only write data for tests of upgrades.
LAST = list(COMMITS)[-1]
BACKEND = Path("port/backend/postbag_backend")


def extract(version, folder, part=""):
    """Fills `folder` with a release's files, or with the contents of its
    folder `part`. Files that exist already are kept. Without git or the
    history, the calling test is skipped."""
    try:
        archive = subprocess.run(
            ["git", "archive", f"{COMMITS[version]}:{part}"], cwd=ROOT,
            capture_output=True, check=True).stdout
    except (FileNotFoundError, subprocess.CalledProcessError) as error:
        raise unittest.SkipTest(
            f"release {version} is not in the git history") from error
    os.makedirs(folder, exist_ok=True)
    subprocess.run(["tar", "-xC", folder, "--skip-old-files"], input=archive,
                   check=True)
    if BACKEND.is_relative_to(part):
        package = Path(folder, BACKEND.relative_to(part))
        if package.exists():
            bytecode.share(package, f"backend-{version}")


@functools.cache
def checkout(version):
    """Returns a folder with a release's files, which all tests share."""
    folder = ROOT / "build/releases" / COMMITS[version]
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            extract(version, folder)
            (folder / "complete").touch()
    return folder


def build(source, folder, *options, target="all"):
    """Builds Postbag without its tests, and returns `folder`."""
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for words in (["-S", source, "-B", folder, "-DPOSTBAG_TESTS=OFF",
                       "-DCMAKE_BUILD_TYPE=Debug", *options],
                      ["--build", folder, "-j", str(os.cpu_count()),
                       "--target", target]):
            subprocess.run(["cmake", *words], check=True,
                           stdout=subprocess.DEVNULL)
    return folder


@functools.cache
def built(version, target="all"):
    """Builds a release, and returns its build folder."""
    source = checkout(version)
    return build(source, source / "build", target=target)
