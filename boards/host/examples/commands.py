#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Apply each command once and reply: commands.py CONFIG"""
import sys

import postbag

db = postbag.connect(postbag.read_config(sys.argv[1]).db)
db.execute("""CREATE TABLE IF NOT EXISTS valve(
    name TEXT PRIMARY KEY, is_open INTEGER NOT NULL DEFAULT 0, note TEXT)""")


def move_valve(command: postbag.Command) -> object:
    if command.name != "valve":
        raise postbag.Reject(f"unknown command: {command.name}")
    match command.arguments():
        case {"valve": str(name), "open": bool(is_open)}:
            if db.execute("UPDATE valve SET is_open = ? WHERE name = ?",
                          (is_open, name)).rowcount == 0:
                raise postbag.Reject("no such valve")
            return {"valve": name, "open": is_open}
    raise postbag.Reject('not understood: send {"valve":"inlet","open":true}')


postbag.Inbox(db).on("valve", move_valve).run()
