# SPDX-License-Identifier: MIT
"""What tests have shown (tests/support/proof.h), as a table."""
import os
import re

HERE = os.path.dirname(os.path.abspath(__file__))
PROOF = re.compile(r"^proof: (\w+) trials=(\d+) seeds=(\d+)\.\.(\d+)$")
CONTROL = re.compile(r"^control: (\w+) (\w+) hits=(\d+) trials=(\d+)$")
HEAD = ("row", "what", "trials", "seeds", "failures", "3/n", "controls")
LEGEND = """A trial that fails ends its test, and then its row is "unproven".
3/n: after n trials without a failure one fails, 95 % sure, less often than
that.  Controls: how often what was broken on purpose was noticed, of how many
tries.
"""


# ---- what was said -----------------------------------------------------------

class Row:
    """What was shown of one row, by however many programs."""

    def __init__(self):
        self.trials = 0
        self.seeds = []
        self.controls = {}  # name: [hits, trials]

    def seed_text(self):
        texts = {f"{first}..{last}" for first, last in self.seeds if last}
        return " ".join(sorted(texts)) or "-"

    def bound(self):
        """95 % sure that it fails less often than this."""
        return f"{min(1, 3 / self.trials):.1e}" if self.trials else "-"

    def control_text(self):
        return " ".join(f"{name} {hits}/{trials}" for name, (hits, trials)
                        in sorted(self.controls.items())) or "-"


def said(lines):
    """Only the lines that are evidence."""
    return [line for line in map(str.strip, lines)
            if PROOF.match(line) or CONTROL.match(line)]


def rows_of(lines):
    rows = {}
    for line in lines:
        match = PROOF.match(line)
        if match:
            row = rows.setdefault(match[1], Row())
            row.trials += int(match[2])
            row.seeds.append((int(match[3]), int(match[4])))
        match = CONTROL.match(line)
        if match:
            hits = rows.setdefault(match[1], Row()).controls.setdefault(
                match[2], [0, 0])
            hits[0] += int(match[3])
            hits[1] += int(match[4])
    return rows


def wanted():
    """{row: what it is about}, in order."""
    with open(os.path.join(HERE, "rows"), encoding="utf-8") as file:
        words = [line.split(None, 1) for line in file
                 if line.strip() and not line.startswith("#")]
    return {row: what.strip() for row, what in words}


def blind(rows):
    """Controls that noticed nothing."""
    return [f"{row}: control {name} noticed nothing in {trials} trials"
            for row, of in rows.items()
            for name, (hits, trials) in of.controls.items() if hits == 0]


def missing(rows):
    return [f"{row}: nothing was shown: {what}"
            for row, what in wanted().items()
            if row not in rows or rows[row].trials == 0]


def unknown(rows):
    return [f"{row}: stands in no line of tests/prove/rows"
            for row in rows if row not in wanted()]


# ---- tables -----------------------------------------------------------------

def cells(rows):
    """Those of the file `rows`, in its order."""
    for name, what in wanted().items():
        row = rows.get(name, Row())
        yield (name, what, str(row.trials), row.seed_text(),
               "0" if row.trials else "unproven", row.bound(),
               row.control_text())


def print_markdown(rows):
    print("\n" + LEGEND)
    print("| " + " | ".join(HEAD) + " |")
    print("| --- | --- | ---: | --- | ---: | ---: | --- |")
    for row in cells(rows):
        print("| " + " | ".join(row) + " |")
