# SPDX-License-Identifier: MIT
"""The command postbag-backend."""
from .verbs import main

__all__ = ["main"]
