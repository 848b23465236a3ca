# SPDX-License-Identifier: MIT
# ctest: prove TIMEOUT=1800 COST=200
"""Tests the back end on the newest PostgreSQL, psycopg and paho-mqtt, with the
newest Python for which conda-forge has them."""
from pathlib import Path

import newest

PACKAGES = ("python>=3.14", "postgresql>=18", "psycopg>=3.3", "paho-mqtt>=2.1")
SCRIPTS = ("test_worker.py Short", "test_wire.py", "test_tables.py",
           "test_seal.py Postgresql", "test_restores.py Postgresql")

if __name__ == "__main__":
    newest.run(PACKAGES, Path(__file__).parent, SCRIPTS)
