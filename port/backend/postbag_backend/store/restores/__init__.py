# SPDX-License-Identifier: MIT
"""Notices a restore of the database, and fetches the lost messages."""
