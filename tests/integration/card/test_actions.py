# SPDX-License-Identifier: MIT
"""An action costs no more syncs than an order of release 0.12.0 did.  The card
counts the calls of fsync and fdatasync, by the program and the relay together.
"""
import os
import statistics
import sys
from pathlib import Path

import card
import rig
from fixture import CardCase

ROOT = Path(__file__).resolve().parents[3]
SOURCES = ROOT / "tests/integration/backend/firmware"
PUMPS = Path(rig.COMMAND).parents[1] / "tests/integration/backend/test_pumps"
DOSES = 7
# The same method gave these for the starter and the examples of 0.12.0.
ORDER_SYNCS = {"c": 5, "python": 7, "node": 7}


class Syncs(CardCase):
    def start(self, language, *words):
        self.card.use(card.Profile(0.002))
        self.configure()
        if language != "c":
            self.spawn("relay", "relay", "--config", self.ini)
        self.keep(rig.Process(self.folder, "program", [*words, self.ini], {
            **self.card.env, "PYTHONPATH": str(ROOT / "port/python"),
            "NODE_PATH": str(ROOT / "port/node"),
            "PATH": f"{Path(rig.COMMAND).parent}:{os.environ['PATH']}"},
            cwd=self.folder))
        self.remote.wait_err("Sending SUBACK to gw1")

    def count_dose(self, number, messages=1):
        """Returns the syncs from a command until the card is idle again."""
        before = self.card.state.calls
        self.publish(self.remote, "gw/gw1/cmd/dose", '{"litres": 1}',
                     *rig.id_option(f"10.ok.{number}"),
                     "-D", "publish", "message-expiry-interval", "60",
                     "-D", "publish", "response-topic", "gw/gw1/res/test")
        rig.wait_for(lambda: len(self.arrivals()) == messages * (number + 1),
                     "the dose is reported")
        self.wait_idle()
        return self.card.state.calls - before

    def check(self, language, *words):
        """The median leaves out the start, and the relay's periodic work."""
        self.start(language, *words)
        counts = [self.count_dose(number) for number in range(DOSES)]
        print(f"{language}: syncs for each dose: {counts}")
        self.assertEqual(
            Path(self.folder, "hardware").read_text().count("end"), DOSES)
        self.assertIn(statistics.median(counts),
                      range(3, ORDER_SYNCS[language] + 1))

    def test_syncs_of_an_action_in_c(self):
        self.check("c", PUMPS)

    def test_syncs_of_an_action_in_python(self):
        self.check("python", sys.executable, SOURCES / "pumps.py")

    def test_syncs_of_an_action_in_node(self):
        self.check("node", "node", SOURCES / "pumps.js")
