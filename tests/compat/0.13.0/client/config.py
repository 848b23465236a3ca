# SPDX-License-Identifier: MIT
"""The configuration, a command's name and arguments, and a rejection."""
import os
import sys

from postbag import Config, Inbox, Reject, connect, read_config

os.environ["PATH"] = os.path.dirname(os.environ["POSTBAG_COMMAND"])
config = read_config(path=sys.argv[1] + ".ini")
assert config == Config(name="gw", db=sys.argv[1]), config


def handle(command):
    assert command.name == "valve"
    raise Reject("cannot " + command.arguments()["do"])


db = connect(config.db)
assert Inbox(db).on("valve", handle).step()
assert db.execute("SELECT state, instr(error, 'cannot reply') > 0 FROM"
                  " inbox WHERE arrival = 5").fetchall() == [("dead", 1)]
db.close()
