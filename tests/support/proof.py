# SPDX-License-Identifier: MIT
"""Prints the result lines that tests/prove/proof.py collects, in the format of
proof.h.  Each starts with a newline, because unittest may have left a line
unfinished."""


def say(row, trials, seeds=(0, 0)):
    """Reports that `trials` independent trials all passed.  `row` names the
    tested fault."""
    print(f"\nproof: {row} trials={trials} seeds={seeds[0]}..{seeds[1]}",
          flush=True)


def control(row, name, hits, trials):
    """Reports that the test detected the deliberate bug `name` in `hits` of
    the trials."""
    print(f"\ncontrol: {row} {name} hits={int(hits)} trials={trials}",
          flush=True)
