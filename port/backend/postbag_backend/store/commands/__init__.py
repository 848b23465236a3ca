# SPDX-License-Identifier: MIT
"""Commands and requests, from their queue to their final state."""
