# SPDX-License-Identifier: MIT
"""The sender learns that a reply was too large."""
import sys

from postbag import Inbox, connect

db = connect(sys.argv[1])
assert Inbox(db).on("valve", lambda _: 70000 * "x").step()
(reply,), = db.execute("SELECT reply FROM inbox_reply WHERE arrival = 5")
assert "70000 bytes" in reply, reply
db.close()
