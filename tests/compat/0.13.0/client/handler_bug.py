# SPDX-License-Identifier: MIT
"""A bug in a handler gives the status "failed"."""
import sys

from postbag import Inbox, Reply, connect

db = connect(sys.argv[1])
assert Inbox(db).on("valve", lambda _: Reply("", content_type="\xe9")).step()
assert db.execute("SELECT state FROM inbox WHERE arrival = 5"
                  ).fetchall() == [("dead",)]
db.close()
