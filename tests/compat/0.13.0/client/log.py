# SPDX-License-Identifier: MIT
"""The log names the topic of a command that failed."""
import io
import logging
import sys

from postbag import Inbox, Reject, connect


def refuse(_command):
    raise Reject("stuck")


log = io.StringIO()
logging.basicConfig(stream=log)
db = connect(sys.argv[1])
assert Inbox(db).on("valve", refuse, max_attempts=None).step()
assert "cmd/valve" in log.getvalue(), log.getvalue()
db.close()
