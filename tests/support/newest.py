# SPDX-License-Identifier: MIT
"""Runs tests with the newest packages of conda-forge that fit together."""
import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

import rig


def run(packages: Sequence[str], folder: Path, scripts: Sequence[str]) -> None:
    """Each of `scripts` is a file in `folder`, with optional class names.

    Every run installs the packages afresh, so that it follows conda-forge.
    """
    rig.need("micromamba")
    with tempfile.TemporaryDirectory(prefix="postbag-newest-") as home:
        os.chmod(home, 0o755)  # PostgreSQL may run as another user.
        prefix = Path(home, "conda")
        subprocess.run(["micromamba", "create", "-y", "-p", str(prefix),
                        "--override-channels", "-c", "conda-forge", *packages],
                       check=True)
        env = {**os.environ, "PATH": f"{prefix}/bin:{os.environ['PATH']}"}
        for script in scripts:
            print(script, flush=True)
            subprocess.run([f"{prefix}/bin/python3", *script.split()],
                           cwd=folder, env=env, check=True)
