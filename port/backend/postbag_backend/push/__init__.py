# SPDX-License-Identifier: MIT
"""Posts the stored messages to an HTTP endpoint."""
