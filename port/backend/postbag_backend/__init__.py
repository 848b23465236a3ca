# SPDX-License-Identifier: MIT
"""The server side of Postbag. Only the names exported here are public."""
from .model import Handler, Message

__all__ = ["Handler", "Message"]
