# SPDX-License-Identifier: MIT
"""The server side of Postbag. Only the names that this module and `testing`
export are public."""
from .model import Handler, Message, RetryLater
from .order import in_order

__all__ = ["Handler", "Message", "RetryLater", "in_order"]
__version__ = "0.13.0"
