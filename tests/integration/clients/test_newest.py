# SPDX-License-Identifier: MIT
# ctest: prove TIMEOUT=1800
"""Tests the Python client on the newest Python.  The frameworks lag behind it,
so test_recent.py runs the tests that need them."""
from pathlib import Path

import newest

SCRIPTS = ("test_calls.py Python PythonConfig", "test_handlers.py Python",
           "test_actions.py Python")

if __name__ == "__main__":
    newest.run(["python>=3.15"], Path(__file__).parent, SCRIPTS)
