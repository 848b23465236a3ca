# SPDX-License-Identifier: MIT
"""One interface to SQLite and PostgreSQL."""
