# SPDX-License-Identifier: MIT
"""The server side of Postbag. Only the names that this module and `testing`
export are public."""
from .model import Handler, Message, RetryLater
from .order import in_order
from .sending import UntrustedMessage, send_command

__all__ = ["Handler", "Message", "RetryLater", "UntrustedMessage", "in_order",
           "send_command"]
__version__ = "0.14.0"
