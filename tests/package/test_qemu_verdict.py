# SPDX-License-Identifier: MIT
"""boards/qemu/demo ends with a count for each kind of fault, such as lost
messages.  These tests check that each kind is detected."""
import dataclasses
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "boards/qemu"))
from verdict import Facts, faults


def message(name, version):
    return {"properties": {"user-properties": {
        "id": name, "partitionkey": "k", "keyversion": str(version)}}}


A, B = message("a-a", 1), message("b-b", 2)
GOOD = Facts(reported=2, ledger=["aa", "bb"], readings=2, alarms=0,
             received=[A, B, A], commands=["c"], notes=["c"], is_sound=True,
             replies=[{"properties": {"correlation-data": "c"}}])
BAD = {
    "commits undone by a cut": {"reported": 3},
    "lost": {"received": [A]},
    "received, not committed": {"received": [A, B, message("c", 3)]},
    "state without message": {"alarms": 1},
    "out of order in a key": {"received": [B, A]},
    "commands without effect": {"notes": []},
    "effects doubled": {"notes": ["c", "c"]},
    "commands without reply": {"replies": []},
    "damaged databases": {"is_sound": False},
}


class Verdict(unittest.TestCase):
    def test_duplicate_message_is_not_counted_as_a_fault(self):
        self.assertEqual(faults(GOOD), dict.fromkeys(BAD, 0))

    def test_each_fault_is_counted_under_its_name(self):
        for name, change in BAD.items():
            self.assertEqual(faults(dataclasses.replace(GOOD, **change)),
                             {**faults(GOOD), name: 1})


if __name__ == "__main__":
    unittest.main()
