# SPDX-License-Identifier: MIT
# ctest: prove TIMEOUT=3600 COST=500
"""Runs the back end's tests with packages that Debian 12 lacks: paho-mqtt 2
and recent versions of psycopg, Django and SQLAlchemy.

POSTBAG_RECENT_BACKEND may name a folder in which PACKAGES are installed. If
they are missing, micromamba installs them from conda-forge.

With POSTBAG_PROVE=1, the benchmark runs too.
"""
import os
import subprocess
from pathlib import Path

import rig

HERE = Path(__file__).resolve().parent
PACKAGES = ("python>=3.12", "paho-mqtt>=2", "psycopg", "psycopg-c", "psycopg2",
            "django", "sqlalchemy>=2", "alembic")
SCRIPTS = ("test_wire.py", "test_tables.py", "test_command.py",
           "test_worker.py", "test_frameworks.py", "test_fleet.py",
           "test_operation.py", "test_mistakes.py", "test_settings.py",
           "test_isolation.py Postgresql", "test_push.py",
           "test_push_order.py",
           "test_limits.py Short",
           *["../../bench/backend.py"] * rig.PROVE)

if __name__ == "__main__":
    prefix = Path(os.environ.get("POSTBAG_RECENT_BACKEND")
                  or Path(os.environ["POSTBAG_BUILD"], "recent"))
    if not (prefix / "bin/alembic").exists():
        rig.need("micromamba")
        subprocess.run(["micromamba", "create", "-y", "-p", prefix, "-c",
                        "conda-forge", *PACKAGES], check=True)
    for script in SCRIPTS:
        name, *classes = script.split()
        subprocess.run([prefix / "bin/python", HERE / name, *classes],
                       check=True)
