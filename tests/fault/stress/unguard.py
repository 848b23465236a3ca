#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Writes a copy of checkpointer.c without its guard against SQLite's WAL-reset
bug. It is the negative control for wal_reset.c.

    unguard.py unpinned|unguarded CHECKPOINTER.C OUT.C

    unpinned    checkpoints under the write lock, but keeps no read
                transaction (the "pin") open on the WAL
    unguarded   checkpoints all the time, without the lock or the pin
"""
import sys

NO_PIN = ("    return c->pin.handle != NULL &&"
          " !postbag__in_transaction(&c->pin);\n",
          "    return 0;\n")
NO_LOCK = ("    if (!is_due(c, plan))\n"
           "        return 0;\n",
           "    result = POSTBAG_OK;\n"
           "    for (int i = 0, left; i < 2000 && result == POSTBAG_OK; i++)\n"
           "        result = copy(c, &left);\n"
           "    return result;\n")
CHANGES = {"unpinned": [NO_PIN], "unguarded": [NO_PIN, NO_LOCK]}


def main(variant, source, out):
    with open(source, encoding="utf-8") as file:
        text = file.read()
    for old, new in CHANGES[variant]:
        if text.count(old) != 1:
            sys.exit(f"{source}: not exactly once there:\n{old}")
        text = text.replace(old, new)
    with open(out, "w", encoding="utf-8") as file:
        file.write(text)


main(*sys.argv[1:])
