# SPDX-License-Identifier: MIT
"""The HTTP server, and the read-only page about the fleet."""
