# SPDX-License-Identifier: MIT
"""Receives messages, commits them, and only then acknowledges them."""
