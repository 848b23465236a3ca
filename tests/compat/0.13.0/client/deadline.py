# SPDX-License-Identifier: MIT
"""A handler sees how long its command remains valid."""
import sys

from postbag import Inbox, connect

db = connect(sys.argv[1])
assert Inbox(db).on("valve", lambda command: {
    "expires_in_ms": command.expires_in_ms}).step()
db.close()
