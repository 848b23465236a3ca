# SPDX-License-Identifier: MIT
"""Runs the example back end of the last release."""
import runpy
import shutil
import sys
import tempfile
from pathlib import Path

ARCHIVE, = Path(__file__).resolve().parent.glob("*/examples.tar.gz")

# The tests kill this process, so the copy lies beside its database.
copy = tempfile.mkdtemp(dir=Path(sys.argv[-1]).parent)
shutil.unpack_archive(ARCHIVE, copy)
sys.path[0] = f"{copy}/boards/host/examples/backend"
runpy.run_path(f"{sys.path[0]}/consumer_sqlite.py", run_name="__main__")
