# SPDX-License-Identifier: MIT
"""Tests the gateway's replies together with the last release's programs."""
import os
import subprocess

import release
import released
import rig
import test_receipts


class Silence(released.Case):
    options = {"client_id": "gw1", "health_topic": "gw/gw1/health",
               "sections": "[consumer a]\nfilter = gw/gw1/cmd/#"}

    def test_old_back_end_learns_how_silent_commands_have_ended(self):
        self.mosquitto = self.broker()
        self.backend = os.path.join(self.folder, "backend.db")
        program = [test_receipts.PYTHON, "-B", "-m", "postbag_backend"]
        env = {"PYTHONPATH": str(released.source() / "port/backend")}
        self.keep(rig.Process(self.folder, "worker", [
            *program, "run", self.mosquitto.uri("mqtt"), "--db", self.backend],
            env))
        self.mosquitto.wait_err("Sending SUBACK to postbag-backend")
        self.ok("init")
        self.start(rig.COMMAND).wait_err("subscribed")
        db = self.database()
        for name, ending in (("a", "done {}"), ("b", "fail {} --reject"),
                             ("c", "discard --arrival {} --yes")):
            subprocess.run(
                [*program, "send", "gw1", name, "-m", "",
                 "--db", self.backend],
                env={**os.environ, **env}, check=True, capture_output=True)
            (arrival,), = rig.wait_for(lambda: db.rows(
                "SELECT arrival FROM inbox WHERE state = 'due'"), name)
            verb, *words = ending.format(arrival).split()
            self.ok(f"inbox {verb}", *words)

        def outcomes():
            return release.query(
                self.backend, "SELECT state, detail FROM postbag_command"
                " WHERE state <> 'waiting' ORDER BY name")
        rig.wait_for(lambda: len(outcomes()) == 3, "the outcomes")
        self.assertEqual(outcomes(), [
            ("answered", "the gateway reports: done"),
            *2 * [("rejected", "the gateway reports: failed")]])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    released.source()  # This skips all tests without the git history.
    rig.main()
